"""What faults cost a cluster of three processes: killed leaders, a rolling restart, a slow disk. Needs Linux and `cc`.

python3 benches/faults.py FOLDER_OF_PROGRAMS [--only PART ...] [--against FOLDER] [options of bravo bench]
"""

import argparse
import http.client
import itertools
import json
import math
import os
import random
import statistics
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from cluster import Cluster as Plain
from cluster import read
from turns import change

# Each sync takes longer while the file that SLOW_WHILE names exists.
SLOW_SYNC = """
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static int synced(long call, int file) {
    if (access(getenv("SLOW_WHILE"), F_OK) == 0) usleep(20000 + random() % 30000);
    return syscall(call, file);
}
int fsync(int file) { return synced(SYS_fsync, file); }
int fdatasync(int file) { return synced(SYS_fdatasync, file); }
"""
JOB = {"queue": "faults", "project_id": "bench", "payload": 1}
QUEUES = [f"rolling-{number}" for number in range(16)]
# The balancer looks at /ready five times within the notice.
NOTICE_MS = 500


class Cluster(Plain):
    """Nodes that give notice before they stop, and whose disks can be slowed down."""

    def start(self, id: int) -> None:
        library = self.folder / "slow.so"
        if not library.exists():
            subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", library, "-"], input=SLOW_SYNC.encode(), check=True)
        variables = {"LD_PRELOAD": str(library), "SLOW_WHILE": f"slow-{id}", "RUST_LOG": "off"}
        environment = variables | os.environ | {"BRAVO_SHUTDOWN__NOTICE_MS": str(NOTICE_MS)}
        line = [str(self.programs / "bravod"), "--config", f"node-{id}.toml"]
        self.nodes[id] = subprocess.Popen(line, cwd=self.folder, env=environment)

    def connect(self, id: int) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.urls[id].removeprefix("http://"), timeout=30)

    def leaders(self) -> dict[int, int]:
        """Who leads each partition."""
        status = json.loads(read(f"{self.urls[1]}/api/v1/cluster"))
        return {partition["id"]: partition["leader"] for partition in status["partitions"]}


class Refused(Exception):
    """An answer that is no success."""


def call(connection: http.client.HTTPConnection, path: str, body: object = None, key: str | None = None) -> Any:
    """One request, which is never repeated."""
    headers = {"content-type": "application/json"} | ({"idempotency-key": key} if key else {})
    connection.request("POST" if body else "GET", path, json.dumps(body).encode() if body else None, headers)
    answer = connection.getresponse()
    text = answer.read()
    if answer.status >= 300:
        raise Refused(f"{answer.status} {text.decode()}")
    return json.loads(text)


@contextmanager
def repeated(steps: Iterable[Callable[[], None]]) -> Iterator[None]:
    """Takes each step again and again meanwhile, in a thread of its own."""
    over = threading.Event()

    def repeat(step: Callable[[], None]) -> None:
        while not over.is_set():
            step()

    with ThreadPoolExecutor(64) as pool:
        threads = [pool.submit(repeat, step) for step in steps]
        try:
            yield
        finally:
            over.set()
        for thread in threads:
            thread.result()


def idle(clusters: list[Cluster]) -> None:
    """The processor's time that clusters take side by side, while nobody calls."""
    time.sleep(3)
    before, seconds = [cluster.cpu_seconds() for cluster in clusters], 6
    time.sleep(seconds)
    for cluster, used in zip(clusters, before, strict=True):
        print(f"idle: {(cluster.cpu_seconds() - used) / seconds:.2%} of a core ({cluster.programs})")


def outage(cluster: Cluster, victim: int, producers: list[str]) -> float:
    """From `kill -9` until the last of these producers is answered again. They never pause for long, so that the
    leader's silence begins with its death, and not with a heartbeat before it."""
    answered: dict[str, list[float]] = {producer: [] for producer in producers}

    def enqueue(producer: str, connection: http.client.HTTPConnection) -> None:
        call(connection, "/api/v1/jobs", JOB, f"{producer}/{time.monotonic_ns()}")
        answered[producer].append(time.monotonic())
        time.sleep(0.01)

    others = [id for id in cluster.urls if id != victim]
    with repeated(partial(enqueue, producer, cluster.connect(random.choice(others))) for producer in producers):
        time.sleep(random.uniform(0.1, 0.2))
        killed = time.monotonic()
        cluster.kill(victim)
        # The second answer from now on is to a call that the dead node cannot have seen.
        dead, deadline = time.monotonic(), time.monotonic() + 30
        while any(sum(at > dead for at in times) < 2 for times in answered.values()) and time.monotonic() < deadline:
            time.sleep(0.02)
    pauses = (itertools.pairwise([killed, *(at for at in times if at > killed)]) for times in answered.values())
    return max(max(of_one, key=lambda pause: pause[1] - pause[0])[1] for of_one in pauses) - killed


def failover(cluster: Cluster, kills: int) -> None:
    """Kills the node that leads the most partitions, while each of these takes enqueues through another node."""
    producers: dict[int, str] = {}
    connection, partitions, names = cluster.connect(1), len(cluster.leaders()), map(str, itertools.count())
    while len(producers) < partitions:
        name = next(names)
        job = call(connection, "/api/v1/jobs", JOB, f"{name}/first")["jobs"][0]
        producers[int(job["id"][1:].split("-")[0])] = name
    took = []
    for _ in range(kills):
        leaders = cluster.leaders()
        victim = Counter(filter(None, leaders.values())).most_common(1)[0][0]
        took.append(outage(cluster, victim, [producers[id] for id, leader in leaders.items() if leader == victim]))
        cluster.start(victim)
        read(f"{cluster.urls[victim]}/ready")
        time.sleep(0.2)
    took.sort()
    median, p99 = statistics.median(took), took[math.ceil(0.99 * kills) - 1]
    print(f"failover: median {median:.3f} s, p99 {p99:.3f} s, least {took[0]:.3f} s in {kills} kills")


class Balancer:
    """Gives each new connection to a node that was ready at the last look, and leaves open ones alone, as a balancer of
    TCP does. Nothing is tried twice."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.ready = dict.fromkeys(cluster.urls, True)
        self.outcomes: list[str] = []

    def look(self, id: int) -> None:
        try:
            self.ready[id] = bool(call(self.cluster.connect(id), "/ready"))
        except (OSError, http.client.HTTPException, Refused):
            self.ready[id] = False
        time.sleep(NOTICE_MS / 5000)

    def caller(self, work: Callable[[Callable[..., Any]], None]) -> Callable[[], None]:
        """A step of a program that keeps its connection for 200 calls, unless it is told to close it."""
        connection, calls = self.cluster.connect(1), itertools.count(1)

        def ask(path: str, body: object = None) -> Any:
            nonlocal connection
            if connection.sock is None or next(calls) % 200 == 0:
                connection.close()
                connection = self.cluster.connect(random.choice([id for id, ready in self.ready.items() if ready]))
            answer = call(connection, f"/api/v1/{path}", body)
            self.outcomes.append("ok")
            return answer

        def step() -> None:
            try:
                work(ask)
            except (OSError, http.client.HTTPException, Refused, IndexError) as error:
                self.outcomes.append(f"{work.__name__}: {error!r}")
                connection.close()
                time.sleep(0.01)

        return step


def produce(ask: Callable[..., Any]) -> None:
    # Without an idempotency key a node cannot repeat what it forwarded. Unique keys send jobs to their queues' homes.
    job = JOB | {"queue": random.choice(QUEUES), "unique_key": str(random.random())}
    ask(f"jobs/{ask('jobs', job)['jobs'][0]['id']}")


def consume(ask: Callable[..., Any]) -> None:
    wanted = {"worker_id": "w", "max": 16, "wait_ms": random.choice([0, 100])}
    jobs = ask(f"queues/{random.choice(QUEUES)}/lease", wanted)["jobs"]
    if jobs:
        acks = [{"id": job["id"], "lease_token": job["lease_token"]} for job in jobs]
        results = ask("jobs/ack", {"acks": acks})["results"]
        if not all(result["ok"] for result in results):
            raise Refused(str(results))


def wait(ask: Callable[..., Any]) -> None:
    ask("queues/empty/lease", {"worker_id": "w", "max": 1, "wait_ms": 20_000 if random.random() < 0.1 else 300})


def restart(cluster: Cluster, rounds: int) -> None:
    """Stops and starts each node in turn, under enqueues, reads, leases and acks."""
    balancer = Balancer(cluster)
    callers = map(balancer.caller, [produce] * 8 + [consume] * 4 + [wait] * 2)
    with repeated([*(partial(balancer.look, id) for id in cluster.urls), *callers]):
        for id in list(cluster.urls) * rounds:
            time.sleep(0.5)
            cluster.nodes[id].terminate()
            cluster.nodes[id].wait(60)
            cluster.start(id)
            read(f"{cluster.urls[id]}/ready")
    failed = Counter(outcome for outcome in balancer.outcomes if outcome != "ok")
    print(f"rolling restart: {failed.total()} of {len(balancer.outcomes)} calls failed in {3 * rounds} restarts")
    for why, count in failed.most_common(10):
        print(f"  {count} of {why}")


def disk(cluster: Cluster, rounds: int, options: list[str]) -> None:
    """`bravo bench` in turns, while node 1 leads all partitions: with quick disks, and with one that is slow."""
    for partition in cluster.leaders():
        cluster.bravo("cluster", "transfer", "--partition", partition, "--to", 1)
    cases = {"quick disks": "slow-none", "the leader's disk is slow": "slow-1", "a follower's disk is slow": "slow-2"}
    found: dict[str, list[float]] = {case: [] for case in cases}
    for case in itertools.chain(*itertools.islice(itertools.cycle(itertools.permutations(cases)), rounds)):
        (cluster.folder / cases[case]).touch()
        report = cluster.bravo("bench", "--output", "json", "--seconds", 2, "--warmup", 1, *options)
        (cluster.folder / cases[case]).unlink()
        found[case].append(json.loads(report)["finished_per_second"])
    for case, rates in found.items():
        pairs = list(zip(rates, found["quick disks"], strict=True))
        print(f"{case}: {statistics.mean(rates):.0f} jobs/s ({change(pairs)})")


def main() -> None:
    parts = ["idle", "failover", "restart", "disk"]
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    parser.add_argument("--against", type=Path, help="other programs, which are idle beside these")
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--restarts", type=int, default=3, help="of each node")
    parser.add_argument("--rounds", type=int, default=6, help="of the turns with a slow disk")
    parser.add_argument("--port", type=int, default=17700)
    args, options = parser.parse_known_args()
    for part in args.only:
        with ExitStack() as stack:
            cluster = Cluster(args.programs.resolve(), args.port, 3, stack)
            if part == "idle":
                others = [Cluster(args.against.resolve(), args.port + 100, 3, stack)] if args.against else []
                idle([cluster, *others])
            elif part == "failover":
                failover(cluster, args.kills)
            elif part == "restart":
                restart(cluster, args.restarts)
            else:
                disk(cluster, args.rounds, options)


if __name__ == "__main__":
    main()

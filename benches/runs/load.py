"""Starts runs in several ways, and says how long they took and what the cluster and its worker used for them."""

import argparse
import asyncio
import json
import time
from collections.abc import Sequence
from statistics import quantiles
from urllib.parse import urlsplit

import flows
from bravo_queue import Run
from bravo_queue._client import servers_of
from processes import cpu_s, memory_kib

WARM_S = 3.0
READERS, TOKENS = 200, 100


class Processes:
    """The cluster's and the worker's."""

    def __init__(self, nodes: Sequence[int], worker: int) -> None:
        self.nodes, self.worker = nodes, worker
        self._began = cpu_s(nodes), cpu_s([worker])

    def used(self, count: int) -> str:
        """CPU time since this was made, for so many things."""
        nodes, worker = (cpu_s(self.nodes) - self._began[0]), cpu_s([self.worker]) - self._began[1]
        return f"CPU-s per 100,000: nodes {nodes * 1e5 / count:.1f}, worker {worker * 1e5 / count:.1f}"


def spread(seconds: Sequence[float]) -> str:
    """Median and 99th percentile."""
    cuts = quantiles(seconds, n=100)
    return f"p50 {cuts[49] * 1e3:.2f} ms, p99 {cuts[98] * 1e3:.2f} ms"


async def ten(took: list[float]) -> None:
    """One run; notes the time of a step, with its share of start and result."""
    began = time.perf_counter()
    await flows.ten.run()
    took.append((time.perf_counter() - began) / flows.STEPS)


async def low(seconds: float) -> None:
    """Five runs a second."""
    for length in (WARM_S, seconds):
        took: list[float] = []
        runs = []
        for _ in range(int(length * 5)):
            runs.append(asyncio.create_task(ten(took)))
            await asyncio.sleep(0.2)
        await asyncio.gather(*runs)
    print(f"5 runs a second: a step takes {spread(took)}", flush=True)


async def full(at_once: int, seconds: float, nodes: Sequence[int], worker: int) -> None:
    """So many runs at a time."""
    took: list[float] = []

    async def repeat() -> None:
        while True:
            await ten(took)

    runs = [asyncio.create_task(repeat()) for _ in range(at_once)]
    await asyncio.sleep(WARM_S)
    took.clear()
    began, processes = time.perf_counter(), Processes(nodes, worker)
    await asyncio.sleep(seconds)
    steps = len(took) * flows.STEPS
    rate = steps / (time.perf_counter() - began)
    print(f"{at_once} runs at a time: {rate:.0f} steps/s, {processes.used(steps)}, {spread(took)}", flush=True)
    for run in runs:
        run.cancel()
    await asyncio.wait(runs)


async def parked(count: int, nodes: Sequence[int], worker: int) -> None:
    """Runs that wait, and one after the other goes on."""
    before, processes, runs = memory_kib(nodes), Processes(nodes, worker), []
    for _ in range(0, count, 1000):
        runs += await flows.wait.start_many([[]] * 1000)
    while (await flows.app._cluster().call("GET", "/api/v1/queues/runs"))["blocked"] < count:
        await asyncio.sleep(0.2)
    used = processes.used(count)
    await asyncio.sleep(10)
    each = (memory_kib(nodes) - before) / count / len(nodes)
    took = []
    for run in runs[:: max(1, count // 100)]:
        sent = time.time()
        await run.signal("go")
        took.append(await run.result() - sent)
    print(f"{count} runs wait: {each:.2f} KiB each at a node, {used}; one goes on after {spread(took)}", flush=True)


class Reader(asyncio.Protocol):
    """Notes what came when. It is read when all is over, so that readers do not wait for each other."""

    def __init__(self, heard: list[tuple[float, bytes]], request: bytes) -> None:
        self._heard, self._request = heard, request

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Asks for the stream."""
        assert isinstance(transport, asyncio.WriteTransport)
        transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        """Some events."""
        self._heard.append((time.time(), data))


async def listen(url: str, run: Run[None]) -> list[float]:
    """How long each token took to each of many readers."""
    heard: list[tuple[float, bytes]] = []
    node = urlsplit(url).netloc
    host, _, port = node.rpartition(":")
    request = f"GET /api/v1/jobs/{run.id}/stream HTTP/1.1\r\nhost: {node}\r\n\r\n".encode()
    connect = asyncio.get_running_loop().create_connection
    readers = [await connect(lambda: Reader(heard, request), host, int(port)) for _ in range(READERS)]
    await run.signal("go")
    await run.result()
    for transport, _ in readers:
        transport.close()
    lines = [(at, line[6:]) for at, data in heard for line in data.splitlines() if line.startswith(b"data: {")]
    told = [(at, json.loads(line).get("data")) for at, line in lines]
    return [at - sent for at, sent in told if sent is not None]


async def streams() -> None:
    """Many readers of one run, at each node in turn."""
    for url in servers_of(None):
        took = await listen(url, await flows.speak.start(TOKENS, 0.05))
        print(f"{READERS} readers at one node: {len(took)} tokens, each after {spread(took)}", flush=True)


async def main() -> None:
    """Measures what the arguments say."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=float, default=15)
    parser.add_argument("--full", type=int, nargs="*", default=[10, 50, 200], help="so many runs at a time")
    parser.add_argument("--parked", type=int, nargs="*", default=[10_000], help="so many runs that wait")
    parser.add_argument("--worker", type=int, required=True)
    parser.add_argument("--nodes", type=int, nargs="+", required=True)
    asked = parser.parse_args()
    await low(asked.seconds)
    for at_once in asked.full:
        await full(at_once, asked.seconds, asked.nodes, asked.worker)
    for count in asked.parked:
        await parked(count, asked.nodes, asked.worker)
    await streams()
    await flows.app.close()


if __name__ == "__main__":
    asyncio.run(main())

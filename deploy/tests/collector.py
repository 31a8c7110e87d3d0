"""Rotel, a collector of OpenTelemetry, reads what three nodes send. tests/tests/process/otlp looks at every field."""

import json
import re
import time
import urllib.request
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import programs
from nodes import Nodes

TRACE, CALLER = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
# Seconds. Nodes look each second whether to hand a partition over.
SETTLED_AFTER = 3


def a_collector_reads_all_three_signals_over_grpc(stack: ExitStack, folder: Path) -> None:
    collect(stack, folder / "grpc", "grpc")


def a_collector_reads_all_three_signals_over_http(stack: ExitStack, folder: Path) -> None:
    collect(stack, folder / "http", "http/protobuf")


def collect(stack: ExitStack, folder: Path, protocol: str) -> None:
    """A workflow runs, and the collector prints what it understood."""
    folder.mkdir()
    log = folder / "collector.log"
    grpc, http = (f"127.0.0.1:{programs.free_port()}" for _ in range(2))
    words = ["--exporter=blackhole", f"--otlp-grpc-endpoint={grpc}", f"--otlp-http-endpoint={http}"]
    words += ["--debug-log-verbosity=detailed", *(f"--debug-log={of}" for of in ("traces", "metrics", "logs"))]
    programs.start(stack, log, ["rotel-agent", "start", *words])
    settings = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{grpc if protocol == 'grpc' else http}",
        "OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
        "OTEL_EXPORTER_OTLP_COMPRESSION": "gzip",
        "OTEL_METRIC_EXPORT_INTERVAL": "3000",
    }
    with ExitStack() as running:
        port = Nodes(running, folder, env=settings).ports[0]
        until_leaders_stay(folder)
        tasks, metadata = [{"id": "pack", "queue": "steps"}], {"traceparent": f"00-{TRACE}-{CALLER}-01"}
        workflow = post(port, "workflows", {"name": "order", "tasks": tasks, "metadata": metadata})["id"]
        job = post(port, "queues/steps/lease", {"worker_id": "ann", "wait_ms": 20_000})["jobs"][0]
        post(port, "jobs/ack", {"acks": [{"id": job["id"], "lease_token": job["lease_token"]}]})
        expected = ["Body: Str(starting)", "Name: api_request_duration_seconds", ": workflow-execution"]
        expected += [f": {span} steps" for span in ("enqueue", "wait", "process", "ack")]
        for text in expected:
            programs.until(f"{text!r} at the collector", partial(has, log, text))
    printed = log.read_text(encoding="utf-8")
    found = re.findall(r"Trace ID +: (\w+)\n +Parent ID +: (\w+)\n +ID +: (\w+)\n +Name +: (.+)", printed)
    assert {trace for trace, *_ in found} == {TRACE}, found
    names = {CALLER: "the caller"} | {own: name for _, _, own, name in found}
    assert {name: names[parent] for _, parent, _, name in found} == {
        "workflow-execution": "the caller",
        "enqueue steps": "workflow-execution",
        "wait steps": "enqueue steps",
        "process steps": "enqueue steps",
        "ack steps": "process steps",
    }, found
    for attribute in f"id: Str({workflow})", "type: Str(custom)", "status: Str(succeeded)", "tasks_completed: Int(1)":
        assert f"workflow.{attribute}" in printed, attribute


def until_leaders_stay(folder: Path) -> None:
    """A new cluster spreads its leaders, and a span that ends amid a handover may be lost."""

    def changes() -> int:
        return sum(log.read_text(encoding="utf-8").count("leader changed") for log in folder.glob("[123].log"))

    def stay() -> bool:
        before = changes()
        time.sleep(SETTLED_AFTER)
        return changes() == before > 0

    programs.until("leaders that stay", stay)


def has(log: Path, text: str) -> bool:
    """Whether the collector has printed it."""
    return text in log.read_text(encoding="utf-8")


def post(port: int, path: str, body: object) -> Any:
    """What a node answers."""
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"http://127.0.0.1:{port}/api/v1/{path}", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=30) as answer:
        return json.load(answer)


CASES = [a_collector_reads_all_three_signals_over_grpc, a_collector_reads_all_three_signals_over_http]

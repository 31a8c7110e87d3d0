"""A real Prometheus with the files of deploy/prometheus, which scrapes three nodes that have a little to do."""

import json
import math
import re
import shutil
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import programs
import rules
from nodes import Nodes, bravo, is_ready

VARIABLES = {"$job": "bravo", "$namespace": ".*", "$queue": ".*", "$__rate_interval": "1m"}
"""What Grafana puts into the dashboard's queries when it is first opened."""


class Scraped:
    """They all end with the stack."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self.folder = folder
        self.nodes = Nodes(stack, folder, "[limits]\nagent_labels_max = 10\n[scaling]\ntick_ms = 1000")
        given = Path(shutil.copytree(rules.ALERTS.parent, folder / "prometheus")) / "prometheus.yml"
        targets = json.dumps([f"127.0.0.1:{port}" for port in self.nodes.ports])
        text = re.sub(r"(?m)^( +- targets: ).*", rf"\1{targets}", given.read_text(encoding="utf-8"))
        given.write_text(text.replace("15s", "1s"), encoding="utf-8")
        self.port = programs.free_port()
        words = [f"--config.file={given}", f"--storage.tsdb.path={folder}/series"]
        programs.start(stack, folder / "log", ["prometheus", f"--web.listen-address=127.0.0.1:{self.port}", *words])
        programs.until("Prometheus", lambda: is_ready(self.port, "/-/ready"))

    def ask(self, path: str, **query: str | float) -> Any:
        """What Prometheus answers."""
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=30) as answer:
            return json.load(answer)["data"]

    def series(self, query: str) -> list[dict[str, str]]:
        """The labels of the series that had a number a moment ago."""
        for name, value in VARIABLES.items():
            query = query.replace(name, value)
        found = self.ask("query_range", query=query, start=time.time() - 1, end=time.time(), step=1)["result"]
        return [one["metric"] for one in found if math.isfinite(float(one["values"][-1][1]))]

    def alerts(self, name: str) -> list[Any]:
        """Those of this name whose condition holds, for however short a time."""
        return [alert for alert in self.ask("alerts")["alerts"] if alert["labels"]["alertname"] == name]

    def call(self, path: str, body: Any, method: str = "POST") -> Any:
        """What the first node answers."""
        url, headers = f"http://127.0.0.1:{self.nodes.ports[0]}/api/v1/{path}", {"content-type": "application/json"}
        request = urllib.request.Request(url, json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.load(answer)

    def work(self) -> None:
        """A workflow succeeds, and a job dies."""
        self.call("workflows", {"name": "order", "project_id": "shop", "template": "order"})
        self.call("jobs", {"queue": "mail"})
        for queue, verb, more in ("steps", "ack", {}), ("mail", "nack", {"dead": True}):
            job = self.call(f"queues/{queue}/lease", {"worker_id": f"{queue}-1", "wait_ms": 20_000})["jobs"][0]
            self.call(f"jobs/{verb}", {f"{verb}s": [{"id": job["id"], "lease_token": job["lease_token"], **more}]})


def the_backup_alert_holds_until_a_backup_is_taken_at_any_node(scraped: Scraped) -> None:
    programs.until("the alert", lambda: scraped.alerts("BravoBackupTooOld"))
    server = f"--server=http://127.0.0.1:{scraped.nodes.ports[2]}"
    bravo(server, "cluster", "backup", str(scraped.folder / "bravo.backup"))
    programs.until("its end", lambda: not scraped.alerts("BravoBackupTooOld"))


def each_panel_has_numbers_and_the_labels_of_its_legend(scraped: Scraped) -> None:
    scraped.call("templates/order", {"tasks": [{"id": "pack", "queue": "steps"}]}, "PUT")
    scraped.call("scaling/steps", {}, "PUT")
    empty = rules.targets()

    def is_shown(target: dict[str, Any]) -> bool:
        legend = set(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")))
        found = scraped.series(target["expr"])
        return bool(found) and all(legend <= labels.keys() for labels in found)

    def are_all_shown() -> bool:
        scraped.work()
        empty[:] = [(title, target) for title, target in empty if not is_shown(target)]
        return not empty

    try:
        programs.until("numbers", are_all_shown)
    except AssertionError as error:
        raise AssertionError(f"these are empty: {empty}") from error


def nodes_serve_all_that_rules_and_dashboard_read(scraped: Scraped) -> None:
    absent = [name + labels for name, labels in sorted(rules.selectors()) if not scraped.series(name + labels)]
    assert not absent, absent
    for variable in rules.board()["templating"]["list"]:
        # A namespace is what Kubernetes adds.
        if variable["type"] == "query" and variable["name"] != "namespace":
            selector, _, label = variable["query"].removeprefix("label_values(").removesuffix(")").rpartition(", ")
            assert all(label in labels for labels in scraped.series(selector)), variable["query"]


def each_rule_is_evaluated_and_each_recording_rule_has_numbers(scraped: Scraped) -> None:
    for rule in (rule for group in scraped.ask("rules")["groups"] for rule in group["rules"]):
        assert rule["health"] == "ok", rule
        if rule["type"] == "recording":
            programs.until(rule["name"], partial(scraped.series, rule["name"]))


def the_series_of_an_agent_ends_when_it_leaves(scraped: Scraped) -> None:
    query = 'agent_task_queue_size{agent_type="render",agent_id!=""}'
    words = [f"--server=http://127.0.0.1:{scraped.nodes.ports[1]}", "worker", "--queue=render", "--exec=cat"]
    with ExitStack() as stack:
        programs.start(stack, scraped.folder / "worker.log", [str(programs.BUILT / "bravo"), *words])
        programs.until("its series", lambda: scraped.series(query))
    programs.until("the end of its series", lambda: not scraped.series(query))


def a_lost_majority_is_told_of_each_partition(scraped: Scraped) -> None:
    partitions = {labels["partition"] for labels in scraped.series("bravo_raft_is_leader")}
    programs.until("leaders", lambda: not scraped.alerts("BravoNoLeader") and not scraped.alerts("BravoNodeDown"))
    # The node that stays leads some, and goes on saying so: the alert must not believe it.
    leads = f'bravo_raft_has_quorum{{instance="127.0.0.1:{scraped.nodes.ports[0]}"}} == 1'
    programs.until("a partition at the first node", lambda: scraped.series(leads))
    for process in scraped.nodes.processes[1:]:
        process.kill()

    def told() -> set[str]:
        return {alert["annotations"]["summary"] for alert in scraped.alerts("BravoNoLeader")}

    programs.until("no leaders", lambda: told() == {f"Partition {one} has no leader" for one in partitions})
    assert len(scraped.alerts("BravoNodeDown")) == 2
    assert not scraped.alerts("BravoBackupTooOld"), "the backup of a node that is down still counts"


CASES = [
    the_backup_alert_holds_until_a_backup_is_taken_at_any_node,
    each_panel_has_numbers_and_the_labels_of_its_legend,
    nodes_serve_all_that_rules_and_dashboard_read,
    each_rule_is_evaluated_and_each_recording_rule_has_numbers,
    the_series_of_an_agent_ends_when_it_leaves,
    a_lost_majority_is_told_of_each_partition,
]

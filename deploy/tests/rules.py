"""The rules for Prometheus and the dashboard for Grafana as text, held to their tests, the manual and the chart's copies."""

import json
import re
from typing import Any

from programs import ROOT

ALERTS, RECORDS = ROOT / "deploy/prometheus/bravo.alerts.yml", ROOT / "deploy/prometheus/bravo.rules.yml"
DASHBOARD = ROOT / "deploy/grafana/bravo.json"
SELECTOR = re.compile(r"(?<![\w:])((?:bravo|template_generation|workflow|process|api|agent_task)_\w+)(\{[^}]*\})?")
"""A metric of Bravo, and what is asked of its labels."""


def found(pattern: str, file: str) -> list[str]:
    """All that matches in a file of the repository."""
    return re.findall(pattern, (ROOT / file).read_text(encoding="utf-8"), re.MULTILINE)


def board() -> Any:
    """The dashboard."""
    return json.loads(DASHBOARD.read_text(encoding="utf-8"))


def targets() -> list[tuple[str, dict[str, Any]]]:
    """Each query of the dashboard, with the title of its panel."""
    return [(panel["title"], target) for panel in board()["panels"] for target in panel.get("targets", [])]


def selectors() -> set[tuple[str, str]]:
    """What rules and dashboard read: names, and what is asked of their labels."""
    rules = ALERTS.read_text(encoding="utf-8") + RECORDS.read_text(encoding="utf-8")
    queries = [re.sub(r"(#|- record:).*", "", rules), *(target["expr"] for _, target in targets())]
    queries += [variable["query"] for variable in board()["templating"]["list"]]
    return {selector for query in queries for selector in SELECTOR.findall(query)}


def rules_and_dashboard_name_only_metrics_that_there_are() -> None:
    listed = set(found(r"^\| `(\w+)`", "docs/metrics.md"))
    known = listed | {f"{name}_{part}" for name in listed for part in ("bucket", "sum", "count")}
    named = {name for name, _ in selectors()}
    assert named and named <= known, f"there is no {', '.join(sorted(named - known))}"


def each_alert_has_both_tests_a_paragraph_and_a_link_to_it() -> None:
    alerts = found(r"- alert: (\w+)", "deploy/prometheus/bravo.alerts.yml")
    beside = {
        "a test that it fires": found(
            r"alertname: (\w+)\n.*\n +exp_alerts:\n +- exp_labels", "deploy/tests/alerts.yml"
        ),
        "a test that it is silent": found(r"alertname: (\w+), .*exp_alerts: \[\]", "deploy/tests/alerts.yml"),
        "a paragraph": found(r"^### (Bravo\w+)\n\n\w", "docs/monitoring.md"),
    }
    for what, names in beside.items():
        assert alerts and set(names) == set(alerts), f"alert or {what} is missing: {set(names) ^ set(alerts)}"
    links = found(r"runbook_url: (.+)", "deploy/prometheus/bravo.alerts.yml")
    assert links == [f"docs/monitoring.md#{alert.lower()}" for alert in alerts], links


def each_recording_rule_has_a_test_and_a_line_in_the_manual() -> None:
    records = set(found(r"- record: (\S+)", "deploy/prometheus/bravo.rules.yml"))
    for names in found(r"- expr: (\S+)", "deploy/tests/records.yml"), found(r"^\| `([\w:]+)`", "docs/monitoring.md"):
        assert records and records <= set(names), records - set(names)


def the_chart_has_the_same_rules_and_dashboard() -> None:
    for file in ALERTS, RECORDS, DASHBOARD:
        copy = ROOT / "deploy/helm/bravo/files" / file.name
        assert copy.read_bytes() == file.read_bytes(), f"renew it: cp {file} {copy}"


def panels_fill_the_grid_and_none_covers_another() -> None:
    places = [panel["gridPos"] for panel in board()["panels"]]
    cells = [(at["y"] + y, at["x"] + x) for at in places for y in range(at["h"]) for x in range(at["w"])]
    assert sorted(cells) == [(y, x) for y in range(max(cells)[0] + 1) for x in range(24)]


CASES = [
    rules_and_dashboard_name_only_metrics_that_there_are,
    each_alert_has_both_tests_a_paragraph_and_a_link_to_it,
    each_recording_rule_has_a_test_and_a_line_in_the_manual,
    the_chart_has_the_same_rules_and_dashboard,
    panels_fill_the_grid_and_none_covers_another,
]

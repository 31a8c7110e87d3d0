"""The rules, played by promtool with series that are made up."""

import json
import re
import textwrap
from pathlib import Path

import programs
import rules
from chart import CHART

TESTS = Path(__file__).parent


def promtool_takes_the_configuration(_folder: Path) -> None:
    programs.output("promtool", "check", "config", str(rules.ALERTS.with_name("prometheus.yml")))


def alerts_fire_and_are_silent_when_they_should(_folder: Path) -> None:
    programs.output("promtool", "test", "rules", str(TESTS / "alerts.yml"))


def recording_rules_record_what_they_should(_folder: Path) -> None:
    programs.output("promtool", "test", "rules", str(TESTS / "records.yml"))


def rendered(*values: str) -> str:
    """What the chart makes for monitoring."""
    words = ["--namespace=shop", "--show-only=templates/monitoring.yaml", *(f"--set={value}" for value in values)]
    return programs.output("helm", "template", "bravo", str(CHART), *words)


def the_rules_of_the_chart_look_at_its_release_alone(folder: Path) -> None:
    made = rendered("prometheusRule.enabled=true", "prometheusRule.runbook=/manual")
    groups = textwrap.dedent(made.partition("\nspec:\n")[2])
    (folder / "chart.yml").write_text(groups, encoding="utf-8")
    scope = 'job="bravo-nodes",namespace="shop"'
    selectors = rules.SELECTOR.findall(re.sub(r"record: .*", "", groups))
    assert selectors and all(labels.startswith("{" + scope) for _, labels in selectors), groups
    # The same tests, with the labels that the operator gives.
    tests = (TESTS / "alerts.yml").read_text(encoding="utf-8")
    for ours, theirs in {
        "../prometheus/bravo.alerts.yml": "chart.yml",
        'job="bravo"': scope,
        'job="other"': 'job="bravo-nodes",namespace="other"',
        "job: bravo": "job: bravo-nodes, namespace: shop",
        "docs/monitoring.md": "/manual",
    }.items():
        tests = tests.replace(ours, theirs)
    (folder / "tests.yml").write_text(tests, encoding="utf-8")
    programs.output("promtool", "test", "rules", str(folder / "tests.yml"))


def the_chart_leaves_out_alerts_that_are_not_wanted(_folder: Path) -> None:
    made = rendered("prometheusRule.enabled=true", "prometheusRule.without={BravoBackupTooOld}")
    assert "BravoNoLeader" in made and "BravoBackupTooOld" not in made, made


def the_chart_hands_the_dashboard_on_as_it_is(_folder: Path) -> None:
    quoted = rendered("grafanaDashboard.enabled=true").partition("bravo.json: ")[2]
    assert json.loads(json.loads(quoted)) == rules.board()


CASES = [
    promtool_takes_the_configuration,
    alerts_fire_and_are_silent_when_they_should,
    recording_rules_record_what_they_should,
]
CHART_CASES = [
    the_rules_of_the_chart_look_at_its_release_alone,
    the_chart_leaves_out_alerts_that_are_not_wanted,
    the_chart_hands_the_dashboard_on_as_it_is,
]

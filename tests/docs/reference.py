"""Limits and reasons of the pages, held to the code that they come from."""

import math
import re
from pathlib import Path

REASON = re.compile(r'(?:\b(?:because|answer)\(\s*|\bOn::.*=> \()"(\w+)"')
# Rows of docs/limits.md, by their beginnings, and the constants in model/src/limits.rs that they tell.
LIMITS = {
    "names of queues": ["NAME_BYTES_MAX"],
    "payload; result": ["PAYLOAD_BYTES_MAX"],
    "metadata; progress": ["METADATA_BYTES_MAX", "PROGRESS_BYTES_MAX"],
    "error text": ["ERROR_BYTES_MAX", "FAILED_ERROR_BYTES_MAX", "FAILED_ATTEMPTS_MAX"],
    "enqueue call": ["ENQUEUE_JOBS_MAX", "ENQUEUE_BYTES_MAX"],
    "lease answer": ["LEASE_JOBS_MAX"],
    "ack, nack or extend call": ["ACK_ITEMS_MAX"],
    "lease |": ["LEASE_MS_MIN", "LEASE_MS_MAX"],
    "attempts": ["ATTEMPTS_MAX"],
    "`run_at`": ["HORIZON_MS_MAX"],
    "labels": ["REQUIREMENTS_MAX", "LABELS_MAX", "LABEL_BYTES_MAX"],
    "queues": ["QUEUES_MAX"],
    "idempotency keys": ["IDEMPOTENCY_KEYS_MAX"],
    "fairness keys": ["FAIRNESS_KEYS_MAX", "FAIRNESS_WEIGHTS_MAX"],
    "dead-letter queues": ["DEAD_LETTERS_MAX"],
    "definition and input": ["WORKFLOW_BYTES_MAX"],
    "tasks; with items": ["WORKFLOW_TASKS_MAX", "WORKFLOW_PARTS_MAX"],
    "dependencies of a task": ["DEPENDS_ON_MAX"],
    "items of a `foreach`": ["FOREACH_ITEMS_MAX"],
    "results of a `foreach`": ["RESULT_LIST_BYTES_MAX"],
    "workflows within": ["WORKFLOW_DEPTH_MAX"],
    "events": ["WORKFLOW_EVENTS_MAX"],
    "signals that no task": ["WORKFLOW_SIGNALS_MAX"],
    "expression": ["EXPRESSION_BYTES_MAX", "EXPRESSION_WORDS_MAX", "EXPRESSIONS_MAX"],
    "template |": [
        "TEMPLATE_BYTES_MAX",
        "TEMPLATE_DESCRIPTION_BYTES_MAX",
        "TEMPLATE_SCHEMA_PARTS_MAX",
        "TEMPLATE_PATTERNS_MAX",
    ],
    "templates": ["TEMPLATES_MAX", "TEMPLATES_BYTES_MAX"],
    "schedules": ["SCHEDULES_MAX", "CATCH_UP_MS_MAX"],
    "artifacts": ["ARTIFACTS_OF_PROJECT_MAX", "ARTIFACTS_MAX", "ARTIFACT_PATH_BYTES_MAX"],
    "lifecycle rules": ["LIFECYCLE_RULES_MAX", "LIFECYCLES_MAX"],
    "webhooks": ["WEBHOOKS_OF_PROJECT_MAX", "WEBHOOKS_MAX", "WEBHOOK_EVENTS_MAX", "WEBHOOK_URL_BYTES_MAX"],
    "API keys": ["KEYS_MAX"],
    "scaling policies": ["SCALING_TYPES_MAX", "SCALING_AGENTS_MAX"],
    "page of a list": ["LIST_PAGE_MAX", "LIST_SCAN_MAX"],
    "journal of a run": ["JOURNAL_ENTRIES_MAX", "JOURNAL_BYTES_MAX", "JOURNAL_ENTRY_BYTES_MAX"],
    "waits of a run": ["RUN_WAITS_MAX"],
    "signals that a run": ["RUN_SIGNALS_MAX"],
    "question": ["QUESTION_BYTES_MAX", "QUESTION_PAGE_BYTES_MAX"],
    "stream of a run": ["EMITTED_MAX", "EMITTED_BYTES_MAX", "STREAM_BYTES"],
}


def broken(root: Path) -> list[str]:
    """Limits that are others by now, and reasons of `why` that the page about jobs lacks or made up."""
    return [*_limits(root), *_reasons(root)]


def _reasons(root: Path) -> list[str]:
    sources = [*(root / "model/src/view").rglob("*.rs"), root / "daemon/gateway/src/service/jobs.rs"]
    told = {reason for source in sources for reason in REASON.findall(source.read_text(encoding="utf-8"))}
    told |= set(re.findall(r'On::.* => "(\w+)",', (root / "model/src/run/mod.rs").read_text(encoding="utf-8")))
    # Only for the gateway, which looks for the reason.
    told.discard("deliverable")
    table = (root / "docs/jobs.md").read_text(encoding="utf-8").partition("| reason |")[2]
    shown = {reason for row in table.splitlines() for reason in re.findall(r"`(\w+)`", row.split("|")[1])}
    return [f"docs/jobs.md: the reason {reason} is only here or in the code" for reason in sorted(told ^ shown)]


def _limits(root: Path) -> list[str]:
    code = (root / "model/src/limits.rs").read_text(encoding="utf-8")
    found = dict(re.findall(r"^pub const (\w+): \w+ = ([\d_ *<]+);", code, re.MULTILINE))
    rows = (root / "docs/limits.md").read_text(encoding="utf-8").splitlines()
    wrong = []
    for start, names in LIMITS.items():
        row = next((row for row in rows if row.startswith(f"| {start}")), "")
        for name in names:
            value = _told(name, _value(found[name]))
            if not re.search(rf"(?<![\d,]){value}(?![\d,]\d)", row):
                wrong.append(f"docs/limits.md: {start}: {name} is {value}")
    return wrong


def _value(expression: str) -> int:
    number, _, shift = expression.partition("<<")
    return math.prod(int(factor) for factor in number.split("*")) << int(shift or 0)


def _told(name: str, value: int) -> str:
    """A number as the page writes it."""
    if "_MS" in name:
        days, years = value // 86_400_000, value // (366 * 86_400_000)
        return f"{years} years" if years else f"{days} day" if days else f"{value:,} ms"
    if "BYTES" in name:
        for shift, unit in ((20, "MiB"), (10, "KiB")):
            if value >> shift and value % (1 << shift) == 0 and value != 1_024 and value != 2_048:
                return f"{value >> shift} {unit}"
    return f"{value // 1_000_000} million" if value >= 1_000_000 else f"{value:,}"

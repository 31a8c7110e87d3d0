"""What the dashboard shows. It needs no recording rules."""

from dataclasses import dataclass


@dataclass
class Figure:
    """A number at the top."""

    title: str
    about: str
    query: str
    unit: str = "short"
    red_from: float | None = None
    absent: str = "0"


@dataclass
class Chart:
    """Queries by their legend."""

    title: str
    about: str
    unit: str
    lines: dict[str, str]


def of(metric: str, *more: str) -> str:
    """A metric of the chosen cluster."""
    return metric + "{" + ",".join(['job="$job"', 'namespace=~"$namespace"', *more]) + "}"


def rate(by: str, metric: str, *more: str) -> str:
    """A counter's growth in a second, over all nodes."""
    return f"sum by ({by}) (rate({of(metric, *more)}[$__rate_interval]))"


def quantile(share: float, by: str, metric: str, *more: str) -> str:
    """A quantile of a histogram, over all nodes."""
    return f"histogram_quantile({share}, {rate(f'le, {by}' if by else 'le', f'{metric}_bucket', *more)})"


def jobs(state: str, by: str = "") -> str:
    """Jobs of the chosen queues in a state."""
    return f"sum by ({by}) (" + of("bravo_queue_jobs", QUEUE, f'state="{state}"') + ")"


QUEUE = 'queue=~"$queue"'
REQUESTS = "api_request_duration_seconds"
PROMPT = 'endpoint!~".*/[lL]ease|/api/v1/(jobs|workflows)/.id.|/mcp|/health|/ready|/metrics"'
"""Leaves out calls that may wait on purpose, and those of monitoring."""
WAITING, HELD = of("agent_task_queue_size", 'agent_id=""'), of("agent_task_queue_size", 'agent_id!=""')
WITHIN_2_S = rate("", f"{REQUESTS}_bucket", PROMPT, 'le=~"2|2.0"')

FIGURES = [
    Figure("Nodes down", "Nodes that Prometheus cannot scrape.", f"sum(1 - {of('up')})", red_from=1, absent="unknown"),
    Figure(
        "Without a leader",
        "Partitions without a leader that a majority answers.",
        f"sum(sum by (namespace, partition) ({of('bravo_raft_has_quorum')} or {of('bravo_raft_is_leader')}) == bool 0)",
        red_from=1,
        absent="unknown",
    ),
    Figure("Ready jobs", "They wait for a worker.", jobs("ready")),
    Figure("Dead jobs", "They wait for a redrive or a purge.", jobs("dead"), red_from=1),
    Figure(
        "Open breakers",
        "Agent types whose jobs are held back.",
        f"sum(max by (agent_type) ({of('bravo_breaker_open')}))",
        red_from=1,
    ),
    Figure(
        "Age of the backup",
        "Time since a node last gave a complete backup.",
        f"time() - (max(max_over_time({of('bravo_backup_completed_seconds')}[26h])) > 0)",
        unit="s",
        red_from=26 * 3600,
        absent="none",
    ),
]

ROWS = {
    "Jobs": [
        Chart(
            "Flow",
            "Jobs that became ready, and how leases ended.",
            "ops",
            {
                "ready": rate("", "bravo_jobs_ready_total", QUEUE),
                "acked": rate("", "bravo_jobs_acked_total", QUEUE),
                "nacked": rate("", "bravo_jobs_nacked_total", QUEUE),
                "lost": rate("", "bravo_leases_lost_total", QUEUE),
            },
        ),
        Chart("Ready jobs", "They wait for a worker.", "short", {"{{queue}}": jobs("ready", "queue")}),
        Chart("Leased jobs", "Workers hold them.", "short", {"{{queue}}": jobs("leased", "queue")}),
        Chart(
            "Start delay, p95",
            "How long jobs had been ready when a worker took them.",
            "s",
            {"{{queue}}": quantile(0.95, "queue", "bravo_job_start_delay_seconds", QUEUE)},
        ),
        Chart(
            "Oldest ready job",
            "It also grows when no job starts at all.",
            "s",
            {"{{queue}}": f"max by (queue) ({of('bravo_queue_oldest_ready_seconds', QUEUE)})"},
        ),
        Chart("Dead jobs", "They wait for a redrive or a purge.", "short", {"{{queue}}": jobs("dead", "queue")}),
    ],
    "Agents": [
        Chart(
            "Waiting jobs by agent type",
            "Ready jobs of all queues of the type.",
            "short",
            {"{{agent_type}}": f"sum by (agent_type) ({WAITING})"},
        ),
        Chart(
            "Jobs held by agent",
            "The 20 that hold most. Empty unless the nodes have limits.agent_labels_max.",
            "short",
            {"{{agent_type}} {{agent_id}}": f"topk(20, max by (agent_type, agent_id) ({HELD}))"},
        ),
        Chart(
            "Pools",
            "Agents that are there, and that should be. Only types with a scaling policy.",
            "short",
            {
                "{{agent_type}}": f"max by (agent_type) ({of('bravo_scaling_current_agents')})",
                "{{agent_type}} recommended": f"max by (agent_type) ({of('bravo_scaling_recommended_agents')})",
            },
        ),
    ],
    "Workflows": [
        Chart(
            "Workflows that ended",
            "By how they ended.",
            "ops",
            {"{{status}}": rate("status", "workflow_execution_duration_seconds_count")},
        ),
        Chart(
            "Duration, p95",
            "From start to end, by template.",
            "s",
            {"{{template}}": quantile(0.95, "template", "workflow_execution_duration_seconds", 'template!=""')},
        ),
        Chart(
            "Success by template",
            "Of the workflows that succeeded or failed.",
            "percentunit",
            {
                "{{template_type}}": rate("template_type", "template_generation_successes_total")
                + " / "
                + rate("template_type", "template_generation_attempts_total")
            },
        ),
    ],
    "Requests": [
        Chart(
            "Requests",
            "By HTTP status, and those that were refused on purpose.",
            "reqps",
            {
                "{{status}}": rate("status", f"{REQUESTS}_count"),
                "shed": rate("", "bravo_requests_shed_total"),
                "rate limited": rate("", "bravo_requests_rate_limited_total"),
            },
        ),
        Chart(
            "Latency",
            "Without calls that may wait on purpose, such as leases.",
            "s",
            {f"p{percent}": quantile(percent / 100, "", REQUESTS, PROMPT) for percent in (50, 95, 99)},
        ),
        Chart(
            "Answered within 2 s",
            "Without calls that may wait on purpose, such as leases.",
            "percentunit",
            {"share": f"{WITHIN_2_S} / {rate('', f'{REQUESTS}_count', PROMPT)}"},
        ),
    ],
    "Nodes": [
        Chart(
            "Partitions led",
            "Leaders should be spread evenly.",
            "short",
            {"{{instance}}": f"sum by (instance) ({of('bravo_raft_is_leader')})"},
        ),
        Chart(
            "Lag",
            "Committed entries that the node has not applied, in its worst partition.",
            "short",
            {
                "{{instance}}": f"max by (instance) (max by (namespace, partition) ({of('bravo_raft_commit')})"
                f" - on (namespace, partition) group_right () {of('bravo_raft_last_applied')})"
            },
        ),
        Chart(
            "Fsync, p99",
            "Every write waits for one.",
            "s",
            {"{{instance}}": quantile(0.99, "instance", "bravo_log_fsync_seconds")},
        ),
        Chart(
            "Disk free above the reserve",
            "At 0 on most nodes, new work is refused.",
            "bytes",
            {"{{instance}}": f"{of('bravo_disk_free_bytes')} - {of('bravo_disk_reserve_bytes')}"},
        ),
        Chart("Processors", "Cores in use.", "short", {"{{instance}}": rate("instance", "process_cpu_seconds_total")}),
        Chart("Memory", "Of the process, in RAM.", "bytes", {"{{instance}}": of("process_resident_memory_bytes")}),
    ],
}

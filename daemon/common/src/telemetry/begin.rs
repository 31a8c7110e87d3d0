//! Counters that are there before anything is counted: the rate of one that begins with 1 misses what it began with.

use metrics::counter;

use super::metric::{self, METRICS, MetricKind};

/// What a label may say.
type Values = (&'static str, &'static [&'static str]);

/// Counters whose labels have few values, all of them known beforehand, and these values: each with each.
const KNOWN: &[(&str, &[Values])] = &[
    (
        metric::REQUESTS_SHED,
        &[(
            "reason",
            &[
                "admission.deadlines",
                "admission.log_backlog_entries_max",
                "admission.memory_bytes_max",
                "admission.queue_time_target_ms",
                "bodies",
                "limits.connections_max",
                "limits.connections_per_address_max",
                "limits.requests_in_flight_max",
                "limits.waiting_leases_max",
                "storage.disk_reserve_bytes",
                "streams",
            ],
        )],
    ),
    (metric::RATE_LIMITED, &[("limit", &["address", "key", "global", "quota"])]),
    (metric::EVICTED, &[("reason", &["connect", "read", "send"])]),
    (metric::ETA_CHECKED, &[("held", &["yes", "no"])]),
    (metric::WORKERS_PICKED, &[("of", &["two", "only"])]),
    (
        metric::BREAKER_CHANGES,
        &[("of", &["worker", "agent_type", "worker_aside"]), ("state", &["closed", "open", "half_open"])],
    ),
    (metric::CACHE_HITS, PAYLOADS),
    (metric::CACHE_MISSES, PAYLOADS),
    (metric::CACHE_HITS, CHUNKS),
    (metric::CACHE_MISSES, CHUNKS),
    (metric::CACHE_HITS, TEMPLATES),
    (metric::CACHE_MISSES, TEMPLATES),
    (metric::CACHE_HITS, CALLERS),
    (metric::CACHE_MISSES, CALLERS),
    (metric::CHUNKS_SPREAD, &[("kept", &["shards", "whole", "fallback"])]),
    (metric::SHARDS_MENDED, &[("how", &["copied", "made"])]),
    (metric::CHUNKS_SCRUBBED, &[("found", &["sound", "damaged"])]),
    (metric::SCRUBS, &[("of", &["log", "snapshot", "replicas"])]),
    (metric::DAMAGE_FOUND, &[("kind", &["log", "unreadable", "differs", "no_majority"])]),
    (metric::CHUNKS_SWEPT, &[("tier", &["hot", "cold"])]),
    (metric::COLD_MOVES, &[("class", &["cold", "archive"])]),
    (metric::COLD_MOVED_BYTES, &[("class", &["cold", "archive"])]),
    (
        metric::READS,
        &[
            ("kind", &["template_search", "analytics", "workflow_status", "agent_metrics"]),
            ("served_by", &["replica", "leader"]),
        ],
    ),
    (metric::OTLP_SENT, &[SIGNALS]),
    (metric::OTLP_DROPPED, &[SIGNALS, ("reason", &["queue_full", "unreachable", "rejected"])]),
    (metric::RUN_OPERATIONS, &[("operation", &["entry", "park", "child", "signal", "answer"])]),
    (metric::SCALING_DECISIONS, &[("by", &["forecast", "fallback"])]),
    (metric::SCALING_FAILURES, &[("actuator", &["process", "systemd", "kubernetes", "command"])]),
    (
        metric::WEBHOOK_DELIVERIES,
        &[("outcome", &["delivered", "failed", "throttled", "refused", "gone", "dropped", "disabled", "overflow"])],
    ),
];

const SIGNALS: Values = ("signal", &["traces", "metrics", "logs"]);
const PAYLOADS: &[Values] = &[("cache", &["payloads"]), ("tier", &["pages", "blocks", "memory", "disk"])];
const CHUNKS: &[Values] = &[("cache", &["chunks"]), ("tier", &["memory", "disk"])];
const TEMPLATES: &[Values] = &[("cache", &["templates"]), ("tier", &["memory"])];
const CALLERS: &[Values] = &[("cache", &["callers"]), ("tier", &["edge"])];

/// Writes their zeros.
pub(super) fn begin() {
    let plain = METRICS.iter().filter(|metric| metric.kind == MetricKind::Counter && metric.labels.is_empty());
    for metric in plain.filter(|metric| metric.name != metric::PROCESS_CPU_SECONDS) {
        counter!(metric.name).absolute(0);
    }
    for (name, labels) in KNOWN {
        let mut combined: Vec<Vec<(&str, &str)>> = vec![Vec::new()];
        for (label, values) in *labels {
            let with = |so_far: &Vec<_>| {
                values.iter().map(|value| [so_far.as_slice(), &[(*label, *value)]].concat()).collect()
            };
            combined = combined.iter().flat_map::<Vec<_>, _>(with).collect();
        }
        combined.iter().for_each(|labels| counter!(*name, labels).absolute(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::recorded;

    #[test]
    fn counters_begin_with_zero_whatever_their_labels_may_say() {
        let text = recorded(|| {});
        for line in [
            "bravo_audit_lost_total 0",
            r#"bravo_breaker_changes_total{of="agent_type",state="half_open"} 0"#,
            r#"bravo_cache_misses_total{cache="payloads",tier="disk"} 0"#,
            r#"bravo_webhook_deliveries_total{outcome="overflow"} 0"#,
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
        for (name, labels) in KNOWN {
            let metric = METRICS.iter().find(|metric| metric.name == *name).unwrap();
            let given: Vec<_> = labels.iter().map(|(label, _)| *label).collect();
            assert_eq!(metric.labels, given, "{name}");
        }
        // What users name, and partitions, of which each has a leader at once.
        let free = ["queue", "template_type", "agent_type", "what", "partition"];
        let is_known = |metric: &metric::Metric| KNOWN.iter().any(|(name, _)| *name == metric.name);
        for metric in METRICS.iter().filter(|metric| metric.kind == MetricKind::Counter && !metric.labels.is_empty()) {
            assert!(is_known(metric) || metric.labels.iter().any(|label| free.contains(label)), "{}", metric.name);
        }
    }
}

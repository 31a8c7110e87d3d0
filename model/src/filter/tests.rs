use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;
use crate::job::{Job, JobState};
use crate::limits;
use crate::testing::name;

/// 2026-01-31T12:00:00Z.
const NOW: Time = 1_769_860_800_000;

fn job() -> Job {
    let metadata = r#"{"kind": 3, "a": {"b": "deep"}, "none": null,
        "attributes": {"customer": "Acme Inc", "user.id": 17, "tags": ["x", "y"], "vip": true, "q": "a\"b",
            "due": "2026-01-31T15:00:00+02:00", "day": "2026-01-30", "order": 1234567890123456789}}"#;
    Job {
        seq: 7,
        queue: name("mail"),
        state: JobState::Dead,
        attempt: 3,
        enqueued_at: NOW - 3_600_000,
        error: Some("Connection REFUSED".into()),
        metadata: metadata.into(),
        ..Job::new(name("p"), 4)
    }
}

fn holds(text: &str) -> bool {
    let filter = Filter::parse(Kind::Jobs, text, NOW).unwrap_or_else(|refusal| panic!("{text}: {refusal}"));
    filter.matches(&Subject::Job(2, &job()))
}

#[test]
fn each_form_of_condition_takes_what_it_says() {
    let cases = [
        ("state = dead", "state != dead"),
        ("queue == mail", "queue = Mail"),
        ("state in (dead, cancelled)", "state not in (dead)"),
        ("id = j2-7", "id = j1-7"),
        ("project_id = 'p'", "project = “q”"),
        ("attempt >= 3 AND attempt <= 3", "attempt > 3 or attempt < 3"),
        ("priority in (1, 4)", "priority < 0"),
        ("error ~ refused", "error ~ timeout"),
        ("error exists", "worker exists"),
        ("worker != w", "finished_at > -1d"),
        ("enqueued_at > -2h", "enqueued_at > -60m"),
        ("enqueued_at = 2026-01-31T13:00:00+02:00", "enqueued_at >= now"),
        ("enqueued_at > 2026-01-31 and enqueued_at < +1s", "enqueued_at < 2026-01-31"),
        ("attributes.customer = \"Acme Inc\"", "attributes.customer = acme"),
        ("attributes.customer ~ acme", "attributes.kind exists"),
        ("attributes.user.id = 17 and attributes.user.id > 9", "attributes.customer > 9"),
        ("attributes.due > now and attributes.due < +2h", "attributes.due < now or attributes.due > +2h"),
        ("metadata.attributes.day < -1d", "attributes.customer < now or attributes.order < now"),
        ("attributes.order > 1234567890123456788", "attributes.order <= 1234567890123456700"),
        ("attributes.user.id < 17.5", "attributes.user.id > 1.7e1"),
        ("attributes.tags = y", "attributes.tags != y"),
        ("attributes.vip = true", "attributes.vip = false"),
        (r#"attributes.q = "a\"b""#, r#"attributes.q = 'a\"b'"#),
        ("metadata.kind = 3 and metadata.a.b = deep", "metadata.a.b.c exists"),
        ("metadata.a exists", "metadata.none exists"),
        ("metadata.a.b < dive", "metadata.a.b >= dive"),
        ("queue = x and state = ready or attempt = 3", "queue = x and (state = ready or attempt = 3)"),
        ("not (queue = x or queue = y)", "not not queue = x"),
        ("\u{feff} \r\n", "not queue=mail"),
    ];
    for (takes, leaves) in cases {
        assert!(holds(takes), "{takes}");
        assert!(!holds(leaves), "{leaves}");
    }
}

#[test]
fn what_is_wrong_is_said() {
    let cases = [
        ("stat = dead", "\"stat\" is no field; there are id, queue,"),
        ("state = failed", "\"failed\" is no state; there are blocked,"),
        ("state", "expected =, !=, <, <=, >, >=, ~, in or exists at the end"),
        ("queue = a queue = b", "expected \"and\" or \"or\" before \"queue\""),
        ("queue = ", "expected a value at the end"),
        ("queue = a) or (queue = b", "before \")\""),
        ("(queue = a", "expected ) at the end"),
        ("queue = 'a", "a text lacks its closing '"),
        ("! queue = a", "stands alone"),
        ("enqueued_at > 2h", "enqueued_at takes a time such as -2h"),
        ("enqueued_at > 27-01-15", "enqueued_at takes a time such as -2h"),
        ("attempt = many", "attempt takes a whole number, not \"many\""),
        ("id = w1-1", "no job has the id"),
        (&format!("{}queue = a", "not ".repeat(9)), "at most 8 levels"),
        (&["queue = a"; limits::FILTER_TESTS_MAX + 1].join(" or "), "at most 32 conditions"),
        (&format!("queue in ({})", ["a"; limits::FILTER_VALUES_MAX + 1].join(",")), "at most 100 values"),
        (&" ".repeat(limits::FILTER_BYTES_MAX + 1), "at most 4096 bytes"),
    ];
    for (text, said) in cases {
        let refusal = Filter::parse(Kind::Jobs, text, NOW).unwrap_err();
        assert!(refusal.detail.starts_with("filter: ") && refusal.detail.contains(said), "{text}: {refusal}");
    }
}

proptest! {
    #![proptest_config(Config { cases: 5_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_text_makes_it_panic(
        text in "((state|id|attempt|enqueued_at|metadata\\.|attributes\\.é|not|in|and|or|exists|[-+]?[0-9]{1,22}[hdé]?|[()=<>!~,'\"“”\\\\]|\\PC) ?){0,12}"
    ) {
        if let Ok(filter) = Filter::parse(Kind::Jobs, &text, NOW) {
            let opposite = Filter(vec![Condition::Not(Box::new(Condition::All(filter.0.clone())))]);
            prop_assert_ne!(filter.matches(&Subject::Job(2, &job())), opposite.matches(&Subject::Job(2, &job())));
        }
    }
}

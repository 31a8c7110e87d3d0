//! Events that are announced to scaling: what is kept of them, for how long, and how many.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use bravo_model::command::Entry;
use bravo_model::scaling_event::{Announcement, Change, ScalingEvent, Score};
use bravo_model::{Code, Command, Envelope, Key, Name, Reply, Time, Value, apply, limits, rules, view};

const START: Time = 1_790_000_000_000;
const HOUR: Time = 3_600_000;

#[derive(Default)]
struct Meta(BTreeMap<Key, Value>);

impl Meta {
    fn change(&mut self, at: Time, change: Change) -> Result<(), Code> {
        let entry = Entry { at, commands: vec![Envelope::plain(Command::ScalingEvents(change)).encode()] };
        match apply(&mut self.0, u16::MAX, &entry).remove(0).reply {
            Reply::Refused(refusal) => Err(refusal.code),
            _ => Ok(()),
        }
    }

    fn events(&self) -> Vec<ScalingEvent> {
        view::scaling_events(&self.0, None)
    }
}

fn name(text: &str) -> Name {
    Name::parse("name", text).unwrap()
}

fn event(called: &str) -> Announcement {
    Announcement { agent_type: name("coder"), name: name(called), from: START, until: START + HOUR, percent: 300 }
}

#[test]
fn nodes_of_earlier_versions_are_never_sent_an_event() {
    let command = Envelope::plain(Command::ScalingEvents(Change::Put(event("sale"))));
    assert_eq!(Envelope::rules_of(&command.encode()), Some(rules::SCALING_EVENTS));
}

#[test]
fn a_score_stays_with_an_event_that_is_made_longer_and_not_with_one_that_is_moved() {
    let (mut meta, sale) = (Meta::default(), event("sale"));
    let score = Score { jobs: 7, seen_ms: HOUR, is_final: true, ..Score::default() };
    meta.change(START, Change::Put(sale.clone())).unwrap();
    meta.change(START + HOUR, Change::Score(vec![(sale.clone(), score)])).unwrap();
    let longer = Announcement { until: START + 2 * HOUR, ..sale.clone() };
    meta.change(START + HOUR, Change::Put(longer.clone())).unwrap();
    let open = Some(Score { is_final: false, ..score });
    assert_eq!(meta.events()[0].score, open);
    let late = vec![(sale, score), (longer.clone(), Score { seen_ms: 1, ..score }), (event("withdrawn"), score)];
    meta.change(START + HOUR, Change::Score(late)).unwrap();
    assert_eq!(meta.events(), [ScalingEvent { announced: longer.clone(), score: open }], "late scores change nothing");
    meta.change(START + HOUR, Change::Put(Announcement { from: START + HOUR, ..longer })).unwrap();
    assert_eq!(meta.events()[0].score, None);
}

#[test]
fn events_are_bounded_and_those_that_are_over_give_way_and_are_removed_in_time() {
    let mut meta = Meta::default();
    for n in 0..limits::SCALING_EVENTS_MAX as u64 {
        let numbered = Announcement { until: START + HOUR + n, ..event(&format!("e{n}")) };
        meta.change(START, Change::Put(numbered)).unwrap();
    }
    let more = Announcement { until: START + 9 * HOUR, ..event("more") };
    assert_eq!(meta.change(START, Change::Put(more.clone())), Err(Code::RateLimited));
    assert_eq!(meta.change(START, Change::Put(event("e0"))), Ok(()), "what is there may still change");
    meta.change(START + 2 * HOUR, Change::Put(more.clone())).unwrap();
    assert_eq!(meta.events().len(), limits::SCALING_EVENTS_MAX);
    assert!(meta.events().iter().all(|event| event.announced.name != name("e0")));
    meta.change(START + 2 * HOUR + limits::SCALING_EVENT_KEPT_MS, Change::Score(Vec::new())).unwrap();
    assert_eq!(meta.events(), [ScalingEvent { announced: more, score: None }]);
}

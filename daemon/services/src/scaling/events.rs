//! Events that people announced: what controllers are told of them, and what is counted while they run.
//!
//! A score is kept in meta when its event begins, each minute, and when it ends. The next leader goes on with what is kept.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::META_GROUP;
use bravo_model::scaling_event::{Announcement, Change, ScalingEvent, Score};
use bravo_model::{Command, Envelope, Name, Time};
use bravo_scaling::{Event, Outcome};

use super::look::Load;

/// How soon an event must begin for a controller to hear of it: beyond the longest start and stabilisation together.
const NEAR_MS: u64 = 3 * 3_600_000;
/// How much more of an event is seen before its score is kept again.
const KEEP_EVERY_MS: u64 = 60_000;
/// Longest wait for scores to be kept.
const PATIENCE: Duration = Duration::from_secs(5);

/// What the controller of a type is to know at a time.
pub(super) fn expected(events: &[ScalingEvent], agent_type: &Name, at: Time) -> Vec<Event> {
    let open = events.iter().filter(|event| !event.is_scored()).map(|event| &event.announced);
    open.filter(|of| of.agent_type == *agent_type && of.from.saturating_sub(at) <= NEAR_MS).map(planned).collect()
}

fn planned(announced: &Announcement) -> Event {
    Event {
        name: announced.name.to_string(),
        from_s: announced.from as f64 / 1000.0,
        until_s: announced.until as f64 / 1000.0,
        factor: f64::from(announced.percent) / 100.0,
    }
}

/// The scores of the events that run.
#[derive(Default)]
pub(super) struct Scores {
    /// By type, name and beginning: an event that is moved begins anew.
    running: BTreeMap<(Name, Name, Time), Running>,
    looked_at: Option<Time>,
    /// Whether meta has events that are to be removed.
    has_old: bool,
}

struct Running {
    event: ScalingEvent,
    score: Score,
}

impl Scores {
    /// Counts one look for the events that have begun. `pool` is what was seen of a type, and what its controller counted.
    pub(super) fn count<'a>(
        &mut self,
        events: Vec<ScalingEvent>,
        at: Time,
        pool: impl Fn(&Name) -> Option<(&'a Load, &'a [Outcome])>,
    ) {
        self.has_old = events.iter().any(|event| event.announced.is_old(at));
        let since = self.looked_at.replace(at).unwrap_or(at);
        let mut counted = std::mem::take(&mut self.running);
        for event in events.into_iter().filter(|event| event.announced.from <= at && !event.is_scored()) {
            let announced = &event.announced;
            let key = (announced.agent_type.clone(), announced.name.clone(), announced.from);
            let mut score = counted.remove(&key).map(|running| running.score).or(event.score).unwrap_or_default();
            if let Some((load, outcomes)) = pool(&announced.agent_type) {
                let planned = planned(announced);
                if let Some(outcome) = outcomes.iter().find(|outcome| outcome.event == planned) {
                    take(&mut score, outcome);
                }
                add(&mut score, announced, load, (since, at));
            }
            score.is_final = announced.until <= at;
            self.running.insert(key, Running { event, score });
        }
    }

    /// Keeps the scores that are due in meta, or `all` that have changed.
    pub(super) async fn keep(&self, cluster: &Cluster, all: bool) {
        let due = self.due(if all { 1 } else { KEEP_EVERY_MS });
        if due.is_empty() && !self.has_old {
            return;
        }
        let envelope = Envelope::plain(Command::ScalingEvents(Change::Score(due)));
        if let Err(refusal) = cluster.propose(META_GROUP, &envelope, Repeat::Safe, Instant::now() + PATIENCE).await {
            tracing::debug!(detail = refusal.detail, "scores of announced events were not kept; trying again");
        }
    }

    fn due(&self, every_ms: u64) -> Vec<(Announcement, Score)> {
        let is_due = |Running { event, score }: &&Running| {
            score.is_final || event.score.is_none_or(|kept| score.seen_ms.saturating_sub(kept.seen_ms) >= every_ms)
        };
        self.running.values().filter(is_due).map(|running| (running.event.announced.clone(), running.score)).collect()
    }
}

/// Takes a controller's count, unless that began anew after a crash and covers less than the score.
fn take(score: &mut Score, outcome: &Outcome) {
    let (usual_centijobs, jobs) = ((outcome.usual * 100.0).round() as u64, outcome.came.round() as u64);
    if usual_centijobs >= score.usual_centijobs && jobs >= score.jobs {
        (score.usual_centijobs, score.jobs) = (usual_centijobs, jobs);
    }
}

/// Adds what was seen between two looks, as far as that time lies in the event.
fn add(score: &mut Score, announced: &Announcement, load: &Load, (since, at): (Time, Time)) {
    if since < announced.from {
        score.agents_at_start = Some(load.workers);
    }
    let inside_ms = at.min(announced.until).saturating_sub(since.max(announced.from));
    if inside_ms == 0 {
        return;
    }
    score.seen_ms += inside_ms;
    score.agents_max = score.agents_max.max(load.workers);
    score.waiting_max = score.waiting_max.max(load.ready);
    score.wait_ms_max = score.wait_ms_max.max(load.wait_ms);
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK_MS: u64 = 15_000;

    /// From the middle of tick 101 to the middle of tick 111.
    fn event(score: Option<Score>) -> ScalingEvent {
        let name = |text| Name::parse("name", text).unwrap();
        let (from, until) = (100 * TICK_MS + 7_500, 110 * TICK_MS + 7_500);
        let announced = Announcement { agent_type: name("coder"), name: name("sale"), from, until, percent: 300 };
        ScalingEvent { announced, score }
    }

    /// Looks at these ticks with a new controller; answers what is kept at the end, and how often it was.
    fn lead(ticks: std::ops::RangeInclusive<u64>, mut kept: Option<Score>) -> (Option<Score>, u32) {
        let (mut scores, mut writes) = (Scores::default(), 0);
        let mut outcome = Outcome { event: planned(&event(None).announced), usual: 0.0, came: 0.0, is_over: false };
        for tick in ticks {
            if (101..=110).contains(&tick) {
                (outcome.usual, outcome.came) = (outcome.usual + 10.5, outcome.came + 30.0);
            }
            let load = Load { workers: tick as u32, ready: 4, wait_ms: 900, ..Load::default() };
            scores.count(vec![event(kept)], tick * TICK_MS, |_| Some((&load, std::slice::from_ref(&outcome))));
            if let Some((_, score)) = scores.due(KEEP_EVERY_MS).pop() {
                (kept, writes) = (Some(score), writes + 1);
            }
        }
        (kept, writes)
    }

    #[test]
    fn an_event_is_scored_by_the_looks_that_fall_into_it_and_kept_once_a_minute() {
        let score = Score {
            usual_centijobs: 10_500,
            jobs: 300,
            seen_ms: 10 * TICK_MS,
            agents_at_start: Some(101),
            agents_max: 111,
            waiting_max: 4,
            wait_ms_max: 900,
            is_final: true,
        };
        assert_eq!(lead(90..=120, None), (Some(score), 4));
    }

    #[test]
    fn the_next_leader_goes_on_with_what_is_kept_and_counts_no_time_that_nobody_saw() {
        let score = lead(108..=120, lead(90..=106, None).0).0.unwrap();
        assert_eq!((score.jobs, score.seen_ms), (150, 7 * TICK_MS));
        assert_eq!((score.agents_at_start, score.is_final), (Some(101), true));
        let unseen = lead(115..=120, None).0.unwrap();
        assert_eq!((unseen.seen_ms, unseen.agents_at_start, unseen.is_final), (0, None, true));
    }
}

//! Why a job waits: exactly one reason, the first that holds of those that would have to change
//! before the job is delivered.

use std::cmp::Ordering;

use crate::Time;
use crate::bucket;
use crate::chain;
use crate::command::QueueDefinition;
use crate::footprint::{Hashes, slot_key};
use crate::id::JobId;
use crate::job::{Job, JobState, Place};
use crate::row::{self, Meta, Slot, Stats};
use crate::state::free_in_flight;
use crate::table::{self, tag};
use crate::txn::{Key, Read};

/// Jobs in front that are counted before the answer says "at least".
const BEHIND_MAX: u64 = 1_000;
/// Chains whose jobs are counted for that; of others only the first is.
const CHAINS_MAX: usize = 1_000;

/// One reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Why {
    /// A word of the public contract, or one of two for the caller to judge: `deliverable` (nothing
    /// here stops it: no worker asked yet) and `not_waiting` (leased or final).
    pub reason: &'static str,
    /// For people: what would change it.
    pub detail: String,
    /// When time alone will change it.
    pub until: Option<Time>,
}

/// Why the job waits at a time, which is not before the state's; none if it is not known.
pub fn why(rows: &impl Read, seq: u64, now: Time) -> Option<Why> {
    let now = now.max(super::now(rows));
    let job = row::job(rows, seq)?;
    let number = job.keeping.queue_number;
    let def =
        row::read(rows, &table::by_queue(tag::QUEUE, number)).unwrap_or_else(|| row::undefined(job.queue.clone()));
    let stats = row::read(rows, &table::by_queue(tag::STATS, number)).unwrap_or_default();
    Some(match job.state {
        JobState::Blocked if super::run(rows, seq).is_some_and(|run| run.is_parked) => {
            super::run::why_parked(rows, seq)?
        }
        JobState::Blocked => because("paused", "its workflow is paused; resume it", None),
        JobState::Scheduled if job.attempt > 0 => {
            let error = job.error.as_deref().unwrap_or("no error was told");
            because("backoff", format!("attempt {} failed ({error})", job.attempt), Some(job.run_at))
        }
        JobState::Scheduled => because("scheduled", "its run_at has not come", Some(job.run_at)),
        JobState::Ready if super::is_paused(rows) => {
            because("paused", "the cluster is paused since it was restored: bravo cluster resume lets it go on", None)
        }
        JobState::Ready if def.paused => because("paused", format!("queue {} is paused; resume it", def.name), None),
        JobState::Ready => match job.keeping.place {
            Place::Behind => behind_order_key(rows, &job),
            _ => in_order(rows, &job, &def, &stats, now),
        },
        state => because("not_waiting", format!("it is {}", state.as_str()), None),
    })
}

pub(super) fn because(reason: &'static str, detail: impl Into<String>, until: Option<Time>) -> Why {
    Why { reason, detail: detail.into(), until }
}

fn behind_order_key(rows: &impl Read, job: &Job) -> Why {
    let key = job.order_key.as_deref().unwrap_or_default();
    let head = Hashes::of(job)
        .order
        .and_then(|hash| row::read::<u64>(rows, &table::by_key(tag::HEAD, job.keeping.queue_number, &hash)));
    let partition = row::read::<Meta>(rows, &table::meta()).map_or(0, |meta| meta.partition);
    let head = head.map_or_else(|| "another job".to_owned(), |seq| JobId { partition, seq }.to_string());
    because("behind_order_key", format!("{head} has the turn of order key {key:?}"), None)
}

/// Jobs of its concurrency key that are leased.
fn slots_used(rows: &impl Read, job: &Job) -> u64 {
    slot_key(job, &Hashes::of(job)).and_then(|key| row::read::<Slot>(rows, &key)).map_or(0, |slot| slot.leased)
}

fn saturated(job: &Job, def: &QueueDefinition) -> Why {
    let key = job.concurrency_key.as_deref().unwrap_or_default();
    let limit = def.config.concurrency_per_key;
    because(
        "concurrency_limited",
        format!("{limit} jobs of concurrency key {key:?} are leased, as many as may be"),
        None,
    )
}

/// For a job that no other of its order key holds back.
fn in_order(rows: &impl Read, job: &Job, def: &QueueDefinition, stats: &Stats, now: Time) -> Why {
    if slots_used(rows, job) >= u64::from(def.config.concurrency_per_key) {
        return saturated(job, def);
    }
    if free_in_flight(rows, job.keeping.queue_number, def, stats) == 0 {
        let held = stats.count(JobState::Leased);
        return because("concurrency_limited", format!("{held} jobs are leased, as many as max_in_flight lets"), None);
    }
    if let Some(rate) = def.config.rate_limit.as_ref().filter(|_| !def.borrows())
        && bucket::tokens(stats, rate, now) == 0
    {
        return because("rate_limited", "the queue's rate is used up", Some(bucket::next_at(stats, rate, now)));
    }
    if chain::place_of(rows, job, &Hashes::of(job)) == Place::Parked {
        return because("behind", "another job of its concurrency key comes first", None);
    }
    match in_front(rows, job) {
        InFront::Exactly(0) | InFront::AtLeast(0) => because("deliverable", "it is next", None),
        InFront::AtLeast(jobs) => because("behind", format!("at least {jobs} jobs are in front of it"), None),
        InFront::Exactly(jobs) => because("behind", format!("{jobs} jobs are in front of it"), None),
    }
}

enum InFront {
    Exactly(u64),
    AtLeast(u64),
}

/// Jobs in the ready order before this one: of higher priority, and of its own lane and priority, whatever
/// their slots.
fn in_front(rows: &impl Read, job: &Job) -> InFront {
    let (queue, priority) = (job.keeping.queue_number, job.priority);
    let own_chain = chain::chain_of(rows, job, &Hashes::of(job));
    let lane = own_chain.and_then(|(_, chain)| chain.lane).unwrap_or(job.keeping.lane);
    let mut jobs = 0;
    let mut count = |from: &Key, to: &Key| {
        rows.scan(from, to, &mut |_, _| {
            jobs += 1;
            jobs < BEHIND_MAX
        });
        jobs
    };
    let higher = (table::by_queue(tag::READY, queue), table::ready_lane(queue, priority, 0));
    if count(&higher.0, &higher.1) >= BEHIND_MAX {
        return InFront::AtLeast(BEHIND_MAX);
    }
    let own = table::ready_lane(queue, priority, lane);
    let (mut from, end) = (own, table::after(&own));
    while let Some((key, _)) = rows.first(&from, &end) {
        let slot = table::slot_of(&key);
        if count(&key, &table::ready(queue, priority, lane, slot, job.ready_seq)) >= BEHIND_MAX {
            return InFront::AtLeast(BEHIND_MAX);
        }
        let Some(next) = slot.checked_add(1) else { break };
        from = table::ready_slot(queue, priority, lane, next);
    }
    let mut chains = Vec::from_iter(own_chain);
    chain::walk(rows, queue, |key, chain| {
        chains.extend(Some((key, chain)).filter(|other| Some(*other) != own_chain));
        chains.len() < CHAINS_MAX
    });
    let is_whole = chains.len() < CHAINS_MAX;
    // The first job of each chain was counted.
    for (key, chain) in chains.into_iter().filter(|(_, chain)| chain.lane.is_some()) {
        let before = match chain.priority.cmp(&priority) {
            Ordering::Greater => u64::MAX,
            Ordering::Equal if chain.lane == Some(lane) && chain.first < job.ready_seq => job.ready_seq,
            _ => continue,
        };
        if count(&table::after(&table::chained(&key, chain.first)), &table::chained(&key, before)) >= BEHIND_MAX {
            return InFront::AtLeast(BEHIND_MAX);
        }
    }
    if is_whole { InFront::Exactly(jobs) } else { InFront::AtLeast(jobs) }
}

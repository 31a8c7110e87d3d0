//! Workers that were seen at this node lately, and the card of each: what delivery goes by.
//!
//! A worker is known by its name and the project that it is bound to: what another project's worker of the same name
//! says of itself is not said of this one.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bravo_cluster::protocol::{RosterEntry, WorkerSeen};
use bravo_common::time::wall_clock;
use bravo_model::{Name, Time};
use parking_lot::Mutex;

use super::card::{Card, Described, Waiting};
use super::rendezvous::stable;

/// A worker that was not heard of for this long is gone.
const AGE: Duration = Duration::from_secs(60);
/// One whose call ended within this time may be counted on to ask again. Short: on its account others may be kept from work,
/// which would wait for nobody if it does not come back.
const FRESH: Duration = Duration::from_secs(2);
/// Workers remembered at a time; further ones work unseen.
const WORKERS_MAX: usize = 10_000;
/// Queues remembered of one worker.
const QUEUES_MAX: usize = 100;

struct Entry {
    card: Arc<Card>,
    described: Described,
    /// Hashes of its labels and its project, for the roster.
    alike: (u64, u64),
    queues: Vec<Name>,
    /// Streams that it has open here.
    streams: u32,
    /// Its last stream was closed, and it has not asked since.
    left: bool,
    /// It said that it takes no more jobs, and has not asked since.
    leaves: bool,
    heard: Instant,
    heard_at: Time,
    /// When it last wanted jobs, or got some.
    asked: Instant,
}

/// The registry.
#[derive(Default)]
pub struct Workers {
    seen: Mutex<KnownWorkers>,
    /// Grows when somebody comes, goes or becomes another.
    changes: AtomicU64,
}

/// All that were seen.
#[derive(Default)]
struct KnownWorkers {
    /// By name: one for each project that has a worker of that name.
    by_name: HashMap<Name, Vec<Entry>>,
    count: usize,
}

impl KnownWorkers {
    fn of(&mut self, worker: &Name) -> &mut [Entry] {
        self.by_name.get_mut(worker).map_or(&mut [], Vec::as_mut_slice)
    }

    fn of_card(&mut self, card: &Card) -> Option<&mut Entry> {
        self.of(&card.worker).iter_mut().find(|entry| std::ptr::eq(&*entry.card, card))
    }

    fn find(&self, worker: &Name, project: Option<&Name>) -> Option<usize> {
        self.by_name.get(worker)?.iter().position(|entry| entry.described.project.as_ref() == project)
    }

    fn all(&self) -> impl Iterator<Item = &Entry> {
        self.by_name.values().flatten()
    }

    /// Forgets those who are gone; whether there were any.
    fn sweep(&mut self, now: Instant) -> bool {
        let before = self.count;
        self.by_name.retain(|_, entries| {
            entries.retain(|entry| entry.is_there(now));
            !entries.is_empty()
        });
        self.count = self.by_name.values().map(Vec::len).sum();
        self.count != before
    }
}

impl Workers {
    /// A worker asked for up to `max` jobs of a queue; answers whether that was news.
    pub fn asked(&self, worker: &Name, queue: &Name, max: u32, described: Described) -> (Arc<Card>, bool) {
        self.entry(worker, described, |entry| {
            (entry.left, entry.leaves) = (false, false);
            let capacity = entry.described.capacity.unwrap_or(max.max(entry.card.capacity.load(Ordering::Relaxed)));
            entry.card.capacity.store(capacity, Ordering::Relaxed);
            let is_new = !entry.queues.contains(queue) && entry.queues.len() < QUEUES_MAX;
            if is_new {
                entry.queues.push(queue.clone());
            }
            is_new
        })
    }

    /// A worker opened its stream.
    pub fn hello(&self, worker: &Name, queues: &[Name], in_flight: u32, described: Described) -> Arc<Card> {
        let (card, _) = self.entry(worker, described, |entry| {
            entry.queues = queues.iter().take(QUEUES_MAX).cloned().collect();
            entry.card.capacity.store(entry.described.capacity.unwrap_or(1), Ordering::Relaxed);
            entry.card.in_flight.store(in_flight, Ordering::Relaxed);
            // It has given no credit yet.
            entry.card.takes.store(false, Ordering::Relaxed);
            entry.streams += 1;
            (entry.left, entry.leaves) = (false, false);
            true
        });
        card
    }

    /// A worker's stream was closed.
    pub fn bye(&self, card: &Card) {
        if let Some(entry) = self.seen.lock().of_card(card) {
            entry.streams = entry.streams.saturating_sub(1);
            entry.left = entry.streams == 0;
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// A worker takes no more jobs; it ends those that it has.
    pub fn leaves(&self, card: &Card) {
        if let Some(entry) = self.seen.lock().of_card(card) {
            entry.leaves = true;
        }
    }

    /// A worker with a stream got jobs, or ended some; whether it takes jobs, now or when it has ended these.
    pub fn holds(&self, card: &Card, in_flight: u32, takes: bool) {
        card.in_flight.store(in_flight, Ordering::Relaxed);
        card.takes.store(takes, Ordering::Relaxed);
        self.heard(card);
    }

    /// A worker without a stream got jobs.
    pub fn took(&self, card: &Card, jobs: u32) {
        card.in_flight.fetch_add(jobs, Ordering::Relaxed);
        self.heard(card);
    }

    /// A worker without a stream stands in line until that is dropped.
    pub fn waits(&self, card: &Arc<Card>) -> Waiting<'_> {
        card.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting { workers: self, card: card.clone() }
    }

    /// Leases of a worker ended, as their partition's leader says: what those without a stream have in flight. Whose
    /// they were is not said: where projects have workers of one name, it counts for each.
    pub fn ended(&self, worker: &Name, jobs: u32) {
        for entry in self.seen.lock().of(worker).iter().filter(|entry| entry.streams == 0) {
            let less = |held: u32| Some(held.saturating_sub(jobs));
            let _ = entry.card.in_flight.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
        }
    }

    pub(super) fn heard(&self, card: &Card) {
        if let Some(entry) = self.seen.lock().of_card(card) {
            let now = Instant::now();
            entry.hear(now);
            entry.asked = now;
        }
    }

    /// A worker without a stream prolonged leases of a queue's jobs: it works, perhaps on jobs that it got by way of another
    /// node.
    pub fn extends(&self, worker: &Name, queue: &Name, jobs: u32, project: Option<&Name>) {
        let mut seen = self.seen.lock();
        if let Some(place) = seen.find(worker, project) {
            return seen.of(worker)[place].hear(Instant::now());
        }
        drop(seen);
        let described = Described { project: project.cloned(), ..Described::default() };
        let (card, _) = self.asked(worker, queue, jobs, described);
        card.in_flight.store(jobs, Ordering::Relaxed);
        if let Some(entry) = self.seen.lock().of_card(&card) {
            // It wants none of this node.
            entry.asked = entry.asked.checked_sub(FRESH).unwrap_or(entry.asked);
        }
    }

    fn entry(&self, worker: &Name, described: Described, change: impl FnOnce(&mut Entry) -> bool) -> (Arc<Card>, bool) {
        let now = Instant::now();
        let mut seen = self.seen.lock();
        let seen = &mut *seen;
        let mut place = seen.find(worker, described.project.as_ref());
        if place.is_none() && seen.count >= WORKERS_MAX {
            seen.sweep(now);
            if seen.count >= WORKERS_MAX {
                return (Card::new(worker.clone()), false);
            }
        }
        let is_new = place.is_none();
        let entries = seen.by_name.entry(worker.clone()).or_default();
        let place = *place.get_or_insert(entries.len());
        if is_new {
            seen.count += 1;
            let described = Described { project: described.project.clone(), ..Described::default() };
            entries.push(Entry {
                card: Card::new(worker.clone()),
                alike: alike(&described),
                described,
                queues: Vec::new(),
                streams: 0,
                left: false,
                leaves: false,
                heard: now,
                heard_at: 0,
                asked: now,
            });
        }
        let entry = &mut entries[place];
        // What it was allowed was not looked after while it was away: the next round does, since something has changed.
        let came_back = entry.left || !entry.is_there(now);
        if !entry.is_there(now) {
            entry.queues.clear();
            entry.card.in_flight.store(0, Ordering::Relaxed);
            *entry.card.joined.lock() = now;
        }
        entry.hear(now);
        entry.asked = now;
        entry.card.weight.store(described.weight.unwrap_or(1), Ordering::Relaxed);
        let is_other = entry.described != described;
        if is_other {
            entry.alike = alike(&described);
            entry.described = described;
        }
        let changed = change(entry) || is_new || is_other || came_back;
        if changed {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        (entry.card.clone(), changed)
    }

    /// How often somebody came, went or became another.
    pub(super) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    pub(super) fn len(&self) -> usize {
        self.seen.lock().count
    }

    /// The card of a worker of a project, whose hash is that of the roster.
    pub(super) fn card(&self, worker: &Name, project: u64) -> Option<Arc<Card>> {
        let mut seen = self.seen.lock();
        seen.of(worker).iter().find(|entry| entry.alike.1 == project).map(|entry| entry.card.clone())
    }

    /// What other nodes are told of those that are here, by name.
    pub fn roster(&self) -> Vec<RosterEntry> {
        self.roster_at(Instant::now())
    }

    fn roster_at(&self, now: Instant) -> Vec<RosterEntry> {
        let mut seen = self.seen.lock();
        if seen.sweep(now) {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        let mut roster: Vec<RosterEntry> = seen
            .all()
            .filter(|entry| !entry.left)
            .map(|entry| RosterEntry {
                worker: entry.card.worker.clone(),
                queues: entry.queues.clone(),
                weight: entry.card.weight.load(Ordering::Relaxed),
                labels: entry.alike.0,
                project: entry.alike.1,
                is_fresh: entry.is_fresh(now),
            })
            .collect();
        roster.sort_unstable_by(|a, b| (&a.worker, a.project).cmp(&(&b.worker, b.project)));
        roster
    }

    /// Those that were heard of lately, by name; how they fare is for others to add.
    pub fn list(&self) -> Vec<WorkerSeen> {
        let now = Instant::now();
        let mut seen = self.seen.lock();
        seen.sweep(now);
        // Who has taken its leave is no agent that is there, however lately it was.
        let mut list: Vec<WorkerSeen> = seen
            .all()
            .filter(|entry| !entry.left)
            .map(|entry| WorkerSeen {
                worker: entry.card.worker.clone(),
                agent_type: entry.described.agent_type.clone(),
                queues: entry.queues.clone(),
                capacity: entry.card.capacity.load(Ordering::Relaxed),
                in_flight: entry.card.in_flight.load(Ordering::Relaxed),
                last_heartbeat: entry.heard_at,
                labels: entry.described.labels.clone(),
                weight: entry.card.weight.load(Ordering::Relaxed),
                project: entry.described.project.clone(),
                breaker: "closed".into(),
                set_aside_until: None,
                leaves: entry.leaves,
            })
            .collect();
        list.sort_unstable_by(|a, b| (&a.worker, &a.project).cmp(&(&b.worker, &b.project)));
        list
    }
}

impl Entry {
    fn hear(&mut self, now: Instant) {
        self.heard = now;
        self.heard_at = wall_clock();
    }

    fn is_there(&self, now: Instant) -> bool {
        self.streams > 0 || self.card.is_waiting() || now.duration_since(self.heard) < AGE
    }

    /// Whether it can be counted on to take jobs.
    fn is_fresh(&self, now: Instant) -> bool {
        let at_stream = self.streams > 0 && self.card.takes.load(Ordering::Relaxed);
        let asked_lately = self.streams == 0 && now.duration_since(self.asked) < FRESH;
        at_stream || self.card.is_waiting() || asked_lately
    }
}

/// The hash of no labels.
pub(super) fn no_labels() -> u64 {
    alike(&Described::default()).0
}

fn alike(described: &Described) -> (u64, u64) {
    let labels: String = described.labels.iter().map(|(label, value)| format!("{label}={value}\n")).collect();
    (stable(&labels), described.project.as_ref().map_or(0, |project| stable(project.as_str())))
}

#[cfg(test)]
mod tests;

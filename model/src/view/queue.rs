//! What a queue is and holds here, and the meta group's definitions.

use crate::Time;
use crate::bucket;
use crate::command::{Lease, QueueDefinition};
use crate::id::Name;
use crate::job::JobState;
use crate::pick;
pub use crate::pick::{Limits, Offer};
use crate::queue::QueueConfig;
use crate::row::{self, Flow, Loans, PRIORITIES, Stats};
use crate::state::free_in_flight;
use crate::table::{self, tag};
use crate::txn::Read;

/// A queue in one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueView {
    /// The queue.
    pub name: Name,
    /// What it is called in keys. A later queue of its name has another.
    pub(super) number: u32,
    /// Jobs by state, in the order of [`JobState::ALL`].
    pub counts: [u64; JobState::ALL.len()],
    /// Ready jobs that a lease would be given now, but for rate and in-flight limits.
    pub open: u64,
    /// Nothing is delivered.
    pub paused: bool,
    /// Nothing is taken in.
    pub draining: bool,
    /// What it is configured to do, as this partition was told.
    pub config: QueueConfig,
    /// The definition's version; 0 if nobody ever defined it.
    pub version: u64,
    /// It does what a definition says, and not what queues do that nobody defined.
    pub is_defined: bool,
    /// It was deleted, and holds nothing but jobs that had finished before.
    pub is_deleted: bool,
    /// What has gone through it here.
    pub flow: Flow,
    /// Jobs in the ready order, by priority.
    pub open_by_priority: [u64; PRIORITIES],
}

impl QueueView {
    /// Jobs in this state.
    pub fn count(&self, state: JobState) -> u64 {
        self.counts.get(state as usize).copied().unwrap_or(0)
    }
}

/// What an estimate of waits needs of a queue in one partition: a few rows, however much is in it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct QueueLoad {
    /// Jobs in the ready order, by priority.
    pub open: [u64; PRIORITIES],
    /// Lanes, with jobs or without.
    pub lanes: u64,
    /// Jobs that workers hold.
    pub leased: u64,
    /// Nothing is delivered.
    pub paused: bool,
    /// Its rate limit: leases a second, and those that it would grant now.
    pub rate: Option<(f64, u64)>,
    /// Leases that there may be at a time.
    pub in_flight_max: Option<u32>,
    /// What has gone through it here.
    pub flow: Flow,
}

impl QueueLoad {
    /// Whether any job waits.
    pub fn waits(&self) -> bool {
        self.open.iter().any(|open| *open > 0)
    }
}

/// The load of a queue that is known here.
pub fn load(rows: &impl Read, name: &Name) -> Option<QueueLoad> {
    let number = row::queue_number(rows, name)?;
    let def: QueueDefinition = row::read(rows, &table::by_queue(tag::QUEUE, number))?;
    let stats: Stats = row::read(rows, &table::by_queue(tag::STATS, number)).unwrap_or_default();
    let now = super::now(rows);
    let rate = def.config.rate_limit.as_ref().map(|rate| (rate.per_second, bucket::tokens(&stats, rate, now)));
    Some(QueueLoad {
        open: stats.open,
        lanes: stats.lanes.saturating_add(1),
        leased: stats.count(JobState::Leased),
        paused: def.paused || super::is_paused(rows),
        rate,
        in_flight_max: def.config.max_in_flight,
        flow: row::read(rows, &table::by_queue(tag::FLOW, number)).unwrap_or_default(),
    })
}

/// A queue that is known here.
pub fn queue(rows: &impl Read, name: &Name) -> Option<QueueView> {
    let number = row::queue_number(rows, name)?;
    let def = row::read(rows, &table::by_queue(tag::QUEUE, number))?;
    Some(view(rows, number, def))
}

/// All queues that are known here, by name.
pub fn queues(rows: &impl Read) -> Vec<QueueView> {
    let prefix = table::key(tag::QUEUE, &[]);
    let mut found: Vec<(u32, QueueDefinition)> = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        let number = key.as_slice().last_chunk().map(|bytes| u32::from_be_bytes(*bytes));
        found.extend(number.zip(row::parse(rows, key, value)));
        true
    });
    found.sort_by(|(_, a), (_, b)| a.name.cmp(&b.name));
    found.into_iter().map(|(number, def)| view(rows, number, def)).collect()
}

/// Ready jobs that leases may get at a time, all limits counted. The state's own time stands still while nothing is
/// applied; one before it counts as the state's.
pub fn deliverable(rows: &impl Read, name: &Name, now: Time) -> u64 {
    deliverable_at(rows, name, now).0
}

/// Likewise; and where there is none for the queue's rate alone, when there will be.
pub fn deliverable_at(rows: &impl Read, name: &Name, now: Time) -> (u64, Option<Time>) {
    let Some((number, stats)) = counted(rows, name) else { return (0, None) };
    let open = open(rows, (number, &stats), now.max(super::now(rows)));
    (open.jobs, open.until)
}

/// Ready jobs of the asker's queue, by priority, where a priority has one for it; none if the limits let none out at that time.
pub fn ready_by_priority(rows: &impl Read, asker: &Lease, now: Time) -> [u64; PRIORITIES] {
    let now = now.max(super::now(rows));
    let Some((number, stats)) = letting_out(rows, &asker.queue, now) else { return [0; PRIORITIES] };
    let mut ready = stats.open;
    for (priority, jobs) in (0..).zip(&mut ready) {
        if *jobs > 0 && !pick::has_job(rows, (number, &stats), priority, asker, now) {
            *jobs = 0;
        }
    }
    ready
}

/// The priority of the next job for an asker who was told that there is one. So the lowest priority is not looked into.
pub fn next_priority(rows: &impl Read, asker: &Lease, now: Time) -> Option<u8> {
    let now = now.max(super::now(rows));
    let (number, stats) = letting_out(rows, &asker.queue, now)?;
    let mut priorities = (0..PRIORITIES as u8).zip(stats.open).filter(|(_, jobs)| *jobs > 0).map(|(of, _)| of);
    let lowest = priorities.next();
    priorities.rfind(|priority| pick::has_job(rows, (number, &stats), *priority, asker, now)).or(lowest)
}

/// Ready jobs by priority, whosever they are and before all limits, for who asks many partitions: the name is hashed once.
pub fn open_by_priority<R: Read>(name: &Name) -> impl Fn(&R) -> [u64; PRIORITIES] + use<R> {
    let key = row::queue_number_key(name);
    move |rows| {
        let stats = row::read(rows, &key).and_then(|number| row::read(rows, &table::by_queue(tag::STATS, number)));
        stats.map_or([0; PRIORITIES], |stats: Stats| stats.open)
    }
}

/// The priority of the queue's most urgent job, whatever its limits let out.
pub fn urgency(rows: &impl Read, name: &Name) -> u8 {
    let highest = counted(rows, name).and_then(|(_, stats)| stats.open.iter().rposition(|jobs| *jobs > 0));
    highest.and_then(|priority| u8::try_from(priority).ok()).unwrap_or_default()
}

/// What the queue has for an asker at a time, which is not before the state's.
pub fn offer(rows: &impl Read, lease: &Lease, now: Time) -> Offer {
    let now = now.max(super::now(rows));
    let Some((number, stats)) = counted(rows, &lease.queue) else { return Offer::default() };
    let queue = (number, &stats);
    let open = open(rows, queue, now);
    let offer = match open.jobs {
        0 if open.limits == Limits::Here(0) => {
            let Offer { ready, depends_on_slots, .. } = pick::offer(rows, queue, lease, 1, now);
            Offer { until: open.until, is_held_back: ready > 0, depends_on_slots, ..Offer::default() }
        }
        0 => Offer { until: open.until, ..Offer::default() },
        ready => pick::offer(rows, queue, lease, ready, now),
    };
    Offer { limits: open.limits, ..offer }
}

/// How many leases a queue's limits leave here once so many came back, for jobs of other partitions too; if none, and for its
/// rate alone, when the next.
pub fn lendable(rows: &impl Read, name: &Name, back: u64, now: Time) -> (u64, Option<Time>) {
    let now = now.max(super::now(rows));
    let Some(number) = row::queue_number(rows, name) else { return (0, None) };
    let Some(def) = row::read::<QueueDefinition>(rows, &table::by_queue(tag::QUEUE, number)) else { return (0, None) };
    if def.paused || super::rests(rows) {
        return (0, None);
    }
    let stats: Stats = row::read(rows, &table::by_queue(tag::STATS, number)).unwrap_or_default();
    left(&def, &stats, free_in_flight(rows, number, &def, &stats).saturating_add(back), now)
}

/// Leases of a queue that are held here.
pub fn held(rows: &impl Read, name: &Name) -> u64 {
    counted(rows, name).map_or(0, |(_, stats)| stats.count(JobState::Leased))
}

/// Leases of a queue that count here for another partition.
pub fn lent(rows: &impl Read, name: &Name, to: u16) -> u64 {
    let loans = row::queue_number(rows, name).and_then(|number| row::read(rows, &table::by_queue(tag::LOANS, number)));
    loans.and_then(|Loans(loans)| loans.get(&to).copied()).map_or(0, |loan| loan.leases)
}

/// Queues of which other partitions hold leases that count here, and which partitions.
pub fn loans(rows: &impl Read) -> Vec<(Name, Vec<u16>)> {
    let prefix = table::key(tag::LOANS, &[]);
    let mut found: Vec<(u32, Vec<u16>)> = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        let Loans(loans) = row::parse(rows, key, value).unwrap_or_default();
        let holders: Vec<u16> = loans.into_iter().filter(|(_, loan)| loan.leases > 0).map(|(of, _)| of).collect();
        if !holders.is_empty() {
            found.push((table::last_u32(key), holders));
        }
        true
    });
    let named = |(number, holders)| {
        let def: QueueDefinition = row::read(rows, &table::by_queue(tag::QUEUE, number))?;
        Some((def.name, holders))
    };
    found.into_iter().filter_map(named).collect()
}

/// What a queue has ready that its limits let out.
#[derive(Default)]
struct Open {
    jobs: u64,
    /// If there are none, and for the queue's rate alone, when there will be.
    until: Option<Time>,
    limits: Limits,
}

/// The number of a queue, and its counts.
fn counted(rows: &impl Read, name: &Name) -> Option<(u32, Stats)> {
    let number = row::queue_number(rows, name)?;
    Some((number, row::read(rows, &table::by_queue(tag::STATS, number))?))
}

/// The same if it has ready jobs that its limits let out.
fn letting_out(rows: &impl Read, name: &Name, now: Time) -> Option<(u32, Stats)> {
    counted(rows, name).filter(|(number, stats)| open(rows, (*number, stats), now).jobs > 0)
}

fn open(rows: &impl Read, (number, stats): (u32, &Stats), now: Time) -> Open {
    if stats.open_all() == 0 {
        return Open::default();
    }
    let Some(def) = row::read::<QueueDefinition>(rows, &table::by_queue(tag::QUEUE, number)) else {
        return Open::default();
    };
    if def.paused || super::rests(rows) {
        return Open::default();
    }
    let (left, until) = left(&def, stats, free_in_flight(rows, number, &def, stats), now);
    let limits = match left {
        _ if def.borrows() => Limits::Elsewhere,
        u64::MAX => Limits::None,
        left => Limits::Here(left),
    };
    Open { jobs: stats.open_all().min(left), until, limits }
}

/// Of leases that `max_in_flight` leaves, those that the queue's rate leaves, if it holds here; if none, when the next.
fn left(def: &QueueDefinition, stats: &Stats, free: u64, now: Time) -> (u64, Option<Time>) {
    match def.config.rate_limit.as_ref().filter(|_| free > 0 && !def.borrows()) {
        Some(rate) => match bucket::tokens(stats, rate, now) {
            0 => (0, Some(bucket::next_at(stats, rate, now))),
            tokens => (free.min(tokens), None),
        },
        None => (free, None),
    }
}

/// All definitions of queues, by name (meta group).
pub fn definitions(rows: &impl Read) -> Vec<QueueDefinition> {
    let prefix = table::key(tag::DEFINITION, &[]);
    let mut found: Vec<QueueDefinition> = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        found.extend(row::parse::<QueueDefinition>(rows, key, value));
        true
    });
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found
}

/// The definition of one queue (meta group).
pub fn definition(rows: &impl Read, name: &Name) -> Option<QueueDefinition> {
    row::read(rows, &table::by_hash(tag::DEFINITION, &table::h16(&[name.as_str()])))
}

fn view(rows: &impl Read, number: u32, def: QueueDefinition) -> QueueView {
    let stats: Stats = row::read(rows, &table::by_queue(tag::STATS, number)).unwrap_or_default();
    let flow: Flow = row::read(rows, &table::by_queue(tag::FLOW, number)).unwrap_or_default();
    let arrived_before: Option<u64> = row::read(rows, &table::by_queue(tag::DELETED, number));
    let undefined = QueueDefinition { version: def.version, home: def.home, ..row::undefined(def.name.clone()) };
    QueueView {
        is_defined: def != undefined,
        is_deleted: arrived_before == Some(flow.arrived) && stats.unfinished() == 0,
        number,
        open: stats.open_all(),
        counts: stats.counts,
        name: def.name,
        paused: def.paused || super::is_paused(rows),
        draining: def.draining,
        config: def.config,
        version: def.version,
        flow,
        open_by_priority: stats.open,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::RateLimit;
    use crate::testing::World;

    #[test]
    fn a_rate_lets_jobs_out_while_nothing_else_happens() {
        let mut world = World::new();
        world.set(QueueConfig { rate_limit: Some(RateLimit { per_second: 5.0, burst: 1 }), ..QueueConfig::default() });
        let seqs = [world.add(|_| {}), world.add(|_| {})];
        assert_eq!(world.lease(9), [seqs[0]]);
        let lease = Lease::new(crate::testing::name("q"), crate::testing::name("w"), 9);
        let ask = |at| {
            let why = super::super::why(&world.rows, seqs[1], at).expect("it is there");
            (offer(&world.rows, &lease, at).ready, deliverable(&world.rows, &lease.queue, at), why.reason)
        };
        assert_eq!(offer(&world.rows, &lease, world.at).until, Some(world.at + 200), "when to ask again");
        assert_eq!(ask(world.at + 199), (0, 0, "rate_limited"));
        // The state's own clock stands: no entry was applied.
        assert_eq!(ask(world.at + 200), (1, 1, "deliverable"));
    }

    #[test]
    fn a_load_says_what_the_view_of_the_queue_says() {
        let mut world = World::new();
        let rate_limit = Some(RateLimit { per_second: 5.0, burst: 3 });
        world.set(QueueConfig { rate_limit, max_in_flight: Some(7), ..QueueConfig::default() });
        world.add(|job| job.priority = 9);
        world.add(|_| {});
        assert_eq!(world.lease(1).len(), 1);
        let name = Name::parse("queue", "q").unwrap();
        let (load, view) = (load(&world.rows, &name).unwrap(), queue(&world.rows, &name).unwrap());
        assert_eq!((load.open, load.flow, load.paused), (view.open_by_priority, view.flow, view.paused));
        assert_eq!((load.leased, load.open.iter().sum::<u64>()), (1, 1));
        assert_eq!((load.rate, load.in_flight_max), (Some((5.0, 2)), Some(7)), "a token is gone");
        assert_eq!(super::load(&world.rows, &Name::parse("queue", "other").unwrap()), None);
    }
}

//! Lease calls with a minimum wait until there is enough for them, and hold nothing meanwhile.
//!
//! The jobs stay ready: no lease runs, other workers may take them, and a caller that leaves has nothing to give back. A
//! call counts what it would be given on this node's own replicas, which costs no message. When that is enough it has the
//! replicas catch up with their leaders, counts again, and leases like a call that does not wait.
//!
//! Calls that wait for the same stand in one line and look in turn. So a thousand of them cost as much as one, and two do
//! not both take one batch for theirs.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::protocol::queries;
use bravo_cluster::raft::group::Group;
use bravo_cluster::{Cluster, homes};
use bravo_common::ids::partition_group;
use bravo_model::command::Lease;
use bravo_model::view::{self, Leasable, Minimum};
use bravo_model::{Name, limits};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turns, OwnedMutexGuard};
use tokio::time::sleep;

use super::{Dispatch, Profile};

/// Between two looks of one line.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// After a lease that was given nothing though enough was counted, as under an open breaker.
const IN_VAIN_PAUSE: Duration = Duration::from_millis(50);
/// Longest wait for a replica to catch up; what lies in one that does not is not counted.
const CATCH_UP_MAX: Duration = Duration::from_millis(500);
/// All lines together rest so many times as long as they looked, which bounds their share of a core.
const REST_FACTOR: u32 = 9;
/// Shorter rests are saved up, since timers count in milliseconds.
const REST_MIN: Duration = Duration::from_millis(2);
/// A look that took long was probably kept off the processor, and must not stop all lines for longer.
const REST_MAX: Duration = Duration::from_millis(100);

/// What the calls of one line wait for.
type Wanted = (Vec<Name>, Profile, Minimum);
/// The number of a line's calls, and whose turn it is.
type Line = (usize, Arc<Turns<()>>);

/// The calls with a minimum that wait at this node.
#[derive(Default)]
pub(super) struct Minimums {
    lines: Mutex<HashMap<Wanted, Line>>,
    /// Held by the line that looks: the rest that is owed.
    looks: Turns<Duration>,
    /// Lines wait for `looks` one at a time for each project, by its hash, so that many of one do not hold up the others.
    projects: [Turns<()>; 32],
    hasher: RandomState,
}

/// One call's place in its line.
pub struct Watch<'a> {
    dispatch: &'a Dispatch,
    wanted: Wanted,
    turns: Arc<Turns<()>>,
    /// What it will ask of each queue.
    leases: Vec<Lease>,
    has_looked: bool,
}

/// While a call holds this, the others of its line wait.
pub struct Turn {
    _held: Option<OwnedMutexGuard<()>>,
}

/// What one look found.
#[derive(Default)]
struct Counted<'a> {
    is_met: bool,
    /// The partitions in which jobs are ready.
    stocked: Vec<&'a Group>,
}

impl Dispatch {
    /// Puts a call into its line. The leases are one worker's, one for each of its queues.
    pub fn watch(&self, leases: Vec<Lease>, minimum: Minimum) -> Watch<'_> {
        let profile = |lease: &Lease| Profile { project: lease.project.clone(), labels: lease.labels.clone() };
        let queues = leases.iter().map(|lease| lease.queue.clone()).collect();
        let wanted = (queues, leases.first().map(profile).unwrap_or_default(), minimum);
        let mut lines = self.minimums.lines.lock();
        let (calls, turns) = lines.entry(wanted.clone()).or_default();
        *calls += 1;
        Watch { dispatch: self, wanted, turns: turns.clone(), leases, has_looked: false }
    }
}

impl<'a> Watch<'a> {
    /// Returns when a lease would now meet the minimum. May be dropped at any point.
    pub async fn until_met(&mut self) -> Turn {
        if std::mem::replace(&mut self.has_looked, true) {
            sleep(IN_VAIN_PAUSE).await;
        } else if self.is_plenty() {
            return Turn { _held: None };
        }
        loop {
            let turn = self.turns.clone().lock_owned().await;
            let counted = self.look(self.all()).await;
            if counted.is_met && self.look(caught_up(&self.dispatch.cluster, counted.stocked).await).await.is_met {
                return Turn { _held: Some(turn) };
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Whether there is so much that the calls of the line need not take turns: twice what all of them take.
    fn is_plenty(&self) -> bool {
        let calls = self.dispatch.minimums.lines.lock().get(&self.wanted).map_or(1, |(calls, _)| *calls);
        let max = self.leases.first().map_or(limits::LEASE_JOBS_MAX, |lease| lease.max);
        let plenty = 2 * calls as u64 * u64::from(max);
        self.count(&self.all(), plenty).is_met
    }

    fn all(&self) -> Vec<&'a Group> {
        self.dispatch.cluster.job_groups().collect()
    }

    /// Counts when the other lines leave time for it.
    async fn look(&self, groups: Vec<&'a Group>) -> Counted<'a> {
        let Minimums { looks, projects, hasher, .. } = &self.dispatch.minimums;
        let _turn = projects[hasher.hash_one(&self.wanted.1.project) as usize % projects.len()].lock().await;
        let mut owed = looks.lock().await;
        if *owed >= REST_MIN {
            sleep(std::mem::take(&mut *owed).min(REST_MAX)).await;
        }
        let (began, minimum) = (Instant::now(), self.wanted.2);
        let counted = self.count(&groups, if minimum.payload_bytes.is_some() { 1 } else { minimum.jobs.into() });
        *owed += began.elapsed() * REST_FACTOR;
        counted
    }

    /// Counts in these partitions. Single jobs are only looked at if at least `ready_min` are ready.
    fn count(&self, groups: &[&'a Group], ready_min: u64) -> Counted<'a> {
        let (mut counted, mut stock, mut all_ready) = (Counted::default(), Vec::new(), 0u64);
        for group in groups {
            group.replica.keep_current();
            let (rows, now) = (group.replica.state.read(), group.replica.clock.now());
            let before = stock.len();
            for (place, lease) in self.leases.iter().enumerate() {
                let ready = view::deliverable(&*rows, &lease.queue, now);
                all_ready = all_ready.saturating_add(ready);
                stock.extend((ready > 0).then_some((place, *group)));
            }
            counted.stocked.extend((stock.len() > before).then_some(*group));
        }
        if all_ready < ready_min {
            return counted;
        }
        let (minimum, mut found) = (self.wanted.2, Leasable::default());
        for (place, lease) in self.leases.iter().enumerate() {
            let mut allowed = None;
            for (_, group) in stock.iter().filter(|(of, _)| *of == place) {
                let allowed = allowed.get_or_insert_with(|| leases_left(&self.dispatch.cluster, &lease.queue));
                let max = minimum.jobs.saturating_sub(found.jobs).min(*allowed);
                let (replica, lease) = (&group.replica, Lease { max, ..lease.clone() });
                let more = view::leasable(&*replica.state.read(), replica.partition, lease, replica.clock.now());
                *allowed = allowed.saturating_sub(more.jobs);
                found = found + more;
                if found.meets(minimum) {
                    return Counted { is_met: true, ..counted };
                }
            }
        }
        counted
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        let mut lines = self.dispatch.minimums.lines.lock();
        if let Some((calls, _)) = lines.get_mut(&self.wanted) {
            *calls -= 1;
            if *calls == 0 {
                lines.remove(&self.wanted);
            }
        }
    }
}

/// Leases that a queue's limits leave in all partitions together.
fn leases_left(cluster: &Cluster, queue: &Name) -> u32 {
    let home = cluster.group(partition_group(homes::queue_home(queue, cluster.partitions())));
    let Some(home) = home.filter(|_| cluster.is_limited(queue)) else { return u32::MAX };
    let (left, _) = view::lendable(&*home.replica.state.read(), queue, 0, home.replica.clock.now());
    u32::try_from(left).unwrap_or(u32::MAX)
}

/// Those of the groups whose replicas here have all that their leaders had applied when this was called. One that is behind
/// still shows the jobs that the last call of the line has taken.
async fn caught_up<'a>(cluster: &Cluster, groups: Vec<&'a Group>) -> Vec<&'a Group> {
    let deadline = Instant::now() + CATCH_UP_MAX;
    let waits = groups.into_iter().map(|group| async move {
        let index = cluster.read(group.replica.group, queries::Applied, deadline).await.ok()?;
        tokio::time::timeout_at(deadline.into(), group.replica.wait_applied(index)).await.ok()?;
        Some(group)
    });
    join_all(waits).await.into_iter().flatten().collect()
}

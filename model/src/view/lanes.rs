//! Whose jobs wait in a queue: for those who want to know what is before a job, where lanes take turns.

use std::collections::BTreeMap;

use crate::command::QueueDefinition;
pub use crate::fair::lane_number;
use crate::fair::plain_lane;
use crate::id::Name;
use crate::row::{self, Lane, PRIORITIES, Stats};
use crate::table::{self, tag};
use crate::txn::Read;

/// Lanes of a queue in one partition that have jobs in the ready order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueLanes {
    /// The lanes.
    pub lanes: Vec<LaneLoad>,
    /// Jobs in the ready order by priority, of these lanes and of all others.
    pub open: [u64; PRIORITIES],
    /// Weights of fairness keys, and of projects whose jobs have none; others' is 1.
    pub weights: BTreeMap<String, u32>,
    /// Rows that were read.
    pub looks: usize,
}

/// Jobs of one project, fairness key and set of requirements.
#[derive(Clone, Debug, PartialEq)]
pub struct LaneLoad {
    /// Its [`lane_number`].
    pub number: u64,
    /// The project.
    pub project: String,
    /// Their fairness key, if they have one.
    pub key: Option<String>,
    /// What they ask of their workers.
    pub requirements: BTreeMap<String, String>,
    /// Jobs in the ready order, by priority.
    pub open: [u64; PRIORITIES],
}

impl QueueLanes {
    fn push(&mut self, number: u64, lane: Option<Lane>) {
        self.looks += 1;
        if let Some(Lane { project, key, requirements, open, .. }) = lane.filter(Lane::is_active) {
            self.lanes.push(LaneLoad { number, project, key, requirements, open });
        }
    }
}

/// A queue's number and stats, and none of its lanes.
fn queue(rows: &impl Read, name: &Name) -> Option<(u32, Stats, QueueLanes)> {
    let queue = row::queue_number(rows, name)?;
    let stats: Stats = row::read(rows, &table::by_queue(tag::STATS, queue))?;
    let def: QueueDefinition = row::read(rows, &table::by_queue(tag::QUEUE, queue))?;
    let none = QueueLanes { open: stats.open, weights: def.config.fairness_weights, ..QueueLanes::default() };
    Some((queue, stats, none))
}

/// The lanes of a queue that is known here; none if there are more than `max`, or the queue is not known.
pub fn lanes(rows: &impl Read, name: &Name, max: usize) -> Option<QueueLanes> {
    let (queue, stats, found) = queue(rows, name).filter(|(_, stats, _)| stats.lanes < max as u64)?;
    Some(page(rows, (queue, stats, found), 0, max).0)
}

/// The lanes from a number on, of up to `max` rows and lane 0; and the number at which more begin.
pub fn lanes_from(rows: &impl Read, name: &Name, from: u64, max: usize) -> (QueueLanes, Option<u64>) {
    queue(rows, name).map(|queue| page(rows, queue, from, max)).unwrap_or_default()
}

fn page(
    rows: &impl Read,
    (queue, stats, mut found): (u32, Stats, QueueLanes),
    from: u64,
    max: usize,
) -> (QueueLanes, Option<u64>) {
    let mut next = None;
    if stats.lanes > 0 {
        row::walk(rows, &table::lane(queue, from), &table::by_queue(tag::LANE, queue), &mut |key, value| {
            if found.looks < max {
                found.push(table::last_u64(key), row::parse(rows, key, value));
            } else {
                next = Some(table::last_u64(key));
            }
            next.is_none()
        });
    }
    let first = plain_lane(&stats.lane0.project);
    if first >= from && next.is_none_or(|next| first < next) {
        found.push(first, Some(stats.lane0));
    }
    (found, next)
}

/// The lanes with these numbers.
pub fn lanes_at(rows: &impl Read, name: &Name, numbers: &[u64]) -> QueueLanes {
    let Some((queue, stats, mut found)) = queue(rows, name) else { return QueueLanes::default() };
    let first = plain_lane(&stats.lane0.project);
    for &number in numbers {
        let lane =
            if number == first { Some(stats.lane0.clone()) } else { row::read(rows, &table::lane(queue, number)) };
        found.push(number, lane);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::QueueConfig;
    use crate::testing::{World, name};

    #[test]
    fn lanes_say_whose_jobs_wait_and_add_up_to_the_queue() {
        let mut world = World::new();
        let weights = BTreeMap::from([("other".to_owned(), 3)]);
        world.set(QueueConfig { fairness_weights: weights.clone(), ..QueueConfig::default() });
        let none = lanes(&world.rows, &name("q"), 9).unwrap();
        assert_eq!((none.lanes, none.weights), (vec![], weights));
        world.add(|_| {});
        let one = lanes(&world.rows, &name("q"), 9).unwrap();
        assert_eq!((one.lanes.len(), one.lanes[0].project.as_str(), one.lanes[0].open[4]), (1, "p", 1));
        world.add(|job| job.priority = 9);
        world.add(|job| job.project = name("other"));
        world.add(|job| job.fairness_key = Some("k".into()));
        world.add(|job| job.requirements = BTreeMap::from([("gpu".into(), "yes".into())]));
        let all = lanes(&world.rows, &name("q"), 9).unwrap();
        let sum = |priority: usize| all.lanes.iter().map(|lane| lane.open[priority]).sum::<u64>();
        assert_eq!((all.lanes.len(), sum(4), sum(9)), (4, 4, 1));
        assert_eq!(all.lanes.iter().filter(|lane| lane.requirements.contains_key("gpu")).count(), 1);
        assert_eq!(all.lanes.iter().filter(|lane| lane.key.as_deref() == Some("k")).count(), 1);
        assert_eq!(lanes(&world.rows, &name("q"), 3), None, "there are too many");
        assert_eq!(lanes(&world.rows, &name("nothing"), 9), None);
    }

    #[test]
    fn pages_have_each_lane_once_under_the_number_by_which_it_is_found() {
        let mut world = World::new();
        for n in 0..30 {
            world.add(|job| job.project = name(&format!("p-{n}")));
        }
        world.add(|job| job.fairness_key = Some("k".into()));
        world.add(|job| job.requirements = BTreeMap::from([("gpu".into(), "yes".into())]));
        for max in [1, 7, 31, 32] {
            let (mut all, mut next) = (Vec::new(), Some(0));
            while let Some(from) = next {
                let page;
                (page, next) = lanes_from(&world.rows, &name("q"), from, max);
                assert!(page.looks <= max + 1 && page.open[4] == 32, "{page:?}");
                assert!(
                    page.lanes.iter().all(|lane| lane.number >= from && next.is_none_or(|next| lane.number < next))
                );
                all.extend(page.lanes);
            }
            assert_eq!(all.len(), 32);
            let numbers = all.iter().map(|lane| lane_number(&lane.project, lane.key.as_deref(), &lane.requirements));
            let numbers: Vec<u64> = numbers.chain([7]).collect();
            assert_eq!(lanes_at(&world.rows, &name("q"), &numbers).lanes, all);
        }
        assert_eq!(lanes_from(&world.rows, &name("nothing"), 0, 9), (QueueLanes::default(), None));
    }
}

//! Since when the jobs of queues are ready. That is in their records, which in a backlog lie on disk.

use std::collections::BTreeMap;
use std::ops::Deref;

use super::QueueView;
use crate::Time;
use crate::job::JobState;
use crate::row;
use crate::table;
use crate::txn::Read;

/// Ready jobs looked at for the one that has waited longest.
const OLDEST_OF: usize = 16;

/// Since when the oldest is ready of the jobs that were enqueued first.
pub fn oldest_ready_at(rows: &impl Read, queue: &QueueView) -> Option<Time> {
    let (prefix, mut seqs) = (table::in_state(queue.number, JobState::Ready), Vec::new());
    row::walk(rows, &prefix, &prefix, &mut |key, _| {
        seqs.push(table::last_u64(key));
        seqs.len() < OLDEST_OF
    });
    seqs.into_iter().filter_map(|seq| row::job(rows, seq)).map(|job| job.keeping.ready_at).min()
}

/// What the last look at all queues of a partition found. A queue's oldest job stays so until one of its jobs is no longer ready.
#[derive(Clone, Debug, Default)]
pub struct Ages(BTreeMap<u32, Age>);

#[derive(Clone, Copy, Debug)]
struct Age {
    /// How often a job had ceased to be ready.
    left: u64,
    ready_at: Time,
}

impl Ages {
    /// A new look. It asks for the rows once for each queue that it must read, so these may have changed since `queues` was made.
    pub fn renewed<R: Deref<Target: Read + Sized>>(&self, queues: &[QueueView], rows: impl Fn() -> R) -> Self {
        let age = |queue: &QueueView| {
            let left = queue.flow.arrived.wrapping_sub(queue.count(JobState::Ready));
            let known = self.0.get(&queue.number).filter(|age| age.left == left).map(|age| age.ready_at);
            let ready_at = known.or_else(|| oldest_ready_at(&*rows(), queue))?;
            Some((queue.number, Age { left, ready_at }))
        };
        Self(queues.iter().filter(|queue| queue.count(JobState::Ready) > 0).filter_map(age).collect())
    }

    /// What [`oldest_ready_at`] gave for the queue.
    pub fn of(&self, queue: &QueueView) -> Option<Time> {
        self.0.get(&queue.number).map(|age| age.ready_at)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::command::{Command, When};
    use crate::testing::{World, name};
    use crate::view;

    /// Looks again, and holds the look against the rows. Answers how many queues were read.
    fn renew(ages: &mut Ages, world: &mut World) -> u32 {
        world.at += 10;
        let (queues, reads) = (view::queues(&world.rows), Cell::new(0));
        *ages = ages.renewed(&queues, || {
            reads.update(|reads| reads + 1);
            &world.rows
        });
        assert!(queues.iter().all(|queue| ages.of(queue) == oldest_ready_at(&world.rows, queue)));
        reads.get()
    }

    #[test]
    fn only_queues_are_read_in_which_a_job_has_ceased_to_be_ready() {
        let (mut world, mut ages) = (World::new(), Ages::default());
        let began = world.at;
        let first = world.add(|_| {});
        world.add(|job| job.queue = name("other"));
        world.add(|job| (job.queue, job.run_at) = (name("later"), Some(When::In(1_000_000))));
        assert_eq!(renew(&mut ages, &mut world), 2);
        let second = world.add(|_| {});
        assert_eq!(renew(&mut ages, &mut world), 0);
        assert_eq!(ages.of(&view::queue(&world.rows, &name("q")).expect("it is there")), Some(began));
        // The counts are as before.
        assert_eq!(world.lease(1), [first]);
        world.tick(30_000);
        assert_eq!(renew(&mut ages, &mut world), 1);
        world.ask(Command::Cancel(second));
        world.add(|_| {});
        assert_eq!(renew(&mut ages, &mut world), 1);
        world.ask(Command::Purge(name("q")));
        assert_eq!(renew(&mut ages, &mut world), 0);
    }

    #[test]
    fn a_queue_does_not_have_the_age_of_an_earlier_one_of_its_name() {
        let (mut world, mut ages) = (World::new(), Ages::default());
        world.add(|_| {});
        renew(&mut ages, &mut world);
        world.ask(Command::Purge(name("q")));
        world.ask(Command::ForgetQueue { name: name("q"), version: 0 });
        world.add(|_| {});
        assert_eq!(renew(&mut ages, &mut world), 1);
    }
}

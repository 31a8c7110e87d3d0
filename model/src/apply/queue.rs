//! Set and forget a queue: how definitions of the meta group arrive in a partition.

use super::Answer;
use crate::code::{Code, Refusal};
use crate::command::QueueDefinition;
use crate::id::Name;
use crate::limits;
use crate::reply::Reply;
use crate::row;
use crate::state::State;
use crate::table::{self, H16, tag};

impl State<'_> {
    /// A partition keeps the newest version that it was told.
    pub(super) fn set_queue(&mut self, definition: QueueDefinition) -> Answer {
        definition.config.validate()?;
        let number = match self.known(&definition.name) {
            Some(number) if self.queue(number).def.version > definition.version => return Ok(Reply::Done),
            Some(number) => number,
            None if self.meta.queues >= limits::QUEUES_MAX => {
                let detail = format!("there are {} queues, and no more may be made", limits::QUEUES_MAX);
                return Err(Refusal::retry_after(Code::RateLimited, detail, 60_000));
            }
            None => self.intern(&definition.name),
        };
        let new_rate = definition.config.rate_limit.is_some() && self.queue(number).def.config.rate_limit.is_none();
        if new_rate {
            // A limit that begins now begins with a full bucket.
            self.stats(number).bucket_at = None;
        }
        let more_at_once = definition.config.concurrency_per_key > self.queue(number).def.config.concurrency_per_key;
        self.define(number, definition);
        self.wake(number);
        self.tell_home(number);
        if more_at_once {
            self.unpark_all(number);
        }
        Ok(Reply::Done)
    }

    /// Lets parked jobs back after a raised limit. Keys beyond the bound follow as their leases begin or end.
    fn unpark_all(&mut self, number: u32) {
        let prefix = table::by_queue(tag::SLOT, number);
        let mut hashes: Vec<H16> = Vec::new();
        row::walk(self.rows(), &prefix, &prefix, &mut |key, _| {
            hashes.extend(key.as_slice().last_chunk::<16>());
            hashes.len() < limits::SWEEP_MAX as usize
        });
        let mut back = 0;
        for hash in hashes {
            back += self.unpark(number, &hash, u64::MAX);
            if back >= u64::from(limits::SWEEP_MAX) {
                return;
            }
        }
    }

    /// A queue with jobs that are not done with stays. One with finished jobs alone falls back to defaults until
    /// retention takes them, and counts as deleted until something arrives in it again.
    pub(super) fn forget_queue(&mut self, name: &Name, version: u64) -> Answer {
        let Some(number) = self.known(name) else { return Ok(Reply::Done) };
        let queue = self.queue(number);
        if queue.def.version > version {
            return Ok(Reply::Done);
        }
        if version == 0 && self.holds_windows(number) {
            // Nobody deleted it: its name is only to make room.
            return Ok(Reply::Done);
        }
        let queue = self.queue(number);
        let held = queue.stats.unfinished();
        if held > 0 {
            return Err(Refusal::new(Code::Conflict, format!("queue {name} still holds {held} jobs here")));
        }
        if queue.stats.counts.iter().any(|count| *count > 0) {
            // The version stays, so that a definition from before the deletion does not come back.
            let arrived = queue.flow.arrived;
            self.define(number, QueueDefinition { version, ..row::undefined(name.clone()) });
            self.put(table::by_queue(tag::DELETED, number), &arrived);
        } else {
            self.forget(number);
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use crate::command::{Ack, Command, QueueDefinition};
    use crate::testing::{World, name, refusal};
    use crate::{Code, Reply, invariant, limits, row, rules, view};

    #[test]
    fn a_partition_keeps_the_newest_definition() {
        let mut world = World::new();
        let version = |version, paused| QueueDefinition { version, paused, ..row::undefined(name("q")) };
        world.ask(Command::SetQueue(version(5, true)));
        world.ask(Command::SetQueue(version(4, false)));
        let queue = view::queue(&world.rows, &name("q")).expect("it is known");
        assert_eq!((queue.version, queue.paused), (5, true));
    }

    #[test]
    fn a_raised_limit_lets_parked_jobs_back_at_once() {
        let mut world = World::new();
        let seqs: Vec<u64> = (0..3).map(|_| world.add(|job| job.concurrency_key = Some("k".into()))).collect();
        assert_eq!(world.lease(9), [seqs[0]]);
        world.set(crate::QueueConfig { concurrency_per_key: 2, ..crate::QueueConfig::default() });
        assert_eq!(world.lease(9), [seqs[1]]);
        assert_eq!(world.why(seqs[2]), "concurrency_limited");
    }

    #[test]
    fn after_a_raised_limit_acks_let_a_bounded_number_back_and_leases_fill_all_slots() {
        const KEYS: u64 = 100;
        const SLOTS: u32 = 50;
        for (rules, is_bounded) in [(rules::COUNTED_RETURNS - 1, false), (rules::COUNTED_RETURNS, true)] {
            let mut world = World::new();
            world.raise(rules);
            world.check = false;
            let add = |world: &mut World, n: u64| world.add(|job| job.concurrency_key = Some((n % KEYS).to_string()));
            let first: Vec<u64> = (0..KEYS).map(|n| add(&mut world, n)).collect();
            assert_eq!(world.lease(1_000), first);
            for n in 0..KEYS * 60 {
                add(&mut world, n);
            }
            world.set(crate::QueueConfig { concurrency_per_key: SLOTS, ..crate::QueueConfig::default() });
            let open = |world: &World| view::queue(&world.rows, &name("q")).expect("it is there").open;
            let before = open(&world);
            world.ask(Command::Ack(first.iter().map(|&seq| Ack { seq, token: 1, result: None }).collect()));
            assert_eq!(open(&world) - before <= KEYS + u64::from(limits::SWEEP_MAX + SLOTS), is_bounded);
            let leased: usize = std::iter::repeat_with(|| world.lease(1_000).len()).take_while(|jobs| *jobs > 0).sum();
            assert_eq!(leased as u64, KEYS * u64::from(SLOTS));
            assert_eq!(invariant::check(&world.rows).first(), None);
        }
    }

    #[test]
    fn a_name_that_makes_room_for_others_takes_no_unique_window_with_it() {
        const DAY_MS: u64 = 86_400_000;
        let mut world = World::new();
        let seq = world.add(|job| (job.unique_key, job.unique_for_ms) = (Some("k".into()), Some(8 * DAY_MS)));
        world.ask(Command::Cancel(seq));
        let is_known = |world: &World| view::queue(&world.rows, &name("q")).is_some();
        for (days, stays) in [(7, true), (1, false)] {
            world.tick(days * DAY_MS + 1_000);
            assert_eq!(world.state(seq), None, "no job is left");
            world.ask(Command::ForgetQueue { name: name("q"), version: 0 });
            assert_eq!(is_known(&world), stays);
        }
    }

    #[test]
    fn an_empty_queue_is_forgotten_and_one_with_jobs_is_not() {
        let mut world = World::new();
        let forget = |version| Command::ForgetQueue { name: name("q"), version };
        assert_eq!(world.ask(forget(1)), Reply::Done);
        let seq = world.add(|_| {});
        assert_eq!(refusal(&world.ask(forget(1))), Some(Code::Conflict));
        world.lease(1);
        world.ack(seq).expect("acked");
        assert_eq!(world.ask(forget(1)), Reply::Done);
        assert!(world.state(seq).is_some(), "finished jobs are kept");
        let is_deleted = |world: &World| view::queue(&world.rows, &name("q")).map(|queue| queue.is_deleted);
        assert_eq!(is_deleted(&world), Some(true));
        let again = world.add(|_| {});
        assert_eq!(is_deleted(&world), Some(false), "it is used again");
        world.lease(1);
        world.ack(again).expect("acked");
        assert_eq!(is_deleted(&world), Some(false));
        world.tick(7 * 86_400_000);
        assert_eq!(world.ask(forget(1)), Reply::Done);
        assert_eq!(view::queues(&world.rows), []);
    }
}

//! Withdraw: an enqueue that spans partitions is taken back whole when one of them refuses its part.
//!
//! The part that was refused is asked first, to do nothing about jobs that are in: if the same call came again meanwhile
//! and was let in there, it is not refused after all. From then on the call cannot come in under its number, and its
//! other parts are taken back. Last, its key is released, and may begin anew under another number.

use crate::command::Idempotency;
use crate::job::JobState;
use crate::reply::Reply;
use crate::state::State;
use crate::table::{self, tag};

impl State<'_> {
    pub(super) fn withdraw(&mut self, idempotency: &Idempotency, undo: bool) -> Reply {
        if let Some(Reply::Enqueued(jobs)) = self.kept(idempotency) {
            if !undo {
                return Reply::Enqueued(jobs);
            }
            jobs.iter().filter(|job| !job.duplicate).for_each(|job| self.take_out(job.seq));
        }
        self.keep(idempotency, &Reply::Done);
        Reply::Done
    }

    pub(super) fn release_key(&mut self, idempotency: &Idempotency, number: u64) -> Reply {
        let began_with = match self.kept(idempotency) {
            Some(Reply::Version(number)) => Some(number),
            Some(Reply::Placed(plan)) => Some(plan.number),
            _ => None,
        };
        if began_with == Some(number) {
            self.forget_kept(&idempotency.key);
        }
        Reply::Done
    }

    fn kept(&self, idempotency: &Idempotency) -> Option<Reply> {
        let kept = crate::idempotency::kept(self.rows(), &idempotency.key)?;
        (kept.until > self.now()).then_some(kept.reply)
    }

    /// A job that waits was never there. The worker of one that is leased is asked to stop; what is over is over. What
    /// another call was answered with, since it asked for the same unique key, is that one's too and stays.
    fn take_out(&mut self, seq: u64) {
        let Some(job) = self.job(seq) else { return };
        if self.txn.contains(&table::by_seq(tag::SHARED, seq)) {
            return;
        }
        match job.state {
            JobState::Blocked | JobState::Scheduled | JobState::Ready => self.remove(&job),
            JobState::Leased => {
                // Whoever asked may ask again at once, and is not to be told of a job that is being stopped.
                self.release_gone(&job);
                self.ask_to_stop(&job);
            }
            JobState::Succeeded | JobState::Dead | JobState::Cancelled => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::command::{Command, Idempotency};
    use crate::testing::{World, new_job};
    use crate::{JobState, Reply, view};

    fn key(key: u8) -> Idempotency {
        Idempotency { key: [key; 16], body: [1; 16], kept_ms: 10_000 }
    }

    fn enqueue(world: &mut World) -> Reply {
        world.keyed(1, 1, Command::Enqueue(vec![new_job(), new_job()]))
    }

    fn withdraw(undo: bool) -> Command {
        Command::Withdraw { idempotency: key(1), undo }
    }

    #[test]
    fn a_part_that_was_taken_back_is_not_there_and_does_not_come_in_again() {
        let mut world = World::new();
        let Reply::Enqueued(jobs) = enqueue(&mut world) else { panic!() };
        assert_eq!(world.lease(1), [jobs[0].seq]);
        assert_eq!(world.ask(withdraw(true)), Reply::Done);
        assert!(world.job(jobs[0].seq).cancel_requested, "its worker is told");
        assert_eq!(world.state(jobs[1].seq), None);
        assert_eq!(enqueue(&mut world), Reply::Done);
        assert_eq!(world.ask(withdraw(false)), Reply::Done);
        assert_eq!(world.lease(2), [0; 0]);
    }

    #[test]
    fn a_call_that_was_taken_back_is_not_answered_with_a_job_that_is_being_stopped() {
        let mut world = World::new();
        let unique =
            || crate::command::NewJob { unique_key: Some("u".into()), unique_for_ms: Some(86_400_000), ..new_job() };
        let Reply::Enqueued(first) = world.keyed(1, 1, Command::Enqueue(vec![unique()])) else { panic!() };
        assert_eq!(world.lease(1), [first[0].seq]);
        world.ask(withdraw(true));
        let Reply::Enqueued(again) = world.ask(Command::Enqueue(vec![unique()])) else { panic!() };
        assert!(!again[0].duplicate && again[0].seq != first[0].seq);
    }

    #[test]
    fn a_part_that_came_in_by_a_repetition_is_left_and_answered_with() {
        let mut world = World::new();
        let jobs = enqueue(&mut world);
        assert_eq!(world.ask(withdraw(false)), jobs);
        assert_eq!(enqueue(&mut world), jobs);
    }

    #[test]
    fn a_job_that_another_call_had_made_stays() {
        let mut world = World::new();
        let seq = world.add(|job| job.unique_key = Some("u".into()));
        let mut same = new_job();
        same.unique_key = Some("u".into());
        world.keyed(1, 1, Command::Enqueue(vec![same]));
        world.ask(withdraw(true));
        assert_eq!(world.state(seq), Some(JobState::Ready));
    }

    #[test]
    fn a_job_that_another_call_was_answered_with_stays() {
        let mut world = World::new();
        let same = || crate::command::NewJob { unique_key: Some("u".into()), ..new_job() };
        let Reply::Enqueued(jobs) = world.keyed(1, 1, Command::Enqueue(vec![same(), same()])) else { panic!() };
        let Reply::Enqueued(other) = world.ask(Command::Enqueue(vec![same()])) else { panic!() };
        assert!(other[0].seq == jobs[0].seq && other[0].duplicate);
        world.ask(withdraw(true));
        assert_eq!(world.lease(1), [jobs[0].seq]);
    }

    #[test]
    fn a_key_is_released_for_the_number_that_it_began_with_alone() {
        let mut world = World::new();
        let release = |number| Command::Release { idempotency: key(1), number };
        assert_eq!(world.keyed(1, 1, Command::Begin(7)), Reply::Version(7));
        world.ask(release(6));
        assert_eq!(world.keyed(1, 1, Command::Begin(8)), Reply::Version(7));
        world.ask(release(7));
        assert_eq!(world.keyed(1, 2, Command::Begin(9)), Reply::Version(9), "another body is as good as the first");
        world.tick(10_000);
        assert!(view::next_due(&world.rows).is_none());
    }
}

//! Retry and redrive: put dead (and cancelled) jobs back, with as many attempts again.
//!
//! A job that is put back becomes ready now, or at its `run_at` if it was cancelled before that. Its order key's turn is by enqueue, so it goes before
//! jobs that were enqueued after it (see `take_turn`). A deadline that has passed is dropped: the
//! job would die of it at once, and the caller wants it done late rather than never. `max_ready`
//! and draining do not stop it: it was taken in long ago.

use super::Answer;
use crate::code::{Code, Refusal};
use crate::id::{JobId, Name};
use crate::job::{Job, JobState};
use crate::limits;
use crate::reply::Reply;
use crate::state::State;
use crate::table;

impl State<'_> {
    pub(super) fn retry(&mut self, seq: u64) -> Answer {
        let Some(old) = self.job_asked(seq) else {
            return Err(Refusal::new(Code::NotFound, "there is no such job"));
        };
        if !matches!(old.state, JobState::Dead | JobState::Cancelled) {
            let detail = format!("only dead and cancelled jobs are retried, this one is {}", old.state.as_str());
            return Err(Refusal::new(Code::Conflict, detail));
        }
        if let Some(workflow) = &old.workflow {
            // Its task has ended, and would not hear of what became of the job.
            let detail = format!("the job is a step of workflow {workflow}: retry that");
            return Err(Refusal::new(Code::Conflict, detail));
        }
        if self.txn.contains(&table::by_seq(table::tag::BULK, seq)) {
            // Who may retry jobs may not have such an action carried out.
            return Err(Refusal::new(Code::Conflict, "the job is a bulk action: start another one"));
        }
        if let Some(rival) = self.rival(&old) {
            let id = JobId { partition: self.partition, seq: rival };
            return Err(Refusal::new(Code::Conflict, format!("job {id} holds its unique key now")));
        }
        Ok(Reply::State(self.put_back(&old)))
    }

    /// Before rules 13 each round begins at the front, and gives up after many jobs that stay dead.
    pub(super) fn redrive(&mut self, name: &Name) -> Reply {
        let mut from = 0;
        for _ in 0..limits::LIST_SCAN_MAX / limits::SWEEP_MAX as usize {
            match self.redrive_some(name, from) {
                (0, Some(next)) => from = next,
                (done, next) => return Reply::Swept { done, more: next.is_some() },
            }
        }
        Reply::Swept { done: 0, more: false }
    }

    pub(super) fn redrive_from(&mut self, name: &Name, from: u64) -> Reply {
        let (done, next) = self.redrive_some(name, from);
        Reply::Redriven { done, next }
    }

    /// How many were put back, and the first dead job that was not looked at. Dead jobs whose unique key another job holds
    /// stay dead, and so do steps of workflows: these are tried again with their workflow.
    fn redrive_some(&mut self, name: &Name, from: u64) -> (u64, Option<u64>) {
        let Some(number) = self.known(name) else { return (0, None) };
        let (dead_from, to) =
            (|seq| table::state(number, JobState::Dead, seq), table::state(number, JobState::Cancelled, 0));
        let mut dead = Vec::new();
        self.rows().scan(&dead_from(from), &to, &mut |key, _| {
            dead.push(table::last_u64(key));
            dead.len() < limits::SWEEP_MAX as usize
        });
        let mut done = 0;
        for seq in &dead {
            if let Some(old) = self.job(*seq)
                && old.workflow.is_none()
                && self.rival(&old).is_none()
            {
                self.put_back(&old);
                done += 1;
            }
        }
        let next = dead.last().and_then(|last| self.rows().first(&dead_from(last.saturating_add(1)), &to));
        (done, next.map(|(key, _)| table::last_u64(&key)))
    }

    pub(super) fn put_back(&mut self, old: &Job) -> JobState {
        let now = self.now();
        let mut new = old.clone();
        new.max_attempts = old.attempt.saturating_add(old.keeping.attempts_granted);
        new.finished_at = None;
        new.cancel_requested = false;
        new.deadline = old.deadline.filter(|deadline| *deadline > now);
        new.keeping.keep_until = None;
        self.reclaim(&new);
        // Nothing is delivered before the time that its caller named.
        self.wait_until(&mut new, if old.attempt == 0 { old.run_at.max(now) } else { now });
        self.transition(Some(old), Some(&new));
        new.state
    }
}

#[cfg(test)]
mod tests {
    use crate::command::{Command, NewJob, When};
    use crate::testing::{World, name, new_job, refusal};
    use crate::{Code, JobState, Reply, limits, rules};

    #[test]
    fn a_step_of_a_workflow_is_not_put_back_without_it() {
        let mut world = World::new();
        let seq = world.add(|job| job.workflow = Some(name("w1-7")));
        let other = world.add(|_| {});
        world.lease(2);
        for seq in [seq, other] {
            world.nack(seq, None, true).expect("dead");
        }
        let Reply::Refused(no) = world.ask(Command::Retry(seq)) else { panic!("it was put back") };
        assert!(no.code == Code::Conflict && no.detail.contains("w1-7"), "{no:?}");
        assert_eq!(world.ask(Command::Redrive(name("q"))), Reply::Swept { done: 1, more: false });
        assert_eq!((world.state(seq), world.state(other)), (Some(JobState::Dead), Some(JobState::Ready)));
    }

    fn die(world: &mut World, seq: u64) {
        while world.state(seq) != Some(JobState::Dead) {
            assert_eq!(world.lease(1), [seq]);
            world.nack(seq, Some(0), false).expect("nacked");
        }
    }

    #[test]
    fn a_retry_grants_as_many_attempts_again_and_counts_on() {
        let mut world = World::new();
        let seq = world.add(|job| job.max_attempts = Some(2));
        die(&mut world, seq);
        assert_eq!(world.ask(Command::Retry(seq)), Reply::State(JobState::Ready));
        let leased = world.leases(1).jobs;
        assert_eq!((leased[0].attempt, leased[0].token), (3, 3));
        world.nack(seq, Some(0), false).expect("nacked");
        die(&mut world, seq);
        assert_eq!(world.job(seq).attempt, 4);
        world.ask(Command::Retry(seq));
        assert_eq!(world.job(seq).max_attempts, 6);
        assert_eq!(refusal(&world.ask(Command::Retry(seq))), Some(Code::Conflict));
    }

    #[test]
    fn a_job_for_tomorrow_that_was_cancelled_and_put_back_is_for_tomorrow() {
        let mut world = World::new();
        let seq = world.add(|job| job.run_at = Some(When::In(1_000)));
        world.ask(Command::Cancel(seq));
        assert_eq!(world.ask(Command::Retry(seq)), Reply::State(JobState::Scheduled));
        assert!(world.lease(1).is_empty());
        world.tick(1_000);
        assert_eq!(world.lease(1), [seq]);
    }

    #[test]
    fn a_retry_does_not_make_a_second_job_of_a_unique_key() {
        let mut world = World::new();
        let first = world.add(|job| job.unique_key = Some("k".into()));
        world.ask(Command::Cancel(first));
        let second = world.add(|job| job.unique_key = Some("k".into()));
        assert_eq!(refusal(&world.ask(Command::Retry(first))), Some(Code::Conflict));
        world.ask(Command::Cancel(second));
        assert_eq!(world.ask(Command::Retry(first)), Reply::State(JobState::Ready));
        assert_eq!(world.add(|job| job.unique_key = Some("k".into())), first);
    }

    fn add_dead(world: &mut World, jobs: usize, job: &NewJob) {
        let job = NewJob { deadline: Some(When::In(1)), ..job.clone() };
        for batch in vec![job; jobs].chunks(1_000) {
            world.ask(Command::Enqueue(batch.to_vec()));
        }
        world.tick(1);
    }

    #[test]
    fn a_redrive_puts_all_dead_jobs_back_a_thousand_at_a_time() {
        let mut world = World::new();
        add_dead(&mut world, 1_200, &new_job());
        assert_eq!(world.ask(Command::Redrive(name("q"))), Reply::Swept { done: 1_000, more: true });
        assert_eq!(world.ask(Command::Redrive(name("q"))), Reply::Swept { done: 200, more: false });
        assert_eq!(world.ask(Command::Redrive(name("nowhere"))), Reply::Swept { done: 0, more: false });
        assert_eq!(world.lease(1_000).len(), 1_000);
    }

    fn redrive_from(world: &mut World, queue: &str, from: u64) -> (u64, Option<u64>) {
        match world.ask(Command::RedriveFrom { queue: name(queue), from }) {
            Reply::Redriven { done, next } => (done, next),
            reply => panic!("{reply:?}"),
        }
    }

    #[test]
    fn a_redrive_that_goes_on_where_it_was_gets_past_any_number_of_jobs_that_stay_dead() {
        let mut world = World::new();
        world.raise(rules::REDRIVE_FROM);
        world.check = false;
        add_dead(&mut world, limits::LIST_SCAN_MAX, &NewJob { workflow: Some(name("w1-7")), ..new_job() });
        add_dead(&mut world, 3, &new_job());
        assert_eq!(world.ask(Command::Redrive(name("q"))), Reply::Swept { done: 0, more: false });
        let mut from = 0;
        for _ in 0..limits::LIST_SCAN_MAX / 1_000 {
            let (0, Some(next)) = redrive_from(&mut world, "q", from) else { panic!("they stay dead") };
            from = next;
        }
        assert_eq!(redrive_from(&mut world, "q", from), (3, None));
        assert_eq!(world.lease(9).len(), 3);
        assert_eq!(redrive_from(&mut world, "nowhere", 0), (0, None));
    }

    #[test]
    fn a_job_that_dies_again_during_such_a_redrive_is_put_back_once() {
        let mut world = World::new();
        world.raise(rules::REDRIVE_FROM);
        add_dead(&mut world, 1_200, &new_job());
        let (1_000, Some(next)) = redrive_from(&mut world, "q", 0) else { panic!("a full round") };
        let [again] = world.lease(1)[..] else { panic!("a job") };
        world.nack(again, None, true).expect("dead");
        assert_eq!(redrive_from(&mut world, "q", next), (200, None));
        assert_eq!(world.state(again), Some(JobState::Dead));
    }
}

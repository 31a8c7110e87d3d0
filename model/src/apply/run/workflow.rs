//! Spawn workflow: a workflow as the child of a run, and what its end means to the run.

use bytes::Bytes;

use super::child::{check_child_key, failed};
use crate::apply::Answer;
use crate::code::{Code, Refusal};
use crate::job::Payload;
use crate::limits;
use crate::reply::Reply;
use crate::run::{Child, Parent, SpawnWorkflow, What};
use crate::state::State;
use crate::table::{self, tag};
use crate::workflow::{Status, Workflow};

impl State<'_> {
    /// The workflow is listed, paused and cancelled like any other; only its end goes to the run.
    pub(in crate::apply) fn spawn_workflow(&mut self, spawn: SpawnWorkflow, metadata: Bytes) -> Answer {
        let SpawnWorkflow { seq, token, key, is_detached, mut workflow } = spawn;
        let parent = self.held_parent(seq, token)?;
        check_child_key(&key)?;
        let mut run = self.run_of(seq).unwrap_or_default();
        let reply = match self.child(seq, &key) {
            // It may be forgotten by now; what it left is in the journal.
            Some(Child { seq, is_workflow: true, .. }) => Reply::Workflow { seq, status: Status::Succeeded },
            Some(_) => return Err(Refusal::new(Code::Conflict, format!("key: {key:?} is a job of this run"))),
            None => {
                run.check_children(1)?;
                workflow.project = parent.project.clone();
                let reply = self.start_workflow(workflow, self.in_trace_of(&parent.metadata, metadata))?;
                if let Reply::Workflow { seq: made, .. } = reply {
                    run.children += 1;
                    let child = Child { seq: made, after: run.last_entry, is_workflow: true };
                    self.adopt(child, &Parent { seq, key, is_detached });
                }
                reply
            }
        };
        run.grew_by = token;
        self.put_run(seq, &run);
        self.prolong(&parent, None);
        Ok(reply)
    }

    /// A workflow is over. If it is a run's child, that run's journal gets the results of its tasks, or why there are none.
    pub(in crate::apply) fn workflow_child_ended(&mut self, workflow: &Workflow) {
        if !self.has_runs() {
            return;
        }
        self.tell_parent(&table::by_seq(tag::WORKFLOW_PARENT, workflow.seq), |state| match workflow.status {
            Status::Succeeded => match state.results(workflow).filter(|all| all.len() <= limits::PAYLOAD_BYTES_MAX) {
                Some(bytes) => What::Value(Payload { json: true, bytes }),
                None => failed("payload_too_large", "the results of its tasks are too large for an entry"),
            },
            status => failed(status.as_str(), workflow.error.as_deref().unwrap_or_default()),
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::command::Command;
    use crate::run::{Retry, SpawnWorkflow};
    use crate::testing::run::{end_of, said};
    use crate::testing::{World, name, refusal, task};
    use crate::workflow::{NewWorkflow, Plan, Status};
    use crate::{Code, JobState, Reply, view};

    fn spawn(world: &mut World, seq: u64, key: &str, is_detached: bool) -> Reply {
        let workflow = NewWorkflow {
            name: "w".into(),
            project: name("other"),
            template: None,
            input: "null".into(),
            deadline: None,
            retention_ms: 1_000_000,
            plan: Plan { tasks: vec![task("a", &[]), task("b", &["a"])], on_failure: None },
        };
        let token = world.job(seq).lease_token;
        world.ask(Command::SpawnWorkflow(Box::new(SpawnWorkflow {
            seq,
            token,
            key: key.into(),
            is_detached,
            workflow,
        })))
    }

    fn started(world: &mut World, seq: u64, key: &str, is_detached: bool) -> u64 {
        match spawn(world, seq, key, is_detached) {
            Reply::Workflow { seq, .. } => seq,
            reply => panic!("{reply:?}"),
        }
    }

    fn status(world: &World, seq: u64) -> Status {
        view::workflow(&world.rows, seq).unwrap().status
    }

    #[test]
    fn the_end_of_a_workflow_wakes_the_run_with_the_results_of_its_tasks() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let workflow = started(&mut world, seq, "w", false);
        assert_eq!(started(&mut world, seq, "w", false), workflow, "the same key is the same workflow");
        assert_eq!(view::workflow(&world.rows, workflow).unwrap().project, name("p"));
        assert!(world.park(seq, vec![end_of("w")]).unwrap().is_parked);
        for _ in 0..2 {
            let job = world.lease(1)[0];
            world.ack(job).unwrap();
        }
        assert_eq!(world.state(seq), Some(JobState::Ready));
        assert_eq!(said(&world, seq, "w"), r#"{"a":null,"b":null}"#);
    }

    #[test]
    fn a_workflow_that_failed_is_a_failure_in_the_journal_and_is_made_anew_by_a_retry_from_there() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let first = started(&mut world, seq, "w", false);
        let job = world.lease(1)[0];
        world.nack(job, None, true).unwrap();
        assert_eq!(said(&world, seq, "w"), r#"{"code":"failed","detail":"no"}"#);
        world.nack(seq, None, true).unwrap();
        world.ask(Command::RetryFrom(Retry { seq, from: "w".into() }));
        assert_eq!(world.lease(1), [seq]);
        assert_ne!(started(&mut world, seq, "w", false), first);
    }

    #[test]
    fn a_cancel_goes_down_to_workflows_that_are_not_detached() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        let [own, detached] = [("own", false), ("detached", true)].map(|(key, is)| started(&mut world, seq, key, is));
        world.park(seq, vec![end_of("own")]).unwrap();
        world.ask(Command::Cancel(seq));
        world.tick(0);
        assert_eq!((status(&world, own), status(&world, detached)), (Status::Cancelled, Status::Running));
    }

    #[test]
    fn a_run_that_has_begun_as_a_task_goes_on_while_its_workflow_is_paused() {
        let mut world = World::new();
        let parent = world.leased(|_| {});
        let workflow = started(&mut world, parent, "w", false);
        let task = world.lease(1)[0];
        world.park(task, vec![crate::testing::run::signal("s", None)]).unwrap();
        world.tell(task, "s", "1");
        world.ask(Command::PauseWorkflow { seq: workflow, paused: true });
        assert_eq!(world.lease(1), [task]);
    }

    #[test]
    fn a_key_is_a_job_or_a_workflow_and_a_late_worker_starts_none() {
        let mut world = World::new();
        let seq = world.leased(|_| {});
        world.spawn(seq, &["job"], |_| {});
        assert_eq!(refusal(&spawn(&mut world, seq, "job", false)), Some(Code::Conflict));
        world.park(seq, vec![end_of("job")]).unwrap();
        assert_eq!(refusal(&spawn(&mut world, seq, "w", false)), Some(Code::LeaseLost));
    }
}

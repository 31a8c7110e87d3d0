//! Runs that are tasks of workflows: what a stop and a retry of the workflow do to them. Every invariant holds after each
//! command.

use std::collections::BTreeMap;

use bravo_model::command::{Ack, Command, Entry, Lease, Nack};
use bravo_model::rules::Rules;
use bravo_model::run::{Journal, NewChild, NewEntry, NewWait, On, Park, Spawn, Tell, What};
use bravo_model::workflow::{Action, Compensate, NewTask, NewWorkflow, Plan, Status};
use bravo_model::{Envelope, Job, JobState, Key, Reply, Value, apply, invariant, limits, table, view};

use crate::{Dice, json, name, new_job, waiting_task};

/// A partition with one workflow.
struct Flow {
    rows: BTreeMap<Key, Value>,
    now: u64,
    seq: u64,
    said: Vec<String>,
}

/// A task with a queue of its name.
fn task(id: &str) -> NewTask {
    let action = Action::Job { queue: name(id), max_attempts: Some(3), priority: 5 };
    NewTask { id: name(id), action, ..waiting_task() }
}

fn undone(task: NewTask) -> NewTask {
    NewTask { compensate: Some(Compensate { queue: name("undo"), input: json("null").bytes }), ..task }
}

impl Flow {
    fn start(rules: Rules, tasks: Vec<NewTask>) -> Self {
        let mut flow = Self { rows: BTreeMap::new(), now: 1_000_000, seq: 0, said: Vec::new() };
        flow.ask(Command::Raise(rules));
        let workflow = NewWorkflow {
            name: String::new(),
            project: name("p"),
            template: None,
            input: json("null").bytes,
            deadline: None,
            retention_ms: 86_400_000,
            plan: Plan { tasks, on_failure: None },
        };
        let Reply::Workflow { seq, .. } = flow.ask(Command::StartWorkflow(Box::new(workflow))) else {
            panic!("a workflow")
        };
        flow.seq = seq;
        flow
    }

    fn ask(&mut self, command: Command) -> Reply {
        let text = format!("{command:?}");
        let entry = Entry { at: self.now, commands: vec![Envelope::plain(command).encode()] };
        let reply = apply(&mut self.rows, 1, &entry).remove(0).reply;
        self.said.push(format!("{text}\n    {reply:?}"));
        let violations = invariant::check(&self.rows);
        assert!(violations.is_empty(), "{violations:#?}\n{}", self.said.join("\n"));
        reply
    }

    fn pass(&mut self, ms: u64) {
        self.now += ms;
        while matches!(self.ask(Command::Tick), Reply::Swept { more: true, .. }) {}
    }

    /// One tick while a crowd holds the front, and all that is due before `from` with it.
    fn pass_beyond_a_crowd(&mut self, ms: u64, from: u64) {
        self.now += ms;
        let crowd = || (0..limits::SWEEP_MAX).map(|n| table::due(0, 0, &n.to_be_bytes()));
        self.rows.extend(crowd().map(|key| (key, Value::new())));
        let overtaking = postcard::to_vec(&(Some(table::due(from, 0, &[]).as_slice()), 0, 0)).expect("encoded");
        self.rows.insert(Key::new(&[table::tag::OVERTAKING]), overtaking.into());
        self.ask(Command::Tick);
        crowd().for_each(|key| drop(self.rows.remove(&key)));
    }

    fn lease(&mut self, queue: &str) -> Option<u64> {
        let Reply::Leased(leased) = self.ask(Command::Lease(Lease::new(name(queue), name("w"), 1))) else {
            panic!("a lease")
        };
        leased.jobs.first().map(|job| job.seq)
    }

    /// A job of this queue that has done a step.
    fn begun(&mut self, queue: &str) -> u64 {
        let seq = self.lease(queue).expect("a job");
        self.write(seq, "step");
        seq
    }

    fn write(&mut self, seq: u64, key: &str) {
        let entries = vec![NewEntry { key: key.into(), took_ms: None, what: What::Value(json("1")) }];
        self.ask(Command::Journal(vec![Journal { seq, token: self.job(seq).lease_token, lease_ms: None, entries }]));
    }

    fn park(&mut self, seq: u64, cleans_up: bool) {
        let job = self.job(seq);
        let key = format!("wait {}", job.lease_token);
        let waits = vec![NewWait { key, on: On::Signal("go".into()), until: None, question: None }];
        let park = Park { seq, token: job.lease_token, waits, cleans_up, knows_of_cancel: job.cancel_requested };
        self.ask(Command::Park(vec![park]));
    }

    fn spawn(&mut self, seq: u64, key: &str) -> u64 {
        let jobs = vec![NewChild { key: key.into(), is_detached: false, job: new_job("children") }];
        let spawn = Spawn { seq, token: self.job(seq).lease_token, jobs };
        let Reply::Enqueued(made) = self.ask(Command::Spawn(Box::new(spawn))) else { panic!("a child") };
        made[0].seq
    }

    fn go(&mut self, seq: u64) {
        self.ask(Command::Tell(Tell { seq, name: "go".into(), payload: json("1").bytes, wait: None }));
    }

    fn ack(&mut self, seq: u64) {
        self.ask(Command::Ack(vec![Ack { seq, token: self.job(seq).lease_token, result: None }]));
    }

    fn fail(&mut self, seq: u64) {
        let token = self.job(seq).lease_token;
        self.ask(Command::Nack(vec![Nack { seq, token, error: None, retry_in_ms: None, dead: true, released: false }]));
    }

    /// Whether it was not refused.
    fn retry(&mut self) -> bool {
        matches!(self.ask(Command::RetryWorkflow(self.seq)), Reply::Workflow { .. })
    }

    fn job(&self, seq: u64) -> Job {
        view::job(&self.rows, seq).expect("the job is there")
    }

    fn keys(&self, seq: u64) -> Vec<String> {
        view::journal(&self.rows, seq, 0, usize::MAX).0.into_iter().map(|entry| entry.key).collect()
    }

    fn end(&self) -> (Status, Option<String>) {
        let workflow = view::workflow(&self.rows, self.seq).expect("the workflow is there");
        (workflow.status, workflow.error)
    }
}

#[test]
fn a_run_cleans_up_when_its_workflow_is_cancelled_and_begins_anew_after_that() {
    let mut flow = Flow::start(Rules::newest(), vec![task("a")]);
    let run = flow.begun("a");
    flow.park(run, true);
    flow.ask(Command::CancelWorkflow(flow.seq));
    assert_eq!((flow.end().0, flow.job(run).cancel_requested), (Status::Cancelled, true));
    assert!(!flow.retry(), "it has not cleaned up yet");
    assert_eq!(flow.lease("a"), Some(run));
    flow.fail(run);
    assert_eq!(flow.job(run).state, JobState::Cancelled);
    assert!(flow.retry());
    assert!(flow.lease("a").is_some_and(|new| new != run && flow.keys(new).is_empty()));
}

#[test]
fn nothing_is_undone_before_a_run_that_took_too_long_has_cleaned_up() {
    let late = NewTask { timeout_ms: Some(1_000), ..task("b") };
    let mut flow = Flow::start(Rules::newest(), vec![undone(task("a")), late]);
    let (first, run) = (flow.begun("a"), flow.begun("b"));
    flow.ack(first);
    flow.park(run, true);
    flow.pass(1_000);
    assert_eq!((flow.lease("undo"), flow.lease("b")), (None, Some(run)));
    flow.fail(run);
    let undo = flow.lease("undo").expect("the first task is undone");
    flow.ack(undo);
    assert_eq!(flow.end(), (Status::Failed, Some("timeout".into())));
}

#[test]
fn a_retry_has_runs_go_on_with_their_journals_unless_it_is_from_their_task() {
    let mut flow = Flow::start(Rules::newest(), vec![task("a"), task("b")]);
    let (dead, waiting) = (flow.begun("a"), flow.begun("b"));
    flow.park(waiting, false);
    flow.fail(dead);
    assert_eq!((flow.end().0, flow.job(waiting).state), (Status::Failed, JobState::Cancelled));
    assert!(flow.retry());
    for (queue, run) in [("a", dead), ("b", waiting)] {
        assert_eq!((flow.lease(queue), flow.keys(run)), (Some(run), vec!["step".into()]));
    }
    flow.ack(waiting);
    flow.fail(dead);
    flow.ask(Command::RetryWorkflowFrom { seq: flow.seq, task: name("a") });
    let new = flow.lease("a").expect("a job");
    assert!(new != dead && flow.keys(new).is_empty());
    flow.ack(new);
    assert_eq!(flow.end().0, Status::Succeeded);
}

#[test]
fn the_children_of_a_dead_run_go_on_when_it_is_set_aside_and_removed() {
    let mut flow = Flow::start(Rules::newest(), vec![task("a")]);
    let run = flow.begun("a");
    let child = flow.spawn(run, "child");
    flow.fail(run);
    flow.ask(Command::RetryWorkflowFrom { seq: flow.seq, task: name("a") });
    assert_eq!(flow.job(run).state, JobState::Cancelled);
    flow.pass(8 * 86_400_000);
    assert_eq!((view::job(&flow.rows, run), flow.job(child).state), (None, JobState::Ready));
}

#[test]
fn a_retry_makes_children_anew_that_failed_or_were_stopped() {
    let mut flow = Flow::start(Rules::newest(), vec![task("a")]);
    let run = flow.begun("a");
    let keys = ["good", "dead", "working", "waiting"];
    let children = keys.map(|key| flow.spawn(run, key));
    for child in &children[..3] {
        assert_eq!(flow.lease("children"), Some(*child));
    }
    flow.ack(children[0]);
    flow.fail(children[1]);
    flow.park(run, false);
    flow.ask(Command::CancelWorkflow(flow.seq));
    flow.pass(0);
    assert!(flow.retry());
    flow.fail(children[2]);
    assert_eq!((flow.lease("a"), flow.keys(run)), (Some(run), vec!["step".into(), "good".into()]));
    assert_eq!(keys.map(|key| children.contains(&flow.spawn(run, key))), [true, false, false, false]);
}

#[test]
fn by_earlier_rules_a_stopped_run_ends_at_once_and_a_retry_makes_another() {
    let mut flow = Flow::start(Rules::of_number(5), vec![task("a")]);
    let run = flow.begun("a");
    flow.park(run, true);
    flow.ask(Command::CancelWorkflow(flow.seq));
    assert_eq!(flow.job(run).state, JobState::Cancelled);
    assert!(flow.retry());
    assert!(flow.lease("a").is_some_and(|new| new != run));
}

/// Whatever was done to it, a workflow succeeds once its workers do, with one more retry if it had failed. In the last
/// third of the histories, what is due overtakes what was due before.
#[test]
fn random_histories_of_runs_in_a_workflow_keep_the_invariants_and_can_end_well() {
    const QUEUES: [&str; 5] = ["a", "b", "c", "children", "undo"];
    for seed in 1..=1_500 {
        let mut dice = Dice(seed);
        let first = if dice.below(2) == 0 { undone(task("a")) } else { task("a") };
        let late = NewTask { timeout_ms: Some(40_000), ..task("b") };
        let items = NewTask { foreach: Some("[1, 2]".into()), ..task("c") };
        let mut flow = Flow::start(Rules::newest(), vec![first, late, items]);
        let mut jobs = Vec::new();
        for _ in 0..50 {
            jobs.extend(flow.lease(QUEUES[dice.below(5) as usize]));
            let Some(&job) = jobs.iter().rev().nth(dice.below(3) as usize) else { continue };
            let is_held = flow.job(job).lease_expires_at.is_some_and(|end| end > flow.now);
            match dice.below(14) {
                0 | 1 if is_held => flow.write(job, &format!("k{}", dice.below(4))),
                2..=4 if is_held => flow.park(job, dice.below(2) == 0),
                5 if is_held => _ = flow.spawn(job, &format!("c{}", dice.below(3))),
                6 if is_held => flow.ack(job),
                7 if is_held => flow.fail(job),
                8 => flow.go(job),
                9 => drop(flow.ask(Command::CancelWorkflow(flow.seq))),
                10 => drop(flow.ask(Command::PauseWorkflow { seq: flow.seq, paused: dice.below(2) == 0 })),
                11 if seed > 1_000 => flow.pass_beyond_a_crowd(25_000, flow.now + dice.below(25_000)),
                11 => flow.pass([0, 25_000][dice.below(2) as usize]),
                _ => _ = flow.retry(),
            }
        }
        for _ in 0..30 {
            if flow.end().0 == Status::Succeeded {
                break;
            }
            flow.ask(Command::PauseWorkflow { seq: flow.seq, paused: false });
            flow.retry();
            flow.pass(1_000);
            jobs.extend(QUEUES.into_iter().filter_map(|queue| flow.lease(queue)));
            for &job in &jobs {
                match flow.job(job).state {
                    JobState::Leased => flow.ack(job),
                    JobState::Blocked => flow.go(job),
                    _ => {}
                }
            }
        }
        assert_eq!(flow.end().0, Status::Succeeded, "seed {seed}\n{}", flow.said.join("\n"));
    }
}

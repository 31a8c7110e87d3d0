//! Random histories of a run and its children, beside a plain reference: after every step both have the same journal and
//! stand at the same place, and every invariant holds. A failure names its seed.
//!
//! `BRAVO_HISTORIES` says how many there are.

mod reference;
mod tasks;

use std::collections::BTreeMap;

use bravo_model::command::{Ack, Command, Entry, Lease, Nack, NewJob, When};
use bravo_model::reply::RunResult;
use bravo_model::rules::Rules;
use bravo_model::run::{self, Journal, NewChild, NewEntry, NewWait, Park, Spawn, SpawnWorkflow, Tell, What};
use bravo_model::workflow::{Action, NewTask, NewWorkflow, Plan};
use bravo_model::{Envelope, JobState, Key, Name, Payload, Reply, Value, apply, invariant, view};
use bytes::Bytes;
use reference::{GATHER_MS, LEASE_MS, On, Reference, Status, Wait};

/// Keys, each with what is said of it.
type Entries = Vec<(String, String)>;

/// Numbers from a seed (xorshift).
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % bound.max(1)
    }
}

fn name(text: &str) -> Name {
    Name::parse("name", text).expect("a good name")
}

fn json(text: &str) -> Payload {
    Payload { json: true, bytes: Bytes::copy_from_slice(text.as_bytes()) }
}

fn new_job(queue: &str) -> NewJob {
    NewJob { max_attempts: Some(10_000), ..NewJob::new(name(queue), name("p"), json("null")) }
}

fn waiting_task() -> NewTask {
    NewTask {
        id: name("a"),
        depends_on: Vec::new(),
        action: Action::Signal("go".into()),
        input: json("null").bytes,
        when: None,
        foreach: None,
        max_parallel: None,
        timeout_ms: None,
        compensate: None,
    }
}

struct Trial {
    rows: BTreeMap<Key, Value>,
    reference: Reference,
    run: u64,
    token: u64,
    /// Children that are not over, with their keys and the tokens of their leases.
    children: Vec<(String, u64, u64)>,
    /// The same of those that are workflows.
    workflows: Vec<(String, u64)>,
    spawned: u64,
    /// Keys of the children that a retry forgot.
    forgotten: Vec<String>,
    said: Vec<String>,
}

impl Trial {
    fn start() -> Self {
        let now = 1_000_000;
        let (rows, reference) = (BTreeMap::new(), Reference::new(now));
        let mut trial = Self {
            rows,
            reference,
            run: 0,
            token: 0,
            children: Vec::new(),
            workflows: Vec::new(),
            spawned: 0,
            forgotten: Vec::new(),
            said: Vec::new(),
        };
        trial.ask(Command::Raise(Rules::newest()));
        let Reply::Enqueued(jobs) = trial.ask(Command::Enqueue(vec![new_job("runs")])) else { panic!("a job") };
        trial.run = jobs[0].seq;
        trial
    }

    fn ask(&mut self, command: Command) -> Reply {
        let text = format!("{command:?}");
        let entry = Entry { at: self.reference.now, commands: vec![Envelope::plain(command).encode()] };
        let reply = apply(&mut self.rows, 1, &entry).remove(0).reply;
        self.said.push(format!("{text}\n    {reply:?}"));
        reply
    }

    fn asks(&mut self, command: Command) -> RunResult {
        match self.ask(command) {
            Reply::Runs(mut items) if items[0].code.is_none() => items.remove(0),
            reply => panic!("{reply:?}\n{}", self.said.join("\n")),
        }
    }

    fn lease(&mut self, queue: &str, max: u32) -> Vec<(u64, u64)> {
        let lease = Lease { lease_ms: Some(LEASE_MS), ..Lease::new(name(queue), name("w"), max) };
        let Reply::Leased(leased) = self.ask(Command::Lease(lease)) else { panic!("a lease") };
        leased.jobs.iter().map(|job| (job.seq, job.token)).collect()
    }

    /// One step; what both sides answered where they answer the same kind of thing.
    fn step(&mut self, dice: &mut Dice) -> (Entries, Entries) {
        let is_leased = matches!(self.reference.status, Status::Leased { .. });
        match dice.below(12) {
            0 | 1 if is_leased => self.write(dice),
            2 | 3 if is_leased => self.park(dice),
            4 if is_leased => {
                self.spawn(dice);
                (Vec::new(), Vec::new())
            }
            5 => {
                let (signal, said) = (format!("s{}", dice.below(2)), dice.below(100).to_string());
                let payload = Bytes::from(said.clone());
                let told = self.ask(Command::Tell(Tell { seq: self.run, name: signal.clone(), payload, wait: None }));
                assert!(matches!(told, Reply::State(_)), "{told:?}");
                self.reference.tell(&signal, &said);
                (Vec::new(), Vec::new())
            }
            6 | 7 => {
                self.end_child(dice);
                (Vec::new(), Vec::new())
            }
            8 => {
                let ms = [1, 20, 60, 1_000, LEASE_MS][dice.below(5) as usize];
                self.reference.wait(ms);
                while matches!(self.ask(Command::Tick), Reply::Swept { more: true, .. }) {}
                (Vec::new(), Vec::new())
            }
            9 => {
                let (name, said) = (format!("q{}", dice.below(2)), dice.below(100).to_string());
                let payload = Bytes::from(said.clone());
                let told = self.ask(Command::Tell(Tell { seq: self.run, name: name.clone(), payload, wait: None }));
                let is_taken = self.reference.answer(&name, &said);
                assert_eq!(matches!(told, Reply::State(_)), is_taken, "{}", self.said.join("\n"));
                (Vec::new(), Vec::new())
            }
            10 if dice.below(4) == 0 => {
                self.cancel();
                self.retry(dice);
                (Vec::new(), Vec::new())
            }
            _ => {
                let leased = self.lease("runs", 1);
                assert_eq!(!leased.is_empty(), self.reference.lease());
                self.token = leased.first().map_or(self.token, |(_, token)| *token);
                (Vec::new(), Vec::new())
            }
        }
    }

    fn write(&mut self, dice: &mut Dice) -> (Entries, Entries) {
        let steps = |dice: &mut Dice| (format!("k{}", dice.below(12)), dice.below(100).to_string());
        let entries: Vec<_> = (0..1 + dice.below(3)).map(|_| steps(dice)).collect();
        let new = |(key, said): &(String, String)| NewEntry {
            key: key.clone(),
            took_ms: None,
            what: What::Value(json(said)),
        };
        let (seq, token) = (self.run, self.token);
        let journal = Journal { seq, token, lease_ms: None, entries: entries.iter().map(new).collect() };
        let result = self.asks(Command::Journal(vec![journal]));
        (shown(&result.entries), self.reference.write(&entries))
    }

    fn park(&mut self, dice: &mut Dice) -> (Entries, Entries) {
        let mut waits: Vec<Wait> = Vec::new();
        for _ in 0..1 + dice.below(4) {
            let until = (dice.below(2) == 0).then(|| self.reference.now + 30 * dice.below(4));
            let wait = match dice.below(7) {
                0 => Wait {
                    key: format!("t{}", dice.below(9)),
                    on: On::Time,
                    until: until.or(Some(self.reference.now + 90)),
                },
                1 => Wait { key: format!("w{}", dice.below(9)), on: On::Signal(format!("s{}", dice.below(2))), until },
                2 => {
                    let number = dice.below(6);
                    Wait { key: format!("a{number}"), on: On::Question(format!("q{}", number % 2)), until }
                }
                _ if self.spawned > 0 => {
                    // The newest ones are the likeliest to be under way.
                    let child = dice.below(self.spawned).max(dice.below(self.spawned));
                    Wait { key: format!("c{child}"), on: On::Child, until }
                }
                _ => continue,
            };
            if waits.iter().all(|other| other.key != wait.key) && !self.forgotten.contains(&wait.key) {
                waits.push(wait);
            }
        }
        if waits.is_empty() {
            return (Vec::new(), Vec::new());
        }
        let new = |wait: &Wait| {
            let on = match &wait.on {
                On::Time => run::On::Time,
                On::Signal(name) | On::Question(name) => run::On::Signal(name.clone()),
                On::Child => run::On::Child,
            };
            let question = matches!(wait.on, On::Question(_)).then(run::Question::default);
            NewWait { key: wait.key.clone(), on, until: wait.until.map(When::At), question }
        };
        let (seq, token, asked) = (self.run, self.token, waits.iter().map(new).collect());
        let park = Park { seq, token, waits: asked, cleans_up: false, knows_of_cancel: false };
        let result = self.asks(Command::Park(vec![park]));
        let expected = self.reference.park(waits);
        assert_eq!(result.is_parked, expected.is_empty());
        (shown(&result.entries), expected)
    }

    fn spawn(&mut self, dice: &mut Dice) {
        if dice.below(4) == 0 {
            self.spawn_workflow();
        }
        let keys: Vec<String> = (0..1 + dice.below(3)).map(|more| format!("c{}", self.spawned + more)).collect();
        self.spawned += keys.len() as u64;
        let child = |key: &String| NewChild { key: key.clone(), is_detached: false, job: new_job("children") };
        let spawn = Spawn { seq: self.run, token: self.token, jobs: keys.iter().map(child).collect() };
        let Reply::Enqueued(made) = self.ask(Command::Spawn(Box::new(spawn))) else { panic!("children") };
        self.children.extend(keys.into_iter().zip(made).map(|(key, made)| (key, made.seq, 0)));
        self.reference.write(&[]);
    }

    /// One that waits for a signal, which becomes the result of its task.
    fn spawn_workflow(&mut self) {
        let key = format!("c{}", self.spawned);
        self.spawned += 1;
        let workflow = NewWorkflow {
            name: String::new(),
            project: name("p"),
            template: None,
            input: json("null").bytes,
            deadline: None,
            retention_ms: 1_000,
            plan: Plan { tasks: vec![waiting_task()], on_failure: None },
        };
        let spawn = SpawnWorkflow { seq: self.run, token: self.token, key: key.clone(), is_detached: false, workflow };
        let Reply::Workflow { seq, .. } = self.ask(Command::SpawnWorkflow(Box::new(spawn))) else {
            panic!("a workflow")
        };
        self.workflows.push((key, seq));
        self.reference.write(&[]);
    }

    fn end_workflow(&mut self, dice: &mut Dice) {
        let (key, seq) = self.workflows.remove(0);
        let said = if dice.below(4) == 0 {
            self.ask(Command::CancelWorkflow(seq));
            r#"{"code":"cancelled","detail":""}"#.to_owned()
        } else {
            let said = dice.below(100).to_string();
            self.ask(Command::Signal { seq, name: "go".into(), payload: json(&said).bytes });
            format!(r#"{{"a":{said}}}"#)
        };
        self.reference.child_ended(&key, &said);
    }

    fn end_child(&mut self, dice: &mut Dice) {
        if !self.workflows.is_empty() && dice.below(2) == 0 {
            return self.end_workflow(dice);
        }
        for (seq, token) in self.lease("children", 2) {
            self.children.iter_mut().filter(|child| child.1 == seq).for_each(|child| child.2 = token);
        }
        let leased = |seq: u64| view::job(&self.rows, seq).is_some_and(|job| job.state == JobState::Leased);
        let Some(place) = self.children.iter().position(|(_, seq, _)| leased(*seq)) else { return };
        let (key, seq, token) = self.children.remove(place);
        let said = if dice.below(4) == 0 {
            let error = Some("no".to_owned());
            self.ask(Command::Nack(vec![Nack { seq, token, error, retry_in_ms: None, dead: true, released: false }]));
            r#"{"code":"dead","detail":"no"}"#.to_owned()
        } else {
            let said = dice.below(100).to_string();
            self.ask(Command::Ack(vec![Ack { seq, token, result: Some(json(&said)) }]));
            said
        };
        self.reference.child_ended(&key, &said);
    }

    /// Cancels the run. That goes down to all its children, and workers who hold any of them give up.
    fn cancel(&mut self) {
        let give_up = |trial: &mut Self, seq, token| {
            let nack = Nack { seq, token, error: None, retry_in_ms: None, dead: false, released: false };
            trial.ask(Command::Nack(vec![nack]));
        };
        self.ask(Command::Cancel(self.run));
        give_up(self, self.run, self.token);
        self.ask(Command::Tick);
        let mut open: Vec<String> = self.workflows.drain(..).map(|(key, _)| key).collect();
        for (key, seq, token) in std::mem::take(&mut self.children) {
            give_up(self, seq, token);
            open.push(key);
        }
        open.retain(|key| self.reference.said(key).is_none());
        // They end in no order that is promised.
        let ends = shown(&view::journal(&self.rows, self.run, 0, usize::MAX).0[self.reference.journal.len()..]);
        let is_right =
            |(key, said): &(String, String)| open.contains(key) && said.starts_with(r#"{"code":"cancelled""#);
        assert!(ends.len() == open.len() && ends.iter().all(is_right), "{ends:?}\n{}", self.said.join("\n"));
        self.reference.cancel(&ends);
    }

    /// A moment later, since a job that was to become ready at some time is not put back before it.
    fn retry(&mut self, dice: &mut Dice) {
        self.reference.now += GATHER_MS;
        let entries = self.reference.journal.len();
        let from = Some(dice.below(2 * entries as u64) as usize).filter(|from| *from < entries);
        let later = self.reference.journal[from.unwrap_or(entries)..].iter().map(|(key, _)| key.clone());
        let later: Vec<String> = later.collect();
        self.ask(match later.first() {
            Some(key) => Command::RetryFrom(run::Retry { seq: self.run, from: key.clone() }),
            None => Command::Retry(self.run),
        });
        self.forgotten.extend(later.into_iter().filter(|key| key.starts_with('c')));
        self.reference.retry(from);
    }

    fn state(&self) -> JobState {
        match self.reference.status {
            Status::Ready => JobState::Ready,
            Status::Leased { .. } => JobState::Leased,
            Status::Parked => JobState::Blocked,
            Status::Gathering { .. } => JobState::Scheduled,
        }
    }
}

fn shown(entries: &[run::Entry]) -> Vec<(String, String)> {
    let said = |what: &What| match what {
        What::Value(Payload { bytes, .. }) | What::Failed(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        what => format!("{what:?}"),
    };
    entries.iter().map(|entry| (entry.key.clone(), said(&entry.what))).collect()
}

#[test]
fn commands_of_runs_wait_until_all_nodes_know_them() {
    let (seq, token) = (1, 1);
    for command in [
        Command::Journal(Vec::new()),
        Command::Park(Vec::new()),
        Command::Spawn(Box::new(Spawn { seq, token, jobs: Vec::new() })),
        Command::Tell(Tell { seq, name: "s".into(), payload: Bytes::new(), wait: None }),
        Command::RetryFrom(run::Retry { seq, from: "k".into() }),
    ] {
        assert_eq!(Envelope::rules_of(&Envelope::plain(command).encode()), Some(bravo_model::rules::RUNS));
    }
}

#[test]
fn runs_agree_with_the_reference() {
    let histories = std::env::var("BRAVO_HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(10_000);
    let mut met = BTreeMap::<JobState, u64>::new();
    for seed in 1..=histories {
        let mut dice = Dice(seed);
        let mut trial = Trial::start();
        for _ in 0..40 {
            let (found, expected) = trial.step(&mut dice);
            let told = || format!("seed {seed}: {:#?}\n{}", trial.reference, trial.said.join("\n"));
            assert_eq!(found, expected, "{}", told());
            let (journal, _) = view::journal(&trial.rows, trial.run, 0, usize::MAX);
            assert_eq!(shown(&journal), trial.reference.journal, "{}", told());
            let state = view::job(&trial.rows, trial.run).expect("the run is there").state;
            assert_eq!(state, trial.state(), "{}", told());
            let open = trial.reference.waits.iter().filter(|wait| matches!(wait.on, On::Question(_))).count();
            assert_eq!(view::questions(&trial.rows, None, &[], 100).len(), open, "{}", told());
            *met.entry(state).or_default() += 1;
            let violations = invariant::check(&trial.rows);
            assert!(violations.is_empty(), "{violations:#?}\n{}", told());
        }
    }
    for state in [JobState::Ready, JobState::Leased, JobState::Blocked, JobState::Scheduled] {
        assert!(met.get(&state).is_some_and(|times| *times > histories / 10), "{state:?} is seldom met: {met:?}");
    }
}

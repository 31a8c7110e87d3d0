//! Applies one log entry: each command in order, each whole or not at all.
//!
//! A command first checks everything and then writes, so that a refusal leaves no trace. One file
//! per command holds its rule and its tests; what several share lives beside (`transition`,
//! `finish`, `fair`, `bucket`, `unique`, `idempotency`).

mod ack;
mod artifacts;
mod audit;
mod bulk;
mod cancel;
mod cluster;
mod definitions;
pub(crate) mod enqueue;
mod extend;
mod keys;
mod lease;
mod lend;
mod lifecycle;
mod nack;
mod overtake;
mod pause;
mod placement;
mod purge;
mod queue;
mod quotas;
mod restore;
mod retry;
mod run;
mod scaling;
mod scaling_events;
mod schedules;
mod templates;
mod tick;
mod webhooks;
mod withdraw;
pub(crate) mod workflow;

pub(crate) use webhooks::Hooks;

use bytes::Bytes;

use crate::code::{Code, Refusal};
use crate::command::{Command, Entry, Envelope};
use crate::happened::Happened;
use crate::id::Name;
use crate::job::{Job, JobState};
use crate::planted::Bug;
use crate::reply::{Effect, ItemResult, Outcome, Reply};
use crate::rules::{self, Rules};
use crate::state::State;
use crate::table;
use crate::trace::{Traced, Tracing};
use crate::txn::Txn;

/// Applies an entry to the tables of `partition` (`u16::MAX` for the meta group): the only way that
/// state changes. One outcome per command, in order.
pub fn apply(txn: &mut impl Txn, partition: u16, entry: &Entry) -> Vec<Outcome> {
    let mut state = State::open(txn, partition, entry.at);
    let outcomes = entry.commands.iter().map(|bytes| state.apply(bytes)).collect();
    state.close();
    outcomes
}

/// The same, and what happened to jobs and workflows, for those who watch.
pub fn apply_watched(txn: &mut impl Txn, partition: u16, entry: &Entry) -> (Vec<Outcome>, Vec<Happened>) {
    let (outcomes, observed) = apply_observed(txn, partition, entry, true, None);
    (outcomes, observed.happened.unwrap_or_default())
}

/// What was asked for beside the outcomes of an entry. The rows are the same without it.
#[derive(Debug)]
pub struct Observed {
    /// Its events, if somebody watches.
    pub happened: Option<Vec<Happened>>,
    /// The spans that it ended, if it was traced.
    pub traced: Option<Traced>,
}

/// The same as [`apply`], with events or spans or both.
pub fn apply_observed(
    txn: &mut impl Txn,
    partition: u16,
    entry: &Entry,
    is_watched: bool,
    tracing: Option<Tracing>,
) -> (Vec<Outcome>, Observed) {
    let mut state = State::open(txn, partition, entry.at);
    state.happened = is_watched.then(|| Vec::with_capacity(entry.commands.len()));
    state.tracing = tracing;
    let outcomes = entry.commands.iter().map(|bytes| state.apply(bytes)).collect();
    let traced = state.tracing.take().map(|tracing| tracing.traced);
    let observed = Observed { happened: state.happened.take(), traced };
    state.close();
    (outcomes, observed)
}

type Answer = Result<Reply, Refusal>;

impl State<'_> {
    fn apply(&mut self, bytes: &[u8]) -> Outcome {
        let Some(envelope) = Envelope::decode(bytes) else {
            return self.cannot_apply("a command that this version does not know".to_owned());
        };
        if let Command::Raise(rules) = &envelope.command
            && let Err(what) = rules.must_be_known()
        {
            return self.cannot_apply(what);
        }
        if let Err(refusal) = self.refuse_unfilled(&envelope.command) {
            return Outcome { reply: Reply::Refused(refusal), effects: Vec::new() };
        }
        if let Some(idempotency) = &envelope.idempotency
            && let Some(reply) = self.recall(idempotency)
        {
            return Outcome { reply, effects: Vec::new() };
        }
        let mut effects = Vec::new();
        self.scope = envelope.scope;
        (self.made, self.spent, self.cleared, self.reached, self.returns) = (0, 0, 0, 0, 0);
        let reply = self.run(envelope.command, &mut effects).unwrap_or_else(Reply::Refused);
        self.scope = None;
        let reply = self.settle(reply);
        self.make_deliveries();
        if let Some(idempotency) = &envelope.idempotency {
            self.keep(idempotency, &reply);
        }
        self.add_effects(&mut effects);
        Outcome { reply, effects }
    }

    /// Ends the replica. Nobody hears the reply.
    fn cannot_apply(&self, what: String) -> Outcome {
        self.txn.unreadable(what.clone());
        Outcome { reply: Reply::Refused(Refusal::new(Code::Internal, what)), effects: Vec::new() }
    }

    fn run(&mut self, command: Command, effects: &mut Vec<Effect>) -> Answer {
        match command {
            Command::Enqueue(jobs) => self.enqueue(jobs),
            Command::Lease(lease) => self.lease(&lease),
            Command::Ack(acks) => self.ack(acks),
            Command::Nack(nacks) => self.nack(nacks),
            Command::Extend(extends) => self.extend(extends),
            Command::Cancel(seq) => self.cancel(seq),
            Command::Retry(seq) => self.retry(seq),
            Command::SetQueue(definition) => self.set_queue(definition),
            Command::ForgetQueue { name, version } => self.forget_queue(&name, version),
            Command::Purge(name) => Ok(self.purge(&name)),
            Command::Redrive(name) => Ok(self.redrive(&name)),
            Command::Tick => Ok(self.tick()),
            Command::Reserve | Command::Marker(_) => Ok(Reply::Done),
            Command::PutQueue { name, config } => self.put_queue(name, config, effects),
            Command::SwitchQueue { name, paused, draining } => self.switch_queue(name, paused, draining, effects),
            Command::DeleteQueue(name) => self.delete_queue(&name, effects),
            Command::PutNode(node) => self.put_node(&node),
            Command::DeleteNode(id) => self.delete_node(id),
            Command::FormCluster(number) => Ok(self.set_once(table::tag::CLUSTER, &number)),
            Command::PutTemplate(put) => self.put_template(put),
            Command::DeleteTemplate { name, expected } => self.delete_template(&name, &expected),
            Command::PutSchedule(new) => self.put_schedule(*new),
            Command::PauseSchedule { name, paused } => self.pause_schedule(&name, paused),
            Command::DeleteSchedule(name) => self.delete_schedule(&name),
            Command::PutArtifact(put) => self.put_artifact(*put),
            Command::DeleteArtifact { project, path, expected } => self.delete_artifact(&project, &path, &expected),
            Command::PutLifecycle { project, rules } => self.put_lifecycle(project, rules, effects),
            Command::DeleteLifecycle(project) => self.delete_lifecycle(&project, effects),
            Command::SetLifecycle(new) => self.set_lifecycle(new),
            Command::MoveVersion { id, to } => self.move_version(&id, to),
            Command::PutWebhook(put) => self.put_webhook(*put, effects),
            Command::DisableWebhook { project, name, version } => {
                self.disable_webhook(&project, &name, version, effects)
            }
            Command::DeleteWebhook { project, name } => self.delete_webhook(&project, &name, effects),
            Command::SetWebhook(subscription) => Ok(self.set_webhook(*subscription)),
            Command::ForgetWebhook { project, name, version } => Ok(self.forget_webhook(&project, &name, version)),
            Command::StartWorkflow(new) => self.start_workflow(*new, Bytes::new()),
            Command::CancelWorkflow(seq) => self.cancel_workflow(seq),
            Command::PauseWorkflow { seq, paused } => self.pause_workflow(seq, paused),
            Command::RetryWorkflow(seq) => self.retry_workflow(seq, None),
            Command::Signal { seq, name, payload } => self.signal(seq, &name, payload),
            Command::AddTasks(add) => self.add_tasks(*add),
            Command::MakeKey(new) => self.make_key(*new),
            Command::RevokeKey(id) => self.revoke_key(&id),
            Command::UseKeys(uses) => self.use_keys(uses),
            Command::AppendAudit(entries) => self.append_audit(entries),
            Command::PutQuota(quota) => self.put_quota(*quota),
            Command::DeleteQuota(project) => self.delete_quota(&project),
            Command::PutScaling(policy) => self.put_scaling(&policy),
            Command::DeleteScaling(agent_type) => self.delete_scaling(&agent_type),
            Command::SaveScaling { agent_type, bytes } => self.save_scaling(agent_type, bytes),
            Command::ScalingEvents(change) => self.change_scaling_events(change),
            Command::Restore(step) => self.restore(step, effects),
            Command::Begin(number) => Ok(Reply::Version(number)),
            Command::Withdraw { idempotency, undo } => Ok(self.withdraw(&idempotency, undo)),
            Command::Release { idempotency, number } => Ok(self.release_key(&idempotency, number)),
            Command::KeepLeases(leases) => Ok(Reply::LeasesKept(leases)),
            Command::ServedElsewhere { queue, lanes } => {
                self.served_elsewhere(&queue, &lanes);
                Ok(Reply::Done)
            }
            Command::Prepared(prepared) => Ok(self.prepared(*prepared)),
            Command::Lend(lend) => Ok(self.lend(&lend)),
            Command::Raise(rules) => Ok(self.raise(rules)),
            Command::PauseGroup(paused) => Ok(self.pause_group(paused)),
            Command::SetTimetables(new) => self.set_timetables(new),
            Command::Journal(journals) => self.journal(journals),
            Command::Park(parks) => self.park_runs(parks),
            Command::Spawn(spawn) => self.spawn(*spawn),
            Command::Tell(tell) => self.tell(tell),
            Command::RetryFrom(retry) => self.retry_from(retry),
            Command::SpawnWorkflow(spawn) => self.spawn_workflow(*spawn, Bytes::new()),
            Command::SetLinkSecret(secret) => Ok(self.set_once(table::tag::LINK_SECRET, &secret)),
            Command::StartWorkflowWith(new, metadata) => self.start_workflow(*new, metadata),
            Command::SpawnWorkflowWith(spawn, metadata) => self.spawn_workflow(*spawn, metadata),
            Command::StartBulk(job, last_seqs) => self.start_bulk(*job, last_seqs),
            Command::ChangeEach(action, jobs) => self.change_each(action, &jobs),
            Command::RunSchedule { name, tick } => self.run_schedule_by_hand(&name, tick),
            Command::RetryWorkflowFrom { seq, task } => self.retry_workflow(seq, Some(&task)),
            Command::PutPlacement { rules, expected } => self.put_placement(rules, expected),
            Command::BeginPlaced(plan) => Ok(Reply::Placed(plan)),
            Command::RedriveFrom { queue, from } => Ok(self.redrive_from(&queue, from)),
        }
    }

    fn raise(&mut self, rules: Rules) -> Reply {
        if rules.number > self.rules {
            let were = std::mem::replace(&mut self.rules, rules.number);
            self.put(table::rules(), &rules);
            if were < rules::TIMETABLES && self.rules >= rules::TIMETABLES {
                self.begin_timetables();
            }
        }
        Reply::Done
    }

    /// The job that a caller names, if it is there for that caller.
    fn job_asked(&self, seq: u64) -> Option<Box<Job>> {
        self.job(seq).filter(|job| self.may_touch(&job.project))
    }

    /// Whether the caller may know of what belongs to this project.
    pub(crate) fn may_touch(&self, project: &Name) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope == project)
    }

    /// The same of what may belong to all projects at once.
    fn may_touch_all_of(&self, project: Option<&Name>) -> bool {
        self.scope.as_ref().is_none_or(|scope| Some(scope) == project)
    }

    /// The job that this token leases now; a lease is over when its end is reached, whether or not
    /// a tick has seen it.
    fn leased(&mut self, seq: u64, token: u64) -> Result<Box<Job>, Code> {
        let job = self.job_asked(seq).ok_or(Code::NotFound)?;
        let held = job.state == JobState::Leased && job.lease_token == token;
        let running = job.lease_expires_at.is_some_and(|end| end > self.now());
        if held && running && !self.is_closed_to_caller(&job.queue) { Ok(job) } else { Err(Code::LeaseLost) }
    }

    /// Only the nodes lease from reserved queues, and tokens are easy to guess.
    fn is_closed_to_caller(&self, queue: &Name) -> bool {
        self.scope.is_some()
            && self.rules >= crate::rules::RESERVED_LEASES
            && [crate::webhook::QUEUE, crate::bulk::QUEUE].contains(&queue.as_str())
    }

    /// The token that was given. With the bug it is the job's present one, whichever was given.
    fn token_despite(&self, bug: Bug, seq: u64, token: u64) -> u64 {
        if bug.is_planted() { self.job(seq).map_or(token, |job| job.lease_token) } else { token }
    }
}

/// Answers each item for itself.
fn each<T>(items: Vec<T>, mut answer: impl FnMut(T) -> Result<ItemResult, Code>) -> Answer {
    if items.len() > crate::limits::ACK_ITEMS_MAX {
        let detail = format!("at most {} items a call, these are {}", crate::limits::ACK_ITEMS_MAX, items.len());
        return Err(Refusal::new(Code::InvalidArgument, detail));
    }
    let refused = |code| ItemResult { code: Some(code), ..ItemResult::default() };
    Ok(Reply::Items(items.into_iter().map(|item| answer(item).unwrap_or_else(refused)).collect()))
}

fn invalid<T>(detail: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal::new(Code::InvalidArgument, detail))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::table::tag;
    use crate::testing::{Watched, new_job};
    use crate::txn::Read;

    fn entry(command: Command) -> Entry {
        Entry { at: 7, commands: vec![Envelope::plain(command).encode()] }
    }

    #[test]
    fn a_command_of_a_later_version_ends_the_replica_and_changes_nothing() {
        let known = Envelope::plain(Command::Enqueue(vec![new_job()])).encode();
        let [mut later_format, mut later_command, mut longer] = [known.to_vec(), known.to_vec(), known.to_vec()];
        later_format[0] = u8::MAX;
        later_command[2] = 120;
        longer.push(0);
        for unknown in [later_format, later_command, longer, known[..5].to_vec(), Vec::new()] {
            let mut rows = Watched::default();
            apply(&mut rows, 1, &Entry { at: 7, commands: vec![unknown.into(), known.clone()] });
            assert_eq!(rows.unreadable.take().len(), 1);
            let mut without = Watched::default();
            apply(&mut without, 1, &Entry { at: 7, commands: vec![known.clone()] });
            assert_eq!(rows.rows, without.rows);
            assert_eq!(without.unreadable.take(), Vec::<String>::new());
        }
    }

    #[test]
    fn rules_are_raised_by_a_command_never_lowered_and_end_a_replica_that_does_not_know_them() {
        let mut rows = Watched::default();
        apply(&mut rows, 1, &entry(Command::Tick));
        assert_eq!(rules::of(&rows), Rules::default());
        assert!(!rows.contains(&table::rules()), "older builds have the same rows");
        apply(&mut rows, 1, &entry(Command::Raise(Rules::newest())));
        apply(&mut rows, 1, &entry(Command::Raise(Rules::default())));
        assert_eq!(rules::of(&rows), Rules::newest());
        let later = Rules { number: rules::NEWEST + 1, version: "7.0.0".to_owned() };
        apply(&mut rows, 1, &entry(Command::Raise(later)));
        let said = rows.unreadable.take();
        assert!(said.len() == 1 && said[0].contains("install version 7.0.0"), "{said:?}");
        assert_eq!(rules::of(&rows).number, rules::NEWEST);
    }

    #[test]
    fn a_row_with_more_or_less_in_it_than_this_version_knows_is_not_taken_for_absent() {
        let mut rows = Watched::default();
        apply(&mut rows, 1, &entry(Command::Enqueue(vec![new_job()])));
        for key in [table::meta(), table::by_seq(tag::JOB, 1), table::by_queue(tag::STATS, 1)] {
            let good = rows.rows.get(&key).cloned().unwrap();
            for bad in [[&good[..], &[0]].concat(), good[..good.len() - 1].to_vec()] {
                rows.rows.insert(key, bad.into());
                let mut after = Watched { rows: rows.rows.clone(), ..Watched::default() };
                apply(&mut after, 1, &entry(Command::Cancel(1)));
                assert!(!after.unreadable.take().is_empty(), "{key:?}");
            }
            rows.rows.insert(key, good);
        }
    }
}

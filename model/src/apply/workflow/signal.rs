//! Signals: what a task waits for, or will.

use bytes::Bytes;
use serde_json::Value as Json;

use super::control::{has_room, is_already};
use super::{Ending, Step};
use crate::apply::{Answer, invalid};
use crate::code::{Code, Refusal};
use crate::limits;
use crate::reply::Reply;
use crate::row;
use crate::state::State;
use crate::table::{self, tag};
use crate::workflow::{Action, EventKind, TaskRef};

impl State<'_> {
    /// The first task that waits for the signal gets it; else it is kept.
    pub(in crate::apply) fn signal(&mut self, seq: u64, name: &str, payload: Bytes) -> Answer {
        let mut workflow = self.workflow_asked(seq)?;
        if workflow.status.is_final() {
            return Err(is_already(&workflow));
        }
        if name.is_empty() || name.len() > limits::NAME_BYTES_MAX {
            return invalid(format!("a signal's name has 1 to {} bytes", limits::NAME_BYTES_MAX));
        }
        if payload.len() > limits::PAYLOAD_BYTES_MAX {
            let detail = format!("a signal has at most {} bytes", limits::PAYLOAD_BYTES_MAX);
            return Err(Refusal::new(Code::PayloadTooLarge, detail));
        }
        let approves = |at: TaskRef| self.spec(at).is_some_and(|spec| spec.action == Action::Approval);
        let is_approval = self.task_named(seq, name).is_some_and(|place| approves(TaskRef::whole(seq, place)));
        if is_approval && decision(&payload).is_none() {
            return invalid("an approval takes true or false, or an object whose `approved` is one of them");
        }
        let waits = row::front(self.rows(), &table::named(tag::WAITS, seq, name));
        if waits.is_none() {
            if self.is_decided(seq, name) {
                return Err(Refusal::new(Code::Conflict, format!("{name} is decided already")));
            }
            if workflow.signals >= limits::WORKFLOW_SIGNALS_MAX {
                let detail = format!("{} signals are kept already that no task took", limits::WORKFLOW_SIGNALS_MAX);
                return Err(Refusal::new(Code::Conflict, detail));
            }
            has_room(&workflow)?;
            workflow.signals = workflow.signals.saturating_add(1);
            self.put_workflow(&workflow);
            // Events grow with each signal, so the number is new.
            let key = table::of_signal(tag::SIGNAL, seq, name, workflow.events);
            self.put_text(key, &payload);
        }
        self.event(seq, EventKind::SignalReceived, None, Some(name.to_owned()));
        if let Some((key, _)) = waits {
            let at = TaskRef::whole(seq, table::last_u32(&key));
            self.deliver(at, payload);
        }
        Ok(Reply::Workflow { seq, status: workflow.status })
    }

    /// Whether the name is that of an approval which has its answer: a second one would be taken for that of a retry.
    fn is_decided(&self, seq: u64, name: &str) -> bool {
        let Some(at) = self.task_named(seq, name).map(|place| TaskRef::whole(seq, place)) else { return false };
        self.spec(at).is_some_and(|spec| spec.action == Action::Approval)
            && (self.task(at).state.is_over()
                || row::front(self.rows(), &table::named(tag::SIGNAL, seq, name)).is_some())
    }

    /// Takes a signal that was kept, or waits for one.
    pub(super) fn await_signal(&mut self, at: TaskRef, name: &str, is_approval: bool) {
        match row::front(self.rows(), &table::named(tag::SIGNAL, at.workflow, name)) {
            Some((key, payload)) => {
                self.txn.delete(&key);
                if let Some(mut workflow) = self.workflow(at.workflow) {
                    workflow.signals = workflow.signals.saturating_sub(1);
                    self.put_workflow(&workflow);
                }
                let ending = self.taken(at, payload);
                self.steps.push_back(Step::Ended(at, ending));
            }
            None => {
                self.mark(table::of_signal(tag::WAITS, at.workflow, name, at.task));
                if is_approval {
                    self.index_approval(at, true);
                }
            }
        }
    }

    /// Takes back what [`State::await_signal`] wrote.
    pub(super) fn await_no_signal(&mut self, at: TaskRef) {
        let Some(spec) = self.spec(at) else { return };
        let name = match &spec.action {
            Action::Signal(name) => name,
            Action::Approval => {
                self.index_approval(at, false);
                spec.id.as_str()
            }
            _ => return,
        };
        self.txn.delete(&table::of_signal(tag::WAITS, at.workflow, name, at.task));
    }

    fn deliver(&mut self, at: TaskRef, payload: Bytes) {
        let ending = self.taken(at, payload);
        self.await_no_signal(at);
        self.end_wait(at, ending);
    }

    /// What a signal does to the task that takes it.
    fn taken(&self, at: TaskRef, payload: Bytes) -> Ending {
        let approval = self.spec(at).is_some_and(|spec| spec.action == Action::Approval);
        if approval && decision(&payload) == Some(false) {
            return Ending::Failed("rejected".into());
        }
        Ending::Passed(Some(payload))
    }
}

/// The yes or no of an approval; none: it is neither. Who says nothing else says yes.
fn decision(payload: &[u8]) -> Option<bool> {
    match serde_json::from_slice(payload).ok()? {
        Json::Null => Some(true),
        Json::Bool(approved) => Some(approved),
        Json::Object(members) => match members.get("approved") {
            Some(said) => said.as_bool(),
            // A no under another name is none that anybody can be sure of.
            None => (!members.values().any(|value| *value == Json::Bool(false))).then_some(true),
        },
        _ => None,
    }
}

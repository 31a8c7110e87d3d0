//! Part: a task that is a workflow of its own.
//!
//! What a template takes is said by a JSON Schema, and how long one takes to look at a value cannot be bounded. So where
//! expressions gave the input, the part waits until its group's leader has held it against the schema, beside the log, and
//! proposed what came of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::Value as Json;

use super::end::error_of_task;
use super::{Ending, Step};
use crate::apply::nack::cut;
use crate::command::{PreparedInput, When};
use crate::raw::Raw;
use crate::reply::{Effect, Reply};
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::workflow::{Action, NewTask, NewWorkflow, Phase, Status, Task, TaskRef, Workflow, expression};

impl State<'_> {
    /// Goes on with the sub-workflow that failed before, or starts one; none: it waits for what its template says.
    pub(super) fn launch_part(
        &mut self,
        at: TaskRef,
        spec: &NewTask,
        task: &Task,
        input: Bytes,
    ) -> Result<Option<u64>, String> {
        if let Some(child) = task.child
            && self.go_on(child, None)
        {
            return Ok(Some(child));
        }
        let Action::Workflow { template, defaults, .. } = &spec.action else { return Err("it is no workflow".into()) };
        let over = if self.rules < rules::CHECKED_EXPRESSIONS { rounded_over } else { over };
        let input = over(defaults, input)?;
        if template.is_some() && expression::is_dynamic(&spec.input) {
            self.put_text(table::of_task(tag::UNPREPARED, at), &input);
            self.noted.push(Effect::InputWaits);
            return Ok(None);
        }
        self.open_part(at, spec, input).map(Some)
    }

    fn open_part(&mut self, at: TaskRef, spec: &NewTask, input: Bytes) -> Result<u64, String> {
        let Action::Workflow { template, plan, deadline_ms, .. } = &spec.action else {
            return Err("it is no workflow".into());
        };
        let Some(above) = self.workflow(at.workflow) else { return Err("there is no such workflow".into()) };
        let new = NewWorkflow {
            name: above.name,
            project: above.project,
            template: template.clone(),
            input,
            deadline: deadline_ms.map(When::In),
            retention_ms: above.retention_ms,
            plan: plan.clone(),
        };
        let seq = self.open_workflow(new, Some(at)).map_err(|refusal| refusal.detail)?;
        self.describe_workflow(seq, self.in_trace_of(&self.workflow_metadata(at.workflow), Bytes::new()));
        Ok(seq)
    }

    /// Starts a sub-workflow whose template takes the input, or fails the task. Nothing happens if the task has ended, or
    /// waits with another input since.
    pub(in crate::apply) fn prepared(&mut self, prepared: PreparedInput) -> Reply {
        let PreparedInput { at, of, input } = prepared;
        let key = table::of_task(tag::UNPREPARED, at);
        let Some(given) = self.txn.get(&key).filter(|given| PreparedInput::hash(given) == of) else {
            return Reply::Done;
        };
        self.txn.delete(&key);
        let opened = input.and_then(|filled| {
            let spec = self.spec(at).ok_or("the task is not there")?;
            self.open_part(at, &spec, filled.unwrap_or(given))
        });
        match opened {
            Ok(child) => {
                let task = self.task(at);
                self.put_task(at, &Task { child: Some(child), ..task });
                // A pause that came in between holds it as any other part.
                if self.workflow(at.workflow).is_some_and(|above| above.status == Status::Paused)
                    && let Some(part) = self.workflow(child)
                {
                    self.switch_workflow(part, true);
                }
            }
            Err(detail) => self.steps.push_back(Step::Ended(at, Ending::Failed(detail))),
        }
        Reply::Done
    }

    /// Nothing more begins above a part that has failed. Its task has the error from now on, and ends with the part.
    pub(super) fn fail_above(&mut self, seq: u64) {
        let part = self.workflow(seq).filter(|part| !part.status.is_final());
        let Some(Workflow { parent: Some(at), error: Some(error), .. }) = part else { return };
        let Some(above) = self.workflow(at.workflow).filter(|_| self.is_forward(at.workflow)) else { return };
        let of_task = cut(error_of_task(at, &error));
        let task = self.task(at);
        self.put_task(at, &Task { error: Some(error), ..task });
        self.fail_workflow(above, Some(at.task), of_task);
    }

    /// Whether a part that was stopped has done all its tasks, and counts as finished so that the workflow above undoes it.
    /// One with a clean-up of its own runs that if it failed by itself, or if its task cannot be undone.
    pub(super) fn finished_after_all(&self, part: &Workflow) -> bool {
        let Some(at) = part.parent.filter(|_| self.rules >= rules::PARTS_IN_STEP && part.open == 0) else {
            return false;
        };
        let is_undone_above =
            self.task(at).error.is_none() && self.spec(at).is_some_and(|spec| spec.compensate.is_some());
        self.phase(at.workflow) == Some(Phase::Ending) && (!part.cleans_up() || is_undone_above)
    }
}

/// The input, if it is an object or null, with the defaults of what it lacks.
fn over(defaults: &[u8], input: Bytes) -> Result<Bytes, String> {
    type Members<'a> = BTreeMap<String, Raw<&'a str>>;
    let Ok(mut whole) = serde_json::from_slice::<Members<'_>>(defaults) else { return Ok(input) };
    match serde_json::from_slice::<Option<Members<'_>>>(&input) {
        Ok(given) => whole.extend(given.into_iter().flatten()),
        Err(_) => return Ok(input.clone()),
    }
    serde_json::to_vec(&whole).map(Bytes::from).map_err(|error| error.to_string())
}

/// The same by the first rules, which round numbers to 64 bits.
fn rounded_over(defaults: &[u8], input: Bytes) -> Result<Bytes, String> {
    let Ok(Json::Object(mut whole)) = serde_json::from_slice(defaults) else { return Ok(input) };
    match serde_json::from_slice(&input) {
        Ok(Json::Object(given)) => whole.extend(given),
        Ok(Json::Null) => {}
        _ => return Ok(input),
    }
    serde_json::to_vec(&whole).map(Bytes::from).map_err(|error| error.to_string())
}

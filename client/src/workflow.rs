//! A workflow as it is asked for.

use std::time::Duration;

use bravo_api::proto;
use bytes::Bytes;
use serde::Serialize;

use crate::Error;
use crate::job::millis;

/// A workflow to start. What is not set takes the template's or the contract's default.
#[derive(Clone, Debug, PartialEq)]
pub struct NewWorkflow(pub(crate) proto::StartWorkflowRequest);

impl NewWorkflow {
    /// One from the newest version of a template.
    pub fn template(name: impl Into<String>) -> Self {
        let template = name.into();
        Self(proto::StartWorkflowRequest { name: template.clone(), template, ..Default::default() })
    }

    /// One with a name for people, of a list of tasks as the REST interface takes it.
    pub fn tasks(name: impl Into<String>, tasks: &impl Serialize) -> Result<Self, Error> {
        Ok(Self(proto::StartWorkflowRequest { name: name.into(), tasks: text("tasks", tasks)?, ..Default::default() }))
    }

    /// What its expressions see as `input`.
    pub fn input(mut self, input: &impl Serialize) -> Result<Self, Error> {
        self.0.input = text("input", input)?;
        Ok(self)
    }

    /// How long it may take.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.0.deadline_ms = Some(millis(deadline));
        self
    }
}

impl From<proto::StartWorkflowRequest> for NewWorkflow {
    fn from(request: proto::StartWorkflowRequest) -> Self {
        Self(request)
    }
}

impl From<NewWorkflow> for proto::StartWorkflowRequest {
    fn from(workflow: NewWorkflow) -> Self {
        workflow.0
    }
}

fn text(what: &str, value: &impl Serialize) -> Result<Bytes, Error> {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| Error::Invalid(format!("{what}: {error}")))
}

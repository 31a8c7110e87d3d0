//! What keys do to the cluster, which of it is asked first, and how the outcome is told.

use bravo_client::json::{JobStateAnswer, WorkflowStatusAnswer};
use bravo_client::{Client, Code, Error, proto};

use crate::queue::switched;
use crate::workflow::awaits_approval;

/// Each names its target, so that a row that moves while somebody is asked changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    PauseQueue(String),
    ResumeQueue(String),
    DrainQueue(String),
    RedriveQueue(String),
    PurgeQueue(String),
    PauseWorkflow(String),
    ResumeWorkflow(String),
    CancelWorkflow(String),
    RetryWorkflow(String),
    RetryFromTask {
        id: String,
        task: String,
    },
    Decide {
        id: String,
        task: String,
        is_approved: bool,
    },
    CancelJob(String),
    RetryJob(String),
    RetryFrom {
        id: String,
        step: String,
    },
    /// `json` is typed after the key was pressed.
    Answer {
        id: String,
        question: String,
        json: String,
    },
    Withdraw {
        agent_type: String,
        event: String,
    },
}

impl Action {
    /// Its key, and its word in the help line.
    pub(super) fn key(&self) -> (char, &'static str) {
        match self {
            Self::PauseQueue(_) | Self::PauseWorkflow(_) => ('p', "pause"),
            Self::ResumeQueue(_) | Self::ResumeWorkflow(_) => ('u', "resume"),
            Self::DrainQueue(_) => ('d', "drain"),
            Self::RedriveQueue(_) => ('R', "redrive"),
            Self::PurgeQueue(_) => ('X', "purge"),
            Self::CancelWorkflow(_) | Self::CancelJob(_) => ('c', "cancel"),
            Self::RetryWorkflow(_) | Self::RetryJob(_) => ('r', "retry"),
            Self::Decide { is_approved: true, .. } => ('a', "approve"),
            Self::Decide { is_approved: false, .. } => ('x', "reject"),
            Self::RetryFromTask { .. } | Self::RetryFrom { .. } => ('s', "retry from here"),
            Self::Answer { .. } => ('a', "answer"),
            Self::Withdraw { .. } => ('w', "withdraw"),
        }
    }

    /// What is asked first, where work is lost, refused, or repeated in bulk.
    pub(super) fn question(&self) -> Option<String> {
        Some(match self {
            Self::DrainQueue(name) => format!("Refuse new jobs for queue {name} until it is resumed?"),
            Self::RedriveQueue(name) => format!("Run all dead jobs of queue {name} again?"),
            Self::PurgeQueue(name) => format!("Delete all waiting jobs of queue {name} for good?"),
            Self::CancelWorkflow(id) => format!("Cancel workflow {id} and its jobs?"),
            Self::Decide { id, task, is_approved: true } => format!("Approve task {task} of workflow {id}?"),
            Self::Decide { id, task, is_approved: false } => format!("Reject task {task} of workflow {id}?"),
            Self::RetryFromTask { id, task } => format!("Repeat task {task} of {id} and all that depends on it?"),
            Self::CancelJob(id) => format!("Cancel {id}?"),
            Self::RetryFrom { id, step } => format!("Forget step {step} of {id} and all later ones, and repeat them?"),
            Self::Withdraw { agent_type, event } => format!("Withdraw event {event} of {agent_type}?"),
            _ => return None,
        })
    }

    /// Does it, and answers with a sentence.
    pub(super) async fn run(self, client: &Client) -> Result<String, Error> {
        let queue =
            |now: proto::QueueSwitches| format!("Queue {} is {}.", now.name, switched(now.paused, now.draining));
        let workflow = |now: proto::WorkflowStatusResponse| {
            let now = WorkflowStatusAnswer::from(now);
            format!("Workflow {}: {}.", now.id, now.status.0.as_str())
        };
        let job = |now: proto::JobStateResponse| {
            let now = JobStateAnswer::from(now);
            format!("{} is {}.", now.id, now.state.0.as_str())
        };
        Ok(match self {
            Self::PauseQueue(name) => queue(client.pause_queue(&name).await?),
            Self::ResumeQueue(name) => queue(client.resume_queue(&name).await?),
            Self::DrainQueue(name) => queue(client.drain_queue(&name).await?),
            Self::RedriveQueue(name) => {
                format!("Dead jobs of {name} put back: {}.", client.redrive_queue(&name).await?)
            }
            Self::PurgeQueue(name) => format!("Jobs of {name} deleted: {}.", client.purge_queue(&name).await?),
            Self::PauseWorkflow(id) => workflow(client.pause_workflow(&id).await?),
            Self::ResumeWorkflow(id) => workflow(client.resume_workflow(&id).await?),
            Self::CancelWorkflow(id) => format!("Cancel accepted. {}", workflow(client.cancel_workflow(&id).await?)),
            Self::RetryWorkflow(id) => workflow(client.retry_workflow(&id).await?),
            Self::RetryFromTask { id, task } => workflow(client.retry_workflow_from(&id, &task).await?),
            Self::Decide { id, task, is_approved } => {
                // Somebody else may have decided meanwhile, and the signal would be kept for a later wait.
                awaits_approval(&client.workflow(&id).await?, &task).map_err(Error::Refused)?;
                client.signal_workflow(&id, &task, is_approved.to_string()).await?;
                format!("Task {task} is {}.", if is_approved { "approved" } else { "rejected" })
            }
            Self::CancelJob(id) => format!("Cancel accepted. {}", job(client.cancel_job(&id).await?)),
            Self::RetryJob(id) => job(client.retry_job(&id).await?),
            Self::RetryFrom { id, step } => job(client.retry_run_from(&id, &step).await?),
            Self::Answer { id, question, json } => {
                format!("Answered. {}", job(client.signal_run(&id, &question, json).await?))
            }
            Self::Withdraw { agent_type, event } => {
                client.delete_scaling_event(&agent_type, &event).await?;
                format!("Event {event} of {agent_type} is withdrawn.")
            }
        })
    }
}

/// An error for people.
pub(super) fn in_words(error: &Error) -> String {
    match error {
        Error::Refused(refusal) if refusal.code == Code::PermissionDenied => {
            format!("this API key lacks the right ({})", refusal.detail)
        }
        Error::Refused(refusal) => refusal.detail.clone(),
        other => other.to_string(),
    }
}

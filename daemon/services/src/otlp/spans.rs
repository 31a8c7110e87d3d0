//! Spans as OTLP has them, with the names of OpenTelemetry's conventions for messaging.

use bravo_model::trace::{Names, OfWorkflow, Span, Step, What};
use bravo_model::{JobId, Name};
use opentelemetry_proto::tonic::trace::v1::SpanFlags;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;

use super::wire::Wire;

/// The numbers of a span's fields.
mod field {
    pub(super) const TRACE: u32 = 1;
    pub(super) const ID: u32 = 2;
    pub(super) const STATE: u32 = 3;
    pub(super) const PARENT: u32 = 4;
    pub(super) const NAME: u32 = 5;
    pub(super) const KIND: u32 = 6;
    pub(super) const START: u32 = 7;
    pub(super) const END: u32 = 8;
    pub(super) const STATUS: u32 = 15;
    pub(super) const FLAGS: u32 = 16;
}

const SAMPLED: u32 = 1;

/// Writes spans, and remembers the parts that the next ones are likely to have too.
#[derive(Default)]
pub(super) struct Spans {
    /// For each operation, the fields that follow from it and the queue that it was met with last.
    of_queue: [(Option<Name>, Wire); 5],
    /// The job that was met last, and its id as text.
    of_job: (Option<JobId>, String),
}

impl Spans {
    /// Appends the fields of a span; `names` are those of its entry.
    pub(super) fn write(&mut self, wire: &mut Wire, span: &Span, names: &[Names]) {
        let under = &span.under;
        wire.bytes(field::TRACE, &under.trace.to_be_bytes());
        wire.bytes(field::ID, &span.id.to_be_bytes());
        if let Some(state) = &under.state {
            wire.bytes(field::STATE, state.as_bytes());
        }
        if let Some(parent) = under.parent {
            wire.bytes(field::PARENT, &parent.to_be_bytes());
        }
        let remote = if under.is_remote { SpanFlags::ContextIsRemoteMask as u32 } else { 0 };
        wire.fixed_32(field::FLAGS, SAMPLED | SpanFlags::ContextHasIsRemoteMask as u32 | remote);
        wire.fixed_64(field::START, span.from.saturating_mul(1_000_000));
        wire.fixed_64(field::END, span.until.saturating_mul(1_000_000));
        if let Some(error) = &span.error {
            wire.message(field::STATUS, |status| {
                status.bytes(2, error.as_bytes());
                status.number(3, StatusCode::Error as u64);
            });
            wire.text_attribute("error.type", error_type(&span.what));
        }
        match &span.what {
            What::Job(job, step) => self.job(wire, job.id, &names[job.names], step),
            What::Workflow(workflow) => write_workflow(wire, workflow, span.until.saturating_sub(span.from)),
            What::Task { workflow, task, why } => {
                write_name(wire, "wait", task.as_str(), SpanKind::Internal);
                wire.text_attribute("workflow.id", &workflow.to_string());
                wire.text_attribute("workflow.task.id", task.as_str());
                wire.text_attribute("bravo.why", why);
            }
        }
    }

    fn job(&mut self, wire: &mut Wire, job: JobId, names: &Names, step: &Step) {
        wire.0.extend_from_slice(self.operation(&names.queue, step));
        let (last, id) = &mut self.of_job;
        if last.replace(job) != Some(job) {
            id.clear();
            job.write(|part| id.push_str(part));
        }
        wire.text_attribute("messaging.message.id", id);
        match step {
            Step::Enqueue { payload_bytes, task } => {
                wire.text_attribute("bravo.project", names.project.as_str());
                wire.number_attribute("messaging.message.body.size", (*payload_bytes).into());
                if let Some((workflow, task)) = task {
                    wire.text_attribute("workflow.id", &workflow.to_string());
                    wire.text_attribute("workflow.task.id", task.as_str());
                }
            }
            Step::Wait(why) => wire.text_attribute("bravo.why", why.unwrap_or("behind")),
            Step::Process { attempt, worker, outcome } => {
                wire.number_attribute("bravo.attempt", (*attempt).into());
                wire.text_attribute("bravo.outcome", outcome);
                if let Some(worker) = worker {
                    wire.text_attribute("messaging.client.id", worker.as_str());
                }
            }
            Step::Ack | Step::Nack => {}
        }
    }

    /// The fields that are the same for this step of all jobs of a queue.
    fn operation(&mut self, queue: &Name, step: &Step) -> &[u8] {
        let (place, operation, kind, operation_type) = match step {
            Step::Enqueue { .. } => (0, "enqueue", SpanKind::Producer, Some("send")),
            Step::Wait(_) => (1, "wait", SpanKind::Internal, None),
            Step::Process { .. } => (2, "process", SpanKind::Consumer, Some("process")),
            Step::Ack => (3, "ack", SpanKind::Client, Some("settle")),
            Step::Nack => (4, "nack", SpanKind::Client, Some("settle")),
        };
        let (last, wire) = &mut self.of_queue[place];
        if last.as_ref() != Some(queue) {
            *last = Some(queue.clone());
            wire.0.clear();
            write_name(wire, operation, queue.as_str(), kind);
            wire.text_attribute("messaging.system", "bravo");
            wire.text_attribute("messaging.destination.name", queue.as_str());
            if let Some(operation_type) = operation_type {
                wire.text_attribute("messaging.operation.name", operation);
                wire.text_attribute("messaging.operation.type", operation_type);
            }
        }
        &wire.0
    }
}

fn write_workflow(wire: &mut Wire, workflow: &OfWorkflow, took_ms: u64) {
    wire.bytes(field::NAME, b"workflow-execution");
    wire.number(field::KIND, SpanKind::Internal as u64);
    wire.text_attribute("workflow.id", &workflow.id.to_string());
    wire.text_attribute("workflow.name", &workflow.name);
    wire.text_attribute("workflow.type", workflow.template.as_ref().map_or("custom", |name| name.as_str()));
    wire.text_attribute("workflow.status", workflow.status.as_str());
    wire.number_attribute("workflow.duration", took_ms);
    wire.number_attribute("workflow.tasks_completed", workflow.tasks_completed.into());
    wire.text_attribute("bravo.project", workflow.project.as_str());
}

fn write_name(wire: &mut Wire, operation: &str, of: &str, kind: SpanKind) {
    wire.head(field::NAME, operation.len() + 1 + of.len());
    [operation, " ", of].iter().for_each(|part| wire.0.extend_from_slice(part.as_bytes()));
    wire.number(field::KIND, kind as u64);
}

/// One of few words; the error's own text is in the status.
fn error_type(what: &What) -> &'static str {
    match what {
        What::Job(_, Step::Process { outcome, .. }) => outcome,
        What::Job(..) => "dead",
        What::Workflow(_) | What::Task { .. } => "failed",
    }
}

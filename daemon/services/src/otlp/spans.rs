//! Spans as OTLP has them, with the names of OpenTelemetry's conventions for messaging.

use std::fmt::Write;

use bravo_model::trace::{OfJob, OfWorkflow, Span, Step, What};
use opentelemetry_proto::tonic::trace::v1::SpanFlags;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use prost::Message;

use super::resource::Origin;
use super::sender::{REQUEST_BYTES_MAX, Request};
use super::wire::{Wire, sized};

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

/// Makes the requests of one node. Its buffers are used again and again.
pub(super) struct Spans {
    resource: Vec<u8>,
    scope: Vec<u8>,
    /// The spans of the present request.
    all: Wire,
    /// The present span.
    one: Wire,
    /// The attributes that all spans of a job have, for the job that was met last.
    of_job: (Option<bravo_model::JobId>, Wire),
    text: String,
}

impl Spans {
    pub(super) fn new(origin: &Origin) -> Self {
        let (resource, scope) = (origin.resource.encode_to_vec(), origin.scope.encode_to_vec());
        let (all, one, of_job, text) = Default::default();
        Self { resource, scope, all, one, of_job, text }
    }

    /// The requests that carry these spans.
    pub(super) fn requests(&mut self, spans: &[Span]) -> Vec<Request> {
        let (mut requests, mut count) = (Vec::new(), 0);
        for (place, span) in spans.iter().enumerate() {
            self.span(span);
            self.all.bytes(2, &self.one.0);
            count += 1;
            if self.all.0.len() >= REQUEST_BYTES_MAX || place + 1 == spans.len() {
                requests.push(self.request(std::mem::take(&mut count)));
            }
        }
        requests
    }

    /// One `ResourceSpans` with one `ScopeSpans`, around the spans so far.
    fn request(&mut self, count: usize) -> Request {
        let of_scope = sized(self.scope.len()) + self.all.0.len();
        let of_resource = sized(self.resource.len()) + sized(of_scope);
        let mut request = Wire(Vec::with_capacity(sized(of_resource)));
        request.head(1, of_resource);
        request.bytes(1, &self.resource);
        request.head(2, of_scope);
        request.bytes(1, &self.scope);
        request.0.append(&mut self.all.0);
        Request { bytes: request.0.into(), count }
    }

    fn span(&mut self, span: &Span) {
        let (wire, under) = (&mut self.one, &span.under);
        wire.0.clear();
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
            let mut status = Wire::default();
            status.bytes(2, error.as_bytes());
            status.number(3, StatusCode::Error as u64);
            wire.bytes(field::STATUS, &status.0);
            wire.text_attribute("error.type", error_type(&span.what));
        }
        match &span.what {
            What::Job(job, step) => self.job(job, step),
            What::Workflow(workflow) => self.workflow(workflow, span.until.saturating_sub(span.from)),
            What::Task { workflow, task, why } => {
                self.named("wait", task.as_str(), SpanKind::Internal);
                self.one.text_attribute("workflow.id", &workflow.to_string());
                self.one.text_attribute("workflow.task.id", task.as_str());
                self.one.text_attribute("bravo.why", why);
            }
        }
    }

    fn job(&mut self, job: &OfJob, step: &Step) {
        let (operation, kind, operation_type) = match step {
            Step::Enqueue { .. } => ("enqueue", SpanKind::Producer, Some("send")),
            Step::Wait(_) => ("wait", SpanKind::Internal, None),
            Step::Process { .. } => ("process", SpanKind::Consumer, Some("process")),
            Step::Ack => ("ack", SpanKind::Client, Some("settle")),
            Step::Nack => ("nack", SpanKind::Client, Some("settle")),
        };
        self.named(operation, job.queue.as_str(), kind);
        self.shared(job);
        let wire = &mut self.one;
        if let Some(operation_type) = operation_type {
            wire.text_attribute("messaging.operation.name", operation);
            wire.text_attribute("messaging.operation.type", operation_type);
        }
        match step {
            Step::Enqueue { payload_bytes, task } => {
                wire.text_attribute("bravo.project", job.project.as_str());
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

    /// Writes what all spans of a job say.
    fn shared(&mut self, job: &OfJob) {
        let (last, wire) = &mut self.of_job;
        if last.replace(job.id) != Some(job.id) {
            self.text.clear();
            let _ = write!(self.text, "{}", job.id);
            wire.0.clear();
            wire.text_attribute("messaging.system", "bravo");
            wire.text_attribute("messaging.destination.name", job.queue.as_str());
            wire.text_attribute("messaging.message.id", &self.text);
        }
        self.one.0.extend_from_slice(&wire.0);
    }

    fn workflow(&mut self, workflow: &OfWorkflow, took_ms: u64) {
        let wire = &mut self.one;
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

    fn named(&mut self, operation: &str, of: &str, kind: SpanKind) {
        self.one.head(field::NAME, operation.len() + 1 + of.len());
        [operation, " ", of].iter().for_each(|part| self.one.0.extend_from_slice(part.as_bytes()));
        self.one.number(field::KIND, kind as u64);
    }
}

/// One of few words; the error's own text is in the status.
fn error_type(what: &What) -> &'static str {
    match what {
        What::Job(_, Step::Process { outcome, .. }) => outcome,
        What::Job(..) => "dead",
        What::Workflow(_) | What::Task { .. } => "failed",
    }
}

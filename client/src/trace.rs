//! W3C's Trace Context, which travels in the metadata of jobs and workflows.

use std::collections::BTreeMap;

use bravo_model::raw::Raw;
use bytes::Bytes;

use crate::{JobContext, NewJob, NewWorkflow};

/// The span that work was asked for in, as the two texts that every propagator of OpenTelemetry writes and reads.
///
/// ```
/// use bravo_client::{JobContext, NewJob, TraceContext};
///
/// let span = TraceContext::new("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
/// let job = NewJob::new("mail").trace_context(&span);
/// assert_eq!(JobContext::detached(job).trace_context(), Some(span));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace, the span, and whether they are recorded.
    pub traceparent: String,
    /// What vendors pass along.
    pub tracestate: Option<String>,
}

impl TraceContext {
    /// One without a `tracestate`.
    pub fn new(traceparent: impl Into<String>) -> Self {
        Self { traceparent: traceparent.into(), tracestate: None }
    }

    /// The one in the `metadata` of a job or a workflow.
    pub fn of(metadata: &[u8]) -> Option<Self> {
        let members = members(metadata)?;
        let text = |name| serde_json::from_str(members.get(name)?.get()).ok();
        Some(Self { traceparent: text("traceparent")?, tracestate: text("tracestate") })
    }

    /// Metadata with this in the place of any other. What is no JSON object stays, for the cluster to refuse.
    fn put_into(&self, metadata: &Bytes) -> Bytes {
        let with = || {
            let mut members = members(metadata)?;
            members.insert("traceparent".into(), Raw::of(&self.traceparent).ok()?);
            match &self.tracestate {
                Some(state) => members.insert("tracestate".into(), Raw::of(state).ok()?),
                None => members.remove("tracestate"),
            };
            serde_json::to_vec(&members).ok()
        };
        with().map_or_else(|| metadata.clone(), Bytes::from)
    }
}

fn members(metadata: &[u8]) -> Option<BTreeMap<String, Raw<String>>> {
    if metadata.is_empty() { Some(BTreeMap::new()) } else { serde_json::from_slice(metadata).ok() }
}

impl NewJob {
    /// Makes the job a part of a trace. It joins the metadata, so set that first.
    pub fn trace_context(mut self, context: &TraceContext) -> Self {
        self.0.metadata = context.put_into(&self.0.metadata);
        self
    }
}

impl NewWorkflow {
    /// Makes the workflow and the jobs of its tasks a part of a trace.
    pub fn trace_context(mut self, context: &TraceContext) -> Self {
        self.0.metadata = context.put_into(&self.0.metadata);
        self
    }
}

impl JobContext {
    /// The span that the job was asked for in: the parent for the handler's own.
    pub fn trace_context(&self) -> Option<TraceContext> {
        TraceContext::of(self.metadata())
    }
}

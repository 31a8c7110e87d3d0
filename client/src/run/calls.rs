//! Unary calls on runs: what workers write and wait for, and what others tell and read.

use bravo_api::proto;
use bytes::Bytes;

use crate::client::Repeat;
use crate::net::Link;
use crate::{Client, Error};

impl Client {
    /// Writes entries into journals of runs, and prolongs their leases; one result per item, in order. The first entry of a
    /// key counts.
    pub async fn write_journals(&self, journals: Vec<proto::Journal>) -> Result<Vec<proto::RunResult>, Error> {
        let send = |link: Link, request| async move { link.runs().journal(request).await };
        Ok(self.call(proto::JournalRequest { journals }, Repeat::Always, send).await?.results)
    }

    /// Gives leases of runs back until something is there that they wait for; one result per item, in order.
    pub async fn park(&self, parks: Vec<proto::Park>) -> Result<Vec<proto::RunResult>, Error> {
        // One that is repeated after it was done hears that its lease is lost. That is as good.
        let send = |link: Link, request| async move { link.runs().park(request).await };
        Ok(self.call(proto::ParkRequest { parks }, Repeat::Always, send).await?.results)
    }

    /// Makes children of a run: all of them or none. The same key is the same child.
    pub async fn spawn(&self, children: proto::SpawnRequest) -> Result<Vec<proto::EnqueuedJob>, Error> {
        let send = |link: Link, request| async move { link.runs().spawn(request).await };
        Ok(self.call(children, Repeat::Always, send).await?.jobs)
    }

    /// Starts a workflow as a child of a run. The same key is the same workflow.
    pub async fn spawn_workflow(
        &self,
        child: proto::SpawnWorkflowRequest,
    ) -> Result<proto::WorkflowStatusResponse, Error> {
        let send = |link: Link, request| async move { link.runs().spawn_workflow(request).await };
        self.call(child, Repeat::Always, send).await
    }

    /// Tells those who watch a run up to 1,000 events, under the run's lease.
    pub async fn emit(&self, id: &str, lease_token: u64, events: Vec<proto::Emitted>) -> Result<(), Error> {
        let idempotency_key = crate::random_id().to_string();
        let request = proto::EmitRequest { id: id.into(), lease_token, events, idempotency_key };
        let send = |link: Link, request| async move { link.streams().emit(request).await };
        self.call(request, Repeat::Always, send).await.map(drop)
    }

    /// Tells a run something that it waits for, or will, as JSON text: the answer to a question, too. Above 256 KiB it is
    /// kept as an artifact.
    pub async fn signal_run(
        &self,
        id: &str,
        name: &str,
        payload: impl Into<Bytes>,
    ) -> Result<proto::JobStateResponse, Error> {
        let request = proto::SignalRunRequest {
            id: id.into(),
            name: name.into(),
            payload: self.fit_signal(id, payload.into()).await?,
            idempotency_key: crate::random_id().to_string(),
        };
        self.call(request, Repeat::Always, |link, request| async move { link.runs().signal(request).await }).await
    }

    /// Reads a part of a run's journal: entries after a number, from 0.
    pub async fn journal(&self, id: &str, after: u32) -> Result<proto::JournalPart, Error> {
        let request = proto::ReadJournalRequest { id: id.into(), after };
        let send = |link: Link, request| async move { link.runs().read_journal(request).await };
        Ok(self.call(request, Repeat::Always, send).await?.journal.unwrap_or_default())
    }

    /// Reads a page of a run's waits, and of its children that have not ended.
    pub async fn pending(&self, list: proto::ListPendingRequest) -> Result<proto::ListPendingResponse, Error> {
        self.call(list, Repeat::Always, |link, request| async move { link.runs().list_pending(request).await }).await
    }

    /// Reads a page of questions that nobody has answered.
    pub async fn questions(&self, list: proto::ListQuestionsRequest) -> Result<proto::ListQuestionsResponse, Error> {
        self.call(list, Repeat::Always, |link, request| async move { link.runs().list_questions(request).await }).await
    }

    /// Reads a page of the open questions of one run. A node that lacks the call refuses it with `MethodNotAllowed`.
    pub async fn run_questions(
        &self,
        list: proto::ListRunQuestionsRequest,
    ) -> Result<proto::ListQuestionsResponse, Error> {
        let send = |link: Link, request| async move { link.runs().list_run_questions(request).await };
        self.call(list, Repeat::Always, send).await
    }

    /// Puts a dead or cancelled run back, and has it do again what its journal has from this key on.
    pub async fn retry_run_from(&self, id: &str, key: &str) -> Result<proto::JobStateResponse, Error> {
        let request = proto::RetryFromRequest {
            id: id.into(),
            from: key.into(),
            idempotency_key: crate::random_id().to_string(),
        };
        self.call(request, Repeat::Always, |link, request| async move { link.runs().retry_from(request).await }).await
    }
}

//! Unary calls on jobs.
//!
//! For volume use the [`Producer`](crate::Producer) and the [`Worker`](crate::Worker): a stream
//! costs a fraction of a call.

use std::time::Duration;

use bravo_api::{Code, MESSAGE_BYTES_MAX, Refusal, convert, limits, proto};
use prost::Message;

use crate::client::Repeat;
use crate::job::millis;
use crate::{Client, Enqueued, Error, NewJob};

/// What a request has beside its jobs.
const IDEMPOTENCY_KEY_ROOM: usize = 64 << 10;

impl Client {
    /// Takes in up to 1,000 jobs; all or none. Tries again under one idempotency key,
    /// which is made up if it is none. A full queue is waited for, up to the client's deadline; a producer does not.
    ///
    /// A payload above 1 MiB is kept as an artifact of the job's project, so a caller whose key is for one project names that.
    pub async fn enqueue(
        &self,
        mut jobs: Vec<NewJob>,
        idempotency_key: Option<String>,
    ) -> Result<Vec<Enqueued>, Error> {
        self.fit_jobs(&mut jobs, idempotency_key.as_deref()).await?;
        let bytes: usize = jobs.iter().map(|job| job.0.encoded_len()).sum();
        if bytes > MESSAGE_BYTES_MAX - IDEMPOTENCY_KEY_ROOM {
            // No server would read it, nor say why.
            let detail = format!("jobs: {bytes} bytes, at most {} of payloads are taken", limits::ENQUEUE_BYTES_MAX);
            return Err(Error::Refused(Refusal::new(Code::PayloadTooLarge, detail)));
        }
        let request = proto::EnqueueRequest {
            jobs: jobs.into_iter().map(Into::into).collect(),
            idempotency_key: idempotency_key.unwrap_or_else(|| crate::random_id().to_string()),
        };
        let send = |link: crate::net::Link, request| async move { link.jobs().enqueue(request).await };
        let response = self.call(request, Repeat::Always, send).await?;
        Ok(response.jobs.into_iter().map(Enqueued::from).collect())
    }

    /// Reads one job as it is stored: for a payload or result above 1 MiB see [`whole_job`](Self::whole_job).
    pub async fn job(&self, id: &str) -> Result<proto::Job, Error> {
        let request = proto::GetJobRequest { id: id.into(), read: None };
        self.call(request, Repeat::Always, |link, request| async move { link.jobs().get(request).await }).await
    }

    /// Reads a job when it is final: `succeeded`, `dead` or `cancelled`, with its result of any size. It is looked at ever less
    /// often, once a second at last; for a bound put it into [`tokio::time::timeout`].
    pub async fn wait_job(&self, id: &str) -> Result<proto::Job, Error> {
        let mut pause = Duration::from_millis(20);
        loop {
            let job = self.job(id).await?;
            if convert::jobs::job_state(job.state).is_some_and(|state| state.is_final()) {
                return self.with_whole_result(job).await;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 3 / 2).min(Duration::from_secs(1));
        }
    }

    /// Reads a page of jobs.
    pub async fn jobs(&self, list: proto::ListJobsRequest) -> Result<proto::ListJobsResponse, Error> {
        self.call(list, Repeat::Always, |link, request| async move { link.jobs().list(request).await }).await
    }

    /// Cancels a waiting job at once; the worker of a leased one is told.
    pub async fn cancel_job(&self, id: &str) -> Result<proto::JobStateResponse, Error> {
        let request = proto::CancelJobRequest { id: id.into() };
        self.call(request, Repeat::Always, |link, request| async move { link.jobs().cancel(request).await }).await
    }

    /// Puts a dead or cancelled job back, with as many attempts again.
    pub async fn retry_job(&self, id: &str) -> Result<proto::JobStateResponse, Error> {
        let request = proto::RetryJobRequest { id: id.into() };
        self.call(request, Repeat::Unsent, |link, request| async move { link.jobs().retry(request).await }).await
    }

    /// Says why a job waits.
    pub async fn why(&self, id: &str) -> Result<proto::WhyResponse, Error> {
        let request = proto::WhyRequest { id: id.into() };
        self.call(request, Repeat::Always, |link, request| async move { link.jobs().why(request).await }).await
    }

    /// Leases up to `max` ready jobs of a queue; waits up to `wait` for the first one.
    pub async fn lease(
        &self,
        queue: &str,
        worker_id: &str,
        max: u32,
        wait: Duration,
        lease: Option<Duration>,
    ) -> Result<Vec<proto::LeasedJob>, Error> {
        let request = proto::LeaseRequest {
            queue: queue.into(),
            worker_id: worker_id.into(),
            max: Some(max),
            wait_ms: millis(wait),
            lease_ms: lease.map(millis),
            ..Default::default()
        };
        Ok(self.lease_with(request).await?.jobs)
    }

    /// Leases with all that the call can say, such as a minimum: it then waits up to `wait_ms` for `min` jobs or `min_bytes` of
    /// payloads, and returns what there is by then.
    pub async fn lease_with(&self, request: proto::LeaseRequest) -> Result<proto::LeaseResponse, Error> {
        let patient = self.with_deadline(self.deadline() + Duration::from_millis(request.wait_ms));
        let send = |link: crate::net::Link, request| async move { link.jobs().lease(request).await };
        patient.call(request, Repeat::Unsent, send).await
    }

    /// Ends leases with success; one result per item, in order.
    pub async fn ack(&self, acks: Vec<proto::Ack>) -> Result<Vec<proto::ItemResult>, Error> {
        let send = |link: crate::net::Link, request| async move { link.jobs().ack(request).await };
        Ok(self.call(proto::AckRequest { acks }, Repeat::Always, send).await?.results)
    }

    /// Ends leases with failure; one result per item, in order.
    pub async fn nack(&self, nacks: Vec<proto::Nack>) -> Result<Vec<proto::ItemResult>, Error> {
        let send = |link: crate::net::Link, request| async move { link.jobs().nack(request).await };
        Ok(self.call(proto::NackRequest { nacks }, Repeat::Unsent, send).await?.results)
    }

    /// Prolongs leases; one result per item, in order.
    pub async fn extend(&self, leases: Vec<proto::Extend>) -> Result<Vec<proto::ItemResult>, Error> {
        let send = |link: crate::net::Link, request| async move { link.jobs().extend(request).await };
        Ok(self.call(proto::ExtendRequest { leases }, Repeat::Always, send).await?.results)
    }
}

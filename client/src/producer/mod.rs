//! Enqueues at volume: many tasks, one stream, batches that form by themselves.
//!
//! ```text
//!   enqueue ─┐                 ┌─ whatever waits, up to 1,000 jobs / 4 MiB, is one batch
//!   enqueue ─┼─► bounded room ─┤
//!   enqueue ─┘                 └─► up to `in_flight` batches under way ──► any node
//! ```
//!
//! Nobody waits for a timer: while the pipe is free a job leaves at once, and while it is full the
//! next batch grows. Each batch has an idempotency key of its own, under which it is sent again if
//! the connection breaks, to another node too: nothing is made twice.

mod batch;
mod pump;
mod relay;
mod session;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bravo_api::{Code, Refusal};
use prost::Message;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use crate::client::LONGEST;
use crate::net::background;
use crate::{Client, Enqueued, Error, NewJob, limits};
use batch::Entry;
use relay::Answer;

/// What one unit of room holds.
const ROOM_UNIT: usize = 256;
/// Memory that a waiting job takes beside its content.
const JOB_OVERHEAD: usize = 512;

/// Says how a producer batches.
#[derive(Clone)]
pub struct ProducerBuilder {
    client: Client,
    options: Options,
    buffer_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Options {
    in_flight: usize,
    batch_jobs: usize,
    batch_bytes: usize,
    deadline: Duration,
    /// As long as the deadline, unless the client's is another one.
    patience: Duration,
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client) -> Self {
        let options = Options {
            in_flight: 8,
            batch_jobs: limits::ENQUEUE_JOBS_MAX,
            batch_bytes: limits::ENQUEUE_BYTES_MAX / 2,
            deadline: client.deadline(),
            patience: client.patience(),
        };
        Self { client, options, buffer_bytes: 64 << 20 }
    }

    /// Batches under way at once; 8 unless set.
    pub fn in_flight(mut self, batches: usize) -> Self {
        self.options.in_flight = batches.max(1);
        self
    }

    /// Jobs of one batch; 1,000 unless set, which is the most there can be.
    pub fn batch_jobs(mut self, jobs: usize) -> Self {
        self.options.batch_jobs = jobs.clamp(1, limits::ENQUEUE_JOBS_MAX);
        self
    }

    /// Memory of jobs that wait or are under way, beyond which enqueues wait; 64 MiB unless set.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.buffer_bytes = bytes;
        self
    }

    /// How long a job may take to be acknowledged, with everything that is tried again; the
    /// client's deadline unless set.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        let deadline = deadline.min(LONGEST);
        if self.options.patience == self.options.deadline {
            self.options.patience = deadline;
        }
        self.options.deadline = deadline;
        self
    }

    /// The producer.
    pub fn build(self) -> Producer {
        let (inbox, entries) = mpsc::unbounded_channel();
        let most = u32::try_from((self.buffer_bytes / ROOM_UNIT).max(1)).unwrap_or(u32::MAX);
        drop(background::spawn(pump::Pump::new(self.client.nodes.clone(), self.options, entries).run()));
        let room = Arc::new(Semaphore::new(most as usize));
        Producer { client: self.client.with_deadline(self.options.deadline), inbox, room, most, options: self.options }
    }
}

/// Enqueues at volume; cheap to clone. When the last clone is dropped, what is under way is finished, unless the process
/// ends before: wait for [`flush`](Self::flush).
#[derive(Clone)]
pub struct Producer {
    /// Keeps payloads above 1 MiB as artifacts.
    client: Client,
    inbox: mpsc::UnboundedSender<Entry>,
    /// Bounds what waits and what is under way, by memory.
    room: Arc<Semaphore>,
    most: u32,
    options: Options,
}

impl Producer {
    /// Enqueues a job; returns when it is durable. Waits first where there is no room.
    pub async fn enqueue(&self, job: NewJob) -> Result<Enqueued, Error> {
        let jobs = self.hand_over(vec![job], true).await?.await?;
        jobs.into_iter().next().ok_or_else(|| Error::Broken("an empty answer".into()))
    }

    /// Enqueues any number of jobs, in batches; returns when all are durable. After an error some
    /// of them may be. If any has an order key, each batch waits for the one before it.
    pub async fn enqueue_many(&self, mut jobs: Vec<NewJob>) -> Result<Vec<Enqueued>, Error> {
        self.client.fit_jobs(&mut jobs, None).await?;
        let fits = |jobs: &[NewJob]| bytes_of(jobs) <= self.options.batch_bytes;
        if (1..=self.options.batch_jobs).contains(&jobs.len()) && fits(&jobs) {
            return self.hand_over(jobs, true).await?.await;
        }
        let mut enqueued = Vec::with_capacity(jobs.len());
        let mut pending = Vec::new();
        let is_ordered = jobs.iter().any(|job| job.0.order_key.is_some());
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        for job in jobs {
            let size = job.0.encoded_len();
            if chunk.len() == self.options.batch_jobs || (bytes + size > self.options.batch_bytes && !chunk.is_empty())
            {
                let batch = self.submit(std::mem::take(&mut chunk)).await?;
                if is_ordered {
                    enqueued.extend(batch.await?)
                } else {
                    pending.push(batch)
                }
                bytes = 0;
            }
            bytes += size;
            chunk.push(job);
        }
        if !chunk.is_empty() {
            pending.push(self.submit(chunk).await?);
        }
        for pending in pending {
            enqueued.extend(pending.await?);
        }
        Ok(enqueued)
    }

    /// Hands over the jobs of at most one batch, which stay together; waits for room only, and until payloads above 1 MiB are
    /// stored. What becomes of them is told by [`Pending`]. Later jobs may overtake a batch that is sent again, so await it
    /// where their order matters.
    pub async fn submit(&self, jobs: Vec<NewJob>) -> Result<Pending, Error> {
        self.hand_over(jobs, false).await
    }

    async fn hand_over(&self, mut jobs: Vec<NewJob>, is_awaited: bool) -> Result<Pending, Error> {
        if jobs.is_empty() || jobs.len() > self.options.batch_jobs {
            let detail = format!("jobs: 1 to {}, these are {}", self.options.batch_jobs, jobs.len());
            return Err(Error::Refused(Refusal::new(Code::InvalidArgument, detail)));
        }
        self.client.fit_jobs(&mut jobs, None).await?;
        let bytes = bytes_of(&jobs);
        if bytes > self.options.batch_bytes {
            let detail = format!("jobs: {bytes} bytes, at most {} go together", self.options.batch_bytes);
            return Err(Error::Refused(Refusal::new(Code::PayloadTooLarge, detail)));
        }
        let units = (bytes + jobs.len() * JOB_OVERHEAD) / ROOM_UNIT;
        let units = u32::try_from(units).unwrap_or(u32::MAX).clamp(1, self.most);
        let room = self.room.clone().acquire_many_owned(units).await.map_err(|_| Error::Stopped)?;
        let (reply, answer) = oneshot::channel();
        let jobs = jobs.into_iter().map(Into::into).collect();
        let end = Instant::now() + self.options.deadline;
        let entry = Entry { jobs, bytes, end, is_awaited, reply: Some(reply), _room: room };
        self.inbox.send(entry).map_err(|_| Error::Stopped)?;
        Ok(Pending(answer))
    }

    /// Returns when nothing is under way any more. What became of it is told by each [`Pending`]; enqueues that come
    /// meanwhile wait.
    pub async fn flush(&self) {
        // Whoever has all the room shares it with nobody.
        drop(self.room.acquire_many(self.most).await);
    }
}

fn bytes_of(jobs: &[NewJob]) -> usize {
    jobs.iter().map(|job| job.0.encoded_len()).sum()
}

/// What becomes of submitted jobs: a future. Dropping it does not take them back.
pub struct Pending(oneshot::Receiver<Answer>);

impl fmt::Debug for Pending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}

impl Future for Pending {
    type Output = Result<Vec<Enqueued>, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|answer| answer.map_or(Err(Error::Stopped), |answer| answer.outcome))
    }
}

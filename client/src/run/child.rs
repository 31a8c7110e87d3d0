//! Runs that a run starts, on whatever worker takes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_api::proto;
use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use proto::journal_entry::What;
use serde::de::DeserializeOwned;

use super::RunContext;
use super::batch::Batch;
use super::call::{Call, Place};
use super::inner::Inner;
use super::key::{digest, named};
use super::state::Expected;
use crate::{Error, Failure, NewJob};

/// What keys of entries begin with that have the ids of children.
const STARTED: &str = "~children:";
/// From so many children of one call on, the journal has their ids, so that a replay need not send them all again.
const NOTED_MIN: usize = 10;
/// Such an entry has room for this.
const NOTED_BYTES_MAX: usize = 200 << 10;

type Ids = BTreeMap<String, String>;

/// Those of one run.
pub(super) struct Children {
    batch: Batch<proto::NewChild, String>,
    known: Mutex<Ids>,
    /// Of calls that were just answered.
    new: Arc<Mutex<Ids>>,
}

impl Children {
    fn new(run: &Inner) -> Self {
        let (client, id, lease_token) = (run.exchange.client.clone(), run.job.id().to_owned(), run.job.lease_token());
        let new = Arc::<Mutex<Ids>>::default();
        let answered = new.clone();
        let batch = Batch::new(move |jobs: Vec<proto::NewChild>| {
            let (client, answered) = (client.clone(), answered.clone());
            let keys: Vec<String> = jobs.iter().map(|child| child.key.clone()).collect();
            let request = proto::SpawnRequest { id: id.clone(), lease_token, jobs };
            async move {
                let ids: Vec<String> = client.spawn(request).await?.into_iter().map(|job| job.id).collect();
                if ids.len() >= NOTED_MIN {
                    answered.lock().extend(keys.into_iter().zip(ids.iter().cloned()));
                }
                Ok(ids)
            }
            .boxed()
        });
        let state = run.state.lock();
        let noted = state.begin_with(STARTED).filter_map(|entry| match &entry.what {
            Some(What::Value(payload)) => serde_json::from_slice::<Ids>(&payload.data).ok(),
            _ => None,
        });
        Self { batch, known: Mutex::new(noted.flatten().collect()), new }
    }
}

impl Inner {
    /// Has a job done that leaves its end in the journal: its id, which is the same in a replay.
    async fn start(&self, place: &Place, mut job: proto::NewJob, detached: bool) -> Result<String, Failure> {
        let children = self.children.get_or_init(|| Children::new(self));
        if let Some(id) = children.known.lock().get(&place.key) {
            return Ok(id.clone());
        }
        self.ready(&place.step).await?;
        let path = || self.path(&format!("{}/~arguments", place.key));
        self.exchange.client.fit_payload(self.job.project(), path, &mut job).await?;
        let id = match children.batch.send(proto::NewChild { key: place.key.clone(), detached, job: Some(job) }).await {
            Ok(id) => id,
            Err(Error::Refused(refusal)) if refusal.code.as_str() == "lease_lost" => {
                return Err(self.end(super::state::End::Lost).await);
            }
            Err(error) => return Err(error.into()),
        };
        children.known.lock().insert(place.key.clone(), id.clone());
        let new = std::mem::take(&mut *children.new.lock());
        if let (Some((first, _)), Ok(text)) = (new.first_key_value(), serde_json::to_vec(&new))
            && text.len() <= NOTED_BYTES_MAX
        {
            let what = What::Value(proto::Payload { data: text.into(), json: true });
            self.state.lock().note(&place.step, &format!("{STARTED}{}", digest(first)), what);
        }
        Ok(id)
    }

    fn end_of<'a, T: DeserializeOwned + Send + 'a>(&'a self, place: Place, job: Option<proto::NewJob>) -> Call<'a, T> {
        let Place { step, key } = place.clone();
        let at = place.clone();
        let work = async move {
            if self.state.lock().find(&key).is_none() {
                match job {
                    Some(job) => drop(self.start(&at, job, false).await?),
                    None => self.ready(&step).await?,
                }
                // What the children are called is written before the run waits.
                self.ready(&step).await?;
            }
            let wait = proto::Wait { on: Some(proto::wait::On::Child(true)), ..Default::default() };
            let entry = self.wait(&key, Expected { wait, end: None }).await;
            self.result(entry).await
        };
        Call::new(self, place, work.boxed())
    }
}

/// Where a job belongs in the journal of the run that starts it.
fn place_of(run: &Inner, job: &proto::NewJob) -> Place {
    let payload = job.payload.as_ref().map_or(Bytes::from_static(b"null"), |payload| payload.data.clone());
    let arguments: Option<serde_json::Value> = serde_json::from_slice(&payload).ok();
    let name = arguments.and_then(|arguments| named(&job.queue, &arguments).ok());
    let name = name.unwrap_or_else(|| format!("{}:{}", job.queue, digest(&String::from_utf8_lossy(&payload))));
    Place::labelled(run, &name, || format!("{}({}) on a worker", job.queue, String::from_utf8_lossy(&payload)))
}

/// A run that another one started, and that goes on whatever becomes of that one.
pub struct Child {
    run: RunContext,
    place: Place,
    id: String,
}

impl Child {
    /// Its job's id.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits for its result, without holding a worker.
    pub fn result<'a, T: DeserializeOwned + Send + 'a>(&'a self) -> Call<'a, T> {
        self.run.0.end_of(self.place.clone(), None)
    }
}

impl RunContext {
    /// Has a worker of a queue do something, and waits for its result without holding this one. It is cancelled with this run.
    /// Up to 10,000 at once: [`try_join_all`](https://docs.rs/futures/latest/futures/future/fn.try_join_all.html) awaits them.
    pub fn run_on<'a, T: DeserializeOwned + Send + 'a>(
        &'a self,
        queue: &str,
        args: &(impl serde::Serialize + ?Sized),
    ) -> Call<'a, T> {
        match serde_json::to_vec(args) {
            Ok(text) => self.run_job(NewJob::new(queue).json_text(text)),
            Err(error) => {
                let wrong = Failure::new(format!("arguments: {error}")).dead();
                let place = Place::next(&self.0, queue);
                Call::new(&self.0, place, std::future::ready(Err(wrong)).boxed())
            }
        }
    }

    /// The same for a job with options of its own. It belongs to this run's project.
    pub fn run_job<'a, T: DeserializeOwned + Send + 'a>(&'a self, job: NewJob) -> Call<'a, T> {
        let place = place_of(&self.0, &job.0);
        self.0.end_of(place, Some(job.0))
    }

    /// Starts a job that goes on whatever becomes of this run. A replay finds it again.
    pub async fn spawn(&self, job: NewJob) -> Result<Child, Failure> {
        let place = place_of(&self.0, &job.0);
        let start = self.0.start(&place, job.0, true);
        let id = Call::new(&self.0, place.clone(), start.boxed()).await?;
        Ok(Child { run: self.clone(), place, id })
    }
}

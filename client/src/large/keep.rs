//! Large values on their way to the cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bravo_api::large::{Kept, signals_folder};
use bravo_api::{DEFAULT_PROJECT, limits, proto};
use bravo_model::raw::Raw;
use bytes::Bytes;

use crate::{Client, Error, JobContext, NewJob};

/// Members of one object that become artifacts of their own. If that is not enough, the object becomes one.
const MEMBERS_MAX: usize = 100;
/// Those that stay leave room for the names of the others, and for what a workflow puts beside them.
const STAYING_BYTES_MAX: usize = limits::PAYLOAD_BYTES_MAX / 2;

/// Where the values of a call under an idempotency key are kept.
pub(crate) fn folder_of(key: &str) -> String {
    format!("arguments/{}", &blake3::hash(key.as_bytes()).to_hex()[..32])
}

/// A path by the content. The same bytes make no second version there, so a repeated call sends the same name.
fn path_in(folder: &str, data: &[u8]) -> String {
    format!("{folder}/{}", &blake3::hash(data).to_hex()[..32])
}

fn is_large(data: &[u8]) -> bool {
    data.len() > limits::PAYLOAD_BYTES_MAX
}

fn or_default(project: &str) -> &str {
    if project.is_empty() { DEFAULT_PROJECT } else { project }
}

impl Client {
    /// Keeps a value as an artifact, and gives its name.
    async fn name(&self, project: &str, path: String, data: Bytes, json: bool) -> Result<Bytes, Error> {
        // The artifact takes any bytes, and the node would have refused these.
        if json && let Err(error) = serde_json::from_slice::<Raw<&str>>(&data) {
            let detail = format!("payload: not JSON: {error}");
            return Err(Error::Refused(crate::Refusal::new(crate::Code::InvalidArgument, detail)));
        }
        let kind = if json { "application/json" } else { "application/octet-stream" };
        // Boxed, since this is rare and the futures of all callers would have its size.
        let version = Box::pin(self.put_artifact(project, &path, data, Some(kind))).await?.version;
        Ok(Kept { path, version, bytes: !json }.name())
    }

    /// Puts a name in the place of a payload or result that is too large.
    pub(crate) async fn fit(
        &self,
        project: &str,
        path: impl FnOnce(&[u8]) -> String,
        payload: &mut proto::Payload,
    ) -> Result<(), Error> {
        if is_large(&payload.data) {
            let data = self.name(project, path(&payload.data), payload.data.clone(), payload.json).await?;
            *payload = proto::Payload { data, json: true };
        }
        Ok(())
    }

    /// The same for new jobs, each in its own project. `key` is that under which the caller may send them again.
    pub(crate) async fn fit_jobs(&self, jobs: &mut [NewJob], key: Option<&str>) -> Result<(), Error> {
        let folder = || folder_of(&key.map_or_else(|| crate::random_id().to_string(), str::to_owned));
        for NewJob(job) in jobs {
            if let Some(payload) = &mut job.payload {
                self.fit(or_default(&job.project_id), |data| path_in(&folder(), data), payload).await?;
            }
        }
        Ok(())
    }

    /// The same for JSON that expressions read: of an object only the largest members go, so that the others can be read.
    pub(crate) async fn fit_members(&self, project: &str, folder: &str, text: Bytes) -> Result<Bytes, Error> {
        if !is_large(&text) {
            return Ok(text);
        }
        let project = or_default(project);
        let members = serde_json::from_slice::<BTreeMap<String, Raw<&str>>>(&text).unwrap_or_default();
        let Some(largest) = largest(&members, text.len()) else {
            return self.name(project, path_in(folder, &text), text.clone(), true).await;
        };
        let mut parts = Vec::new();
        for (name, member) in &members {
            let mut value = text.slice_ref(member.get().as_bytes());
            if largest.contains(&name.as_str()) {
                value = self.name(project, path_in(folder, &value), value, true).await?;
            }
            parts.push(format!("{}:{}", serde_json::Value::from(name.as_str()), String::from_utf8_lossy(&value)));
        }
        Ok(format!("{{{}}}", parts.join(",")).into())
    }

    /// The same for what a handler gave.
    pub(crate) async fn fit_result(&self, job: &JobContext, result: &mut proto::Payload) -> Result<(), Error> {
        let path = || format!("runs/{}/result", job.id());
        if is_large(&result.data) && result.json && job.workflow().is_some() {
            result.data = Box::pin(self.fit_members(job.project(), &path(), result.data.clone())).await?;
        }
        self.fit(job.project(), |_| path(), result).await
    }

    /// The same for a signal to a run.
    pub(crate) async fn fit_signal(&self, id: &str, text: Bytes) -> Result<Bytes, Error> {
        if text.len() <= limits::JOURNAL_ENTRY_BYTES_MAX {
            return Ok(text);
        }
        let job = self.job(id).await?;
        self.name(&job.project_id, format!("{}{}", signals_folder(&job.id), crate::random_id()), text, true).await
    }

    /// The same for a signal to a workflow, under this idempotency key.
    pub(crate) async fn fit_workflow_signal(&self, id: &str, key: &str, text: Bytes) -> Result<Bytes, Error> {
        if !is_large(&text) {
            return Ok(text);
        }
        self.fit_members(&self.workflow(id).await?.project_id, &folder_of(key), text).await
    }
}

/// The members that have to go from an object of so many bytes; none if they are too many.
fn largest<'a>(members: &'a BTreeMap<String, Raw<&str>>, mut bytes: usize) -> Option<Vec<&'a str>> {
    let mut sorted: Vec<_> = members.iter().map(|(name, value)| (Reverse(value.get().len()), name.as_str())).collect();
    sorted.sort_unstable();
    let mut largest = Vec::new();
    for (Reverse(size), name) in sorted.into_iter().take(MEMBERS_MAX) {
        largest.push(name);
        bytes -= size;
        if bytes <= STAYING_BYTES_MAX {
            return Some(largest);
        }
    }
    None
}

//! Values that a job, a signal or a workflow has no room for. They are artifacts of the project, and [names](bravo_api::large)
//! stand in their places: `keep` puts them there, and `read` brings them back.

mod keep;
mod read;

use bravo_api::proto;
use bytes::Bytes;

use crate::{Client, Error};

pub(crate) use keep::folder_of;

/// The largest value that is read back into memory.
const READ_BYTES_MAX: usize = 1 << 30;

impl Client {
    /// Keeps JSON as an artifact.
    pub(crate) async fn store(&self, project: &str, path: String, text: Bytes) -> Result<proto::KeptValue, Error> {
        let kept = self.put_artifact(project, &path, text, Some("application/json")).await?;
        Ok(proto::KeptValue { path, version: kept.version })
    }

    /// What is kept there.
    pub(crate) async fn load(&self, project: &str, path: &str, version: u32) -> Result<Bytes, Error> {
        self.artifact(project, path, Some(version)).await?.bytes(READ_BYTES_MAX).await
    }
}

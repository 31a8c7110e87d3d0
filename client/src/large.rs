//! Arguments and results that a job has no room for. They are artifacts of its project, and the job has their names:
//! `{"$artifact": {"path": …, "version": …}}`, as the libraries of all languages write and read them.

use bravo_api::{limits, proto};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Client, Error};

/// The largest value that is read back into memory.
const READ_BYTES_MAX: usize = 1 << 30;
/// Longer JSON is no name, and need not be parsed to see that.
const NAME_BYTES_MAX: usize = 8 << 10;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Name {
    #[serde(rename = "$artifact")]
    artifact: Version,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Version {
    path: String,
    version: u32,
}

impl Client {
    /// Keeps JSON as an artifact.
    pub(crate) async fn store(&self, project: &str, path: String, text: Bytes) -> Result<proto::KeptValue, Error> {
        let kept = self.put_artifact(project, &path, text, Some("application/json")).await?;
        Ok(proto::KeptValue { path, version: kept.version })
    }

    /// What is kept there.
    pub(crate) async fn load(&self, project: &str, kept: &proto::KeptValue) -> Result<Bytes, Error> {
        self.artifact(project, &kept.path, Some(kept.version)).await?.bytes(READ_BYTES_MAX).await
    }

    /// JSON as a job has it: itself, or the name of an artifact at this path if it is too large.
    pub(crate) async fn fitted(
        &self,
        project: &str,
        path: impl FnOnce() -> String,
        text: Bytes,
    ) -> Result<Bytes, Error> {
        if text.len() <= limits::PAYLOAD_BYTES_MAX {
            return Ok(text);
        }
        let proto::KeptValue { path, version } = self.store(project, path(), text).await?;
        let name = serde_json::to_vec(&Name { artifact: Version { path, version } });
        name.map(Bytes::from).map_err(|error| Error::Invalid(error.to_string()))
    }

    /// The same for the payload of a new job. Plain bytes stay as they are, since a name stands for JSON.
    pub(crate) async fn fit_payload(
        &self,
        project: &str,
        path: impl FnOnce() -> String,
        job: &mut proto::NewJob,
    ) -> Result<(), Error> {
        if let Some(proto::Payload { data, json: true }) = &mut job.payload {
            *data = self.fitted(project, path, data.clone()).await?;
        }
        Ok(())
    }

    /// The JSON that [`fitted`](Self::fitted) was given.
    pub(crate) async fn whole(&self, project: &str, text: Bytes) -> Result<Bytes, Error> {
        match named(&text) {
            Some(kept) => self.load(project, &kept).await,
            None => Ok(text),
        }
    }
}

/// The artifact that JSON stands for, if it is a name and nothing else.
fn named(text: &[u8]) -> Option<proto::KeptValue> {
    // Serde would read a struct from a list, too.
    if text.len() > NAME_BYTES_MAX || !text.trim_ascii_start().starts_with(b"{") {
        return None;
    }
    let Name { artifact: Version { path, version } } = serde_json::from_slice(text).ok()?;
    Some(proto::KeptValue { path, version })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_with_nothing_beside_it_stands_for_an_artifact() {
        let kept = proto::KeptValue { path: "a/b".into(), version: 2 };
        assert_eq!(named(br#" {"$artifact": {"version": 2, "path": "a/b"}}"#), Some(kept));
        for other in [
            r#"{"$artifact": {"path": "a", "version": 2}, "more": 1}"#,
            r#"{"$artifact": {"path": "a", "version": 2, "more": 1}}"#,
            r#"{"$artifact": "a"}"#,
            r#"[["a", 2]]"#,
            "null",
        ] {
            assert_eq!(named(other.as_bytes()), None, "{other}");
        }
    }
}

//! Values that callers keep as artifacts and send the names of. A schema is about the value, so the node reads it to check it.

use std::sync::Arc;

use bravo_api::MESSAGE_BYTES_MAX;
use bravo_api::convert::reads::Freshness;
use bravo_api::large::{Kept, filled_in, names_within};
use bravo_model::artifact::ArtifactPath;
use bravo_model::view::Found;
use bravo_model::{Code, Name, Refusal};
use bytes::Bytes;
use futures_util::TryStreamExt;
use serde_json::Value;

use super::artifacts::{self, Place};
use crate::app::App;
use crate::call::Call;
use crate::depth;

/// What one call has a node read: no more than it could have sent.
const CHECKED_BYTES_MAX: usize = MESSAGE_BYTES_MAX;

/// The artifact of a name.
pub(super) struct Stored {
    place: Place,
    found: Found,
}

/// The artifact that a name stands for, if it is there.
pub(super) async fn find(app: &Arc<App>, call: &Call, project: &Name, kept: &Kept) -> Result<Option<Stored>, Refusal> {
    let Ok(path) = ArtifactPath::parse(&kept.path) else { return Ok(None) };
    let place = Place { project: project.clone(), path };
    match artifacts::find(app, call, &place, Some(kept.version), Freshness::Linearizable).await {
        Ok(found) => Ok(Some(Stored { place, found })),
        Err(refusal) if refusal.code == Code::NotFound => Ok(None),
        Err(refusal) => Err(refusal),
    }
}

impl Stored {
    /// Its content, for a call that has read so many bytes before.
    pub(super) async fn read(&self, app: &Arc<App>, before: usize) -> Result<Bytes, Refusal> {
        let manifest = &self.found.of.manifest;
        if manifest.size > CHECKED_BYTES_MAX.saturating_sub(before) as u64 {
            let detail = format!("a schema checks at most {CHECKED_BYTES_MAX} bytes of artifacts");
            return Err(Refusal::new(Code::PayloadTooLarge, detail));
        }
        let source = artifacts::source(app, &self.place, &self.found);
        let parts: Vec<Bytes> =
            artifacts::stream(app, &source, manifest, 0..manifest.size).await?.try_collect().await?;
        Ok(parts.concat().into())
    }
}

/// A workflow's input with the values that it has names of; none if it has none.
pub(super) async fn whole(app: &Arc<App>, call: &Call, project: &Name, input: &[u8]) -> Result<Option<Bytes>, Refusal> {
    let (mut values, mut bytes) = (Vec::new(), 0);
    for (place, kept) in names_within(input).into_iter().filter(|(_, kept)| !kept.bytes) {
        if let Some(stored) = find(app, call, project, &kept).await? {
            let value = stored.read(app, bytes).await?;
            if !depth::is_json(&value) {
                // It could close the value that it stands in, and go on with other members.
                return Err(Refusal::new(
                    Code::InvalidArgument,
                    format!("input: the artifact {} is not JSON", kept.path),
                ));
            }
            bytes += value.len();
            values.push((place, value));
        }
    }
    Ok((!values.is_empty()).then(|| filled_in(input, &values)))
}

/// Takes defaults out of the names in an input again: with other members beside it, a name is none.
pub(super) fn keep_names(filled: &mut Value, given: &Value) {
    if let (Value::Array(filled), Value::Array(given)) = (&mut *filled, given) {
        return filled.iter_mut().zip(given).for_each(|(filled, given)| keep_names(filled, given));
    }
    let Value::Object(members) = given else { return };
    if members.len() == 1 && members.contains_key("$artifact") {
        return filled.clone_from(given);
    }
    for (name, member) in members {
        if let Some(filled) = filled.get_mut(name) {
            keep_names(filled, member);
        }
    }
}

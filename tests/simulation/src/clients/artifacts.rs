//! Versions of a few artifacts. Each that was acknowledged is read back whole, and is no other's.

use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_model::limits::INLINE_BYTES_MAX;
use bravo_tests::process::noise;
use http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{Api, Crew};
use crate::cluster::folder;
use crate::damage::files;
use crate::plan::{one_of, rest};
use crate::verdict::{broken, count};

pub(super) struct Artifacts {
    api: Api,
    /// By path and version.
    stored: Mutex<BTreeMap<(String, u64), Value>>,
}

impl Artifacts {
    pub(super) fn new(api: &Api) -> Arc<Self> {
        Arc::new(Self { api: api.clone(), stored: Mutex::default() })
    }

    pub(super) async fn prepare(&self) {
        if self.api.cluster.plan.has_cold_tier {
            self.api
                .must(Method::PUT, "lifecycle/files", &json!({ "rules": [{ "cold_after_ms": 2_000 }] }), "cold")
                .await;
        }
    }

    /// Waits until as many nodes as the cluster began with have so many chunks in their cold folders.
    async fn until_cold(&self, chunks: usize) {
        let has_all = |host: &_| {
            let files = files(&folder(*host).join("cold"));
            // Names with this sign are of files that were not finished.
            files.iter().filter(|file| !file.to_string_lossy().contains('#')).count() >= chunks
        };
        while self.api.cluster.hosts().into_iter().filter(has_all).count() < self.api.cluster.plan.nodes {
            rest(500..1_000).await;
        }
        (0..chunks).for_each(|_| count("cold chunks"));
    }

    pub(super) fn start(self: &Arc<Self>, crew: &Crew) {
        let this = self.clone();
        crew.produce(0..1_500, move |number| this.clone().put(format!("upload-{number}")));
    }

    async fn put(self: Arc<Self>, key: String) {
        let path = format!("artifacts/files/{}", one_of(&["a", "b", "c"]));
        // With its quotes the larger one is too large for the log, and becomes a chunk.
        let content = json!(noise(&key, one_of(&[100, INLINE_BYTES_MAX])));
        let answer = self.api.insist(Method::PUT, &path, &content, Some(&key)).await;
        let Some(version) = answer.body["version"].as_u64() else { return broken("an upload is refused", answer.body) };
        if self.stored.lock().insert((path.clone(), version), content).is_some() {
            broken("two uploads have one version", format_args!("{path}, {version}"));
        }
    }

    pub(super) async fn judge(&self) {
        let stored = self.stored.lock().clone();
        if self.api.cluster.plan.has_cold_tier {
            self.until_cold(stored.values().filter(|content| content.to_string().len() > INLINE_BYTES_MAX).count())
                .await;
        }
        for ((path, version), content) in &stored {
            count("artifacts");
            let answer = self.api.get(&format!("{path}?version={version}")).await;
            if answer.body != *content {
                broken(
                    "an artifact is lost",
                    format_args!("{path}, {version}: {} {:.200}", answer.status, answer.body.to_string()),
                );
            }
            if *version > 1 && !stored.contains_key(&(path.clone(), version - 1)) {
                broken("an upload counted twice", format_args!("{path}: nobody was told of version {}", version - 1));
            }
        }
    }
}

//! In the place of the export, in a build without the feature `otlp`.

use bravo_cluster::Cluster;
use bravo_common::config::Config;
use futures_util::future::BoxFuture;

use super::Read;
use crate::Services;

/// Sends nothing, and says so to whoever asks for an export.
#[derive(Clone, Default)]
pub struct Export {
    asked_by: Option<String>,
}

impl Export {
    /// Reads the variables.
    pub fn new(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut asks = variables.into_iter().filter(|(name, value)| {
            let is_endpoint = name.ends_with("_ENDPOINT") && !value.is_empty();
            name.starts_with("OTEL_") && (is_endpoint || name.ends_with("_EXPORTER") && value.contains("otlp"))
        });
        Self { asked_by: asks.next().map(|(name, _)| name) }
    }

    /// Says that nothing is sent.
    pub fn start(&self, _: &Config) {
        if let Some(variable) = &self.asked_by {
            tracing::warn!(variable, "this bravod was built without the feature otlp, and exports nothing");
        }
    }

    /// Never.
    pub fn has_traces(&self) -> bool {
        false
    }

    /// Does nothing.
    pub fn trace(&self, _: &Services) {}

    /// Does nothing.
    pub fn measure(&self, _: &Cluster, _: Read) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    /// Does nothing.
    pub async fn close(&self) {}
}

//! What the runs of a worker share: their way to the cluster.

use std::time::Duration;

use bravo_api::proto;
use futures_util::FutureExt;

use super::batch::Batch;
use super::replays::Replays;
use crate::Client;

/// A run that waits for less than this keeps its worker.
const HOLD: Duration = Duration::from_secs(1);

/// One worker's.
pub(crate) struct Exchange {
    pub(super) client: Client,
    pub(super) journals: Batch<proto::Journal, proto::RunResult>,
    pub(super) parks: Batch<proto::Park, proto::RunResult>,
    /// How long a run may wait for a time before it gives its lease back.
    pub(super) hold: Duration,
    /// Only where a test has runs replayed.
    pub(super) replays: Option<Replays>,
}

impl Exchange {
    /// Runs keep their worker while they wait for a time that ends soon: within `hold`, or a second.
    pub(crate) fn new(client: &Client, hold: Option<Duration>, replays: bool) -> Self {
        let (journals, parks) = (client.clone(), client.clone());
        Self {
            client: client.clone(),
            journals: Batch::new(move |items| {
                let client = journals.clone();
                async move { client.write_journals(items).await }.boxed()
            }),
            parks: Batch::new(move |items| {
                let client = parks.clone();
                async move { client.park(items).await }.boxed()
            }),
            hold: hold.unwrap_or(HOLD),
            replays: replays.then(Replays::default),
        }
    }
}

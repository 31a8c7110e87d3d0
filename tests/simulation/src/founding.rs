//! Faults in the first moments of a cluster.

use std::sync::Arc;
use std::time::Duration;

use bravo_storage::identity::Identity;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::clients::Api;
use crate::cluster::{Cluster, folder};
use crate::faults::{Fault, without_a_minority};
use crate::plan::{between, chance, one_of, rest};
use crate::watch;

const FAULTS: [Fault; 12] = [
    Fault::Kill,
    Fault::KillAll,
    Fault::PowerLoss,
    Fault::PowerLossOfAll,
    Fault::Restart,
    Fault::Pause,
    Fault::Isolation,
    Fault::OneWay,
    Fault::BadLinks,
    Fault::SlowDisk,
    Fault::FullDisk,
    Fault::FailedSync,
];

/// Makes a few faults while the folders are made, or just after the first election, and waits until they are over.
pub(crate) async fn disturb(cluster: &Arc<Cluster>, api: &Api) {
    let is_after_election = chance(0.6);
    while is_after_election && watch::leader(0).is_none() {
        sleep(Duration::from_millis(2)).await;
    }
    let (span_ms, mut faults) = (one_of(&[10, 60, 200]), JoinSet::new());
    for _ in 0..between(1..5) {
        rest(0..span_ms).await;
        faults.spawn(one_of(&FAULTS).strike(cluster.clone(), api.clone()));
    }
    rest(0..span_ms).await;
    // A founder whose folder is still empty cannot tell that it has forgotten nothing, and waits for the others.
    if cluster.hosts().into_iter().all(|host| Identity::load(&folder(host)).is_ok_and(|it| it.is_some())) {
        without_a_minority(cluster, api).await;
    }
    faults.join_all().await;
}

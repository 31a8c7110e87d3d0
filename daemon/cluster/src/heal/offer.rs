//! The leader's part in a repair: it shows that a majority has its rows, and gives one replica at a time a snapshot.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use bravo_common::ids::{GroupId, NodeId};
use bravo_model::{Code, Refusal};
use bravo_storage::snapshot::SnapshotFile;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::compare::{Compared, compare};
use super::on_disk;
use crate::protocol::{AskRepair, ReadRepair, RepairOffer};
use crate::raft::group::Group;
use crate::router::{CallError, Cluster};

/// The pace of the checks before a repair.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// What one call reads of the snapshot.
const PART_BYTES: u64 = 1 << 20;
/// A turn ends when its node has asked for nothing for so long.
pub(super) const TURN_LASTS: Duration = Duration::from_secs(15);

/// Whose turn it is, by group.
#[derive(Default)]
struct Turns(Mutex<BTreeMap<GroupId, Arc<Turn>>>);

struct Turn {
    node: NodeId,
    asked: Mutex<Instant>,
    stage: Mutex<Stage>,
}

type Rest = Box<dyn Read + Send>;

enum Stage {
    Checking,
    Checked(anyhow::Result<(RepairOffer, SnapshotFile)>),
    /// With where the last part ended, and what follows it.
    Sending(SnapshotFile, Option<(u64, Rest)>),
    /// It failed.
    Over,
}

/// Answers replicas that are set aside.
pub(super) fn answer(cluster: &Arc<Cluster>) {
    let turns = Arc::new(Turns::default());
    let asked = turns.clone();
    cluster.answer(cluster, move |cluster: Arc<Cluster>, from, AskRepair { group }| {
        std::future::ready(asked.ask(&cluster, from, group))
    });
    cluster.answer(cluster, move |cluster: Arc<Cluster>, from, call: ReadRepair| {
        let turns = turns.clone();
        async move { turns.read(&cluster, from, call).await }
    });
}

impl Turns {
    fn ask(
        self: &Arc<Self>,
        cluster: &Arc<Cluster>,
        node: NodeId,
        id: GroupId,
    ) -> Result<Option<RepairOffer>, CallError> {
        let group = sound_leader(cluster, id)?;
        let mut turns = self.0.lock();
        if let Some(turn) = turns.get(&id) {
            if turn.node != node {
                return Err(refused(format!("node {} is being repaired first", turn.node)));
            }
            let mut stage = turn.stage.lock();
            match std::mem::replace(&mut *stage, Stage::Over) {
                Stage::Checking => {
                    (*stage, *turn.asked.lock()) = (Stage::Checking, Instant::now());
                    return Ok(None);
                }
                Stage::Checked(Ok((offer, file))) => {
                    (*stage, *turn.asked.lock()) = (Stage::Sending(file, None), Instant::now());
                    return Ok(Some(offer));
                }
                Stage::Checked(Err(error)) => return Err(refused(format!("{error:#}"))),
                // The node begins anew.
                Stage::Sending(..) | Stage::Over => {}
            }
        }
        let turn = Arc::new(Turn { node, asked: Mutex::new(Instant::now()), stage: Mutex::new(Stage::Checking) });
        turns.insert(id, turn.clone());
        cluster.tasks.spawn_essential("offering a repair", self.clone().run(cluster.clone(), group.clone(), turn));
        Ok(None)
    }

    /// Prepares the snapshot, and ends the turn.
    async fn run(self: Arc<Self>, cluster: Arc<Cluster>, group: Group, turn: Arc<Turn>) {
        let prepared = async {
            let checked = prepare(&cluster, &group).await;
            *turn.stage.lock() = Stage::Checked(checked);
            std::future::pending::<()>().await;
        };
        let ends = || *turn.asked.lock() + TURN_LASTS;
        let ended = async {
            while ends() > Instant::now() {
                tokio::time::sleep_until(ends()).await;
            }
        };
        tokio::select! {
            biased;
            () = ended => {}
            () = prepared => {}
        }
        self.0.lock().retain(|_, other| !Arc::ptr_eq(other, &turn));
    }

    async fn read(&self, cluster: &Cluster, node: NodeId, call: ReadRepair) -> Result<Option<Bytes>, CallError> {
        sound_leader(cluster, call.group)?;
        let over = || refused("the repair must begin anew".into());
        let turn = self.0.lock().get(&call.group).filter(|turn| turn.node == node).cloned().ok_or_else(over)?;
        let (file, last) = match &mut *turn.stage.lock() {
            Stage::Sending(file, last) => (file.clone(), last.take()),
            _ => return Err(over()),
        };
        *turn.asked.lock() = Instant::now();
        let read = on_disk(move || {
            let mut rest: Rest = match last {
                Some((end, rest)) if end == call.offset => rest,
                // The first part, or one whose answer was lost.
                _ => Box::new(file.whole_from(call.offset)?),
            };
            let mut part = Vec::new();
            rest.by_ref().take(PART_BYTES).read_to_end(&mut part)?;
            anyhow::Ok((part, rest))
        });
        let (part, rest) = read.await.map_err(|error| refused(format!("{error:#}")))?;
        if part.is_empty() {
            return Ok(None);
        }
        if let Stage::Sending(_, last) = &mut *turn.stage.lock() {
            *last = Some((call.offset + part.len() as u64, rest));
        }
        Ok(Some(part.into()))
    }
}

async fn prepare(cluster: &Cluster, group: &Group) -> anyhow::Result<(RepairOffer, SnapshotFile)> {
    match compare(cluster, group, BYTES_PER_SECOND).await {
        Compared::Agreed { .. } => {}
        Compared::NoMajority(detail) => bail!(detail),
        Compared::BrokeOff => bail!("no majority confirms the leader's rows"),
    }
    group.snapshot_now().await?;
    // If it is damaged, this replica is set aside and answers no further call.
    group.scrub_snapshot(BYTES_PER_SECOND).await;
    let file = group.newest_snapshot().context("there is no snapshot")?;
    let (name, vote) = (file.name(), group.metrics().vote.into());
    Ok((RepairOffer { vote, index: name.index, term: name.term, bytes: file.row_bytes() }, file))
}

fn sound_leader(cluster: &Cluster, group: GroupId) -> Result<&Group, CallError> {
    let group = cluster.led_group(group)?;
    if group.replica.is_set_aside() { Err(refused("the leader is set aside too".into())) } else { Ok(group) }
}

fn refused(detail: String) -> CallError {
    Refusal::new(Code::Conflict, detail).into()
}

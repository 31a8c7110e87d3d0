//! Nodes with one partition, whose log and snapshots a test brings about.

use std::path::PathBuf;

use bravo_cluster::protocol::GetDigest;
use bravo_cluster::raft::group::Group;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

pub(super) const JOBS: GroupId = 1;
pub(super) const SEGMENT_BYTES: u64 = 1 << 20;

fn late() -> Instant {
    soon() + Duration::from_secs(30)
}

pub(super) async fn until(what: &str, is_so: impl Fn() -> bool) {
    let deadline = late();
    while !is_so() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(super) async fn are_equal(embedded: &Embedded, group: GroupId) -> bool {
    let cluster = embedded.cluster(0);
    let index = cluster.mark(group, late()).await.unwrap();
    let (mut digests, deadline) = (Vec::new(), late());
    for node in cluster.members().into_keys() {
        // A node that has just started may not be reached at once.
        digests.push(loop {
            match cluster.call(node, GetDigest { group, index }).await {
                Ok(digest) => break digest,
                Err(error) => assert!(Instant::now() < deadline, "{error:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        });
    }
    digests.iter().all(|digest| *digest == digests[0])
}

pub(super) struct Nodes(pub(super) Embedded);

impl Nodes {
    pub(super) async fn start(nodes: u16, set: impl Fn(&mut Config)) -> Self {
        let mut embedded = prepare_patient(nodes);
        for config in &mut embedded.configs {
            config.cluster.partitions = 1;
            set(config);
        }
        embedded.start_all().await.unwrap();
        Self(embedded)
    }

    pub(super) fn group(&self, node: usize) -> Group {
        self.0.cluster(node).group(JOBS).unwrap().clone()
    }

    /// The leader, once all have its entries, and the two others.
    pub(super) async fn roles(&self) -> [usize; 3] {
        let leader = || (0..3).find(|node| self.0.cluster(*node).leads(JOBS));
        until("a leader", || leader().is_some()).await;
        let leader = leader().unwrap();
        self.in_step(leader, &[0, 1, 2]).await;
        [leader, (leader + 1) % 3, (leader + 2) % 3]
    }

    pub(super) async fn in_step(&self, leader: usize, nodes: &[usize]) {
        let last = self.group(leader).log_status().last;
        until("all have applied it", || nodes.iter().all(|node| self.group(*node).replica.applied() >= last)).await;
    }

    /// The last entry in the node's snapshot, once it has caught up and said so.
    pub(super) async fn snapshot_when_in_step(&self, leader: usize, node: usize) -> u64 {
        let (applied, group) = (self.group(leader).metrics().last_applied, self.group(node));
        until("it has caught up", || group.metrics().last_applied >= applied).await;
        group.log_status().snapshot
    }

    pub(super) fn files(&self, node: usize, folder: &str, extension: &str) -> usize {
        let folder: PathBuf = self.0.configs[node].node.data_dir.join(folder);
        let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
        files.filter(|file| file.path().extension().is_some_and(|found| found == extension)).count()
    }

    /// So many entries with a job of so many bytes, which do not get smaller.
    pub(super) async fn write(&self, node: usize, entries: usize, bytes: usize) {
        let mut rng = StdRng::seed_from_u64(self.group(node).log_status().last);
        for _ in 0..entries {
            let mut payload = vec![0; bytes];
            rng.fill(payload.as_mut_slice());
            let job = NewJob::new(name("q"), name("default"), Payload { json: false, bytes: payload.into() });
            let envelope = Envelope::plain(Command::Enqueue(vec![job]));
            // A job that is made twice does no harm here.
            self.0.cluster(node).propose(JOBS, &envelope, Repeat::Safe, soon()).await.unwrap();
        }
    }

    /// Answers the last entry that the snapshots have at least.
    pub(super) async fn snapshot(&self, nodes: &[usize]) -> u64 {
        let last = self.group(nodes[0]).log_status().last;
        for group in nodes.iter().map(|node| self.group(*node)) {
            let deadline = soon();
            while group.log_status().snapshot < last {
                assert!(Instant::now() < deadline, "no snapshot was made");
                group.raft.trigger().snapshot().await.unwrap();
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        last
    }
}

pub(super) fn short_log(config: &mut Config) {
    config.storage.log_segment_bytes = SEGMENT_BYTES;
    (config.raft.snapshot_log_bytes_max, config.raft.batch_bytes_max) = (SEGMENT_BYTES, SEGMENT_BYTES / 4);
}

//! A leader that is removed from its group.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bravo_cluster::raft::group::Group;
use bravo_common::ids::{NodeId, partition_group};
use bravo_tests::embedded::Embedded;
use bravo_tests::links::UdpLinks;
use futures_util::FutureExt;
use openraft::ChangeMembers;

use super::{prepare_patient, soon};

/// Nodes with one partition.
fn prepare(nodes: u16) -> Embedded {
    let mut embedded = prepare_patient(nodes);
    embedded.configs.iter_mut().for_each(|config| config.cluster.partitions = 1);
    embedded
}

/// The first node whose replica of the partition is so, and that replica.
async fn first(embedded: &Embedded, what: &str, is_so: impl Fn(NodeId, &Group) -> bool) -> (NodeId, Group) {
    let until = soon();
    let nodes = embedded.nodes.iter().flatten().map(|node| &node.cluster);
    let groups: Vec<_> = nodes.map(|node| (node.node, node.group(partition_group(0)).unwrap())).collect();
    let told = || groups.iter().map(|(_, group)| group.metrics().to_string()).collect::<Vec<_>>().join("\n");
    loop {
        match groups.iter().find(|(node, group)| is_so(*node, group)) {
            Some((node, group)) => return (*node, (*group).clone()),
            None => assert!(Instant::now() < until, "no node {what}:\n{}", told()),
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Has the leader take the first of the two steps of its removal. It takes the second one by itself, and must not be asked for
/// it too: openraft asserts that a leader who is out changes no members.
async fn begin_removal(embedded: &Embedded) -> (NodeId, Group) {
    loop {
        let (node, group) = first(embedded, "leads", |_, group| group.replica.is_leader()).await;
        let removal = ChangeMembers::RemoveVoters(BTreeSet::from([node]));
        let _ = group.raft.change_membership(removal, false).now_or_never();
        let voters = group.raft.with_raft_state(|state| state.membership_state.effective().get_joint_config().clone());
        // On a busy machine the leadership may have moved just then.
        if voters.await.unwrap().iter().any(|voters| !voters.contains(&node)) {
            return (node, group);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_removed_answers_no_read_once_another_may_lead() {
    let mut embedded = prepare(3);
    embedded.start_all().await.unwrap();
    let (removed, group) = begin_removal(&embedded).await;
    // openraft has another one take over, whom the rest elects at once.
    first(&embedded, "takes over", |node, group| node != removed && group.replica.is_leader()).await;
    assert_ne!(group.age(), Some(Duration::ZERO), "it takes its state for fresh");
    assert!(group.linearize().await.is_err(), "it answers by the lease that it had");
}

/// The other voter needs its vote, and cannot have it, since it lacks that entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_alone_has_the_last_entry_of_its_removal_is_elected_again_and_completes_it() {
    let mut embedded = prepare(2);
    let links = UdpLinks::between(&mut embedded.configs).await.unwrap();
    embedded.start_all().await.unwrap();
    let (removed, _) = begin_removal(&embedded).await;
    let has_committed = |group: &Group| {
        let committed = group.metrics().committed_membership_config;
        committed.get_joint_config().iter().any(|voters| !voters.contains(&removed))
    };
    first(&embedded, "commits the first step", |_, group| has_committed(group)).await;
    links.cut(0, 1);
    first(&embedded, "takes the second step", |_, group| !group.voters().contains(&removed)).await;
    let index = removed as usize - 1;
    embedded.stop_node(index).await;
    links.mend();
    embedded.start_node(index).await.unwrap();
    first(&embedded, "leads alone", |node, group| group.replica.is_leader() && group.voters() == [node]).await;
}

//! Nodes in one process, through the cluster's own handle.

#![allow(clippy::unwrap_used, reason = "a test's helpers may panic")]

#[path = "cluster/healing.rs"]
mod healing;
#[path = "cluster/leaving.rs"]
mod leaving;

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bravo_cluster::members::Member;
use bravo_cluster::protocol::{AnyAnswer, Delivery, Join, ListWorkers, QueryLeader, Response, queries};
use bravo_cluster::{CallError, Cluster, Repeat};
use bravo_common::config::{self, Config};
use bravo_common::ids::{GroupId, META_GROUP, partition_group};
use bravo_daemon::node::Node;
use bravo_model::command::{Ack, NewJob};
use bravo_model::{Code, Command, Envelope, JobState, Name, Payload, QueueConfig, Reply, limits};
use bravo_services::dispatch::Card;
use bravo_services::dispatch::Sink;
use bravo_services::dispatch::{Credit, Dispatch, Profile, Waiter};
use bravo_tests::embedded::Embedded;
use bravo_tests::links::UdpLinks;
use bytes::Bytes;

fn name(text: &str) -> Name {
    Name::parse("name", text).unwrap()
}

fn job(queue: &str, payload: &'static str) -> NewJob {
    let payload = Payload { json: true, bytes: Bytes::from_static(payload.as_bytes()) };
    NewJob::new(name(queue), name("default"), payload)
}

/// Later than any machine takes, however busy it is.
fn soon() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

/// Nodes that depose no leader because the machine stalls. None is started.
fn prepare_patient(nodes: u16) -> Embedded {
    let mut embedded = Embedded::prepare(nodes).unwrap();
    for config in &mut embedded.configs {
        (config.raft.election_timeout_min_ms, config.raft.election_timeout_max_ms) = (2_000, 2_500);
    }
    embedded
}

/// Three such nodes that run.
async fn patient() -> Embedded {
    let mut embedded = prepare_patient(3);
    embedded.start_all().await.unwrap();
    embedded
}

/// Asks again as an operator does: while the machine stalls, a leader or a majority may be missing.
async fn remove(cluster: &Arc<Cluster>, node: u64) {
    let until = soon() + Duration::from_secs(30);
    while let Err(refusal) = cluster.remove_member(node).await {
        assert!(Instant::now() < until, "node {node} is not removed: {refusal}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Asks again while the group is without a leader.
async fn transfer(cluster: &Cluster, group: GroupId, to: u64) {
    let until = soon();
    while let Err(refusal) = cluster.transfer(group, to, until).await {
        assert!(refusal.code == Code::NoLeader && Instant::now() < until, "{refusal}");
    }
}

async fn enqueue(cluster: &Arc<Cluster>, partition: u16, jobs: Vec<NewJob>) -> Vec<u64> {
    let envelope = Envelope::plain(Command::Enqueue(jobs));
    match cluster.propose(partition_group(partition), &envelope, Repeat::Never, soon()).await {
        Ok(Reply::Enqueued(jobs)) => jobs.iter().map(|job| job.seq).collect(),
        other => panic!("enqueue: {other:?}"),
    }
}

async fn lease(dispatch: &Arc<Dispatch>, queue: &str, max: u32) -> Delivery {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let waiter = Waiter::plain(Card::new(name("w")), Credit::new(max), Sink::Once(sender));
    dispatch.wait(&name(queue), waiter);
    tokio::time::timeout(Duration::from_secs(10), receiver).await.expect("jobs in time").unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_is_bound_to_a_project_gets_its_jobs_alone() {
    let embedded = Embedded::start(3).await.unwrap();
    let (sender, mut receiver) = tokio::sync::oneshot::channel();
    let plain = Waiter::plain(Card::new(name("bound")), Credit::new(9), Sink::Once(sender));
    let profile = Profile { project: Some(name("mine")), ..Profile::default() };
    let worker = embedded.dispatch(1);
    worker.wait(&name("q"), Waiter { profile: Arc::new(profile), ..plain });
    let of = |project: &str| NewJob { project: name(project), ..job("q", "1") };
    enqueue(&embedded.cluster(0), 3, vec![of("other"), of("another"), of("other")]).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(receiver.try_recv().is_err(), "there is nothing for it");
    let mine = enqueue(&embedded.cluster(0), 3, vec![of("other"), of("mine")]).await[1];
    let delivery = tokio::time::timeout(Duration::from_secs(10), receiver).await.expect("in time").unwrap();
    assert_eq!(delivery.jobs.iter().map(|(job, _)| job.seq).collect::<Vec<_>>(), [mine]);
    assert_eq!(lease(&worker, "q", 9).await.jobs.len(), 4, "the rest is for those who are not bound");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_asks_to_join_for_itself_and_for_no_other() {
    let embedded = Embedded::start(1).await.unwrap();
    let cluster = embedded.cluster(0);
    let before = cluster.members();
    match cluster.respond(7, Join { node: 8, member: Member::default() }.into()).await {
        Response::Refused(refusal) => assert_eq!(refusal.code, Code::PermissionDenied, "{}", refusal.detail),
        other => panic!("node 7 had node 8 added: {other:?}"),
    }
    assert_eq!(cluster.members(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_removed_while_it_runs_is_heard_by_nobody() {
    let embedded = Embedded::start(3).await.unwrap();
    let (stays, goes) = (embedded.cluster(0), embedded.cluster(2));
    assert!(goes.call(stays.node, ListWorkers).await.is_ok());
    remove(&stays, goes.node).await;
    // Each node learns by itself who is a member.
    let until = soon();
    loop {
        assert!(Instant::now() < until, "it is not refused");
        match goes.call(stays.node, ListWorkers).await {
            // Whoever asked it is in the right, and goes on to another node.
            Err(CallError::Refused(refusal)) => break assert_eq!(refusal.code, Code::NoLeader),
            Err(error @ (CallError::NotLeader(_) | CallError::Unknown(_))) => panic!("answered otherwise: {error:?}"),
            Ok(_) | Err(CallError::Transport(_)) => {}
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    enqueue(&stays, 0, vec![job("q", "1")]).await;
}

/// Waits until each group has just these voters.
async fn voters_are(cluster: &Cluster, wanted: &[u64]) {
    let until = soon();
    let voters = || cluster.groups().iter().map(|group| group.voters()).collect::<Vec<_>>();
    while voters().iter().any(|voters| voters != wanted) {
        assert!(Instant::now() < until, "{:?}, not {wanted:?}", voters());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_asked_to_remove_itself_leaves_every_group() {
    let embedded = Embedded::start(3).await.unwrap();
    let (stays, goes) = (embedded.cluster(0), embedded.cluster(2));
    remove(&goes, goes.node).await;
    voters_are(&stays, &[1, 2]).await;
    stays.remove_member(goes.node).await.expect("what is done may be asked for again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_restarts_from_a_snapshot_of_all_there_is_knows_that_it_lacks_nothing() {
    let mut embedded = Embedded::start(3).await.unwrap();
    let group = partition_group(5);
    let follower = (0..3).find(|index| !embedded.cluster(*index).leads(group)).unwrap();
    let until = soon();
    {
        let cluster = embedded.cluster(follower);
        let follower = cluster.group(group).unwrap();
        // Asked for again, since it may not have applied anything yet.
        while follower.log_status().snapshot == 0 {
            assert!(Instant::now() < until, "no snapshot was made");
            follower.raft.trigger().snapshot().await.unwrap();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    embedded.stop_node(follower).await;
    // Its socket goes a moment after it.
    while let Err(error) = embedded.start_node(follower).await {
        assert!(Instant::now() < until, "{error:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // Nobody writes to the partition.
    while embedded.cluster(follower).staleness_ms(group) > 1_000 {
        assert!(Instant::now() < until, "it hears its leader, and takes itself for old");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_which_there_is_no_majority_is_not_removed() {
    let mut embedded = Embedded::start(3).await.unwrap();
    embedded.stop_node(2).await;
    let stays = embedded.cluster(0);
    // Who has gone is missed after a second.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let refusal = stays.remove_member(2).await.expect_err("nobody could agree on anything any more");
    assert_eq!(refusal.code, Code::Conflict, "{refusal}");
    remove(&stays, 3).await;
    voters_are(&stays, &[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_takes_the_place_of_a_voter_that_was_removed() {
    let mut embedded = patient().await;
    embedded.join(4).await.unwrap();
    let stays = embedded.cluster(0);
    remove(&stays, 3).await;
    voters_are(&stays, &[1, 2, 4]).await;
}

/// A second node, which takes itself and the first one for the founders.
fn late_founder(embedded: &Embedded) -> Config {
    let mut config = embedded.newcomer(2).unwrap();
    config.cluster.join.clear();
    config.cluster.initial = embedded.configs[0].cluster.initial.clone();
    let (peer, public) = (config.listen.peer.to_string(), config.listen.public.to_string());
    config.cluster.initial.push(config::Member { id: 2, peer, public });
    config
}

/// Why a node that waits for an answer to its hello must end. Until then it has formed nothing.
async fn refusal_of(node: &Node) -> String {
    let until = soon() + Duration::from_secs(20);
    loop {
        assert!(!node.cluster.groups().iter().any(|group| group.is_formed()), "it founds a second one");
        if let Some(why) = node.failure() {
            return why;
        }
        assert!(Instant::now() < until, "it is never refused");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_second_cluster_is_founded_beside_one_that_is_there() {
    let embedded = Embedded::start(1).await.unwrap();
    let refused = match Node::start(&late_founder(&embedded)).await {
        Err(error) => error.to_string(),
        // The first hello got no answer.
        Ok(node) => refusal_of(&node).await,
    };
    assert!(refused.contains("formed already"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_second_cluster_is_founded_beside_one_that_comes_back() {
    let mut embedded = Embedded::start(1).await.unwrap();
    embedded.stop_node(0).await;
    let waits = Node::start(&late_founder(&embedded)).await.unwrap();
    embedded.start_node(0).await.unwrap();
    let refused = refusal_of(&waits).await;
    assert!(refused.contains("formed already"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_reaches_one_node_of_five_does_not_keep_it_from_leading_the_others() {
    let mut embedded = Embedded::prepare(5).unwrap();
    embedded.configs.iter_mut().for_each(|config| config.cluster.partitions = 1);
    let links = UdpLinks::between(&mut embedded.configs).await.unwrap();
    embedded.start_all().await.unwrap();
    let (group, until) = (partition_group(0), soon() + Duration::from_secs(20));
    let leader = loop {
        match (0..5).find(|index| embedded.cluster(*index).leads(group)) {
            Some(index) => break index,
            None => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    };
    let bridge = (leader + 1) % 5;
    // It reaches all of them, and they reach nobody but it.
    for one in (0..5).filter(|one| *one != bridge) {
        (0..one).filter(|other| *other != bridge).for_each(|other| links.cut(one, other));
    }
    while !embedded.cluster(bridge).leads(group) {
        assert!(Instant::now() < until, "the only node that reaches a majority never leads");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_lost_its_majority_knows_that_it_is_out_of_touch() {
    let mut embedded = patient().await;
    let leads = |index: &usize| embedded.cluster(*index).leads(META_GROUP);
    let leader = (0..3).find(leads).expect("somebody leads");
    let cluster = embedded.cluster(leader);
    assert_eq!(cluster.staleness_ms(META_GROUP), 0);
    for other in (0..3).filter(|index| *index != leader) {
        embedded.stop_node(other).await;
    }
    let until = soon();
    while cluster.silent_ms(META_GROUP) < 2_000 || cluster.staleness_ms(META_GROUP) < 2_000 {
        assert!(Instant::now() < until, "it takes itself for up to date");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(cluster.leads(META_GROUP), "as far as it knows");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_hands_leadership_over_answers_no_read_that_misses_what_the_next_leader_acknowledged() {
    let embedded = Embedded::start(3).await.unwrap();
    let nodes: Vec<_> = (0..3).map(|index| embedded.cluster(index)).collect();
    let group = partition_group(0);
    let answers = Arc::new(AtomicUsize::new(0));
    let moves = tokio::spawn({
        let (nodes, answers) = (nodes.clone(), answers.clone());
        async move {
            for to in nodes.iter().cycle().take(24) {
                let before = answers.load(Ordering::Relaxed);
                transfer(&nodes[0], group, to.node).await;
                // If it does not come to lead, as it lags, another one does.
                let moved = async {
                    while answers.load(Ordering::Relaxed) < before + 3 {
                        tokio::time::sleep(Duration::from_millis(2)).await;
                    }
                };
                tokio::time::timeout(Duration::from_secs(20), moved).await.expect("somebody leads, and answers");
            }
        }
    });
    for from in nodes.iter().cycle() {
        if moves.is_finished() {
            break;
        }
        // The outcome may be unknown when leadership moves: then there is one job more.
        let envelope = Envelope::plain(Command::Enqueue(vec![job("q", "1")]));
        let reply = from.propose(group, &envelope, Repeat::Safe, soon()).await.unwrap();
        let Reply::Enqueued(enqueued) = reply else { panic!("enqueue: {reply:?}") };
        let seq = enqueued[0].seq;
        for node in &nodes {
            let call = QueryLeader { group, query: queries::Job { seq }.into(), is_linearizable: true };
            match node.call(node.node, call).await {
                Ok(answer) => {
                    assert!(matches!(*answer, AnyAnswer::Job(Some(_))), "node {} does not know job {seq}", node.node);
                    answers.fetch_add(1, Ordering::Relaxed);
                }
                Err(error) => assert!(matches!(error, CallError::NotLeader(_)), "{error:?}"),
            }
        }
    }
    moves.await.unwrap();
}

/// A node that cannot tell it is not ready, and refuses stored keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_hands_leadership_over_can_tell_the_age_of_its_rows_at_every_moment() {
    let embedded = patient().await;
    let nodes: Vec<_> = (0..3).map(|index| embedded.cluster(index)).collect();
    let without_age = |nodes: &[Arc<Cluster>]| {
        nodes.iter().find(|node| node.staleness_ms(META_GROUP) == u64::MAX).map(|node| node.node)
    };
    let until = soon();
    while let Some(node) = without_age(&nodes) {
        assert!(Instant::now() < until, "node {node} does not catch up");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let moves = tokio::spawn({
        let nodes = nodes.clone();
        async move {
            for to in nodes.iter().cycle().take(24) {
                transfer(&nodes[0], META_GROUP, to.node).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    });
    // The moment is short, so this thread does nothing else.
    while !moves.is_finished() {
        assert_eq!(without_age(&nodes), None);
    }
    moves.await.unwrap();
}

/// A leader that hands its group over takes nothing more: who proposed then was told that it might have been done.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_may_not_be_proposed_twice_is_answered_while_leadership_moves() {
    let embedded = patient().await;
    let nodes: Vec<_> = (0..3).map(|index| embedded.cluster(index)).collect();
    let (group, moved) = (partition_group(0), Arc::new(AtomicUsize::new(0)));
    let producers = nodes.iter().cycle().take(12).cloned().map(|node| {
        let moved = moved.clone();
        tokio::spawn(async move {
            let mut unclear = Vec::new();
            while moved.load(Ordering::Relaxed) < 20 {
                let envelope = Envelope::plain(Command::Enqueue(vec![job("q", "1")]));
                unclear.extend(node.propose(group, &envelope, Repeat::Never, soon()).await.err());
            }
            unclear
        })
    });
    let producers: Vec<_> = producers.collect();
    for to in nodes.iter().cycle().take(20) {
        transfer(&nodes[0], group, to.node).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        moved.fetch_add(1, Ordering::Relaxed);
    }
    for producer in producers {
        assert_eq!(producer.await.unwrap(), []);
    }
}

/// Jobs that are not at their queue's home borrow leases there, from whoever leads it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_more_leases_than_a_queue_lets_are_held_while_leaderships_move() {
    const JOBS: usize = 60;
    let embedded = Embedded::start(3).await.unwrap();
    let nodes: Vec<_> = (0..3).map(|index| embedded.cluster(index)).collect();
    let mut config = QueueConfig { max_in_flight: Some(2), lease_ms: 2_000, ..QueueConfig::default() };
    // No job dies or waits long, however many of its leases run out.
    (config.max_attempts, config.backoff.max_ms) = (limits::ATTEMPTS_MAX, config.backoff.initial_ms);
    // Partitions forget a definition that meta has not.
    let put = Envelope::plain(Command::PutQueue { name: name("q"), config });
    nodes[0].propose(META_GROUP, &put, Repeat::Safe, soon()).await.unwrap();
    let defined = nodes[0].read(META_GROUP, queries::Definitions, soon()).await.unwrap();
    nodes[0].define_queue(&defined[0], soon()).await.unwrap();
    for partition in 0..4 {
        enqueue(&nodes[0], partition, (0..JOBS / 4).map(|_| job("q", "1")).collect()).await;
    }
    // From when to when each lease was held for certain.
    let (held, start) = (Mutex::new(Vec::<Range<Instant>>::new()), Instant::now());
    let work = async |index: usize| {
        let (node, dispatch) = (&nodes[index], embedded.dispatch(index));
        loop {
            let (sender, receiver) = tokio::sync::oneshot::channel();
            let waiter = Waiter::plain(Card::new(name("w")), Credit::new(1), Sink::Once(sender));
            dispatch.wait(&name("q"), waiter);
            let Ok(Ok(delivery)) = tokio::time::timeout_at(soon().into(), receiver).await else { continue };
            for (job, _) in delivery.jobs {
                let began = Instant::now();
                tokio::time::sleep(Duration::from_millis(10)).await;
                let work = began..Instant::now();
                let ack = Envelope::plain(Command::Ack(vec![Ack { seq: job.seq, token: job.token, result: None }]));
                let reply = node.propose(partition_group(delivery.partition), &ack, Repeat::Safe, soon()).await;
                // A lease may have run out before it came here. Then the job is done by another.
                if matches!(reply, Ok(Reply::Items(items)) if items[0].code.is_none()) {
                    held.lock().unwrap().push(work);
                }
            }
        }
    };
    let moves = async {
        for (n, to) in nodes.iter().cycle().take(24).enumerate() {
            let home = bravo_cluster::homes::queue_home(&name("q"), 8);
            let group = partition_group(if n % 2 == 0 { home } else { (n / 2 % 4) as u16 });
            transfer(&nodes[0], group, to.node).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        while held.lock().unwrap().len() < JOBS {
            let last = held.lock().unwrap().last().map_or(start, |work| work.end);
            assert!(last.elapsed() < Duration::from_secs(60), "no job is done any more");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let workers = futures_util::future::join_all((0..9).map(|worker| work(worker % 3)));
    tokio::select! {
        () = moves => {}
        _ = workers => unreachable!("workers go on"),
    }
    let held = held.lock().unwrap();
    let most = held.iter().map(|one| held.iter().filter(|other| other.contains(&one.start)).count()).max().unwrap();
    assert!(most <= 2, "{most} leases were held at once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_job_goes_through_raft_quic_log_dispatch_and_ack_on_three_nodes() {
    let embedded = Embedded::start(3).await.unwrap();
    for partition in 0..8 {
        // In at one node, out at another, acknowledged at the third.
        let queue = format!("q{partition}");
        let worker = embedded.dispatch(1);
        let waiting = tokio::spawn({
            let queue = queue.clone();
            async move { lease(&worker, &queue, 1).await }
        });
        let [seq] = enqueue(&embedded.cluster(0), partition, vec![job(&queue, r#"{"n":1}"#)]).await[..] else {
            panic!("one job")
        };
        let delivery = waiting.await.unwrap();
        let (leased, payload) = &delivery.jobs[0];
        assert_eq!((leased.seq, leased.attempt), (seq, 1));
        assert_eq!(payload.bytes, r#"{"n":1}"#);

        let group = partition_group(partition);
        let ack = Ack { seq, token: leased.token, result: None };
        let envelope = Envelope::plain(Command::Ack(vec![ack]));
        let reply = embedded.cluster(2).propose(group, &envelope, Repeat::Safe, soon()).await.unwrap();
        assert!(matches!(&reply, Reply::Items(items) if items[0].code.is_none()), "{reply:?}");

        let found = embedded.cluster(0).read(group, queries::Job { seq }, soon()).await.unwrap();
        assert_eq!(found.expect("the job is known").job.state, JobState::Succeeded);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_have_equal_digests_at_one_index() {
    let embedded = Embedded::start(3).await.unwrap();
    let cluster = embedded.cluster(0);
    enqueue(&cluster, 0, (0..50).map(|_| job("digested", "1")).collect()).await;
    let group = partition_group(0);
    let index = cluster.mark(group, soon()).await.unwrap();
    let mut digests = Vec::new();
    for node in 0..3 {
        let replica = embedded.cluster(node).group(group).unwrap().clone();
        digests.push(replica.digest(index).await.expect("the marker was applied"));
    }
    assert_eq!(digests[0], digests[1]);
    assert_eq!(digests[0], digests[2]);
}

/// The payload of the `n`th job and, with another `kind`, its result.
fn large(n: u64, kind: u8) -> Payload {
    let bytes: Vec<u8> = (0..30_000u64).map(|i| (n * 31 + i * i) as u8 ^ kind).collect();
    Payload { json: false, bytes: bytes.into() }
}

async fn read(cluster: &Arc<Cluster>, group: u32, seq: u64) -> (Option<Payload>, Option<Payload>) {
    let fresh = cluster.read(group, queries::Job { seq }, soon()).await.unwrap();
    let stale = cluster.read_stale(group, queries::Job { seq }).await.unwrap();
    assert_eq!(format!("{fresh:?}"), format!("{stale:?}"));
    let found = *fresh.expect("the job is known");
    (found.payload, found.result)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payloads_and_results_that_moved_to_disk_are_read_and_delivered_as_they_were() {
    let mut embedded = Embedded::start(1).await.unwrap();
    embedded.stop_node(0).await;
    let storage = &mut embedded.configs[0].storage;
    (storage.memory_bytes_max, storage.cache_memory_bytes, storage.cache_disk_bytes) = (1 << 20, 2 << 20, 64 << 20);
    embedded.start_node(0).await.unwrap();
    embedded.settle(Duration::from_secs(20)).await.unwrap();
    let (cluster, group) = (embedded.cluster(0), partition_group(0));
    let mut seqs = Vec::new();
    for batch in 0..10 {
        let jobs = (0..20).map(|n| NewJob::new(name("cold"), name("default"), large(batch * 20 + n, 0))).collect();
        seqs.extend(enqueue(&cluster, 0, jobs).await);
    }
    let spilled = async |rows: usize| {
        let state = &cluster.group(group).unwrap().replica.state;
        while state.read().spilled_rows() < rows {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), spilled(150)).await.expect("payloads move to disk");
    for step in [7, 1, 3] {
        for (n, seq) in seqs.iter().enumerate().step_by(step) {
            assert_eq!(read(&cluster, group, *seq).await, (Some(large(n as u64, 0)), None));
        }
    }

    let mut left = seqs.len();
    while left > 0 {
        let delivery = lease(&embedded.dispatch(0), "cold", 40).await;
        let mut acks = Vec::new();
        for (leased, payload) in &delivery.jobs {
            let n = seqs.iter().position(|seq| *seq == leased.seq).unwrap() as u64;
            assert_eq!(payload, &large(n, 0));
            acks.push(Ack { seq: leased.seq, token: leased.token, result: Some(large(n, 1)) });
        }
        left -= acks.len();
        let envelope = Envelope::plain(Command::Ack(acks));
        cluster.propose(group, &envelope, Repeat::Safe, soon()).await.unwrap();
    }
    tokio::time::timeout(Duration::from_secs(10), spilled(350)).await.expect("results move to disk");
    for (n, seq) in seqs.iter().enumerate().rev() {
        assert_eq!(read(&cluster, group, *seq).await, (Some(large(n as u64, 0)), Some(large(n as u64, 1))));
    }
    embedded.stop_node(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_that_were_moved_to_a_node_on_purpose_stay_there_however_many_they_are() {
    let embedded = patient().await;
    let cluster = embedded.cluster(0);
    let until = soon() + Duration::from_secs(20);
    let groups = || 0..=cluster.partitions().into();
    // A stall or a handover that was under way may take a group away. Spreading would take some each time.
    loop {
        for group in groups() {
            // It may lag for a moment.
            while cluster.transfer(group, cluster.node, soon()).await.is_err() || !cluster.leads(group) {
                assert!(Instant::now() < until, "group {group} is not moved");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        // Leaders are spread once a second.
        tokio::time::sleep(Duration::from_millis(2_500)).await;
        if groups().all(|group| cluster.leads(group)) {
            return;
        }
        assert!(Instant::now() < until, "they do not stay");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_join_become_voters() {
    let mut embedded = patient().await;
    let voters = |embedded: &Embedded| -> Vec<usize> {
        let cluster = embedded.cluster(0);
        cluster.groups()[1..].iter().map(|group| group.voters().len()).collect()
    };
    for node in [4, 5] {
        embedded.join(node).await.unwrap();
        let until = soon() + Duration::from_secs(20);
        while voters(&embedded).iter().any(|voters| *voters != node as usize) {
            assert!(Instant::now() < until, "{:?}", voters(&embedded));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_comes_back_at_another_address_is_found_there() {
    let mut embedded = Embedded::start(3).await.unwrap();
    embedded.stop_node(2).await;
    let config = &mut embedded.configs[2];
    config.listen.peer.set_port(config.listen.peer.port() + 5);
    let peer = config.listen.peer.to_string();
    config.advertise.peer = Some(peer.clone());
    embedded.start_node(2).await.unwrap();
    let seqs = enqueue(&embedded.cluster(0), 0, vec![job("q", "1")]).await;
    let until = soon() + Duration::from_secs(20);
    loop {
        let (there, here) = (embedded.cluster(0), embedded.cluster(2));
        let job = here.read_stale(partition_group(0), queries::Job { seq: seqs[0] }).await;
        let is_known = there.members().get(&3).is_some_and(|member| member.peer == peer);
        if is_known && matches!(job, Ok(Some(_))) {
            return;
        }
        assert!(Instant::now() < until, "{:?} {job:?}", there.members());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_asks_where_no_majority_is_left_is_told_long_before_its_patience_ends() {
    let mut embedded = Embedded::start(3).await.unwrap();
    embedded.stop_node(1).await;
    embedded.stop_node(2).await;
    let (cluster, began) = (embedded.cluster(0), Instant::now());
    let envelope = Envelope::plain(Command::Enqueue(vec![job("q", "1")]));
    let deadline = began + Duration::from_secs(120);
    let (write, read) = tokio::join!(
        cluster.propose(partition_group(0), &envelope, Repeat::Never, deadline),
        cluster.read(partition_group(1), queries::Job { seq: 1 }, deadline)
    );
    assert_eq!(write.map_err(|refusal| refusal.code), Err(Code::NoLeader));
    assert!(matches!(read, Err(refusal) if refusal.code == Code::NoLeader));
    assert!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
}

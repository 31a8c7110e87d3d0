//! Followers that nobody reads.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_followers_know_their_age_and_get_the_end_of_a_burst() {
    let (embedded, group) = (patient().await, partition_group(0));
    let nodes = [0, 1, 2].map(|index| embedded.cluster(index));
    let replica = |node: &Cluster| node.group(group).unwrap().replica.clone();
    let has = |node: &Cluster, seq| bravo_model::view::job(&*replica(node).state.read(), seq).is_some();
    let (mut answered, mut older) = (Vec::new(), 0);
    let envelope = Envelope::plain(Command::Enqueue(vec![job("q", "1")]));
    for _ in 0..300 {
        // A job that is made twice does no harm here.
        if let Ok(Reply::Enqueued(jobs)) = nodes[0].propose(group, &envelope, Repeat::Safe, soon()).await {
            answered.push((Instant::now(), jobs[0].seq));
        }
        for node in &nodes {
            // Milliseconds are rounded down.
            let (now, age) = (Instant::now(), Duration::from_millis(node.staleness_ms(group).saturating_add(1)));
            let owed = answered.iter().rfind(|(at, _)| now - *at > age);
            older += usize::from(owed.is_some_and(|(_, seq)| !has(node, *seq)));
        }
    }
    // An age does not cover a leader that stalls between making a request and stamping it.
    assert!(older < 30, "{older} of 900 looks found a replica older than it said");
    let (until, (_, last)) = (soon(), answered.pop().unwrap());
    while !nodes.iter().all(|node| has(node, last)) {
        assert!(Instant::now() < until, "the last commits are still held");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(nodes.iter().any(|node| !node.leads(group) && replica(node).is_unread()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_waits_and_watchers_keep_a_replica_current() {
    let embedded = Embedded::start(1).await.unwrap();
    let cluster = embedded.cluster(0);
    let replica = |partition| &cluster.group(partition_group(partition)).unwrap().replica;
    let unread = || [0, 1, 2, 3].map(|partition| replica(partition).is_unread());
    assert_eq!(unread(), [true; 4]);
    assert!(!cluster.group(META_GROUP).unwrap().replica.is_unread());

    let watcher = embedded.nodes[0].as_ref().unwrap().services.feed.watch(None);
    assert_eq!(unread(), [false; 4]);
    drop(watcher);

    cluster.may_read_here(partition_group(0), 0);
    cluster.read_stale(partition_group(1), queries::Queues).await.unwrap();
    replica(2).wait_applied(0).await;
    assert_eq!(unread(), [false, false, false, true]);
}

//! A worker that is told to stop.

use super::*;

#[tokio::test]
async fn what_was_leased_ahead_is_given_back_when_the_worker_stops() {
    let mut node = Node::start().await;
    let builder = Worker::builder(&client(&[&node]), ["q"]).concurrency(1).prefetch(2);
    let gate = Arc::new(Semaphore::new(0));
    let open = gate.clone();
    let running = start(builder, move |_| {
        let gate = gate.clone();
        async move {
            gate.acquire().await?.forget();
            Ok(Output::none())
        }
    });
    let mut stream = node.work_stream().await;
    stream.hello().await;
    stream.push((1..=3).map(|number| job(number, 30_000)).collect());
    tokio::time::sleep(Duration::from_millis(300)).await;
    running.stop.cancel();
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    let batch = stream.nacks().await;
    assert!(batch.nacks.iter().all(|nack| nack.release), "{batch:?}");
    stream.results(batch.sequence, &vec![""; batch.nacks.len()]);
    open.add_permits(1);
    see_off(stream).await;
    let summary = running.summary().await;
    assert_eq!((summary.acked, summary.nacked), (1, 2));
}

#[tokio::test]
async fn a_graceful_stop_finishes_what_is_held() {
    let mut node = Node::start().await;
    let gate = Arc::new(Semaphore::new(0));
    let open = gate.clone();
    let running = start(Worker::builder(&client(&[&node]), ["q"]).concurrency(2), move |_| {
        let gate = gate.clone();
        async move {
            gate.acquire().await?.forget();
            Ok(Output::none())
        }
    });
    let mut stream = node.work_stream().await;
    stream.hello().await;
    stream.credit().await;
    stream.push(vec![job(1, 30_000)]);
    running.stop.cancel();
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    // One more was already on its way.
    stream.push(vec![job(2, 30_000)]);
    stream.send(Response::Stopped(proto::Stopped {}));
    open.add_permits(2);
    see_off(stream).await;
    assert_eq!(running.task.await.unwrap().unwrap(), Summary { acked: 2, ..Summary::default() });
}

/// The stream that comes next, at either node.
async fn first(a: &mut Node, b: &mut Node) -> WorkEnd {
    tokio::select! {
        stream = a.work_stream() => stream,
        stream = b.work_stream() => stream,
    }
}

#[tokio::test]
async fn a_worker_that_stops_says_so_on_the_stream_that_takes_the_place_of_a_lost_one() {
    let (mut a, mut b) = (Node::start().await, Node::start().await);
    let gate = Arc::new(Semaphore::new(0));
    let open = gate.clone();
    let both = bravo_client::Client::builder().server(&a.url).server(&b.url).discover(false).build().unwrap();
    let running = start(Worker::builder(&both, ["q"]), move |_| {
        let gate = gate.clone();
        async move {
            gate.acquire().await?.forget();
            Ok(Output::none())
        }
    });
    let mut stream = first(&mut a, &mut b).await;
    stream.hello().await;
    stream.credit().await;
    stream.push(vec![job(1, 30_000)]);
    running.stop.cancel();
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    stream.send(Response::GoAway(proto::GoAway { reason: "drains".into() }));
    let mut stream = first(&mut a, &mut b).await;
    assert_eq!(stream.hello().await.in_flight, 1);
    loop {
        match stream.next_but_credit().await {
            Some(Request::Stop(_)) => break,
            Some(Request::Extend(batch)) => stream.results(batch.sequence, &vec![""; batch.leases.len()]),
            other => panic!("{other:?}"),
        }
    }
    stream.send(Response::Stopped(proto::Stopped {}));
    open.add_permits(1);
    see_off(stream).await;
    assert_eq!(running.summary().await, Summary { acked: 1, ..Summary::default() });
}

#[tokio::test]
async fn when_the_grace_is_over_jobs_are_cancelled_and_nacked() {
    let mut node = Node::start().await;
    let builder = Worker::builder(&client(&[&node]), ["q"]).grace(Duration::from_millis(200));
    let running = start(builder, |job| async move {
        job.cancelled().await;
        Err(Failure::new("had to stop"))
    });
    let mut stream = node.work_stream().await;
    stream.hello().await;
    stream.push(vec![job(1, 30_000)]);
    tokio::time::sleep(Duration::from_millis(100)).await;
    running.stop.cancel();
    see_off(stream).await;
    assert_eq!(running.summary().await, Summary { nacked: 1, ..Summary::default() });
}

//! Handlers as tasks of the caller's runtime.

use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::*;

/// Runs a worker on a runtime of its own with so many threads, which its handlers may block.
fn start_apart(
    threads: usize,
    builder: WorkerBuilder,
    handler: impl Fn(JobContext) + Send + Sync + 'static,
) -> Running {
    let stop = CancellationToken::new();
    let handler = move |job| {
        handler(job);
        async { Ok(Output::none()) }
    };
    let work = builder.run(handler, stop.clone().cancelled_owned());
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build().unwrap();
    Running { stop, task: tokio::task::spawn_blocking(move || runtime.block_on(within(work))) }
}

#[tokio::test]
async fn jobs_that_were_leased_ahead_begin_in_their_order() {
    let mut node = Node::start().await;
    let (begins, mut begun) = mpsc::unbounded_channel();
    let builder = Worker::builder(&client(&[&node]), ["q"]).concurrency(1).prefetch(499);
    let running = start_apart(4, builder, move |job| begins.send(job.id().to_owned()).unwrap());
    let mut stream = node.work_stream().await;
    stream.hello().await;
    let jobs: Vec<_> = (1..=500).map(|number| job(number, 30_000)).collect();
    jobs.chunks(250).for_each(|delivery| stream.push(delivery.to_vec()));
    for job in jobs {
        assert_eq!(within(begun.recv()).await, Some(job.id));
    }
    running.stop.cancel();
    see_off(stream).await;
    assert_eq!(running.summary().await.acked, 500);
}

#[tokio::test]
async fn handlers_that_block_hold_up_neither_free_threads_nor_the_acks_of_others() {
    let mut node = Node::start().await;
    let ((begins, mut begun), (open, gate)) = (mpsc::unbounded_channel(), std::sync::mpsc::channel());
    let gate = Mutex::new(gate);
    let running = start_apart(4, Worker::builder(&client(&[&node]), ["q"]), move |_| {
        begins.send(()).unwrap();
        gate.lock().recv().unwrap()
    });
    let mut stream = node.work_stream().await;
    stream.hello().await;
    // Of the last delivery, one job finds a thread.
    for (numbers, beginning) in [(1..=1, 1), (2..=3, 2), (4..=6, 1)] {
        stream.push(numbers.map(|number| job(number, 30_000)).collect());
        for _ in 0..beginning {
            within(begun.recv()).await;
        }
    }
    for _ in 1..=6 {
        open.send(()).unwrap();
        let batch = stream.acks().await;
        stream.results(batch.sequence, &[""]);
    }
    running.stop.cancel();
    see_off(stream).await;
    assert_eq!(running.summary().await.acked, 6);
}

#[tokio::test]
async fn a_handler_that_ignores_its_cancel_is_dropped_with_the_worker_or_after_the_grace() {
    for is_dropped in [true, false] {
        let mut node = Node::start().await;
        let (begins, mut begun) = mpsc::unbounded_channel();
        let running = start(Worker::builder(&client(&[&node]), ["q"]).grace(Duration::ZERO), move |_| {
            let (alive, gone) = oneshot::channel::<()>();
            begins.send(gone).unwrap();
            async move {
                let _alive = alive;
                std::future::pending().await
            }
        });
        let mut stream = node.work_stream().await;
        stream.hello().await;
        stream.push(vec![job(1, 30_000)]);
        let gone = within(begun.recv()).await.unwrap();
        if is_dropped {
            running.task.abort();
        } else {
            running.stop.cancel();
            see_off(stream).await;
            assert_eq!(running.summary().await.nacked, 1);
        }
        assert!(within(gone).await.is_err());
    }
}

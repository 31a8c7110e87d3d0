//! The test kit's mode that replays runs.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bravo_client::testing::TestCluster;
use bravo_client::{Failure, RunContext, RunError, Worker};
use futures_util::future::{try_join, try_join_all};

use crate::fake::within;

/// The result of a run that is replayed. It may have the queue `double` help.
async fn replayed<R>(function: fn(RunContext) -> R) -> Result<u32, RunError>
where
    R: Future<Output = Result<u32, Failure>> + Send + 'static,
{
    let cluster = TestCluster::start().await.unwrap();
    let double = |_: RunContext, number: u32| async move { Ok(2 * number) };
    let worker = Worker::tasks(cluster.client()).task("run", move |run, (): ()| function(run));
    cluster.work_with_replays(worker.task("double", double));
    within(cluster.client().start("run", &()).await.unwrap().result()).await
}

fn next(count: &AtomicU32) -> u32 {
    count.fetch_add(1, Ordering::Relaxed) + 1
}

fn why(result: Result<u32, RunError>) -> String {
    let Err(RunError::Dead(why)) = result else { panic!("{result:?}") };
    why
}

#[tokio::test]
async fn a_run_that_takes_the_same_way_does_each_step_once() {
    static DONE: AtomicU32 = AtomicU32::new(0);
    let result = replayed(|run| async move {
        let step = |name, pause_ms| {
            run.step(name, &(), move || async move {
                next(&DONE);
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                Ok(1)
            })
        };
        let (quick, slow) = try_join(step("quick", 0), step("slow", 50)).await?;
        let outer = run.step("outer", &(), || step("inner", 0)).await?;
        let once = run.step("once", &(), || step("inner", 0)).once().await?;
        run.sleep(Duration::from_hours(24)).await?;
        let doubled = try_join_all((1..=2).map(|number| run.run_on::<u32>("double", &number))).await?;
        Ok(quick + slow + outer + once + doubled.iter().sum::<u32>() + step("last", 0).await?)
    });
    assert_eq!(result.await, Ok(11));
    assert_eq!(DONE.load(Ordering::Relaxed), 5);
}

#[tokio::test]
async fn a_step_whose_arguments_differ_each_time_is_named() {
    static CLOCK: AtomicU32 = AtomicU32::new(0);
    let result =
        replayed(|run| async move { run.step("llm", &format!("plan {}", next(&CLOCK)), || async { Ok(1) }).await });
    let why = why(result.await);
    assert!(why.contains(r#"did not reach llm("plan 1") again, but llm("plan 2")"#), "{why}");
}

#[tokio::test]
async fn a_step_that_is_left_out_is_named() {
    static BEGUN: AtomicU32 = AtomicU32::new(0);
    let result = replayed(|run| async move {
        if next(&BEGUN) == 1 { run.step("first", &1, || async { Ok(1) }).await } else { Ok(2) }
    });
    let why = why(result.await);
    assert!(why.contains("did not reach first(1) again."), "{why}");
}

#[tokio::test]
async fn a_child_whose_arguments_differ_each_time_is_named() {
    static CLOCK: AtomicU32 = AtomicU32::new(0);
    let result = replayed(|run| async move {
        let doubled = run.run_on("double", &next(&CLOCK)).await?;
        // The child may end before the run leaves its worker. This wait makes sure of a replay.
        run.sleep(Duration::from_hours(1)).await.map(|()| doubled)
    });
    let why = why(result.await);
    assert!(why.contains("did not reach double(1) on a worker again, but double(2) on a worker"), "{why}");
}

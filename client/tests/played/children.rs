//! Workflows as children of runs, and children that a retry makes anew, on a cluster in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bravo_client::proto::journal_entry::What;
use bravo_client::testing::TestCluster;
use bravo_client::{Failure, NewWorkflow, RunContext, RunError, Worker};
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use crate::fake::within;

async fn repeat(_: RunContext, count: usize) -> Result<String, Failure> {
    if count == 0 { Err(Failure::new("nothing").dead()) } else { Ok("x".repeat(count)) }
}

#[tokio::test]
async fn a_run_gets_the_results_of_a_workflow_of_any_size_or_its_failure() {
    let cluster = TestCluster::start().await.unwrap();
    let pause = json!({ "id": "pause", "timer_ms": 86_400_000 });
    cluster.template(
        "repeat",
        &json!([pause, { "id": "text", "queue": "repeat", "input": "{{ input }}", "depends_on": ["pause"] }]),
    );
    let parent = |run: RunContext, count: usize| async move {
        let results: Value = run.run_workflow(NewWorkflow::template("repeat").input(&count)?).await?;
        Ok(results["text"].as_str().map(str::len))
    };
    cluster.work_with_replays(Worker::tasks(cluster.client()).task("parent", parent).task("repeat", repeat));
    let result = async |count: usize| within(cluster.client().start("parent", &count).await.unwrap().result()).await;
    assert_eq!(result(3).await, Ok(3));
    assert_eq!(result(1_500_000).await, Ok(1_500_000));
    let failed: Result<usize, _> = result(0).await;
    assert!(matches!(&failed, Err(RunError::Dead(why)) if why.contains("nothing")), "{failed:?}");
}

#[tokio::test]
async fn a_started_workflow_is_found_again_by_a_replay() {
    let cluster = TestCluster::start().await.unwrap();
    let parent = |run: RunContext, (): ()| async move {
        let tasks = json!([{ "id": "text", "queue": "repeat", "payload": 2 }]);
        let child = run.spawn_workflow(NewWorkflow::tasks("two", &tasks)?).await?;
        let first = run.step("id", &(), || async { Ok(child.id().to_owned()) }).await?;
        run.sleep(Duration::from_hours(1)).await?;
        Ok((first == child.id(), child.result::<BTreeMap<String, String>>().await?))
    };
    cluster.work(Worker::tasks(cluster.client()).task("parent", parent).task("repeat", repeat));
    let run = cluster.client().start("parent", &()).await.unwrap();
    assert_eq!(within(run.result()).await, Ok(json!([true, { "text": "xx" }])));
}

#[tokio::test]
async fn a_retry_from_the_end_of_a_child_starts_it_again_although_the_journal_has_its_id() {
    static IS_MENDED: AtomicBool = AtomicBool::new(false);
    let cluster = TestCluster::start().await.unwrap();
    let child = |run: RunContext, number: u32| async move {
        // The ids are in the journal before any child ends.
        run.sleep(Duration::from_hours(1)).await?;
        if number == 7 && !IS_MENDED.load(Ordering::Relaxed) { Err(Failure::new("seven").dead()) } else { Ok(number) }
    };
    let parent = |run: RunContext, (): ()| async move {
        let children = (0..25).map(|number| run.run_on::<u32>("child", &number));
        let workflow = NewWorkflow::tasks("one", &json!([{ "id": "it", "queue": "child", "payload": 7 }]))?;
        let (_, numbers) = tokio::try_join!(run.run_workflow::<Value>(workflow), try_join_all(children))?;
        Ok(numbers.iter().sum::<u32>())
    };
    cluster.work(Worker::tasks(cluster.client()).task("parent", parent).task("child", child));
    let run = cluster.client().start("parent", &()).await.unwrap();
    assert!(matches!(within(run.result::<u32>()).await, Err(RunError::Dead(_))));
    cluster.pass(Duration::from_hours(2)).await;
    IS_MENDED.store(true, Ordering::Relaxed);
    let entries = cluster.client().journal(run.id(), 0).await.unwrap().entries;
    let failed = entries.iter().find(|entry| matches!(entry.what, Some(What::Error(_)))).unwrap();
    run.retry_from(&failed.key).await.unwrap();
    assert_eq!(within(run.result::<u32>()).await, Ok(300));
}

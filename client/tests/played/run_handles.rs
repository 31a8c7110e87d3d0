//! What callers do with a run, on a cluster in memory: watch it, retry it, give and get large values.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bravo_client::testing::TestCluster;
use bravo_client::{Emitted, Error, Failure, NewJob, RunContext, RunError, Worker};
use serde_json::{Value, json};

use crate::fake::within;

#[tokio::test]
async fn a_watcher_gets_what_a_run_emits_and_time_stands_still_between_its_reads() {
    let cluster = TestCluster::start().await.unwrap();
    let write = |run: RunContext, (): ()| async move {
        run.step("draft", &(), || run.emit("tea")).await?;
        let answer = run.ask::<bool>("publish").timeout(Duration::from_hours(1)).await?;
        run.sleep(Duration::from_hours(24)).await?;
        run.emit(&answer).await
    };
    cluster.work(Worker::tasks(cluster.client()).task("write", write));
    let run = cluster.client().start("write", &()).await.unwrap();
    let mut stream = run.stream();
    let mut next = async || within(stream.next()).await.unwrap();
    assert_eq!(next().await, Some(Emitted::Reset { step: "draft".into() }));
    assert_eq!(next().await, Some(Emitted::Data { step: "draft".into(), data: json!("tea") }));
    tokio::time::sleep(Duration::from_millis(100)).await;
    run.answer("publish", &true).await.unwrap();
    assert_eq!(next().await, Some(Emitted::Reset { step: "write".into() }));
    assert_eq!(next().await, Some(Emitted::Data { step: "write".into(), data: json!(true) }));
    assert_eq!((next().await, next().await), (None, None));
}

#[tokio::test]
async fn many_events_arrive_in_order_and_one_that_is_too_large_fails_its_step() {
    let cluster = TestCluster::start().await.unwrap();
    let count = |run: RunContext, (): ()| async move {
        for number in 0..2_500 {
            run.emit(&number).await?;
        }
        run.emit(&"x".repeat(300_000)).await
    };
    cluster.work(Worker::tasks(cluster.client()).task("count", count));
    let run = cluster.client().start("count", &()).await.unwrap();
    let ended = within(run.result::<()>()).await;
    assert!(matches!(&ended, Err(RunError::Dead(why)) if why.contains("300002 bytes")), "{ended:?}");
    let told = cluster.told(&run).into_iter().filter_map(|event| event["data"].as_u64());
    assert!(told.eq(0..2_500));
}

#[tokio::test]
async fn a_retry_keeps_finished_steps_but_for_those_from_a_key_on() {
    static DONE: AtomicU32 = AtomicU32::new(0);
    let cluster = TestCluster::start().await.unwrap();
    let failing = |run: RunContext, (): ()| async move {
        let step = |name| run.step(name, &(), || async { Ok(DONE.fetch_add(1, Ordering::Relaxed)) });
        let done = [step("a").await?, step("b").await?, step("c").await?];
        Err::<(), _>(Failure::new(format!("{done:?}")).dead())
    };
    cluster.work(Worker::tasks(cluster.client()).task("failing", failing));
    let run = cluster.client().start("failing", &()).await.unwrap();
    let dead = |why: &str| Err::<(), _>(RunError::Dead(why.into()));
    assert_eq!(within(run.result()).await, dead("[0, 1, 2]"));
    run.retry().await.unwrap();
    assert_eq!(within(run.result()).await, dead("[0, 1, 2]"));
    run.retry_from("b").await.unwrap();
    assert_eq!(within(run.result()).await, dead("[0, 3, 4]"));
}

#[tokio::test]
async fn large_arguments_and_results_are_artifacts_as_other_languages_name_them() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    let double = |_: RunContext, text: String| async move { Ok(text.repeat(2)) };
    let parent = |run: RunContext, text: String| async move { run.run_on::<String>("double", &text).await };
    cluster.work(Worker::tasks(client).task("double", double).task("parent", parent));
    let large = "é".repeat(600_000);
    let run = client.start("parent", &large).await.unwrap();
    assert!(within(run.result::<String>()).await.unwrap() == large.repeat(2));
    let result: Value = serde_json::from_slice(&client.job(run.id()).await.unwrap().result.unwrap().data).unwrap();
    assert_eq!(result, json!({ "$artifact": { "path": format!("runs/{}/result", run.id()), "version": 1 } }));

    client.put_artifact("shop", "arguments/1", r#"["tea"]"#, None).await.unwrap();
    let named = NewJob::new("double").json(&json!({ "$artifact": { "path": "arguments/1", "version": 1 } })).unwrap();
    let run = client.start_job(named.project("shop")).await.unwrap();
    assert_eq!(within(run.result::<String>()).await.unwrap(), "teatea");
}

#[tokio::test]
async fn a_task_is_registered_only_with_the_schema_of_an_object() {
    let cluster = TestCluster::start().await.unwrap();
    let refused = cluster.client().register("greet", "Greets", &json!({ "type": "string" })).await;
    assert!(matches!(refused, Err(Error::Invalid(_))), "{refused:?}");
}

#[tokio::test]
async fn an_attempt_that_emits_nothing_resets_what_the_one_before_it_emitted() {
    static TRIES: AtomicU32 = AtomicU32::new(0);
    let cluster = TestCluster::start().await.unwrap();
    let write = |run: RunContext, (): ()| async move {
        let draft = || async {
            if TRIES.fetch_add(1, Ordering::Relaxed) > 0 {
                return Ok(());
            }
            run.emit("te").await?;
            Err(Failure::new("cut off").retry_in(Duration::ZERO))
        };
        run.step("draft", &(), draft).retries(1).await
    };
    cluster.work(Worker::tasks(cluster.client()).task("write", write));
    let run = cluster.client().start("write", &()).await.unwrap();
    within(run.result::<()>()).await.unwrap();
    let resets: Vec<bool> = cluster.told(&run).iter().map(|event| event["reset"] == true).collect();
    assert_eq!(resets, [true, false, true]);
}

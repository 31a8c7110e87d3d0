//! `bravo run` and `bravo question` on a cluster in memory.

use std::time::Duration;

use crate::cli::{bravo, finish};
use bravo_client::testing::TestCluster;
use bravo_client::{Failure, RunContext, Worker};

async fn report(run: RunContext, topic: String) -> Result<String, Failure> {
    let plan = run.step("plan", &topic, || async { Ok(format!("plan {topic}")) }).await?;
    let outer = || async { run.step("inner", &(), || async { Ok(1) }).await };
    run.step("outer", &(), outer).await?;
    let data = serde_json::json!({ "plan": plan });
    match run.ask("publish").title("Publish?").data(&data).timeout(Duration::from_hours(24)).await? {
        Some(true) => Ok(plan),
        other => Err(Failure::new(format!("the answer is {other:?}")).dead()),
    }
}

/// What a command prints, if it succeeds.
async fn said(cluster: &TestCluster, line: &str) -> Result<String, String> {
    let words: Vec<&str> = line.split(' ').collect();
    let (code, stdout, stderr) = finish(bravo(cluster.url(), &words)).await;
    if code == 0 { Ok(stdout) } else { Err(format!("{code} {stdout}{stderr}")) }
}

#[tokio::test]
async fn a_run_is_started_looked_at_answered_and_retried_by_commands() {
    let cluster = TestCluster::start().await.unwrap();
    cluster.work(Worker::tasks(cluster.client()).task("report", report));
    let id = said(&cluster, "run start report --arg tea").await.unwrap().trim().to_owned();
    cluster.pass(Duration::from_secs(1)).await;

    let waiting = said(&cluster, "run list --queue report").await.unwrap();
    assert!(waiting.contains(&id) && waiting.contains(r#"the answer to "publish""#), "{waiting}");
    let asked = said(&cluster, "question list").await.unwrap();
    assert!(asked.contains("Publish?") && asked.contains(r#"{"plan":"plan tea"}"#), "{asked}");
    let shown = said(&cluster, &format!("run show {id}")).await.unwrap();
    let keys: Vec<&str> = shown.lines().filter(|line| line.contains(" ms ")).collect();
    assert!(keys[0].contains("  plan:") && keys[1].contains("  outer ") && keys[2].contains("    inner "), "{shown}");

    let answered = said(&cluster, &format!("run answer {id} publish false")).await.unwrap();
    assert!(answered.starts_with(&id), "{answered}");
    let followed = said(&cluster, &format!("run follow {id}")).await.unwrap_err();
    assert!(followed.starts_with("1 ") && followed.contains("is dead: the answer is Some(false)"), "{followed}");
    said(&cluster, &format!("run retry {id} --from ask:publish")).await.unwrap();
    cluster.pass(Duration::from_secs(1)).await;
    said(&cluster, &format!("run answer {id} publish true")).await.unwrap();
    let followed = said(&cluster, &format!("run follow {id}")).await.unwrap();
    assert!(followed.contains("ask:publish  true"), "{followed}");

    let other = said(&cluster, r#"run start report --args ["rice"]"#).await.unwrap().trim().to_owned();
    cluster.pass(Duration::from_secs(1)).await;
    assert_eq!(said(&cluster, &format!("run cancel {other}")).await.unwrap(), format!("{other} cancelled\n"));
}

#[tokio::test]
async fn a_run_key_names_its_run_also_after_the_end() {
    let cluster = TestCluster::start().await.unwrap();
    let start = async |key: &str| said(&cluster, &format!("run start report --run-key {key}")).await.unwrap();
    let first = start("a").await;
    said(&cluster, &format!("run cancel {}", first.trim())).await.unwrap();
    assert_eq!(start("a").await, first);
    assert_ne!(start("b").await, first);
}

#[tokio::test]
async fn what_a_run_emits_is_followed_to_its_end() {
    let cluster = TestCluster::start().await.unwrap();
    let write = |run: RunContext, (): ()| async move {
        run.step("draft", &(), || run.emit("tea")).await?;
        Err::<(), _>(Failure::new("no").dead())
    };
    cluster.work(Worker::tasks(cluster.client()).task("write", write));
    let id = cluster.client().start("write", &()).await.unwrap().id().to_owned();
    let followed = said(&cluster, &format!("run follow {id} --stream")).await.unwrap_err();
    assert_eq!(followed, format!("1 draft  begins\ndraft  \"tea\"\nbravo: run {id} is dead: no\n"));
}

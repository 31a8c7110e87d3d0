//! Values above what a job, a signal or a workflow has room for, at a cluster in memory.

use bravo_client::testing::TestCluster;
use bravo_client::{Client, Code, Failure, JobContext, NewJob, NewWorkflow, Output, RunContext, Worker, proto};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio_util::task::AbortOnDropHandle;

use crate::cli::{bravo, finish, signal};
use crate::fake::within;

fn large() -> String {
    "é".repeat(600_000)
}

/// A worker of the queue `plain`.
fn plain(cluster: &TestCluster, handler: fn(&JobContext) -> Result<Output, Failure>) -> impl Drop + use<> {
    let worker = Worker::builder(cluster.client(), ["plain"]);
    let work = worker.run(move |job| std::future::ready(handler(&job)), std::future::pending());
    AbortOnDropHandle::new(tokio::spawn(work))
}

async fn stored(client: &Client, id: &str) -> Value {
    serde_json::from_slice(&client.job(id).await.unwrap().payload.unwrap().data).unwrap()
}

#[tokio::test]
async fn plain_jobs_take_and_give_json_and_bytes_of_any_size() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    let _worker = plain(&cluster, |job| match job.is_json() {
        true => Ok(Output::json(&job.json::<String>()?.repeat(2))?),
        false => Ok(Output::bytes(job.payload().repeat(2))),
    });
    let jobs = vec![NewJob::new("plain").json(&large()).unwrap(), NewJob::new("plain").bytes(vec![0xff; 9 << 20])];
    let enqueued = client.enqueue(jobs, None).await.unwrap();
    let result =
        async |place: usize| within(client.wait_job(enqueued[place].id.as_str())).await.unwrap().result.unwrap();
    assert!(result(0).await == proto::Payload { data: json!(large().repeat(2)).to_string().into(), json: true });
    assert!(result(1).await == proto::Payload { data: vec![0xff; 18 << 20].into(), json: false });
    let job = client.whole_job(client.job(enqueued[1].id.as_str()).await.unwrap()).await.unwrap();
    assert_eq!(job.payload.unwrap().data.len(), 9 << 20);
    assert_eq!(stored(client, &job.id).await["$artifact"]["bytes"], true);
}

#[tokio::test]
async fn a_handle_gives_a_result_in_bytes_whether_it_is_small_or_large() {
    let cluster = TestCluster::start().await.unwrap();
    let _worker = plain(&cluster, |job| Ok(Output::bytes(vec![0xff; job.json::<usize>()?])));
    for bytes in [3, 2 << 20] {
        let run = cluster.client().start("plain", &bytes).await.unwrap();
        assert!(within(run.result::<Vec<u8>>()).await.unwrap() == vec![0xff; bytes], "{bytes} bytes");
    }
}

#[tokio::test]
async fn a_producer_and_lines_take_payloads_above_the_size_of_a_batch() {
    let cluster = TestCluster::start().await.unwrap();
    let (client, text) = (cluster.client(), "x".repeat(4_300_000));
    let (producer, job) = (client.producer(), NewJob::new("q").json(&text).unwrap());
    within(producer.enqueue(job.clone())).await.unwrap();
    within(producer.enqueue_many(vec![job])).await.unwrap();
    let mut lines = bravo(cluster.url(), &["job", "enqueue", "--queue", "q", "--lines"]);
    lines.stdin.take().unwrap().write_all(text.as_bytes()).await.unwrap();
    assert_eq!(finish(lines).await.0, 0);
    let jobs = client.jobs(proto::ListJobsRequest::default()).await.unwrap().jobs;
    assert_eq!(jobs.len(), 3);
    for job in jobs {
        let job = client.whole_job(client.job(&job.id).await.unwrap()).await.unwrap();
        assert!(job.payload.unwrap().data == json!(text).to_string());
    }
}

#[tokio::test]
async fn a_repetition_under_its_key_sends_the_same_name_and_what_is_no_json_is_refused() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    // A cluster in memory keeps no keys, so each call makes a job that shows what was sent.
    let sent = async |text: String, key: &str| {
        let jobs = client.enqueue(vec![NewJob::new("q").json(&text).unwrap()], Some(key.into())).await.unwrap();
        stored(client, jobs[0].id.as_str()).await
    };
    let first = sent(large(), "key").await;
    assert_ne!(sent(large() + "!", "key").await, first);
    assert_ne!(sent(large(), "other").await, first);
    assert_eq!(sent(large(), "key").await, first);
    let refused = client.enqueue(vec![NewJob::new("q").json_text(large())], None).await.unwrap_err();
    assert_eq!(refused.code(), Some(Code::InvalidArgument));
}

#[tokio::test]
async fn a_large_signal_reaches_its_run_and_a_name_of_something_else_stays_one() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    let listen = |run: RunContext, (): ()| async move { Ok([run.ask::<Value>("a").await?, run.ask("b").await?]) };
    cluster.work(Worker::tasks(client).task("listen", listen));
    client.put_artifact("default", "runs/secret", "1", None).await.unwrap();
    let (text, other) = (json!("x".repeat(300_000)), json!({ "$artifact": { "path": "runs/secret", "version": 1 } }));
    let run = client.start("listen", &()).await.unwrap();
    run.answer("a", &text).await.unwrap();
    run.answer("b", &other).await.unwrap();
    assert!(within(run.result::<[Value; 2]>()).await.unwrap() == [text, other]);
}

#[tokio::test]
async fn expressions_read_the_small_members_of_large_values_and_hand_on_the_others() {
    let cluster = TestCluster::start().await.unwrap();
    let client = cluster.client();
    let _worker = plain(&cluster, |job| Ok(Output::json(&json!({ "ok": true, "got": job.json::<Value>()? }))?));
    let parent = |run: RunContext, (): ()| async move {
        let tasks = json!([
            { "id": "a", "queue": "plain", "when": "input.go", "input": ["{{ input.text }}"] },
            { "id": "b", "queue": "count", "depends_on": ["a"], "when": "tasks.a.result.ok",
              "input": { "texts": "{{ tasks.a.result.got }}" } },
        ]);
        let workflow = NewWorkflow::tasks("large", &tasks)?.input(&json!({ "go": true, "text": large() }))?;
        run.run_workflow::<Value>(workflow).await
    };
    let count = |_: RunContext, input: Value| async move { Ok(input["texts"][0].as_str().map(str::len)) };
    cluster.work(Worker::tasks(client).task("parent", parent).task("count", count));
    let run = client.start("parent", &()).await.unwrap();
    within(client.wait_job(run.id())).await.unwrap();
    let results: Value = run.result().await.unwrap();
    assert!(results == json!({ "a": { "ok": true, "got": [large()] }, "b": 1_200_000 }));
}

#[tokio::test]
async fn the_command_line_takes_works_on_and_shows_large_values() {
    let cluster = TestCluster::start().await.unwrap();
    let worker = bravo(cluster.url(), &["worker", "--queue", "q", "--exec", "tr a b"]);
    let mut enqueue =
        bravo(cluster.url(), &["job", "enqueue", "--queue", "q", "--file", "-", "--wait", "--output", "json"]);
    let text = |letter: &str| json!(letter.repeat(1_100_000));
    enqueue.stdin.take().unwrap().write_all(text("a").to_string().as_bytes()).await.unwrap();
    let (code, shown, stderr) = finish(enqueue).await;
    assert_eq!(code, 0, "{stderr}");
    let job: Value = serde_json::from_str(&shown).unwrap();
    assert!((&job["payload"], &job["result"]) == (&text("a"), &text("b")));
    let (_, again, _) =
        finish(bravo(cluster.url(), &["job", "get", job["id"].as_str().unwrap(), "--output", "json"])).await;
    assert!(again == shown);
    signal(&worker);
    assert_eq!(finish(worker).await.0, 0);
}

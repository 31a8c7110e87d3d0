//! The Rust library at three real nodes: the scripts of `tests/runs`, and what its cluster in memory cannot show.

#![allow(clippy::unwrap_used, reason = "a test's helpers may panic")]

#[path = "../../client/tests/played/player.rs"]
mod player;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bravo_client::{Client, Code, Emitted, Failure, NewJob, NewWorkflow, RunContext, Worker, WorkerBuilder};
use bravo_tests::process::{Options, Procs, beside};
use serde::Deserialize;
use serde_json::{Value, json};

/// Longer than any machine takes, however busy it is.
const PATIENCE: Duration = Duration::from_secs(120);

async fn cluster() -> (Procs, Client) {
    let procs = Procs::start(Options::default()).await.unwrap();
    let urls = procs.addresses().into_iter().map(|address| format!("http://{address}"));
    let client = urls.fold(Client::builder(), |builder, url| builder.server(url)).build().unwrap();
    (procs, client)
}

/// Has a worker do its tasks until a test is over.
async fn working(worker: WorkerBuilder, test: impl Future<Output = ()>) {
    tokio::select! {
        ended = worker.work(std::future::pending()) => panic!("the worker has ended: {ended:?}"),
        ended = tokio::time::timeout(PATIENCE, test) => ended.expect("the test ends in time"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_real_cluster_answers_as_the_scripts_say() {
    let (_procs, client) = cluster().await;
    player::play_all(&client, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arguments_and_results_of_any_size_go_through_runs_steps_and_children() {
    let (_procs, client) = cluster().await;
    let double =
        |run: RunContext, text: String| async move { run.step("double", &text, || async { Ok(text.repeat(2)) }).await };
    let parent = |run: RunContext, text: String| async move { run.run_on::<String>("double", &text).await };
    working(Worker::tasks(&client).task("double", double).task("parent", parent), async {
        // The first result is too large for a step's entry, and not for a job. The second argument is too large for both.
        for text in ["é".repeat(200_000), "é".repeat(600_000)] {
            let result: String = client.start("parent", &text).await.unwrap().result().await.unwrap();
            assert!(result == text.repeat(2), "{} bytes", result.len());
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_goes_on_at_another_node_when_its_own_is_killed() {
    static COUNTED: AtomicU64 = AtomicU64::new(0);
    async fn count(run: RunContext, (): ()) -> Result<(), Failure> {
        loop {
            run.emit(&COUNTED.fetch_add(1, Ordering::Relaxed)).await?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    let (mut procs, client) = cluster().await;
    working(Worker::tasks(&client).task("count", count), async {
        let run = client.start("count", &()).await.unwrap();
        let urls = procs.addresses().into_iter().take(2).map(|address| format!("http://{address}"));
        let watcher = urls.fold(Client::builder().discover(false), |builder, url| builder.server(url));
        let (mut stream, mut last) = (watcher.build().unwrap().run(run.id()).stream(), None);
        // The watcher reads from one of these two.
        for killed in [None, Some(0), Some(1)] {
            if let Some(index) = killed {
                procs.start_all().unwrap();
                procs.ready(PATIENCE).await.unwrap();
                procs.nodes[index].kill().unwrap();
            }
            let later = COUNTED.load(Ordering::Relaxed);
            while last <= Some(later) {
                let Emitted::Data { step, data } = stream.next().await.unwrap().unwrap() else {
                    // After a change of leaders, or of the lease, it may go on anywhere.
                    last = None;
                    continue;
                };
                assert!(step == "count" && last.is_none_or(|last| data == last + 1), "{step}: {data} after {last:?}");
                last = data.as_u64();
            }
        }
        run.cancel().await.unwrap();
        while stream.next().await.unwrap().is_some() {}
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_question_is_asked_and_answered_while_steps_follow_each_other() {
    async fn busy(run: RunContext, (): ()) -> Result<Option<u32>, Failure> {
        let mut answer = run.ask("stop");
        let work = || async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            Ok(())
        };
        loop {
            tokio::select! {
                done = run.step("work", &(), work) => done?,
                answer = &mut answer => return answer,
            }
        }
    }
    let (_procs, client) = cluster().await;
    working(Worker::tasks(&client).task("busy", busy), async {
        let run = client.start("busy", &()).await.unwrap();
        while run.answer_link("stop", None).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        run.answer("stop", &7).await.unwrap();
        assert_eq!(run.result::<u32>().await.unwrap(), 7);
    })
    .await;
}

#[derive(Deserialize)]
struct Person {
    name: String,
}

async fn greet(_: RunContext, person: Person) -> Result<String, Failure> {
    Ok(format!("hello {}", person.name))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_registered_task_is_a_template_that_a_run_starts_with_what_its_schema_allows() {
    let (_procs, client) = cluster().await;
    let parent = |run: RunContext, input: Value| async move {
        run.run_workflow::<Value>(NewWorkflow::template("greet").input(&input)?).await
    };
    working(Worker::tasks(&client).task("greet", greet).task("parent", parent), async {
        let schema = json!({ "type": "object", "properties": { "name": { "type": "string" } }, "required": ["name"] });
        for _ in 0..2 {
            client.register("greet", "Greets somebody", &schema).await.unwrap();
        }
        assert_eq!(client.template("greet", None).await.unwrap().version, 1);
        let refused = client.start_workflow(NewWorkflow::template("greet").into()).await.unwrap_err();
        assert_eq!(refused.code(), Some(Code::InvalidArgument));
        let job = NewJob::new("parent").json(&json!({ "name": "Ann" })).unwrap().run_key("ann");
        let run = client.start_job(job.clone()).await.unwrap();
        assert_eq!(run.result::<Value>().await.unwrap(), json!({ "greet": "hello Ann" }));
        assert_eq!(client.start_job(job).await.unwrap().id(), run.id(), "its key holds after its end");
    })
    .await;
}

/// What `bravo` prints.
async fn bravo(procs: &Procs, arguments: &[&str]) -> String {
    let mut command = tokio::process::Command::new(beside("bravo").unwrap());
    let server = format!("http://{}", procs.nodes[0].public);
    let output = command.args(arguments).args(["--server", &server]).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().strip_prefix(&server).unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_lead_to_the_question_and_the_stream_of_a_run() {
    let (procs, client) = cluster().await;
    let asking = |run: RunContext, (): ()| async move { run.ask::<bool>("publish").title("Publish the tea?").await };
    working(Worker::tasks(&client).task("asking", asking), async {
        let run = client.start("asking", &()).await.unwrap();
        assert_eq!(run.answer_link("other", None).await.unwrap_err().code(), Some(Code::NotFound));
        while run.answer_link("publish", None).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let short = run.answer_link("publish", Some(Duration::from_hours(1))).await.unwrap();
        assert!(short.expires_at.is_some());
        // A busy machine may keep a node from answering in time.
        let read = async |path: &str| loop {
            if let Ok(text) = procs.rest.text(procs.nodes[1].public, path).await {
                break text;
            }
        };
        for link in [short.url, bravo(&procs, &["question", "link", run.id(), "publish"]).await] {
            let page = read(&link).await;
            assert!(page.contains("Publish the tea?"), "{page}");
        }
        run.answer("publish", &true).await.unwrap();
        assert!(run.result::<bool>().await.unwrap());
        for link in [run.stream_link(None).await.unwrap().url, bravo(&procs, &["run", "link", run.id()]).await] {
            let events = read(&link).await;
            assert!(events.contains("succeeded"), "{events}");
        }
    })
    .await;
}

//! The program `bravo` against a played node: exit codes, lines, workflows, events.

mod exec;

use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use crate::fake::{Node, WorkEnd, job, within};
use bravo_api::problem::status_of;
use bravo_api::proto;
use bravo_api::proto::work_request::Message as Request;
use bravo_api::proto::work_response::Message as Response;
use bravo_client::{Code, Refusal};
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

pub(crate) fn bravo(server: &str, arguments: &[&str]) -> Child {
    Command::new(env!("CARGO_BIN_EXE_bravo"))
        .args(arguments)
        .env("BRAVO_SERVER", server)
        .env("BRAVO_API_KEY", "secret")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

pub(crate) async fn finish(child: Child) -> (i32, String, String) {
    let Output { status, stdout, stderr } = within(child.wait_with_output()).await.unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (status.code().unwrap(), text(stdout), text(stderr))
}

pub(crate) async fn worker(node: &mut Node, arguments: &[&str]) -> (Child, WorkEnd) {
    let child = bravo(&node.url, &[&["worker", "--queue", "q", "--worker-id", "w"], arguments].concat());
    let mut stream = node.work_stream().await;
    stream.hello().await;
    (child, stream)
}

pub(crate) fn signal(child: &Child) {
    send(child, Signal::TERM);
}

fn send(child: &Child, signal: Signal) {
    let pid = rustix::process::Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
    rustix::process::kill_process(pid, signal).unwrap();
}

#[tokio::test]
async fn digests_succeed_only_if_each_group_has_some_and_they_are_equal() {
    let node = Node::start().await;
    let group = |digests: &str| {
        let replica = |(node, digest): (u64, char)| proto::ReplicaDigest { node, digest: digest.into() };
        proto::PartitionDigest { replicas: (1..).zip(digests.chars()).map(replica).collect(), ..Default::default() }
    };
    // As earlier versions, this node has no call for a full digest.
    let full = [("bb", Some("--full"), 0), ("bc", Some("--full"), 1)];
    let plain = [("bb", None, 0), ("bc", None, 1), ("", None, 3), ("", Some("--at=7"), 0)];
    for (second, more, code) in plain.into_iter().chain(full) {
        *node.shared.digests.lock() = vec![group("aaa"), group(second)];
        let arguments: Vec<_> = ["cluster", "digest"].into_iter().chain(more).collect();
        assert_eq!(finish(bravo(&node.url, &arguments)).await.0, code, "{second:?} {more:?}");
    }
}

#[tokio::test]
async fn exit_codes_tell_what_happened() {
    let node = Node::start().await;
    let (code, stdout, _) = finish(bravo(&node.url, &["job", "get", "j0-1", "--output", "json"])).await;
    assert_eq!(code, 0);
    let shown: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((&shown["id"], &shown["metadata"]), (&"j0-1".into(), &serde_json::json!({})));
    *node.shared.refusals.lock() = vec![status_of(Refusal::new(Code::NotFound, "no such job"))];
    let (code, _, stderr) = finish(bravo(&node.url, &["job", "get", "j0-1"])).await;
    assert_eq!((code, stderr.as_str()), (1, "bravo: not_found: no such job\n"));
    let (code, ..) = finish(bravo(&node.url, &["job", "enqueue", "--queue", "q", "--payload", "{"])).await;
    assert_eq!(code, 2);
    let start = Instant::now();
    let (code, _, stderr) = finish(bravo("http://127.0.0.1:1", &["job", "get", "j0-1"])).await;
    assert_eq!(code, 3, "{stderr}");
    assert!(start.elapsed() < Duration::from_secs(6), "{:?}", start.elapsed());
}

#[tokio::test]
async fn who_enqueues_a_job_may_wait_for_its_end() {
    let node = Node::start().await;
    let enqueue = ["job", "enqueue", "--queue", "q", "--wait"];
    *node.shared.states.lock() = vec![proto::JobState::Ready, proto::JobState::Leased];
    let (code, stdout, _) = finish(bravo(&node.url, &enqueue)).await;
    assert!(code == 0 && stdout.contains("state          succeeded\n"), "{stdout}");
    *node.shared.states.lock() = vec![proto::JobState::Dead];
    let (code, _, stderr) = finish(bravo(&node.url, &enqueue)).await;
    assert_eq!((code, stderr.as_str()), (1, "bravo: job j0-1 is dead\n"));
}

#[tokio::test]
async fn templates_are_put_from_files_and_shown_as_they_are() {
    let node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().to_str().unwrap();
    assert_eq!(finish(bravo(&node.url, &["template", "apply", folder])).await.0, 2, "there is no file yet");
    for file in ["b.json", "a.json", "notes.txt"] {
        std::fs::write(dir.path().join(file), "{}").unwrap();
    }
    let (code, stdout, _) = finish(bravo(&node.url, &["template", "apply", folder])).await;
    assert_eq!((code, stdout.as_str()), (0, "NAME  VERSION  CHANGED\na     3        yes\nb     3        yes\n"));
    assert_eq!(*node.shared.templates.lock(), ["a", "b"]);

    *node.shared.refusals.lock() = vec![status_of(Refusal::new(Code::InvalidArgument, "tasks: at least one"))];
    let (code, _, stderr) = finish(bravo(&node.url, &["template", "apply", &format!("{folder}/a.json")])).await;
    assert_eq!((code, stderr.as_str()), (1, "bravo: invalid_argument: a: tasks: at least one\n"));

    let get = ["template", "get", "a", "--version", "2", "--output", "json"];
    let (code, stdout, _) = finish(bravo(&node.url, &get)).await;
    let shown = r#"{"name":"a","version":2,"description":"d","tasks":[ {"id":"a"} ]}"#;
    assert_eq!((code, stdout.trim_end()), (0, shown));
}

#[tokio::test]
async fn a_workflow_is_started_and_watched_to_its_end() {
    let node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("order.json");
    let file = file.to_str().unwrap();
    let start = ["workflow", "start", "--name", "n", "--project", "p", "--tasks", file, "--input", "[1]"];
    assert_eq!(finish(bravo(&node.url, &start)).await.0, 2, "there is no file yet");
    let whole = r#"{"project_id": "other", "deadline_ms": 5, "tasks": [{"id": "a", "queue": "q"}]}"#;
    for text in [whole, r#" [{"id": "a", "queue": "q"}]"#] {
        std::fs::write(file, text).unwrap();
        let (code, stdout, stderr) = finish(bravo(&node.url, &start)).await;
        assert_eq!((code, stdout.as_str()), (0, "id      w0-1\nstatus  running\n"), "{stderr}");
    }
    {
        let started = node.shared.started.lock();
        for one in started.iter() {
            assert_eq!((one.name.as_str(), one.project_id.as_str(), &one.input[..]), ("n", "p", &b"[1]"[..]));
            assert_eq!(one.tasks, r#"[{"id": "a", "queue": "q"}]"#);
            assert!(!one.idempotency_key.is_empty());
        }
        assert_eq!((started[0].deadline_ms, started[1].deadline_ms), (Some(5), None));
    }
    std::fs::write(file, r#"{"task": []}"#).unwrap();
    assert_eq!(finish(bravo(&node.url, &start)).await.0, 2);

    let (code, stdout, _) = finish(bravo(&node.url, &["workflow", "watch", "w0-1"])).await;
    assert_eq!((code, stdout.lines().count()), (0, 3), "{stdout}");
    assert!(stdout.contains("  task.succeeded  a\n"), "{stdout}");
    std::fs::write(file, whole).unwrap();
    let (code, watched, _) = finish(bravo(&node.url, &[&start[..], &["--watch"]].concat())).await;
    assert_eq!((code, watched), (0, format!("id      w0-1\nstatus  running\n{stdout}")));
    let (code, stdout, stderr) = finish(bravo(&node.url, &["workflow", "watch", "w0-2", "--output", "json"])).await;
    assert_eq!((code, stderr.as_str()), (1, "bravo: workflow w0-2 failed: a: boom\n"));
    let last: serde_json::Value = serde_json::from_str(stdout.lines().last().unwrap()).unwrap();
    assert_eq!((&last["event"], &last["id"]), (&"workflow.failed".into(), &3.into()));
    let (_, stdout, _) = finish(bravo(&node.url, &["workflow", "get", "w0-1"])).await;
    assert!(
        stdout.contains("status       succeeded") && stdout.contains("a       succeeded  -          2"),
        "{stdout}"
    );
}

#[tokio::test]
async fn lines_become_jobs() {
    let mut node = Node::start().await;
    let mut child = bravo(&node.url, &["job", "enqueue", "--queue", "q", "--priority", "9", "--lines"]);
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"one\ntwo \"2\"\r\n\nthree").await.unwrap();
    drop(stdin);
    let mut stream = node.enqueue_stream().await;
    let mut payloads = Vec::new();
    while payloads.len() < 3 {
        let batch = stream.batch().await;
        payloads.extend(batch.jobs.iter().map(|job| {
            assert_eq!((job.queue.as_str(), job.priority), ("q", Some(9)));
            String::from_utf8(job.payload.clone().unwrap().data.to_vec()).unwrap()
        }));
        stream.accept(&batch);
    }
    assert_eq!(payloads, [r#""one""#, r#""two \"2\"""#, r#""three""#]);
    let (code, _, stderr) = finish(child).await;
    assert_eq!(code, 0);
    assert!(stderr.starts_with("3 jobs in "), "{stderr}");
}

#[tokio::test]
async fn a_line_that_is_not_json_is_named() {
    let mut node = Node::start().await;
    let mut child =
        bravo(&node.url, &["--output", "json", "job", "enqueue", "--queue", "q", "--lines", "--json-lines"]);
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"{\"a\":1}\n{\n").await.unwrap();
    drop(stdin);
    let mut stream = node.enqueue_stream().await;
    let batch = stream.batch().await;
    stream.accept(&batch);
    let (code, stdout, stderr) = finish(child).await;
    assert_eq!(code, 1);
    assert!(stderr.contains("line 2: not JSON\n"), "{stderr}");
    let told: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((&told["jobs"], &told["refused"]), (&1.into(), &1.into()), "the other one was taken");
}

#[tokio::test]
async fn a_job_that_is_refused_is_named_by_its_line_and_those_that_came_with_it_are_taken() {
    let mut node = Node::start().await;
    let mut child = bravo(&node.url, &["job", "enqueue", "--queue", "q", "--lines", "--json-lines"]);
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"1\n\n2\n\n\n3\n").await.unwrap();
    let mut stream = node.enqueue_stream().await;
    let batch = stream.batch().await;
    assert_eq!(batch.jobs.len(), 3, "they came together");
    stream.refuse_for(&batch, "invalid_argument", "jobs[1].payload: must be an object");
    drop(stdin);
    let rest = stream.batch().await;
    assert_eq!(rest.jobs.iter().map(|job| &job.payload.as_ref().unwrap().data[..]).collect::<Vec<_>>(), [b"1", b"3"]);
    stream.accept(&rest);
    let (code, _, stderr) = finish(child).await;
    assert_eq!(code, 1);
    assert!(stderr.starts_with("bravo: line 3: invalid_argument: payload: must be an object\n2 jobs in "), "{stderr}");
}

pub(crate) async fn end(stream: &mut WorkEnd) {
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    stream.send(Response::Stopped(proto::Stopped {}));
    assert!(stream.next_but_credit().await.is_none());
    // The node ends the stream.
    let (gone, _) = tokio::sync::mpsc::unbounded_channel();
    stream.responses = gone;
}

#[tokio::test]
async fn certificates_are_made_once() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let (code, stdout, _) = finish(bravo("", &["certs", "init", path])).await;
    let made = ["ca", "client-ca"].map(|ca| format!("{path}/{ca}.pem\n{path}/{ca}.key\n")).concat();
    assert_eq!((code, stdout), (0, made));
    let (code, _, stderr) = finish(bravo("", &["certs", "init", path])).await;
    assert_eq!(code, 2, "{stderr}");
    assert!(stderr.contains("ca.pem"), "{stderr}");
    for name in ["ca.pem", "ca.key"] {
        std::fs::rename(dir.path().join(format!("client-{name}")), dir.path().join(name)).unwrap();
    }
    let (code, stdout, _) = finish(bravo("", &["certs", "init", path])).await;
    assert_eq!((code, stdout), (0, format!("{path}/client-ca.pem\n{path}/client-ca.key\n")), "what lacks is made");
    let server = ["certs", "server", path, "--host", "127.0.0.1", "--host", "localhost"];
    let client = ["certs", "client", path, "--name", "ci", "--project", "shop", "--roles", "enqueue,read"];
    for (arguments, file) in [(&server[..], "server-127.0.0.1.key"), (&client[..], "client-ci.pem")] {
        let (code, _, stderr) = finish(bravo("", arguments)).await;
        assert_eq!(code, 0, "{stderr}");
        assert!(dir.path().join(file).exists());
    }
    let revoked = format!("{path}/client-ci.pem");
    let (code, stdout, stderr) = finish(bravo("", &["certs", "revoke", path, &revoked])).await;
    assert_eq!((code, stdout), (0, format!("{path}/client-ca-crl.pem\n")), "{stderr}");
    let wrong = ["certs", "client", path, "--name", "other", "--roles", "root"];
    assert_eq!(finish(bravo("", &wrong)).await.0, 2);
    let node = ["certs", "node", path, "--id", "1", "--host", "127.0.0.1", "--host", "localhost"];
    assert_eq!(finish(bravo("", &node)).await.0, 0);
    assert!(dir.path().join("node-1.key").exists());
    let (code, _, stderr) = finish(bravo("", &node)).await;
    assert_eq!(code, 2);
    assert!(stderr.contains("node-1.pem"), "{stderr}");
}

#[tokio::test]
async fn events_are_followed_over_streams_that_end_one_object_a_line() {
    let node = Node::start().await;
    let arguments = ["events", "--queue", "q", "--project", "p", "--max", "5"];
    let (code, stdout, stderr) = finish(bravo(&node.url, &arguments)).await;
    assert_eq!(code, 0, "{stderr}");
    let lines: Vec<serde_json::Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let ids: Vec<&str> = lines.iter().map(|line| line["data"]["job_id"].as_str().unwrap()).collect();
    assert_eq!(ids, ["j0-1", "j0-2", "j0-3", "j0-4", "j0-5"], "each stream goes on behind the last");
    assert_eq!((&lines[4]["cursor"], &lines[4]["event"]), (&"5".into(), &"job.dead".into()));
    assert_eq!((&lines[0]["data"]["queue"], &lines[0]["data"]["project_id"]), (&"q".into(), &"p".into()));
    let (_, stdout, _) = finish(bravo(&node.url, &["events", "--cursor", "7", "--max", "1"])).await;
    assert!(stdout.contains("j0-8"), "{stdout}");
}

#[tokio::test]
async fn an_approval_goes_to_a_task_that_waits_for_one_and_to_nothing_else() {
    let node = Node::start().await;
    let approve = async |task: &str| finish(bravo(&node.url, &["workflow", "approve", "w0-1", task])).await;
    for (task, told) in [
        ("typo", "not_found: workflow w0-1 has no task typo"),
        ("a", "conflict: task a of workflow w0-1 waits for no approval now: it is succeeded"),
    ] {
        let (code, _, stderr) = approve(task).await;
        assert_eq!((code, stderr), (1, format!("bravo: {told}\n")));
    }
    assert!(node.shared.signals.lock().is_empty());
    assert_eq!(approve("review").await.1, "id      w0-1\nstatus  running\n");
    assert_eq!(*node.shared.signals.lock(), [("review".to_owned(), b"true".to_vec())]);
}

#[tokio::test]
async fn tasks_are_added_under_a_lease() {
    let node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tasks.json");
    let file = file.to_str().unwrap();
    let arguments = ["workflow", "add-tasks", "w0-1", "--lease-token", "7", "--job", "j0-3", "--tasks", file];
    assert_eq!(finish(bravo(&node.url, &arguments)).await.0, 2, "there is no file yet");
    std::fs::write(file, r#"[{"id": "more", "queue": "q"}]"#).unwrap();
    let (code, stdout, stderr) = finish(bravo(&node.url, &arguments)).await;
    assert_eq!((code, stdout.as_str()), (0, "id      w0-1\nstatus  running\n"), "{stderr}");
    let added = node.shared.added.lock().remove(0);
    assert_eq!((added.id.as_str(), added.lease_token, added.job_id.as_str()), ("w0-1", 7, "j0-3"));
    assert_eq!(added.tasks, r#"[{"id": "more", "queue": "q"}]"#);
}

#[tokio::test]
async fn an_answer_that_cannot_be_written_is_a_failure_and_a_reader_that_went_away_is_none() {
    let node = Node::start().await;
    let to = async |stdout: Stdio| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_bravo"));
        command.args(["job", "get", "j0-1", "--server", &node.url]).stdout(stdout).stderr(Stdio::piped());
        finish(command.spawn().unwrap()).await
    };
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let (code, _, stderr) = to(full.into()).await;
    assert_eq!(code, 2);
    assert!(stderr.starts_with("bravo: stdout: No space left on device"), "{stderr}");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(to(writer.into()).await, (0, String::new(), String::new()));
}

#[tokio::test]
async fn an_empty_variable_counts_as_none() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bravo"));
    command.args(["worker", "--queue", "q", "--exec", "true", "--server", "ftp://a"]);
    for name in ["BRAVO_SERVER", "BRAVO_API_KEY", "BRAVO_CA", "BRAVO_CERT", "BRAVO_CERT_KEY", "BRAVO_GRACE_MS"] {
        command.env(name, "");
    }
    let (code, _, stderr) = finish(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()).await;
    assert_eq!(code, 2);
    assert!(stderr.starts_with("bravo: \"ftp://a\" is not a server's URL"), "{stderr}");
}

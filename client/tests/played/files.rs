//! What the program `bravo` takes from files, standard input and the commands that it runs.

use bravo_api::proto;
use tokio::io::AsyncWriteExt;

use crate::cli::{bravo, end, finish, signal, worker};
use crate::fake::{Node, job};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[tokio::test]
async fn a_result_within_the_limit_is_kept_however_long_its_json_would_be() {
    let mut node = Node::start().await;
    let command = "read n; case $n in 1) head -c 1048576 /dev/zero | tr '\\0' a;; \
                   2) yes '\"' | head -c 1000000;; 3) head -c 1048574 /dev/zero | tr '\\0' a;; esac";
    let (child, mut stream) = worker(&mut node, &["--exec", command, "--concurrency", "1"]).await;
    let mut results = Vec::new();
    for number in 1..=3 {
        stream.push(vec![job(number, 30_000)]);
        let batch = stream.acks().await;
        stream.results(batch.sequence, &[""]);
        results.push(batch.acks[0].result.clone().unwrap());
    }
    let told: Vec<_> = results.iter().map(|result| (result.json, result.data.len())).collect();
    assert_eq!(told, [(false, 1 << 20), (false, 999_999), (true, 1 << 20)], "without the last line's end");
    assert!(results[1].data.starts_with(b"\"\n\"\n"));
    signal(&child);
    end(&mut stream).await;
    assert_eq!(finish(child).await.0, 0);
}

#[tokio::test]
async fn a_payload_with_a_byte_order_mark_is_json_if_it_is_json_and_bytes_stay_bytes() {
    let node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("payload");
    let enqueue = ["job", "enqueue", "--queue", "q", "--file", file.to_str().unwrap()];
    for (bytes, payload) in [
        (&b"\xef\xbb\xbf{\"a\": 1}"[..], (true, &b"{\"a\": 1}"[..])),
        (&utf16("{\"a\": 1}"), (true, b"{\"a\": 1}")),
        (b"\xef\xbb\xbfplain", (false, b"\xef\xbb\xbfplain")),
        (&utf16("plain"), (false, &utf16("plain"))),
        (b"```\n1\n```", (false, b"```\n1\n```")),
    ] {
        std::fs::write(&file, bytes).unwrap();
        let (code, _, stderr) = finish(bravo(&node.url, &enqueue)).await;
        assert_eq!(code, 0, "{stderr}");
        let proto::Payload { data, json } = node.shared.jobs.lock().remove(0).payload.unwrap();
        assert_eq!((json, &data[..]), payload);
    }
}

#[tokio::test]
async fn lines_are_read_as_what_their_byte_order_mark_says() {
    for text in ["\u{feff}eins\nzwölf\n".as_bytes(), &utf16("eins\r\nzwölf\r\n")] {
        let mut node = Node::start().await;
        let mut child = bravo(&node.url, &["job", "enqueue", "--queue", "q", "--lines"]);
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(text).await.unwrap();
        drop(stdin);
        let mut stream = node.enqueue_stream().await;
        let mut payloads = Vec::new();
        while payloads.len() < 2 {
            let batch = stream.batch().await;
            payloads.extend(batch.jobs.iter().map(|job| job.payload.clone().unwrap().data));
            stream.accept(&batch);
        }
        assert_eq!(payloads, ["\"eins\"", "\"zwölf\""]);
        assert_eq!(finish(child).await.0, 0);
    }
}

#[tokio::test]
async fn tasks_and_templates_may_be_yaml_and_answers_of_language_models() {
    let node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).to_str().unwrap().to_owned()
    };
    let tasks = r#"[{"id":"a","queue":"q","input":{"country":"no"}}]"#;
    let yaml = write("order.yaml", "- id: a\n  queue: q\n  input: {country: no}\n");
    let whole = write("whole.yml", "deadline_ms: 5\ntasks:\n  - id: a\n    queue: q\n    input: {country: no}\n");
    let answer = write("answer.md", &format!("Here are the tasks:\n\n```json\n{tasks}\n```\n"));
    for file in [&yaml, &whole, &answer] {
        let (code, _, stderr) = finish(bravo(&node.url, &["workflow", "start", "--name", "n", "--tasks", file])).await;
        assert_eq!(code, 0, "{stderr}");
        assert_eq!(node.shared.started.lock().remove(0).tasks, tasks);
    }
    let add = ["workflow", "add-tasks", "w0-1", "--lease-token", "7", "--tasks", &yaml];
    assert_eq!(finish(bravo(&node.url, &add)).await.0, 0);
    assert_eq!(node.shared.added.lock().remove(0).tasks, tasks);

    let folder = dir.path().to_str().unwrap();
    let (code, _, stderr) = finish(bravo(&node.url, &["template", "apply", folder])).await;
    assert_eq!((code, node.shared.templates.lock().join(" ")), (0, "order whole".into()), "{stderr}");
    assert_eq!(node.shared.documents.lock()[0], tasks);

    let twice = write("twice.yaml", "id: a\nid: b\n");
    let (code, _, stderr) = finish(bravo(&node.url, &["template", "apply", &twice])).await;
    assert_eq!((code, stderr), (2, format!("bravo: {twice}: line 2: id is there twice\n")));
}

#[tokio::test]
async fn a_file_of_json_lines_never_becomes_one_job_of_bytes() {
    let (node, file) = (Node::start().await, tempfile::NamedTempFile::new().unwrap());
    let enqueue = ["job", "enqueue", "--queue", "q", "--json-lines", "--file", file.path().to_str().unwrap()];
    for (text, expected) in [("1\n2\n", (2, 0)), ("1\n", (0, 1))] {
        std::fs::write(&file, text).unwrap();
        let (code, _, stderr) = finish(bravo(&node.url, &enqueue)).await;
        assert_eq!((code, node.shared.jobs.lock().len()), expected, "{stderr}");
    }
}

#[tokio::test]
async fn a_template_that_replaces_another_of_the_same_apply_is_warned_of() {
    let node = Node::start().await;
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [first, second] = dirs.each_ref().map(|dir| dir.path().to_str().unwrap());
    std::fs::write(format!("{first}/x.json"), "{}").unwrap();
    let warning = format!("bravo: warning: {second}/x.json replaces {first}/x.json as template x\n");
    for (text, expected) in [("{}", ""), (r#"{"description":"d"}"#, &warning)] {
        std::fs::write(format!("{second}/x.json"), text).unwrap();
        let (code, _, stderr) = finish(bravo(&node.url, &["template", "apply", first, second])).await;
        assert_eq!((code, stderr.as_str()), (0, expected));
    }
}

#[tokio::test]
async fn a_key_file_that_is_given_as_an_option_beats_the_variable_also_in_children() {
    let (mut node, file) = (Node::start().await, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, "filed\n").unwrap();
    let name = file.path().to_str().unwrap();
    for (arguments, header) in [
        (&["--key-file", name, "job", "get", "j0-1"][..], "Bearer filed"),
        (&["job", "get", "j0-1", "--key-file", name], "Bearer filed"),
        (&["--key", "given", "job", "get", "j0-1", "--key-file", name], "Bearer given"),
    ] {
        assert_eq!(finish(bravo(&node.url, arguments)).await.0, 0);
        assert_eq!(node.shared.authorization.lock().take().unwrap(), header);
    }
    assert_eq!(finish(bravo(&node.url, &["job", "get", "j0-1", "--key-file", &format!("{name}.absent")])).await.0, 2);

    let (child, mut stream) = worker(&mut node, &["--key-file", name, "--exec", "echo $BRAVO_API_KEY"]).await;
    stream.push(vec![job(1, 30_000)]);
    let batch = stream.acks().await;
    assert_eq!(batch.acks[0].result.as_ref().unwrap().data, "\"filed\"");
    stream.results(batch.sequence, &[""]);
    signal(&child);
    end(&mut stream).await;
    assert_eq!(finish(child).await.0, 0);
}

//! How `bravo job enqueue --lines` ends when something goes wrong.

use tokio::io::AsyncWriteExt;

use crate::cli::{bravo, finish};
use crate::fake::{Node, within};

const LINES: [&str; 7] = ["job", "enqueue", "--queue", "q", "--lines", "--output", "json"];

#[tokio::test]
async fn lines_before_a_read_error_are_enqueued_and_counted() {
    let mut node = Node::start().await;
    let mut child = bravo(&node.url, &LINES);
    // One line of UTF-16, and half a character.
    child.stdin.take().unwrap().write_all(b"\xff\xfea\0\n\0b").await.unwrap();
    let mut stream = node.enqueue_stream().await;
    let batch = stream.batch().await;
    stream.accept(&batch);
    let (code, stdout, stderr) = finish(child).await;
    assert!(code == 2 && stderr.contains("lines after 1 were not read"), "{stderr}");
    assert!(stdout.contains(r#""jobs":1,"#), "{stdout}");
}

#[tokio::test]
async fn no_line_of_an_order_key_is_sent_behind_a_chunk_that_is_refused() {
    let mut node = Node::start().await;
    let mut child = bravo(&node.url, &[&LINES[..], &["--order-key", "k"]].concat());
    child.stdin.take().unwrap().write_all("a\n".repeat(2_000).as_bytes()).await.unwrap();
    let mut stream = node.enqueue_stream().await;
    let batch = stream.batch().await;
    stream.refuse(&batch, "invalid_argument");
    assert!(!matches!(within(stream.batches.message()).await, Ok(Some(_))), "more lines were sent");
    let (code, _, stderr) = finish(child).await;
    assert!(code == 1 && stderr.contains(&format!("lines after {} were not read", batch.jobs.len())), "{stderr}");
}

#[tokio::test]
async fn a_fatal_error_ends_the_command_while_stdin_is_open_and_quiet() {
    let mut node = Node::start().await;
    let mut child = bravo(&node.url, &LINES);
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"a\n").await.unwrap();
    let mut stream = node.enqueue_stream().await;
    let batch = stream.batch().await;
    stream.refuse(&batch, "invalid_argument");
    assert_eq!(finish(child).await.0, 1);
    drop(stdin);
}

//! Whoever read a program's output has gone, or does not read.

use std::process::Stdio;
use std::time::Duration;

use bravo_client::{Client, NewJob};
use bravo_tests::process::{Options, Procs, beside};
use tokio::process::Command;

const PATIENCE: Duration = Duration::from_secs(60);

fn unheard(program: &str) -> Command {
    let (_, closed) = std::io::pipe().unwrap();
    let mut command = Command::new(beside(program).unwrap());
    command.stdin(Stdio::null()).stdout(closed.try_clone().unwrap()).stderr(closed);
    command.env("RUST_LOG", "info").kill_on_drop(true);
    command
}

#[tokio::test]
async fn nodes_serve_although_their_logs_cannot_be_written() {
    let procs = Procs::prepare(Options::default()).await.unwrap();
    let mut nodes = Vec::new();
    for (node, format) in procs.nodes.iter().zip(["text", "json", "text"]) {
        nodes.push(
            unheard("bravod").arg("--config").arg(&node.config).env("BRAVO_LOG__FORMAT", format).spawn().unwrap(),
        );
    }
    for address in procs.addresses() {
        let client = Client::builder().server(format!("http://{address}")).deadline(PATIENCE).build().unwrap();
        client.enqueue(vec![NewJob::new("unheard")], None).await.unwrap();
    }
    for mut node in nodes {
        assert_eq!(node.try_wait().unwrap(), None);
        node.kill().await.unwrap();
    }
}

#[tokio::test]
async fn nodes_serve_although_nobody_reads_their_logs() {
    let procs = Procs::prepare(Options::default()).await.unwrap();
    let start = |config| {
        let mut command = unheard("bravod");
        command.arg("--config").arg(config).env("RUST_LOG", "bravo=debug").stderr(Stdio::piped()).spawn().unwrap()
    };
    let nodes: Vec<_> = procs.nodes.iter().map(|node| start(&node.config)).collect();
    let address = procs.addresses()[0];
    let client = Client::builder().server(format!("http://{address}")).deadline(PATIENCE).build().unwrap();
    client.enqueue(vec![NewJob::new("unread")], None).await.unwrap();
    // Each call has a line, and a pipe takes some hundreds of them.
    for _ in 0..1_000 {
        client.queue("unread").await.unwrap();
    }
    client.enqueue(vec![NewJob::new("unread")], None).await.unwrap();
    let metrics = procs.rest.text(address, "/metrics").await.unwrap();
    assert_ne!(metrics.lines().find_map(|line| line.strip_prefix("bravo_stderr_dropped_total ")).unwrap(), "0");
    for mut node in nodes {
        node.kill().await.unwrap();
    }
}

#[tokio::test]
async fn a_failure_that_cannot_be_told_keeps_its_exit_code() {
    let cases = [
        ("bravod", "--config /no/such/file", 2),
        ("bravod", "dev --port 0", 1),
        ("bravo", "template apply /no/such/file", 2),
    ];
    for (program, words, code) in cases {
        assert_eq!(unheard(program).args(words.split(' ')).status().await.unwrap().code(), Some(code), "{words}");
    }
}

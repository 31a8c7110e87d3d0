//! `bravo worker`: commands as jobs.

use super::*;

#[tokio::test]
async fn a_command_gets_the_payload_and_gives_the_result() {
    let mut node = Node::start().await;
    let command = "read n; echo \"oops $n\" >&2; case $n in 1) echo '{\"a\": 1}';; 2) echo plain;; 3) exit 7;; \
                   4) echo \"$BRAVO_JOB_ID $BRAVO_LEASE_TOKEN $BRAVO_ATTEMPT $BRAVO_QUEUE\";; \
                   5) head -c 270000000 /dev/zero; sleep 600;; 6) kill -9 $$;; 7) sleep 60 & echo left;; esac";
    let (child, mut stream) = worker(&mut node, &["--concurrency", "8", "--exec", command]).await;
    stream.push((1..=8).map(|number| job(number, 30_000)).collect());
    let (mut acks, mut nacks) = (Vec::new(), Vec::new());
    while acks.len() + nacks.len() < 8 {
        match stream.next().await {
            Some(Request::Ack(batch)) => {
                stream.results(batch.sequence, &vec![""; batch.acks.len()]);
                acks.extend(batch.acks);
            }
            Some(Request::Nack(batch)) => {
                stream.results(batch.sequence, &vec![""; batch.nacks.len()]);
                nacks.extend(batch.nacks);
            }
            other => assert!(matches!(other, Some(Request::Credit(_))), "{other:?}"),
        }
    }
    let result = |id: &str| {
        let ack = acks.iter().find(|ack| ack.id == id).unwrap_or_else(|| panic!("{id}: {nacks:?}"));
        ack.result.as_ref().map(|result| String::from_utf8(result.data.to_vec()).unwrap())
    };
    assert_eq!(result("j0-1").as_deref(), Some("{\"a\": 1}"));
    assert_eq!(result("j0-2").as_deref(), Some("\"plain\""));
    assert_eq!(result("j0-4").as_deref(), Some("\"j0-4 14 1 q\""));
    assert_eq!(result("j0-7").as_deref(), Some("\"left\""));
    assert_eq!(result("j0-8"), None);
    let error = |id: &str| nacks.iter().find(|nack| nack.id == id).unwrap().error.clone().unwrap();
    assert_eq!(error("j0-3"), "exit status: 7: oops 3");
    assert!(error("j0-5").starts_with("stdout has more than 256 MiB"), "{}", error("j0-5"));
    assert!(error("j0-6").starts_with("signal: 9"), "{}", error("j0-6"));
    signal(&child);
    end(&mut stream).await;
    let (code, _, stderr) = finish(child).await;
    assert_eq!(code, 0);
    assert!(stderr.ends_with("5 acked, 3 nacked, 0 lost, 0 unconfirmed\n"), "{stderr}");
    assert!(stderr.contains("oops 1\n"), "what a command says on stderr is seen, however it ends: {stderr}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_command_is_done_though_a_daemon_that_it_started_keeps_its_output() {
    let mut node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let command = format!("setsid sh -c 'while [ -d {} ]; do sleep 0.1; done' & echo ok", dir.path().display());
    let (child, mut stream) = worker(&mut node, &["--exec", &command]).await;
    stream.push(vec![job(1, 300_000)]);
    let batch = stream.acks().await;
    assert_eq!(batch.acks[0].result.as_ref().unwrap().data, "\"ok\"");
    stream.results(batch.sequence, &[""]);
    signal(&child);
    end(&mut stream).await;
    assert_eq!(finish(child).await.0, 0);
}

#[tokio::test]
async fn a_cancelled_command_is_killed_with_its_children() {
    let mut node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("alive");
    // It ignores the signal, and so does its child.
    let command =
        format!("trap '' TERM; (trap '' TERM; while :; do date > {0}; sleep 0.1; done) & wait", file.display());
    let (child, mut stream) = worker(&mut node, &["--exec", &command, "--kill-after-ms", "300"]).await;
    stream.push(vec![job(1, 30_000)]);
    let start = Instant::now();
    while !file.exists() {
        assert!(start.elapsed() < crate::fake::PATIENCE);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let lease = proto::HeldLease { id: "j0-1".into(), lease_token: 11 };
    stream.send(Response::CancelRequested(proto::CancelRequested { leases: vec![lease] }));
    let batch = stream.nacks().await;
    assert_eq!(batch.nacks[0].error.as_deref(), Some("cancelled"));
    stream.results(batch.sequence, &[""]);
    std::fs::remove_file(&file).unwrap();
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert!(!file.exists(), "a child is still alive");
    signal(&child);
    end(&mut stream).await;
    assert_eq!(finish(child).await.0, 0);
}

#[tokio::test]
async fn a_worker_that_is_killed_leaves_no_command_behind() {
    let mut node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("alive");
    let command = format!("trap '' TERM; while :; do date > {0}; sleep 0.1; done", file.display());
    let (mut child, stream) = worker(&mut node, &["--exec", &command, "--kill-after-ms", "100"]).await;
    stream.push(vec![job(1, 30_000)]);
    let until = async |is_there: bool| {
        let start = Instant::now();
        while file.exists() != is_there {
            assert!(start.elapsed() < crate::fake::PATIENCE);
            if !is_there {
                let _ = std::fs::remove_file(&file);
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    };
    until(true).await;
    child.kill().await.unwrap();
    until(false).await;
}

#[tokio::test]
async fn a_signal_lets_the_commands_finish() {
    let mut node = Node::start().await;
    let (child, mut stream) = worker(&mut node, &["--exec", "sleep 0.5; echo 1"]).await;
    stream.push(vec![job(1, 30_000)]);
    tokio::time::sleep(Duration::from_millis(200)).await;
    signal(&child);
    // As `timeout` does: to the process, and to its group.
    signal(&child);
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    stream.send(Response::Stopped(proto::Stopped {}));
    let batch = stream.acks().await;
    stream.results(batch.sequence, &[""]);
    assert!(stream.next_but_credit().await.is_none());
    drop(stream);
    assert_eq!(finish(child).await.0, 0);
}

#[tokio::test]
async fn a_second_signal_ends_a_worker_at_once() {
    let mut node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let began = dir.path().join("began");
    let command = format!("touch {}; sleep 600", began.display());
    let (child, mut stream) = worker(&mut node, &["--exec", &command]).await;
    stream.push(vec![job(1, 30_000)]);
    // With nothing to do it would end at the first.
    while !began.exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    signal(&child);
    // As `timeout` does: to the process, and to its group.
    signal(&child);
    assert!(matches!(stream.next_but_credit().await, Some(Request::Stop(_))));
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    signal(&child);
    let (code, _, stderr) = finish(child).await;
    assert_eq!(code, 1);
    assert!(stderr.starts_with("bravo: ended at once"), "{stderr}");
}

#[tokio::test]
async fn a_worker_that_stood_still_begins_nothing_that_others_have_by_now() {
    let mut node = Node::start().await;
    let dir = tempfile::tempdir().unwrap();
    let began = dir.path().join("began");
    let command = format!("echo $BRAVO_JOB_ID >> {}", began.display());
    let (mut child, mut stream) = worker(&mut node, &["--exec", &command]).await;
    stream.push(vec![job(1, 1_000)]);
    loop {
        match stream.next_but_credit().await {
            Some(Request::Extend(batch)) => stream.results(batch.sequence, &[""]),
            Some(Request::Ack(batch)) => break stream.results(batch.sequence, &[""]),
            other => panic!("{other:?}"),
        }
    }
    // It hears the answer first, and after the signal it may go on for a moment.
    tokio::time::sleep(Duration::from_millis(300)).await;
    send(&child, Signal::STOP);
    tokio::time::sleep(Duration::from_millis(300)).await;
    stream.push(vec![job(2, 1_000)]);
    tokio::time::sleep(Duration::from_secs(3)).await;
    send(&child, Signal::CONT);
    let mut stream = node.work_stream().await;
    stream.hello().await;
    stream.push(vec![job(3, 30_000)]);
    assert_eq!(stream.acks().await.acks[0].id, "j0-3");
    assert_eq!(std::fs::read_to_string(began).unwrap(), "j0-1\nj0-3\n");
    child.kill().await.unwrap();
}

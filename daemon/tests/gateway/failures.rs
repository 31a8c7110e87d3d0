//! A node that can do only half of its work ends, and says why.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;
use std::time::Duration;

use bravo_daemon::run;
use bravo_services::otlp::Export;
use tokio_util::sync::CancellationToken;

use crate::harness::{TELEMETRY, own_config};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_ends_when_an_essential_task_panics_and_not_for_a_request() {
    let config = own_config();
    let telemetry = TELEMETRY.get().unwrap().clone();
    let export = Export::default();
    let served = run::serve(&config, telemetry, &export, CancellationToken::new(), |cluster| {
        cluster.tasks.spawn_request(async { panic!("one request") });
        cluster.tasks.spawn_essential("timers of nobody", async { panic!("on purpose") });
    });
    let ended = tokio::time::timeout(Duration::from_secs(60), served).await.expect("it goes on, half dead");
    assert_eq!(format!("{:#}", ended.unwrap_err()), "timers of nobody panicked: on purpose");
}

#[test]
fn a_variable_that_is_not_utf_8_is_no_failure() {
    let mut bravod = Command::new(env!("CARGO_BIN_EXE_bravod"));
    let ended =
        bravod.args(["--config", "/no/such/file"]).env("LEGACY", OsStr::from_bytes(b"caf\xe9")).output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(said.contains("/no/such/file") && !said.contains("panicked"), "{said}");
}

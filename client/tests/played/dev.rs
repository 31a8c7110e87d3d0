//! `bravo dev`, with scripts in place of the programs that it starts.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use bravo_client::testing::TestCluster;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use crate::cli::{finish, signal};
use crate::fake::within;

/// A folder of one test, with a script that says how it was called under the name of each program.
async fn folder(test: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("dev-{test}-{:x}", rand::random::<u64>()));
    std::fs::create_dir_all(&folder).unwrap();
    // A shell writes them: a file that this process had open for writing while another test forked could not be run.
    let make = r#"for name in python3 npx cargo; do printf '%s\n' '#!/bin/sh' "$1" > $name; chmod +x $name; done"#;
    let script = r#"[ -e works ] && stay=600; echo "${0##*/} $* $BRAVO_SERVER $BRAVO_API_KEY"; sleep ${stay:-0}; exit"#;
    let made = Command::new("sh").args(["-c", make, "sh", script]).current_dir(&folder).status().await;
    assert!(made.unwrap().success());
    folder
}

fn dev(folder: &Path, server: &str, file: &str) -> Child {
    Command::new(env!("CARGO_BIN_EXE_bravo"))
        .args(["dev", file, "--server", server, "--key", "secret"])
        .current_dir(folder)
        .env("PATH", format!("{}:/usr/bin:/bin", folder.display()))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Changes a file at one stroke, as editors do.
fn save(folder: &Path, file: &str, text: &str) {
    std::fs::write(folder.join(".new"), text).unwrap();
    std::fs::rename(folder.join(".new"), folder.join(file)).unwrap();
}

#[tokio::test]
async fn python_and_typescript_go_to_the_workers_of_their_libraries() {
    let (cluster, folder) = (TestCluster::start().await.unwrap(), folder("scripts").await);
    let npx = "npx --no -- bravo-queue";
    let scripts = ["a.js", "a.mjs", "a.ts", "a.mts"].map(|file| (file, npx));
    for (file, command) in scripts.into_iter().chain([("a.py", "python3 -m bravo_queue")]) {
        save(&folder, file, "");
        let (code, stdout, stderr) = finish(dev(&folder, cluster.url(), file)).await;
        assert_eq!((code, stdout), (0, format!("{command} --reload {file} {} secret\n", cluster.url())), "{stderr}");
    }
    std::fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn a_rust_worker_starts_anew_after_a_change_whether_it_ran_or_had_ended() {
    let (cluster, folder) = (TestCluster::start().await.unwrap(), folder("rust").await);
    std::fs::create_dir(folder.join("src")).unwrap();
    save(&folder, "Cargo.toml", "");
    let mut child = dev(&folder, cluster.url(), "Cargo.toml");
    let mut starts = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    let started = Some(format!("cargo run --manifest-path Cargo.toml {} secret", cluster.url()));
    assert_eq!(within(starts.next_line()).await.unwrap(), started);
    assert!(within(notes.next_line()).await.unwrap().unwrap().contains("has ended"));
    save(&folder, "works", "");
    for text in ["a", "ab"] {
        save(&folder, "src/main.rs", text);
        assert_eq!(within(starts.next_line()).await.unwrap(), started);
    }
    signal(&child);
    assert!(within(child.wait()).await.unwrap().success());
    assert_eq!(within(starts.next_line()).await.unwrap(), None, "no worker is left that could write");
    std::fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn a_signal_reaches_the_worker_below_npx() {
    let (cluster, folder) = (TestCluster::start().await.unwrap(), folder("signal").await);
    save(&folder, "a.js", "");
    save(&folder, "works", "");
    let mut child = dev(&folder, cluster.url(), "a.js");
    let mut starts = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(within(starts.next_line()).await.unwrap().is_some());
    signal(&child);
    assert!(within(child.wait()).await.unwrap().success());
    assert_eq!(within(starts.next_line()).await.unwrap(), None, "no worker is left that could write");
    std::fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn it_says_what_is_missing() {
    let folder = folder("missing").await;
    save(&folder, "a.py", "");
    // The port is this test's, and nothing listens at it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let server = format!("http://{}", socket.local_addr().unwrap());
    for (file, expected, words) in [("a.py", 3, "bravod dev"), ("b.py", 2, "no file b.py"), ("a.rb", 2, "Cargo.toml")] {
        let (code, _, stderr) = finish(dev(&folder, &server, file)).await;
        assert!(code == expected && stderr.contains(words), "{file}: {code} {stderr}");
    }
    std::fs::remove_dir_all(folder).unwrap();
}

//! Folders for nodes that no test stops. Each node takes 64 MiB and more, so none may stay behind.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use tempfile::TempDir;

/// A new folder that is removed when this thread or the process ends. A test's thread ends after its nodes.
pub(crate) fn folder() -> PathBuf {
    static ROOT: LazyLock<(TempDir, Child)> = LazyLock::new(|| {
        let root = TempDir::with_prefix("bravo-gateway-").unwrap();
        let sweeper = sweeper(root.path());
        (root, sweeper)
    });
    thread_local! {
        static FOLDERS: RefCell<Vec<TempDir>> = const { RefCell::new(Vec::new()) };
    }
    let folder = TempDir::new_in(&ROOT.0).unwrap();
    let path = folder.path().to_owned();
    FOLDERS.with_borrow_mut(|folders| folders.push(folder));
    path
}

/// A process that removes the folder once its input is closed: statics are not dropped, and tests may be killed.
fn sweeper(folder: &Path) -> Child {
    let script = r#"trap '' HUP INT TERM; read -r _; rm -rf -- "$0""#;
    Command::new("sh").args(["-c", script]).arg(folder).stdin(Stdio::piped()).spawn().unwrap()
}

#[test]
fn a_folder_goes_with_its_thread() {
    let used = std::thread::spawn(|| {
        let folder = folder();
        std::fs::write(folder.join("log"), "entries").unwrap();
        folder
    });
    assert!(!used.join().unwrap().exists());
}

#[test]
fn nothing_stays_behind_a_process() {
    let temporary = TempDir::new().unwrap();
    let mut tests = Command::new(std::env::current_exe().unwrap());
    tests.args(["--exact", "scratch::a_folder_goes_with_its_thread"]).env("TMPDIR", temporary.path());
    // The sweeper shares this output, so its end is waited for too.
    let output = tests.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    assert_eq!(std::fs::read_dir(&temporary).unwrap().count(), 0);
}

//! Where the programs are.

use std::path::PathBuf;

/// The `bravod` that `BRAVOD` names, else the one that cargo put beside this test.
pub(super) fn bravod() -> anyhow::Result<PathBuf> {
    match std::env::var_os("BRAVOD") {
        Some(path) => Ok(path.into()),
        None => beside("bravod"),
    }
}

/// A program that cargo put beside this test.
pub fn beside(name: &str) -> anyhow::Result<PathBuf> {
    let program = profile()?.join(name);
    anyhow::ensure!(program.exists(), "there is no {}: cargo build --workspace --bins", program.display());
    Ok(program)
}

/// The `bravod` of a released commit, where `tests/released/bravod.sh` puts it.
pub fn released(commit: &str) -> anyhow::Result<PathBuf> {
    let program = profile()?.with_file_name("released").join(commit).join("bravod");
    anyhow::ensure!(program.exists(), "there is no bravod of {commit}: tests/released/bravod.sh {commit}");
    Ok(program)
}

/// `target/PROFILE`, which cargo locks. How deep in it a test lies is cargo's own affair.
fn profile() -> anyhow::Result<PathBuf> {
    let test = std::env::current_exe()?;
    let profile = test.ancestors().find(|folder| folder.join(".cargo-lock").exists());
    profile.map(PathBuf::from).ok_or_else(|| anyhow::anyhow!("{} is in no folder of cargo's", test.display()))
}

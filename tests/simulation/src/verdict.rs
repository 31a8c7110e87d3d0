//! What a run found. Nodes and clients say it here, from whichever thread.

use std::collections::BTreeMap;
use std::fmt::Display;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::world;

/// Findings that are kept: the first one is what counts.
const FINDINGS_MAX: usize = 5;

/// How a run ended.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// Promises that were broken, each as `rule: detail`.
    pub(crate) findings: Vec<String>,
    /// How often things happened.
    pub(crate) counts: BTreeMap<String, u64>,
    /// Stands for all that was sent and logged.
    pub(crate) digest: String,
}

static VERDICT: Mutex<Verdict> =
    Mutex::new(Verdict { findings: Vec::new(), counts: BTreeMap::new(), digest: String::new() });

/// A promise was broken.
pub(crate) fn broken(rule: &str, detail: impl Display) {
    let finding = format!("{rule}: {detail}");
    note(format_args!("BROKEN {finding}"));
    let findings = &mut VERDICT.lock().findings;
    if findings.len() < FINDINGS_MAX {
        findings.push(finding);
    }
}

pub(crate) fn is_broken() -> bool {
    !VERDICT.lock().findings.is_empty()
}

/// Something happened once more.
pub(crate) fn count(what: &str) {
    *VERDICT.lock().counts.entry(what.to_owned()).or_default() += 1;
}

/// Writes a line of the journal.
pub(crate) fn note(text: impl Display) {
    let text = text.to_string();
    world::try_with(|world| world.note(&text));
}

/// The verdict so far.
pub(crate) fn verdict() -> Verdict {
    let so_far = VERDICT.lock().clone();
    Verdict { digest: world::with(|world| world.digest()), ..so_far }
}

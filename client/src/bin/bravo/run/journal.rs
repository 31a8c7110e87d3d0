//! `bravo run show`: a journal as a tree.

use std::collections::BTreeMap;

use bravo_client::json::{EntryAnswer, JobAnswer, WhyAnswer};
use bravo_client::{Client, Error};
use serde::Serialize;

use crate::exit::Failure;
use crate::global::Format;
use crate::output::{Table, fields, or_dash, show};

/// Characters of a value in the tree.
const VALUE_CHARS: usize = 60;

#[derive(Serialize)]
struct Shown {
    job: JobAnswer,
    /// What it waits for, if it does.
    waits: Option<WhyAnswer>,
    entries: Vec<EntryAnswer>,
}

pub(super) async fn run(id: &str, client: &Client, format: Format) -> Result<(), Failure> {
    let job = client.job(id).await?;
    // The table has neither payload nor result.
    let job = JobAnswer::from(if format == Format::Json { client.whole_job(job).await? } else { job });
    let waits = match job.state.0.is_final() {
        true => None,
        false => Some(WhyAnswer::from(client.why(id).await?)).filter(|why| why.reason != "not_waiting"),
    };
    let entries = entries_after(client, id, 0).await?;
    show(format, &Shown { job, waits, entries }, text)
}

/// All entries behind a number.
pub(super) async fn entries_after(client: &Client, id: &str, mut after: u32) -> Result<Vec<EntryAnswer>, Error> {
    let mut entries = Vec::new();
    loop {
        let part = client.journal(id, after).await?;
        entries.extend(part.entries.into_iter().map(EntryAnswer::from));
        match part.next {
            Some(next) if next > after => after = next,
            _ => return Ok(entries),
        }
    }
}

fn text(Shown { job, waits, entries }: &Shown) -> String {
    let waits = waits.as_ref().map(|why| {
        let until = why.until.map_or_else(String::new, |until| format!(" (until {until})"));
        format!("{}{until}", why.detail)
    });
    let head = fields(&[
        ("id", job.id.clone()),
        ("queue", job.queue.clone()),
        ("state", job.state.0.as_str().into()),
        ("waits", or_dash(waits)),
        ("error", or_dash(job.error.as_ref())),
    ]);
    let mut table = Table::new(&["at", "took", "key", "what"]);
    for (depth, name, entry) in tree(entries) {
        let key = format!("{}{name}", "  ".repeat(depth));
        match entry {
            Some(entry) => table.row([entry.at.to_string(), took(entry), key, what(entry)]),
            None => table.row(["-".into(), "-".into(), key, "under way".into()]),
        }
    }
    format!("{head}\n{}", table.render())
}

/// Entries in the order in which they came, each above those inside of it, with its depth and the rest of its key. What has
/// no entry yet has those inside of it all the same.
fn tree(entries: &[EntryAnswer]) -> Vec<(usize, &str, Option<&EntryAnswer>)> {
    let keys: BTreeMap<&str, &EntryAnswer> = entries.iter().map(|entry| (entry.key.as_str(), entry)).collect();
    let mut inside: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for entry in entries {
        let mut key = entry.key.as_str();
        loop {
            let outer = outer_of(key);
            let beside = inside.entry(outer).or_default();
            if beside.contains(&key) {
                break;
            }
            beside.push(key);
            match outer {
                // It has a line of its own, when its turn comes.
                Some(outer) if !keys.contains_key(outer) => key = outer,
                _ => break,
            }
        }
    }
    let mut lines = Vec::new();
    let mut open: Vec<(usize, &str)> = inside.get(&None).into_iter().flatten().rev().map(|key| (0, *key)).collect();
    while let Some((depth, key)) = open.pop() {
        let name = outer_of(key).map_or(key, |outer| &key[outer.len() + 1..]);
        lines.push((depth, name, keys.get(key).copied()));
        open.extend(inside.get(&Some(key)).into_iter().flatten().rev().map(|inner| (depth + 1, *inner)));
    }
    lines
}

fn outer_of(key: &str) -> Option<&str> {
    key.rsplit_once('/').map(|(outer, _)| outer)
}

fn took(entry: &EntryAnswer) -> String {
    or_dash(entry.took_ms.map(|ms| format!("{ms} ms")))
}

/// What an entry says, in a few words.
pub(crate) fn what(entry: &EntryAnswer) -> String {
    let json = |text: &[u8]| {
        let text = String::from_utf8_lossy(text);
        match text.char_indices().nth(VALUE_CHARS) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text.into_owned(),
        }
    };
    match entry {
        EntryAnswer { value: Some(value), .. } => json(&value.0),
        EntryAnswer { value_base64: Some(text), .. } => format!("base64 {}", json(text.as_bytes())),
        EntryAnswer { error: Some(error), .. } => format!("failed: {}", json(&error.0)),
        EntryAnswer { artifact: Some(kept), .. } => format!("artifact {}, version {}", kept.path, kept.version),
        EntryAnswer { began: true, .. } => "began".into(),
        EntryAnswer { timed_out: true, .. } => "nothing came in time".into(),
        _ => "null".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(keys: &[&str]) -> Vec<EntryAnswer> {
        let entry =
            |key: &&str| serde_json::json!({"number": 1, "key": key, "at": "2026-12-23T07:00:00Z", "lease_token": 1});
        keys.iter().map(|key| serde_json::from_value(entry(key)).unwrap()).collect()
    }

    #[test]
    fn a_step_stands_above_what_it_did_whether_or_not_it_is_done() {
        let entries = entries(&["plan/llm", "plan", "draft/a/b", "draft/a/c", "ask:go"]);
        let lines: Vec<_> =
            tree(&entries).into_iter().map(|(depth, name, entry)| (depth, name, entry.is_some())).collect();
        assert_eq!(
            lines,
            [
                (0, "plan", true),
                (1, "llm", true),
                (0, "draft", false),
                (1, "a", false),
                (2, "b", true),
                (2, "c", true),
                (0, "ask:go", true),
            ]
        );
    }
}

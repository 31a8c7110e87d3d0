//! Names of values that a job, a signal or a workflow has no room for. The value is an artifact of the project, and
//! `{"$artifact": {"path": …, "version": …}}` stands in its place, as the libraries of all languages write and read it.
//!
//! Programs hand on JSON of strangers. So a name within a value, or in a signal, counts only if its artifact is where
//! libraries keep such values.

use std::ops::Range;

use bytes::Bytes;
use serde::Deserialize;

/// The only member of a name, as JSON.
const MEMBER: &str = "\"$artifact\"";
/// Longer JSON is no name, and need not be parsed to see that.
const NAME_BYTES_MAX: usize = 8 << 10;
/// Where libraries keep large values.
const FOLDERS: [&str; 2] = ["arguments/", "runs/"];

/// The artifact that a name stands for.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kept {
    /// Where it is in the project.
    pub path: String,
    /// Which version.
    pub version: u32,
    /// It has plain bytes, and no JSON.
    #[serde(default)]
    pub bytes: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Name {
    #[serde(rename = "$artifact")]
    kept: Kept,
}

impl Kept {
    /// Whether libraries keep values there. Programs hand on JSON of strangers, which must not name anything else.
    fn is_of_a_library(&self) -> bool {
        let is_plain = self.path.split('/').all(|part| !matches!(part, "" | "." | ".."));
        is_plain && FOLDERS.iter().any(|folder| self.path.starts_with(folder))
    }

    /// The JSON that stands for it.
    pub fn name(&self) -> Bytes {
        let (path, bytes) = (serde_json::Value::from(&*self.path), if self.bytes { r#","bytes":true"# } else { "" });
        format!(r#"{{{MEMBER}:{{"path":{path},"version":{}{bytes}}}}}"#, self.version).into()
    }
}

/// What JSON stands for, if it is a name and nothing else.
pub fn named(text: &[u8]) -> Option<Kept> {
    let members = text.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start();
    if text.len() > NAME_BYTES_MAX || !members.starts_with(MEMBER.as_bytes()) {
        return None;
    }
    serde_json::from_slice(text).ok().map(|name: Name| name.kept).filter(Kept::is_of_a_library)
}

/// The names anywhere in JSON, in order, each with its place. Expressions of workflows put them there.
pub fn names_within(text: &[u8]) -> Vec<(Range<usize>, Kept)> {
    // Quotes within a string are escaped, so what is found here is in none.
    let found = str::from_utf8(text).unwrap_or_default().match_indices(MEMBER);
    let names = found.filter_map(|(at, _)| {
        let start = text[..at].trim_ascii_end().strip_suffix(b"{")?.len();
        let rest = &text[start..text.len().min(start + NAME_BYTES_MAX)];
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<Name>();
        let Name { kept } = values.next()?.ok()?;
        Some((start..start + values.byte_offset(), kept))
    });
    names.filter(|(_, kept)| kept.is_of_a_library()).collect()
}

/// The text with these values in their places, which are in order.
pub fn filled_in(text: &[u8], values: &[(Range<usize>, Bytes)]) -> Bytes {
    let (mut whole, mut from) = (Vec::new(), 0);
    for (place, value) in values {
        whole.extend_from_slice(text.get(from..place.start).unwrap_or_default());
        whole.extend_from_slice(value);
        from = place.end;
    }
    whole.extend_from_slice(text.get(from..).unwrap_or_default());
    whole.into()
}

/// What the paths of a run's large signals begin with.
pub fn signals_folder(run: &str) -> String {
    format!("runs/{run}/signals/")
}

/// What a signal for this run stands for, if it is a name.
pub fn named_signal(run: &str, text: &[u8]) -> Option<Kept> {
    named(text).filter(|kept| !kept.bytes && kept.path.starts_with(&signals_folder(run)))
}

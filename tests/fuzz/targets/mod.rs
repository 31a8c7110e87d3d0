//! What is fuzzed: one function for each decoder of foreign bytes. libFuzzer calls them from `../main.rs`, and
//! `tests/tests/decoders.rs` replays what it found.
//!
//! A target panics when its decoder breaks a promise. Formats with checksums are put together from the input, with the right
//! checksums, and then damaged: otherwise no changed input would get past the first one.

pub(crate) mod backup;
mod definition;
mod input;
mod log;
mod peer;
mod rest;
mod snapshot;
mod text;
mod workflow;

/// Judges a decoder by one input, and answers whether the decoder accepted it.
pub(crate) type Target = fn(&[u8]) -> bool;

/// Each has a corpus of its name.
pub(crate) const ALL: [(&str, Target); 12] = [
    ("backup", backup::backup),
    ("command", peer::command),
    ("cron", text::cron),
    ("csv", text::csv),
    ("expression", workflow::expression),
    ("key", text::key),
    ("log", log::log),
    ("peer", peer::frames),
    ("rest", rest::body),
    ("snapshot", snapshot::snapshot),
    ("template", workflow::template),
    ("yaml", definition::definition),
];

/// Gives a target one input of a corpus.
pub(crate) fn run(target: Target, input: &[u8]) -> bool {
    target(&input::stretched(input))
}

//! Nodes of different versions talk to each other: what travels keeps its bytes.
//!
//! `bytes.txt` has messages in the bytes of version 0.1.0. Lines are only added, one at least for each new variant.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;

use super::*;

const SENT: &str = include_str!("bytes.txt");

#[test]
fn what_released_versions_send_is_read_and_sent_the_same() {
    is_sent_the_same::<Request>("Request");
    is_sent_the_same::<Response>("Response");
    is_sent_the_same::<AnyQuery>("AnyQuery");
    is_sent_the_same::<AnyAnswer>("AnyAnswer");
}

fn is_sent_the_same<T: Serialize + DeserializeOwned>(kind: &str) {
    let mut variants = BTreeSet::new();
    for line in SENT.lines() {
        let (_, hex) = line.split_once(' ').filter(|(of, _)| *of == kind).unwrap_or_default();
        if hex.is_empty() {
            continue;
        }
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let message: T = postcard::from_bytes(&bytes).unwrap_or_else(|error| panic!("{line}: {error}"));
        assert_eq!(postcard::to_vec(&message).unwrap(), bytes, "{line}");
        variants.insert(bytes[0]);
    }
    // Numbers of variants have no gaps, and nothing is read under the first one that is free.
    let free = variants.len() as u8;
    assert_eq!(variants.last().copied(), free.checked_sub(1), "{kind}: a variant has no line in bytes.txt");
    let is_free = [0, 1, 2].iter().all(|fill| {
        let bytes: Vec<u8> = [free].into_iter().chain([*fill; 200]).collect();
        postcard::take_from_bytes::<T>(&bytes).is_err()
    });
    assert!(is_free, "{kind}: a new variant needs a line in bytes.txt");
}

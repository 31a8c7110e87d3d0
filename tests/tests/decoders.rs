//! Replays the corpora of `tests/fuzz`, which needs no fuzzer, and inputs that once broke a decoder.

#![allow(clippy::unwrap_used, reason = "a test's helpers may panic")]

#[path = "../fuzz/targets/mod.rs"]
mod targets;

use std::fs::File;
use std::io::Read;
use std::panic::catch_unwind;
use std::path::PathBuf;

use bravo_cluster::protocol::{GetStatus, Relay, Request};
use bravo_cluster::transport::carried;
use bravo_services::backup::check_bytes;
use flate2::read::GzDecoder;

/// The inputs of a target, with their names.
fn corpus(name: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let file = File::open(format!("{}/fuzz/corpus/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let mut inputs = Vec::new();
    for entry in tar::Archive::new(GzDecoder::new(file)).entries().unwrap() {
        let (mut entry, mut input) = (entry.unwrap(), Vec::new());
        entry.read_to_end(&mut input).unwrap();
        inputs.push((entry.path().unwrap().into_owned(), input));
    }
    inputs
}

#[test]
fn each_decoder_keeps_its_promises_for_its_corpus() {
    for (name, target) in targets::ALL {
        let (mut accepted, mut refused) = (0, 0);
        for (path, input) in corpus(name) {
            match catch_unwind(|| targets::run(target, &input)) {
                Ok(true) => accepted += 1,
                Ok(false) => refused += 1,
                Err(_) => panic!("{name} fails at the input {path:?} of its corpus"),
            }
        }
        // After a change of a format, a target could pass by getting nowhere.
        assert!(accepted > 0 && refused > 0, "{name}: {accepted} inputs are accepted, {refused} refused");
    }
}

/// The target writes snapshots with code of its own, so this holds their bytes. The corpus has few of the later versions.
#[test]
fn snapshots_of_each_later_version_open_as_they_were_written() {
    let (_, target) = targets::ALL.into_iter().find(|(name, _)| *name == "snapshot").unwrap();
    let inputs = corpus("snapshot");
    for (version, first) in [(3, 3), (4, 7), (5, 4), (6, 5), (7, 0x85)] {
        let rests = inputs.iter().filter_map(|(_, input)| input.get(1..));
        let accepted = rests.filter(|rest| targets::run(target, &[&[first], *rest].concat())).count();
        assert!(accepted > 5, "{accepted} of version {version} are accepted");
    }
}

#[test]
fn a_relay_within_a_relay_is_refused_before_it_overflows_the_stack() {
    let relayed = |request| Request::from(Relay { from: 1, to: 300, request: Box::new(request) });
    let once = carried::pack(relayed(GetStatus.into())).unwrap().message;
    assert!(carried::unpack::<Request>(&once).is_ok());
    let (relay, call) = once.split_at(once.len() - 1);
    for depth in [100_000, 2] {
        assert!(carried::unpack::<Request>(&[&relay.repeat(depth), call].concat().into()).is_err());
    }
}

#[test]
fn a_small_backup_cannot_ask_for_gigabytes_with_empty_rows() {
    let check = |rows: usize| {
        let plain = [postcard::to_vec(&rows).unwrap(), vec![0; 2 * rows]].concat();
        let head = postcard::to_vec(&(0u8, [1u8; 16], "cluster", 1u16, 0u64, 3u32)).unwrap();
        let rows = postcard::to_vec(&(1u8, 1u32, zstd::bulk::compress(&plain, 1).unwrap())).unwrap();
        check_bytes(&targets::backup::sealed(&[head, rows, vec![3]]), 1).map_err(|refusal| refusal.detail)
    };
    assert!(check(1 << 20).is_ok(), "as many as a node may write");
    assert!(check((1 << 20) + 1).unwrap_err().ends_with("a part has too many rows"));
}

#[test]
fn a_log_that_the_next_start_would_refuse_is_refused_at_once() {
    let (_, log) = targets::ALL.into_iter().find(|(name, _)| *name == "log").unwrap();
    assert!(!targets::run(log, include_bytes!("../fuzz/corpus/log-without-room")));
    assert!(!targets::run(log, include_bytes!("../fuzz/corpus/log-with-a-blank-checkpoint")));
}

//! Finding damage in a log that is in use, and keeping what was damaged.

#![allow(clippy::unwrap_used, reason = "a test's helpers may panic")]

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::sync::mpsc;

use bravo_storage::damaged::Damaged;
use bravo_storage::log::{LogDamage, LogOptions, Record, SharedLog};

fn scrub(log: &SharedLog, step: usize) -> Result<usize, LogDamage> {
    let mut scrub = log.scrub();
    std::iter::from_fn(|| scrub.step(step).transpose()).sum()
}

#[test]
fn each_flipped_bit_of_what_is_durable_is_found_in_steps_of_any_size() {
    let dir = tempfile::tempdir().unwrap();
    let log = SharedLog::open(dir.path(), LogOptions { segment_bytes: 1_024, ..LogOptions::default() }).unwrap();
    for index in 1..=8 {
        let (sender, durable) = mpsc::channel();
        let record = Record { term: 1, index, data: vec![7; 40 * index as usize].into() };
        log.group(1).append(vec![record], Box::new(move |done| sender.send(done).unwrap())).unwrap();
        durable.recv().unwrap().unwrap();
    }
    log.close();
    let written = scrub(&log, 1 << 20).unwrap();
    assert!([1, 100, 333].iter().all(|step| scrub(&log, *step) == Ok(written)));

    let mut found = 0;
    for segment in (1..).take_while(|segment| log.has_segment(*segment)) {
        let path = dir.path().join(format!("{segment:016x}.seg"));
        let (bytes, file) = (fs::read(&path).unwrap(), OpenOptions::new().write(true).open(&path).unwrap());
        for at in 0..=bytes.iter().rposition(|byte| *byte != 0).unwrap() {
            file.write_all_at(&[bytes[at] ^ 4], at as u64).unwrap();
            assert_eq!(scrub(&log, 1 + at).unwrap_err().segment, segment, "at {at}");
            file.write_all_at(&bytes[at..=at], at as u64).unwrap();
            found += 1;
        }
        for length in [0, 100, bytes.len() - 1] {
            file.set_len(length as u64).unwrap();
            assert_eq!(scrub(&log, 200).unwrap_err().segment, segment, "cut to {length}");
            file.write_all_at(&bytes, 0).unwrap();
        }
    }
    assert!(found == written && written > 2_048, "{found} of {written}");
}

#[test]
fn the_oldest_findings_go_when_they_are_too_many_or_too_large_and_the_newest_stays() {
    let dir = tempfile::tempdir().unwrap();
    let damaged = Damaged::new(dir.path(), 100);
    let keep = |bytes: usize| {
        let file = dir.path().join("a.seg");
        fs::write(&file, vec![1; bytes]).unwrap();
        let kept = damaged.keep_segment(&file).unwrap();
        fs::remove_file(file).unwrap();
        kept.join("a.seg")
    };
    let small: Vec<_> = (0..20).map(|_| keep(1)).collect();
    assert_eq!(small.iter().position(|file| file.exists()), Some(4));
    let large = keep(98);
    assert_eq!(small.iter().position(|file| file.exists()), Some(18));
    let huge = keep(1_000);
    assert!(!large.exists() && fs::read(huge).unwrap().len() == 1_000);
}

//! Segments of the shared log, as a node reads them when it starts.

use std::sync::Arc;

use bravo_storage::log::testing::MemDisk;
use bravo_storage::log::{LogError, LogOptions, LogPoint, Record, SharedLog};
use bytes::Bytes;
use crc32c::{crc32c, crc32c_append};

use super::input::Input;

const SEGMENT_BYTES: usize = 4096;
const GROUPS: u8 = 3;
const ENTRY: u8 = 1;
const HEADER: u8 = 7;
const SEAL: u8 = 8;

/// A log that opens has only entries that were written, without a gap, and the same ones at the next start.
pub(super) fn log(input: &[u8]) -> bool {
    let (disk, mut input) = (MemDisk::new(), Input(input));
    let mut writer = Writer { frames: 0, previous_crc: 0, previous_end: 0, entries: Vec::new() };
    let first = u32::from(input.byte() % 2) + 1;
    let last = first + u32::from(input.byte() % 3);
    for number in first..=last {
        disk.set_bytes(&format!("{number:016x}.seg"), writer.segment(number, number == last, &mut input));
    }
    let disk = Arc::new(disk);
    let Ok(groups) = read(&disk) else { return false };
    for (id, group) in (0..).zip(&groups) {
        assert!(group.entries.iter().all(|entry| writer.entries.contains(&(id, entry.clone()))), "nobody wrote it");
    }
    assert_eq!(read(&disk).map_err(|error| error.to_string()), Ok(groups), "the next start finds another log");
    true
}

/// All that a group tells.
#[derive(Debug, PartialEq)]
struct Group {
    entries: Vec<Record>,
    purged: Option<LogPoint>,
    vote: Option<Bytes>,
    committed: Option<Bytes>,
}

fn read(disk: &Arc<MemDisk>) -> Result<Vec<Group>, LogError> {
    let options = LogOptions { segment_bytes: SEGMENT_BYTES as u64, ..LogOptions::default() };
    let log = SharedLog::open_on(disk.clone(), options)?;
    let group = |id: u8| {
        let group = log.group(id.into());
        let entries = group.read(0..u64::MAX, usize::MAX).expect("what the start accepted can be read");
        assert!(entries.windows(2).all(|pair| pair[0].index + 1 == pair[1].index), "a gap");
        assert_eq!(entries.first().map(|entry| entry.index), group.first_index());
        let last = entries.last().map(|entry| LogPoint { term: entry.term, index: entry.index });
        assert_eq!(last.or(group.purged()), group.last());
        Group { entries, purged: group.purged(), vote: group.vote(), committed: group.committed() }
    };
    Ok((0..GROUPS).map(group).collect())
}

/// Puts any records into frames with sound checksums: see `storage/src/log/frame.rs`.
struct Writer {
    frames: u64,
    previous_crc: u32,
    previous_end: u32,
    entries: Vec<(u8, Record)>,
}

impl Writer {
    fn segment(&mut self, number: u32, is_last: bool, input: &mut Input<'_>) -> Vec<u8> {
        let capacity = (SEGMENT_BYTES as u64).to_le_bytes();
        let mut header = [&b"BRAVOLOG"[..], &1u32.to_le_bytes(), &capacity, &self.previous_end.to_le_bytes()].concat();
        input.damage(&mut header);
        let mut records = vec![record(0, HEADER, 0, number.into(), &header)];
        let mut segment = Vec::new();
        for _ in 0..=input.byte() % 8 {
            records.extend((0..input.byte() % 8).map(|_| self.any_record(input)));
            self.frame(&mut segment, number, &std::mem::take(&mut records), input);
        }
        self.previous_end = segment.len() as u32;
        if !is_last {
            self.frame(&mut segment, number, &[record(0, SEAL, 0, number.into(), &[])], input);
        }
        segment.resize(SEGMENT_BYTES, 0);
        input.damage(&mut segment);
        segment
    }

    fn any_record(&mut self, input: &mut Input<'_>) -> Vec<u8> {
        let (kind, group) = (input.byte() % 10, input.byte() % GROUPS);
        let (term, index, data) = (input.number(), input.number(), input.bytes());
        if kind == ENTRY {
            self.entries.push((group, Record { term, index, data: Bytes::copy_from_slice(data) }));
        }
        record(group, kind, term, index, data)
    }

    fn frame(&mut self, segment: &mut Vec<u8>, number: u32, records: &[Vec<u8>], input: &mut Input<'_>) {
        self.frames += 1;
        let (body, at) = (records.concat(), segment.len() as u32);
        let fields = [at, body.len() as u32, records.len() as u32, crc32c(&body), self.previous_crc, 0xa5a5_a5a5];
        let mut head = [&self.frames.to_le_bytes(), fields.map(u32::to_le_bytes).as_flattened()].concat();
        input.damage(&mut head);
        self.previous_crc = crc32c_append(crc32c([number, at].map(u32::to_le_bytes).as_flattened()), &head);
        segment.extend([&b"BRVf"[..], &self.previous_crc.to_le_bytes(), &head, &body, &[0xed]].concat());
    }
}

fn record(group: u8, kind: u8, term: u64, index: u64, data: &[u8]) -> Vec<u8> {
    let rest = [&[group, 0, 0, 0, kind][..], &term.to_le_bytes(), &index.to_le_bytes(), data].concat();
    let length = (rest.len() as u32).to_le_bytes();
    [&length[..], &crc32c_append(crc32c(&length), &rest).to_le_bytes(), &rest].concat()
}

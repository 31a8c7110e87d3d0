//! Damage to what had been durable: found and refused, or without effect; never a forgotten record.

use super::*;
use crate::log::{
    frame::{self, FRAME_HEADER},
    segment::name_of,
};

pub(super) const SEGMENT: u64 = 4096;

/// A log of a few segments, closed, and what it holds.
pub(super) fn written() -> (MemDisk, Vec<Vec<Record>>) {
    let disk = MemDisk::new();
    let log = open(&disk, SEGMENT).unwrap();
    for index in 1..=30 {
        append(&log.group(1), vec![record(1, index, vec![index as u8; 200])]).unwrap();
        append(&log.group(2), vec![record(2, index, vec![0xAA; 40]), record(3, index + 1, "x")]).unwrap();
        block(log.group(2).truncate_after(Some(index))).unwrap();
    }
    block(log.group(1).save_vote("a vote that must not be forgotten".into())).unwrap();
    let held = held(&log);
    log.close();
    (disk, held)
}

pub(super) fn held(log: &SharedLog) -> Vec<Vec<Record>> {
    (1..=2).map(|id| all(&log.group(id))).collect()
}

pub(super) fn segments(disk: &MemDisk) -> Vec<String> {
    (1..).map(name_of).take_while(|name| disk.bytes(name).is_some()).collect()
}

/// Opens a damaged disk: refused as corrupt, or everything is there.
fn refused_or_whole(disk: &MemDisk, want: &[Vec<Record>], what: &str) -> bool {
    match open(disk, SEGMENT) {
        Err(LogError::Corrupt { .. }) => true,
        Err(other) => panic!("{what}: {other}"),
        Ok(log) => {
            assert_eq!(held(&log), want, "{what}: opened, but records are gone");
            assert!(log.group(1).vote().is_some(), "{what}: opened, but the vote is gone");
            false
        }
    }
}

#[test]
fn a_flipped_bit_anywhere_is_refused_or_harmless() {
    let (disk, want) = written();
    let names = segments(&disk);
    assert!(names.len() >= 4);
    let mut refused = 0;
    for name in &names {
        let whole = disk.bytes(name).unwrap();
        let used = whole.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        for offset in 0..whole.len() {
            let damaged = disk.copy();
            damaged.flip(name, offset, 1 << (offset % 8));
            let what = format!("{name} at {offset}");
            let corrupt = refused_or_whole(&damaged, &want, &what);
            assert!(corrupt || offset + 41 >= used, "{what}: a changed record was taken");
            refused += usize::from(corrupt);
        }
    }
    assert!(refused > 10_000);
}

#[test]
fn a_flipped_bit_in_the_last_acknowledged_write_is_refused_even_without_a_clean_stop() {
    let disk = MemDisk::new();
    let log = open(&disk, 1 << 14).unwrap();
    append(&log.group(1), vec![record(1, 1, vec![1; 500])]).unwrap();
    let before = used(&disk, 1);
    append(&log.group(1), vec![record(1, 2, vec![2; 1500])]).unwrap();
    let killed = disk.power_loss(None);
    for offset in before..used(&killed, 1) {
        let damaged = killed.copy();
        damaged.flip(&name_of(1), offset, 0x40);
        assert!(matches!(open(&damaged, 1 << 14), Err(LogError::Corrupt { segment: 1, .. })), "at {offset}");
    }
}

fn used(disk: &MemDisk, seq: u32) -> usize {
    disk.bytes(&name_of(seq)).unwrap().iter().rposition(|byte| *byte != 0).unwrap() + 1
}

#[test]
fn a_shortened_or_lengthened_segment_is_refused() {
    let (disk, _) = written();
    for name in segments(&disk) {
        let whole = disk.bytes(&name).unwrap();
        for len in [0, 1, 39, 40, 100, 511, 512, 2048, whole.len() - 1, whole.len() + 1] {
            let damaged = disk.copy();
            let mut bytes = whole.clone();
            bytes.resize(len, 0);
            damaged.set_bytes(&name, bytes);
            assert!(matches!(open(&damaged, SEGMENT), Err(LogError::Corrupt { .. })), "{name} cut to {len}");
        }
    }
}

#[test]
fn a_removed_segment_is_refused_whichever_it_is() {
    let (disk, _) = written();
    for name in segments(&disk) {
        let damaged = disk.copy();
        damaged.take_away(&name);
        let error = open(&damaged, SEGMENT).err().unwrap();
        assert!(matches!(error, LogError::Corrupt { .. }), "{name}: {error}");
        assert!(error.to_string().contains("Replace this node's data"));
    }
}

#[test]
fn a_segment_of_zeros_is_refused_whichever_it_is() {
    let (disk, _) = written();
    for name in segments(&disk) {
        let damaged = disk.copy();
        damaged.set_bytes(&name, vec![0; disk.bytes(&name).unwrap().len()]);
        assert!(matches!(open(&damaged, SEGMENT), Err(LogError::Corrupt { .. })), "{name}");
    }
}

#[test]
fn zeroed_sectors_are_refused_all_but_the_one_that_ends_the_log() {
    let (disk, want) = written();
    let names = segments(&disk);
    for name in &names {
        let whole = disk.bytes(name).unwrap();
        let used = whole.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        for sector in 0..used.div_ceil(512) {
            if Some(name) == names.last() && sector == (used - 1) / 512 {
                continue; // the confirming frame itself: documented as not detectable
            }
            let damaged = disk.copy();
            let mut bytes = whole.clone();
            bytes[sector * 512..(sector + 1) * 512].fill(0);
            damaged.set_bytes(name, bytes);
            assert!(refused_or_whole(&damaged, &want, &format!("{name} sector {sector}")));
        }
    }
}

#[test]
fn an_older_copy_of_a_segment_is_refused_unless_it_is_the_newest() {
    let disk = MemDisk::new();
    let log = open(&disk, SEGMENT).unwrap();
    let mut older = Vec::new();
    for index in 1..=60 {
        append(&log.group(1), vec![record(1, index, vec![index as u8; 200])]).unwrap();
        older.push(disk.copy());
    }
    log.close();
    let names = segments(&disk);
    for copy in older {
        for name in &names[..names.len() - 1] {
            let Some(bytes) = copy.bytes(name).filter(|bytes| Some(bytes) != disk.bytes(name).as_ref()) else {
                continue;
            };
            let damaged = disk.copy();
            damaged.set_bytes(name, bytes);
            assert!(matches!(open(&damaged, SEGMENT), Err(LogError::Corrupt { .. })), "{name}");
        }
    }
}

#[test]
fn a_segment_of_another_node_is_refused() {
    let (mine, _) = written();
    let other = MemDisk::new();
    let log = open(&other, SEGMENT).unwrap();
    for index in 1..=60 {
        append(&log.group(1), vec![record(9, index, vec![index as u8; 210])]).unwrap();
    }
    log.close();
    for name in segments(&mine).into_iter().filter(|name| other.bytes(name).is_some()) {
        let damaged = mine.copy();
        damaged.set_bytes(&name, other.bytes(&name).unwrap());
        assert!(matches!(open(&damaged, SEGMENT), Err(LogError::Corrupt { .. })), "{name}");
    }
}

/// One durable append, and a second write of four sectors of which `mask` reached the disk.
fn torn(mask: u32) -> MemDisk {
    let disk = MemDisk::new();
    let log = open(&disk, 1 << 14).unwrap();
    append(&log.group(1), vec![record(1, 1, vec![7; 300])]).unwrap();
    let before = disk.bytes(&name_of(1)).unwrap();
    append(&log.group(1), (2..=20).map(|index| record(1, index, vec![7; 70])).collect()).unwrap();
    let after = disk.bytes(&name_of(1)).unwrap();
    drop(log);
    let disk = disk.copy();
    let mut bytes = before.clone();
    for (nth, sector) in
        (0..bytes.len() / 512).filter(|s| before[s * 512..][..512] != after[s * 512..][..512]).enumerate()
    {
        if mask & (1 << nth) != 0 {
            bytes[sector * 512..][..512].copy_from_slice(&after[sector * 512..][..512]);
        }
    }
    disk.set_bytes(&name_of(1), bytes);
    disk
}

#[test]
fn a_torn_last_write_is_cut_whichever_of_its_sectors_arrived() {
    for mask in 0..32 {
        let disk = torn(mask);
        let log = open(&disk, 1 << 14).unwrap_or_else(|error| panic!("sectors {mask:b}: {error}"));
        let group = log.group(1);
        let last = group.last().unwrap().index;
        assert!(last == 1 || last == 20, "sectors {mask:b}: {last}");
        append(&group, vec![record(2, last + 1, "goes on")]).unwrap();
        log.close();
        let log = open(&disk, 1 << 14).unwrap();
        assert_eq!(log.group(1).last(), Some(point(2, last + 1)));
    }
}

#[test]
fn a_last_write_that_was_cut_at_any_byte_is_cut_off() {
    let disk = MemDisk::new();
    let log = open(&disk, 1 << 14).unwrap();
    append(&log.group(1), vec![record(1, 1, vec![7; 300])]).unwrap();
    let before = used(&disk, 1);
    append(&log.group(1), vec![record(1, 2, vec![7; 700])]).unwrap();
    let killed = disk.copy();
    let whole = killed.bytes(&name_of(1)).unwrap();
    for cut in before..used(&killed, 1) {
        let torn = killed.copy();
        let mut bytes = whole.clone();
        bytes[cut..].fill(0);
        torn.set_bytes(&name_of(1), bytes);
        let log = open(&torn, 1 << 14).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
        assert_eq!(log.group(1).last(), Some(point(1, 1)));
    }
}

#[test]
fn a_payload_that_looks_like_a_frame_proves_nothing() {
    let disk = MemDisk::new();
    let log = open(&disk, 1 << 14).unwrap();
    append(&log.group(1), vec![record(1, 1, "first")]).unwrap();
    append(&log.group(1), vec![record(1, 2, vec![1; 100])]).unwrap();
    let copied = disk.bytes(&name_of(1)).unwrap()[..used(&disk, 1)].to_vec();
    append(&log.group(1), vec![record(1, 3, [copied, vec![5; 3000]].concat())]).unwrap();
    let at = used(&disk, 1);
    let disk = disk.copy();
    let mut bytes = disk.bytes(&name_of(1)).unwrap();
    bytes[at - 2000..].fill(0); // a torn write with frames inside
    disk.set_bytes(&name_of(1), bytes);
    let log = open(&disk, 1 << 14).unwrap();
    assert_eq!(log.group(1).last(), Some(point(1, 2)));
}

#[test]
fn damage_under_a_running_node_is_found_by_the_read() {
    let disk = MemDisk::new();
    let small = LogOptions { cache_bytes: 0, ..options(1 << 14) };
    let log = SharedLog::open_on(Arc::new(disk.clone()), small).unwrap();
    append(&log.group(1), vec![record(1, 1, vec![1; 100])]).unwrap();
    append(&log.group(1), vec![record(1, 2, vec![2; 100])]).unwrap();
    append(&log.group(1), vec![record(1, 3, vec![3; 100])]).unwrap();
    let bytes = disk.bytes(&name_of(1)).unwrap();
    let begin = frame::header_at(&bytes, 1, 0).unwrap().total();
    let handle = crate::log::Disk::open(&disk, &name_of(1)).unwrap();
    handle.pwrite(&[0xFF], (begin + FRAME_HEADER + 60) as u64).unwrap();
    assert!(matches!(log.group(1).read(1..2, 1000), Err(LogError::Corrupt { segment: 1, .. })));
    assert_eq!(log.group(1).read(2..3, 1000).unwrap().len(), 1);
}

#[test]
fn an_idle_log_confirms_its_last_write_so_that_zeros_over_it_are_noticed() {
    let disk = MemDisk::new();
    let log = open(&disk, 1 << 14).unwrap();
    append(&log.group(1), vec![record(1, 1, vec![1; 2000])]).unwrap();
    let before = used(&disk, 1);
    std::thread::sleep(std::time::Duration::from_millis(600));
    assert!(used(&disk, 1) > before, "nothing was written behind the last write");
    let damaged = disk.copy();
    let mut bytes = damaged.bytes(&name_of(1)).unwrap();
    bytes[1024..1536].fill(0);
    damaged.set_bytes(&name_of(1), bytes);
    assert!(matches!(open(&damaged, 1 << 14), Err(LogError::Corrupt { .. })));
    // The confirmation itself is not synced and may be lost or torn: no harm.
    let log = open(&disk.power_loss(None), 1 << 14).unwrap();
    assert_eq!(log.group(1).last(), Some(point(1, 1)));
}

#[test]
fn an_index_that_cannot_be_counted_on_from_is_refused() {
    let disk = MemDisk::new();
    let log = open(&disk, SEGMENT).unwrap();
    append(&log.group(1), vec![record(1, u64::MAX - 1, "x")]).unwrap();
    log.close();
    assert!(matches!(open(&disk, SEGMENT), Err(LogError::Corrupt { .. })));
}

//! A start from outlines finds the same log, without reading their segments.

use super::damage::{SEGMENT, held, segments, written};
use super::*;
use crate::log::{
    Disk, OutlineError,
    segment::{name_of, outline_name_of},
    testing::{Call, Fault},
};

/// Within the first entry of group 1, in the first segment.
const IN_AN_ENTRY: usize = 300;

fn outlines(disk: &MemDisk) -> Vec<String> {
    disk.list().unwrap().into_iter().filter(|name| name.ends_with(".outline")).collect()
}

fn outline_all(log: &SharedLog) -> usize {
    (0..).take_while(|_| log.outline_next(0).unwrap()).count()
}

/// A closed log whose sealed segments all have outlines, and what it holds.
fn outlined() -> (MemDisk, Vec<Vec<Record>>) {
    let (disk, want) = written();
    assert_eq!(outline_all(&open(&disk, SEGMENT).unwrap()), segments(&disk).len() - 1);
    (disk, want)
}

fn is_refused(disk: &MemDisk) -> bool {
    matches!(open(disk, SEGMENT), Err(LogError::Corrupt { .. }))
}

#[test]
fn a_start_finds_the_same_log_and_its_outlines_are_not_written_again() {
    let (disk, want) = outlined();
    let log = open(&disk, SEGMENT).unwrap();
    assert_eq!(held(&log), want);
    assert_eq!(outline_all(&log), 0);
    assert_eq!(outlines(&disk).len(), segments(&disk).len() - 1);
}

#[test]
fn votes_and_commit_marks_are_found_in_outlines() {
    let disk = MemDisk::new();
    let log = open(&disk, SEGMENT).unwrap();
    for index in 1..=20 {
        block(log.group(1).save_vote(format!("vote {index}").into())).unwrap();
        log.group(1).save_committed(format!("mark {index}").into());
        append(&log.group(1), vec![record(1, index, vec![1; 200])]).unwrap();
    }
    append(&log.group(1), vec![record(1, 21, vec![1; SEGMENT as usize])]).unwrap();
    assert!(outline_all(&log) >= 2);
    drop(log);
    let group = open(&disk, SEGMENT).unwrap().group(1);
    assert_eq!((group.vote(), group.committed()), (Some("vote 20".into()), Some("mark 20".into())));
}

#[test]
fn the_newest_segments_get_none() {
    let (disk, _) = written();
    let log = open(&disk, SEGMENT).unwrap();
    while log.outline_next(3 * SEGMENT).unwrap() {}
    assert_eq!(outlines(&disk), (1..=segments(&disk).len() as u32 - 3).map(outline_name_of).collect::<Vec<_>>());
}

#[test]
fn a_start_reads_no_entry_behind_an_outline_so_its_damage_is_found_by_the_read_and_the_scrub() {
    let (disk, want) = outlined();
    disk.flip(&name_of(1), IN_AN_ENTRY, 1);
    let log = open(&disk, SEGMENT).unwrap();
    assert!(matches!(log.group(1).read(1..2, 1000), Err(LogError::Corrupt { segment: 1, .. })));
    assert_eq!(log.group(1).read(2..u64::MAX, usize::MAX).unwrap(), want[0][1..]);
    assert_eq!(log.scrub().step(1 << 20).unwrap_err().segment, 1);
    drop(log);
    disk.take_away(&outline_name_of(1));
    assert!(is_refused(&disk));
}

#[test]
fn a_flipped_bit_in_an_outlined_segment_never_gives_another_log() {
    let (disk, want) = outlined();
    for offset in 0..SEGMENT as usize {
        let damaged = disk.copy();
        damaged.flip(&name_of(2), offset, 1 << (offset % 8));
        let Ok(log) = open(&damaged, SEGMENT) else { continue };
        for (group, want) in [log.group(1), log.group(2)].iter().zip(&want) {
            assert_eq!(group.last().map(|last| last.index), want.last().map(|last| last.index), "at {offset}");
            match group.read(0..u64::MAX, usize::MAX) {
                Err(error) => assert!(matches!(error, LogError::Corrupt { segment: 2, .. }), "at {offset}: {error}"),
                Ok(records) => assert_eq!(&records, want, "at {offset}"),
            }
        }
    }
}

#[test]
fn an_outline_that_is_damaged_cut_or_of_another_segment_is_dropped_and_made_again() {
    let (disk, want) = outlined();
    let (name, whole) = (outline_name_of(2), disk.bytes(&outline_name_of(2)).unwrap());
    let flipped = (0..whole.len()).map(|at| [&whole[..at], &[whole[at] ^ 4], &whole[at + 1..]].concat());
    let cut = (0..whole.len()).map(|len| whole[..len].to_vec());
    for bytes in flipped.chain(cut).chain([vec![0; whole.len()], disk.bytes(&outline_name_of(1)).unwrap()]) {
        let damaged = disk.copy();
        damaged.set_bytes(&name, bytes);
        let log = open(&damaged, SEGMENT).unwrap();
        assert_eq!((held(&log), damaged.bytes(&name)), (want.clone(), None));
        assert_eq!((outline_all(&log), damaged.bytes(&name)), (1, Some(whole.clone())));
    }
}

#[test]
fn the_outline_of_another_log_whose_records_lie_at_the_same_places_is_not_taken() {
    let [mine, other] = [1, 2].map(|term| {
        let disk = MemDisk::new();
        let log = open(&disk, SEGMENT).unwrap();
        for index in 1..=3 {
            append(&log.group(1), vec![record(term, index, vec![1; 3000])]).unwrap();
        }
        assert_eq!(outline_all(&log), 2);
        disk
    });
    mine.set_bytes(&outline_name_of(1), other.bytes(&outline_name_of(1)).unwrap());
    assert_eq!(open(&mine, SEGMENT).unwrap().group(1).point(1), Some(point(1, 1)));
}

#[test]
fn outlines_hide_no_segment_that_is_gone_cut_or_zeroed() {
    let (disk, _) = outlined();
    for name in segments(&disk) {
        let whole = disk.bytes(&name).unwrap();
        let older = [&whole[..1024], &[0; SEGMENT as usize - 1024]].concat();
        let kinds = [None, Some(whole[..whole.len() - 1].to_vec()), Some(vec![0; whole.len()]), Some(older)];
        let is_newest = Some(&name) == segments(&disk).last();
        for (kind, bytes) in kinds.into_iter().enumerate().take(if is_newest { 3 } else { 4 }) {
            let damaged = disk.copy();
            damaged.take_away(&name);
            bytes.into_iter().for_each(|bytes| damaged.set_bytes(&name, bytes));
            assert!(is_refused(&damaged), "{name}, kind {kind}");
        }
    }
}

#[test]
fn outlines_go_with_their_segments_or_at_the_next_start() {
    let (disk, _) = outlined();
    let first = disk.bytes(&outline_name_of(1)).unwrap();
    let log = open(&disk, SEGMENT).unwrap();
    [1, 2].into_iter().for_each(|id| log.group(id).purge(log.group(id).last().unwrap()));
    drop(log);
    assert!(outlines(&disk).is_empty());
    disk.set_bytes(&outline_name_of(1), first);
    open(&disk, SEGMENT).unwrap();
    assert!(outlines(&disk).is_empty());
}

#[test]
fn a_segment_that_is_damaged_or_finds_no_room_is_left_out_and_the_log_goes_on() {
    let (disk, _) = written();
    let log = open(&disk, SEGMENT).unwrap();
    disk.open(&name_of(1)).unwrap().pwrite(&[0xFF], IN_AN_ENTRY as u64).unwrap();
    disk.fail_after(Some(Call::Create), 0, Fault::Enospc);
    let tries = std::iter::repeat_with(|| log.outline_next(0)).take_while(|tried| !matches!(tried, Ok(false)));
    let failed: Vec<_> = tries.filter_map(Result::err).collect();
    assert!(matches!(failed[..], [OutlineError::Io(_), OutlineError::Damage(_)]), "{failed:?}");
    assert_eq!(outlines(&disk).len(), segments(&disk).len() - 3);
    append(&log.group(1), vec![record(1, 31, "goes on")]).unwrap();
}

//! Snapshots, as they lie on disk and come from a leader.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bravo_model::{Key, Read, Value};
use bravo_storage::snapshot::{SnapshotFile, SnapshotName};
use bravo_storage::state::{KeyHash, MemoryEngine, StateOptions, StateStore};

use super::input::Input;

type Rows = Vec<(Key, Value)>;
/// A piece as the index has it: file, offset, bytes, rows, first key, hash.
type Place = (Option<SnapshotName>, u64, u64, u64, Vec<u8>, [u8; 32]);

/// What a line has beside its place.
#[derive(serde::Serialize)]
enum Extra {
    Nothing,
    /// How many members it has, and their bytes by file.
    Bundled(u16, Vec<(Option<SnapshotName>, u64)>),
    /// The hash of all frames, and the places of the additions.
    Added([u8; 32], Vec<Place>),
    /// The same, and how many rows they leave.
    Revised([u8; 32], Vec<Place>, u64),
}

/// A sound snapshot gives its rows, damage gives no others, and what is sent on to another node has the same.
pub(super) fn snapshot(input: &[u8]) -> bool {
    let mut input = Input(input);
    let Made { mut bytes, rows, is_honest } = make(&mut input);
    let is_damaged = input.damage(&mut bytes);
    let is_sound = is_honest && !is_damaged;
    let dir = tempfile::tempdir().unwrap();
    let Some(file) = open(dir.path(), 1, &bytes[..]) else {
        assert!(!is_sound, "a sound snapshot is refused");
        return false;
    };
    let streamed = rows_of(&file);
    // Without memory, pieces are read only when their rows are asked for.
    for read in [&streamed, &filled(&file, u64::MAX), &filled(&file, 0)] {
        assert!(read.is_some() || !is_sound, "a sound snapshot cannot be read");
        assert!(!is_honest || read.as_ref().is_none_or(|read| *read == rows), "other rows than were written");
    }
    if let Some(streamed) = &streamed {
        assert_eq!(file.row_count(), streamed.len() as u64);
        let sent = open(dir.path(), 2, file.whole().unwrap()).expect("what is sent on is accepted");
        assert_eq!((rows_of(&sent).as_ref(), sent.meta()), (Some(streamed), file.meta()));
    }
    streamed.is_some()
}

fn open(dir: &Path, group: u32, mut bytes: impl io::Read) -> Option<SnapshotFile> {
    let folder = dir.join(group.to_string());
    fs::create_dir(&folder).unwrap();
    io::copy(&mut bytes, &mut File::create(folder.join("1-1.snap")).unwrap()).unwrap();
    SnapshotFile::look(dir, group).ok().flatten()
}

fn rows_of(file: &SnapshotFile) -> Option<Rows> {
    file.rows().collect::<Result<_, _>>().ok()
}

fn filled(file: &SnapshotFile, memory_bytes_max: u64) -> Option<Rows> {
    let options = StateOptions { memory_bytes_max, ..StateOptions::default() };
    let (mut store, mut rows) = (StateStore::new(Arc::new(MemoryEngine::new()), options), Vec::new());
    file.fill(&mut store).ok()?;
    let read = store.freeze().for_each(&mut |key, value| {
        rows.push((*key, value.clone()));
        true
    });
    rows.retain(|(key, _)| store.contains(key));
    read.and(store.health()).ok().map(|()| rows)
}

struct Made {
    bytes: Vec<u8>,
    rows: Rows,
    /// Its checksums cover what a node would write, and nothing else.
    is_honest: bool,
}

/// Puts any pieces into a file with sound checksums: see `storage/src/snapshot/mod.rs`.
fn make(input: &mut Input<'_>) -> Made {
    let (version, meta) = (input.byte(), input.bytes());
    let version = [0_u32, 1, 2, 3, 5, 6 + u32::from(version >> 7), 2, 4][usize::from(version % 8)];
    let mut header = [&b"BRAVOSNP"[..], &version.to_le_bytes(), &(meta.len() as u32).to_le_bytes(), meta].concat();
    let mut is_honest = !input.damage(&mut header) && version != 0;
    header.extend(crc32c::crc32c(&header).to_le_bytes());
    let (mut bytes, mut rows, mut places) = (header.clone(), Rows::new(), Vec::<Place>::new());
    for _ in 0..if version == 1 { 1 } else { input.byte() % 8 } {
        let (before, mut plain) = (rows.len(), Vec::new());
        for _ in 0..=input.byte() % 16 {
            let (key, value) = (input.bytes(), input.bytes());
            let key = &key[..key.len().min(Key::BYTES_MAX)];
            plain.extend(row(key, value));
            rows.push((Key::new(key), Value::copy_from_slice(value)));
        }
        is_honest &= !input.damage(&mut plain);
        let mut frame = hashes(version, &rows[before..]);
        frame.extend(zstd::bulk::compress(&plain, 1).unwrap());
        is_honest &= !input.damage(&mut frame);
        let (count, first) = ((rows.len() - before) as u64, rows[before].0.as_slice().to_vec());
        places.push((None, bytes.len() as u64, frame.len() as u64, count, first, blake3::hash(&frame).into()));
        bytes.extend(frame);
    }
    is_honest &= rows.is_sorted_by(|one, next| one.0 < next.0);
    let mut lines = Vec::new();
    while version >= 3 && !places.is_empty() {
        let table = places.iter().take_while(|place| place.4.first() == places[0].4.first()).count();
        // The last piece that begins in a table may have rows of the next, and is in no bundle.
        lines.push(match usize::from(input.byte() % 4).min(table - 1) {
            0 => (places.remove(0), Extra::Nothing),
            1 if version >= 5 => revised(places.remove(0), version, input, (&mut bytes, &mut rows, &mut is_honest)),
            count @ ..3 if version >= 4 => {
                let own = places.remove(0);
                let hash = blake3::hash(&own.5).into();
                (own, Extra::Added(hash, places.drain(..count).rev().collect()))
            }
            count => {
                let members: Vec<_> = places.drain(..count).collect();
                let value = |place| {
                    let sum = sum(place).filter(|_| version >= 7).into_iter().flatten();
                    postcard::to_vec(place).unwrap().into_iter().chain(sum).collect::<Vec<_>>()
                };
                let mut list: Vec<_> = members.iter().flat_map(|place| row(&place.4, &value(place))).collect();
                is_honest &= !input.damage(&mut list);
                bundle(&members, &list, &mut bytes)
            }
        });
    }
    // The first version has no index, and its hash covers all of the file.
    let (mut end, at, hashed) = match version {
        1 => (Vec::new(), rows.len(), bytes.clone()),
        7.. => {
            let lines: Vec<_> = lines.iter().map(|line| (line, sum(&line.0))).collect();
            (postcard::to_vec(&lines).unwrap(), bytes.len(), header)
        }
        3.. => (postcard::to_vec(&lines).unwrap(), bytes.len(), header),
        _ => (postcard::to_vec(&places).unwrap(), bytes.len(), header),
    };
    is_honest &= !input.damage(&mut end);
    let numbers = [at, bytes.len() + end.len()].map(|number| (number as u64).to_le_bytes());
    let mut trailer = [b"BRAVOEND", numbers.as_flattened()].concat();
    is_honest &= !input.damage(&mut trailer);
    end.extend(trailer);
    bytes.extend([&end[..], blake3::Hasher::new().update(&hashed).update(&end).finalize().as_bytes()].concat());
    Made { bytes, rows, is_honest }
}

fn row(key: &[u8], value: &[u8]) -> Vec<u8> {
    [&[key.len() as u8], key, &(value.len() as u32).to_le_bytes(), value].concat()
}

/// Any sum of rows, or none. Nothing here depends on its being right.
fn sum(place: &Place) -> Option<[u8; 8]> {
    place.5.first_chunk().copied().filter(|sum| sum[0] % 4 > 0)
}

/// What goes before a frame with these rows: see `storage/src/snapshot/hashes.rs`.
fn hashes(version: u32, rows: &[(Key, Value)]) -> Vec<u8> {
    if version < 6 {
        return Vec::new();
    }
    let hashes: Vec<_> = rows.iter().flat_map(|(key, _)| KeyHash::of(key.as_slice()).0.to_le_bytes()).collect();
    let checksum = crc32c::crc32c(&[rows[0].0.as_slice(), &hashes].concat());
    let [magic, length, checksum] = [0x184D_2A50, hashes.len() as u32 + 4, checksum].map(u32::to_le_bytes);
    [&magic[..], &length, &hashes, &checksum].concat()
}

/// Adds a frame to the file that replaces or removes the first row of a piece, and gives their line of the index.
fn revised(
    own: Place,
    version: u32,
    input: &mut Input<'_>,
    (file, rows, is_honest): (&mut Vec<u8>, &mut Rows, &mut bool),
) -> (Place, Extra) {
    let (key, value, is_gone) = (Key::new(&own.4), input.bytes(), own.3 > 1 && input.byte().is_multiple_of(2));
    let mut plain = if is_gone { [&[own.4.len() as u8], &own.4[..], &[0xff; 4]].concat() } else { row(&own.4, value) };
    rows.retain(|row| row.0 != key || !is_gone);
    rows.iter_mut().filter(|row| row.0 == key).for_each(|row| row.1 = Value::copy_from_slice(value));
    *is_honest &= !input.damage(&mut plain);
    let frame = [hashes(version, &[(key, Value::new())]), zstd::bulk::compress(&plain, 1).unwrap()].concat();
    let place = (None, file.len() as u64, frame.len() as u64, 1, own.4.clone(), blake3::hash(&frame).into());
    file.extend(frame);
    let extra = Extra::Revised(blake3::hash(&own.5).into(), vec![place], own.3 - u64::from(is_gone));
    (own, extra)
}

/// Adds the list of these members to the file, and gives their line of the index.
fn bundle(members: &[Place], list: &[u8], file: &mut Vec<u8>) -> (Place, Extra) {
    let (frame, rows) = (zstd::bulk::compress(list, 1).unwrap(), members.iter().map(|place| place.3).sum());
    let place = (None, file.len() as u64, frame.len() as u64, rows, members[0].4.clone(), blake3::hash(&frame).into());
    file.extend(frame);
    (place, Extra::Bundled(members.len() as u16, vec![(None, members.iter().map(|place| place.2).sum())]))
}

//! Stories about snapshots.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use bravo_model::{Key, Txn, Value, rules};

use super::super::*;
use crate::snapshot::room::Room;
use crate::state::{EngineError, Frozen, MemoryEngine, SpillTable, StateOptions, StateStore};

fn row(n: u32) -> (Key, Value) {
    let mut key = vec![1 + (n % 3) as u8];
    key.extend_from_slice(&n.to_be_bytes());
    (Key::new(&key), Value::from(format!("row {n} ").repeat(n as usize % 40)))
}

fn store(rows: u32, engine: Arc<MemoryEngine>) -> StateStore {
    let options = StateOptions {
        memory_bytes_max: 20_000,
        spill_order: vec![SpillTable::last(1), SpillTable::last(2)],
        page_rows_min: 2,
        ..StateOptions::default()
    };
    let mut store = StateStore::new(engine, options);
    for n in 0..rows {
        let (key, value) = row(n);
        store.put(key, value);
    }
    while store.maintain().more {}
    store
}

fn frozen(rows: u32) -> Frozen {
    store(rows, Arc::default()).freeze()
}

fn files(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> =
        fs::read_dir(dir.join("5")).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn digest(rows: SnapshotRows) -> [u8; 32] {
    let mut store = StateStore::new(Arc::new(MemoryEngine::new()), StateOptions::default());
    store.load(rows).unwrap();
    store.freeze().digest().unwrap()
}

#[test]
fn a_state_comes_back_from_its_snapshot_and_older_ones_go() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(SnapshotFile::open(dir.path(), 5).unwrap().map(|file| file.name()), None);
    for (index, rows) in [(9, 0), (10, 3000), (100, 2000)] {
        let view = frozen(rows);
        let name = SnapshotName::new(index, 3);
        let written = SnapshotWriter::write(dir.path(), 5, name, b"meta", &view, None).unwrap();
        let opened = SnapshotFile::open(dir.path(), 5).unwrap().unwrap();
        assert_eq!(written.row_count(), opened.row_count());
        assert_eq!((opened.name(), opened.meta(), opened.row_count()), (name, b"meta".as_slice(), rows as u64));
        assert_eq!(digest(opened.rows()), view.digest().unwrap());
    }
    assert_eq!(files(dir.path()), ["100-3.snap"]);
}

#[test]
fn a_snapshot_is_whole_though_a_newer_one_removes_it_as_it_gets_its_name() {
    let (dir, rows) = (tempfile::tempdir().unwrap(), frozen(3));
    for index in (0..200).step_by(2) {
        let begin = |index| SnapshotWriter::begin(dir.path(), 0, SnapshotName::new(index, 1), b"", &rows, None);
        let (older, newer) = (begin(index).unwrap(), begin(index + 1).unwrap());
        std::thread::scope(|threads| {
            threads.spawn(|| newer.finish().unwrap());
            older.finish().unwrap().verify().unwrap();
        });
    }
}

#[test]
fn every_truncation_and_every_flipped_bit_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot =
        SnapshotWriter::write(dir.path(), 5, SnapshotName::new(7, 1), b"some meta", &frozen(60), None).unwrap();
    let good = fs::read(snapshot.path()).unwrap();
    for cut in 0..good.len() {
        fs::write(snapshot.path(), &good[..cut]).unwrap();
        let error = SnapshotFile::open(dir.path(), 5).unwrap_err();
        assert!(error.to_string().contains("7-1.snap is damaged"), "{error}");
    }
    for byte in 0..good.len() {
        let mut bad = good.clone();
        bad[byte] ^= 1 << (byte % 8);
        fs::write(snapshot.path(), &bad).unwrap();
        assert!(SnapshotFile::open(dir.path(), 5).is_err(), "byte {byte}");
        // Rows of a damaged file may fail, but never panic and never go on without an end.
        assert!(snapshot.rows().count() <= 62);
    }
    let mut longer = good.clone();
    longer.push(0);
    fs::write(snapshot.path(), &longer).unwrap();
    assert!(SnapshotFile::open(dir.path(), 5).is_err());
    fs::write(snapshot.path(), &good).unwrap();
    assert_eq!(SnapshotFile::open(dir.path(), 5).unwrap().unwrap().name(), snapshot.name());
}

#[test]
fn a_damaged_newest_snapshot_is_an_error_even_beside_a_good_older_one() {
    let dir = tempfile::tempdir().unwrap();
    let new = SnapshotWriter::write(dir.path(), 5, SnapshotName::new(20, 1), b"", &frozen(60), None).unwrap();
    fs::copy(new.path(), dir.path().join("5/10-1.snap")).unwrap();
    fs::write(new.path(), b"BRAVOSNP").unwrap();
    let error = SnapshotFile::open(dir.path(), 5).unwrap_err();
    assert!(matches!(&error, SnapshotError::Damaged { older: true, .. }), "{error}");
}

#[test]
fn a_snapshot_of_a_later_version_is_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot = SnapshotWriter::write(dir.path(), 5, SnapshotName::new(7, 1), b"", &frozen(5), None).unwrap();
    let mut bytes = fs::read(snapshot.path()).unwrap();
    bytes[8] = 9;
    let crc = crc32c::crc32c(&bytes[..16]);
    bytes[16..20].copy_from_slice(&crc.to_le_bytes());
    fs::write(snapshot.path(), bytes).unwrap();
    assert!(matches!(SnapshotFile::open(dir.path(), 5), Err(SnapshotError::Version { found: 9, .. })));
}

#[test]
fn a_snapshot_is_received_in_chunks_and_counts_only_when_it_is_whole() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let name = SnapshotName::new(20, 4);
    let sent = SnapshotWriter::write(from.path(), 5, name, b"m", &frozen(900), None).unwrap();
    SnapshotWriter::write(to.path(), 5, SnapshotName::new(3, 1), b"", &frozen(2), None).unwrap();
    let mut bytes = Vec::new();
    sent.whole().unwrap().read_to_end(&mut bytes).unwrap();

    let mut damaged = SnapshotReceiver::new(to.path(), 5, name).unwrap();
    damaged.write_chunk(&bytes[..bytes.len() - 70]).unwrap();
    damaged.write_chunk(&[7; 14]).unwrap();
    damaged.write_chunk(&bytes[bytes.len() - 56..]).unwrap();
    assert!(damaged.finish().is_err());
    assert_eq!(files(to.path()), ["3-1.snap"]);

    let mut receiver = SnapshotReceiver::new(to.path(), 5, name).unwrap();
    for chunk in bytes.chunks(777) {
        receiver.write_chunk(chunk).unwrap();
        assert_eq!(SnapshotFile::open(to.path(), 5).unwrap().unwrap().name().index, 3);
    }
    let received = receiver.finish().unwrap().publish().unwrap();
    assert_eq!(digest(received.rows()), digest(sent.rows()));
    assert_eq!(files(to.path()), ["20-4.snap"]);
}

#[test]
fn a_snapshot_whose_sender_was_deposed_meanwhile_takes_nothing_away() {
    let mut pair = Pair::new(3_000);
    pair.snapshot();
    let before = files(pair.dir.path());
    let mut receiver = SnapshotReceiver::new(pair.dir.path(), 5, SnapshotName::new(90, 1)).unwrap();
    let mut bytes = Vec::new();
    pair.base.as_ref().unwrap().file.whole().unwrap().read_to_end(&mut bytes).unwrap();
    receiver.write_chunk(&bytes).unwrap();
    drop(receiver.finish().unwrap());
    assert_eq!(files(pair.dir.path()), before);
    pair.store.put(Key::new(&[9]), Value::from_static(b"later"));
    pair.snapshot();
    pair.check();
}

#[test]
fn a_crash_in_the_middle_of_receiving_leaves_nothing_that_counts() {
    let dir = tempfile::tempdir().unwrap();
    let old = SnapshotWriter::write(dir.path(), 5, SnapshotName::new(3, 1), b"", &frozen(2), None).unwrap();
    // What a killed process leaves: a temporary file that nobody holds a lock on.
    fs::write(dir.path().join("5/9-1.0.tmp"), b"BRAVOSNP half").unwrap();
    let mut running = SnapshotReceiver::new(dir.path(), 5, SnapshotName::new(9, 1)).unwrap();
    running.write_chunk(b"BRAVOSNP").unwrap();
    assert_eq!(SnapshotFile::open(dir.path(), 5).unwrap().unwrap().name(), old.name());
    assert_eq!(files(dir.path()).len(), 2, "the abandoned file went, the one in use stayed");
    drop(running);
    assert_eq!(files(dir.path()), ["3-1.snap"]);
}

#[test]
fn a_state_that_cannot_be_read_leaves_no_half_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Arc::new(MemoryEngine::new());
    let mut store = store(3000, engine.clone());
    assert!(store.spilled_rows() > 500);
    engine.fail_with(Some(EngineError::Failed("no space left on device".into())));
    let error = SnapshotWriter::write(dir.path(), 5, SnapshotName::new(3, 1), b"", &store.freeze(), None).unwrap_err();
    assert!(error.to_string().contains("no space left"), "{error}");
    assert!(files(dir.path()).is_empty());
    engine.fail_with(None);
    SnapshotWriter::write(dir.path(), 5, SnapshotName::new(3, 1), b"", &store.freeze(), None).unwrap();
    assert_eq!(files(dir.path()), ["3-1.snap"]);
}

/// A store that is written to, with the snapshots that were made of it.
struct Pair {
    dir: tempfile::TempDir,
    store: StateStore,
    base: Option<Base>,
    index: u64,
}

impl Pair {
    fn new(rows: u32) -> Self {
        Self { dir: tempfile::tempdir().unwrap(), store: store(rows, Arc::default()), base: None, index: 0 }
    }

    /// Puts these large rows.
    fn put(&mut self, rows: std::ops::Range<u32>) {
        for (key, value) in rows.map(large) {
            self.store.put(key, value);
        }
    }

    /// A snapshot of now; also answers how many bytes were written for it.
    fn snapshot(&mut self) -> u64 {
        self.snapshot_while(|_| {})
    }

    /// The same, with what happens to the store while it is written.
    fn snapshot_while(&mut self, happens: impl FnOnce(&mut StateStore)) -> u64 {
        self.index += 1;
        let (view, name) = (self.store.freeze(), SnapshotName::new(self.index, 1));
        let file = SnapshotWriter::write(self.dir.path(), 5, name, b"", &view, self.base.as_ref()).unwrap();
        let written = fs::metadata(file.path()).unwrap().len();
        happens(&mut self.store);
        self.store.divide(file.first_keys(), &view);
        self.store.saved(Arc::new(file.clone()), view.moment());
        self.base = Some(Base { file, moment: view.moment(), rules: rules::NEWEST });
        written
    }

    /// The store has the rows of this file, and the next snapshot may lean on it.
    fn load(&mut self, file: SnapshotFile) {
        let mut next = self.store.successor();
        file.fill(&mut next).unwrap();
        self.store.replace(next);
        let view = self.store.freeze();
        self.store.divide(file.first_keys(), &view);
        self.store.saved(Arc::new(file.clone()), view.moment());
        self.base = Some(Base { file, moment: view.moment(), rules: rules::NEWEST });
    }

    /// What a start finds is what the store has, and so is what another node is sent.
    fn check(&mut self) {
        let now = self.store.freeze().digest().unwrap();
        let opened = SnapshotFile::open(self.dir.path(), 5).unwrap().unwrap();
        assert_eq!(digest(opened.rows()), now);
        let elsewhere = tempfile::tempdir().unwrap();
        let mut receiver = SnapshotReceiver::new(elsewhere.path(), 5, opened.name()).unwrap();
        let mut bytes = Vec::new();
        opened.whole().unwrap().read_to_end(&mut bytes).unwrap();
        receiver.write_chunk(&bytes).unwrap();
        assert_eq!(digest(receiver.finish().unwrap().rows()), now);
    }
}

/// A row of about a kilobyte that does not get smaller.
fn large(n: u32) -> (Key, Value) {
    let mut value = Vec::new();
    blake3::Hasher::new().update(&n.to_le_bytes()).finalize_xof().take(1000).read_to_end(&mut value).unwrap();
    let mut key = vec![9];
    key.extend_from_slice(&n.to_be_bytes());
    (Key::new(&key), value.into())
}

#[test]
fn a_snapshot_writes_what_changed_and_not_all_that_there_is() {
    let mut pair = Pair::new(0);
    pair.put(0..20_000);
    let first = pair.snapshot();
    assert!(first > 20_000_000, "{first}");
    pair.put(20_000..21_000);
    pair.store.delete(&large(7).0);
    let second = pair.snapshot();
    assert!((1_000_000..5_000_000).contains(&second), "{second}: the new rows, and two pieces that changed");
    pair.check();
    assert!(pair.snapshot() < 10_000, "nothing changed");
    pair.check();
}

#[test]
fn rows_that_come_while_a_snapshot_is_written_do_not_have_it_written_again() {
    let mut pair = Pair::new(0);
    pair.put(0..20_000);
    pair.snapshot_while(|store| {
        // A view of somebody else, in between.
        let other = store.freeze();
        store.delete(&large(7).0);
        (20_000..20_100).map(large).for_each(|(key, value)| store.put(key, value));
        drop(other);
        store.maintain();
    });
    let second = pair.snapshot();
    assert!((100_000..5_000_000).contains(&second), "{second}: the new rows, and two pieces that changed");
    pair.check();
}

#[test]
fn files_of_snapshots_stay_few_and_hold_little_that_is_not_needed() {
    let mut pair = Pair::new(0);
    let mut written = 0;
    for round in 0..60 {
        for n in round * 2_000..(round + 1) * 2_000 {
            let (key, value) = large(n);
            pair.store.put(key, value);
            // History is kept for thirty rounds.
            pair.store.delete(&large(n.wrapping_sub(60_000)).0);
        }
        written += pair.snapshot();
        assert!(files(pair.dir.path()).len() <= 8, "{:?}", files(pair.dir.path()));
    }
    let held: u64 =
        fs::read_dir(pair.dir.path().join("5")).unwrap().map(|e| e.unwrap().metadata().unwrap().len()).sum();
    assert!(held < 130_000_000, "{held} bytes for 60 MB of rows");
    assert!(
        written < 120_000_000 * 6,
        "{written} bytes were written for 120 MB that came, a third of a whole one each time is 1,200 MB"
    );
    pair.check();
}

#[test]
fn a_snapshot_that_leans_on_a_damaged_or_missing_file_is_refused() {
    let mut pair = Pair::new(0);
    pair.put(0..3_000);
    pair.snapshot();
    let (key, value) = large(9_000);
    pair.store.put(key, value);
    pair.snapshot();
    let leaned_on = pair.dir.path().join("5/1-1.snap");
    let good = fs::read(&leaned_on).unwrap();
    let mut bad = good.clone();
    bad[1_000_000] ^= 1;
    fs::write(&leaned_on, bad).unwrap();
    let error = SnapshotFile::open(pair.dir.path(), 5).unwrap_err();
    assert!(error.to_string().contains("1-1.snap is damaged"), "{error}");
    fs::remove_file(&leaned_on).unwrap();
    let error = SnapshotFile::open(pair.dir.path(), 5).unwrap_err();
    assert!(error.to_string().contains("2-1.snap is damaged: it leans on"), "{error}");
    fs::write(&leaned_on, good).unwrap();
    pair.check();
}

#[test]
fn a_snapshot_of_the_first_version_is_read_and_the_next_one_is_new() {
    let mut pair = Pair::new(3_000);
    let view = pair.store.freeze();
    let mut bytes = b"BRAVOSNP\x01\0\0\0\x04\0\0\0meta".to_vec();
    bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
    let mut rows = Vec::new();
    view.for_each(&mut |key, value| {
        rows.push(key.as_slice().len() as u8);
        rows.extend_from_slice(key.as_slice());
        rows.extend_from_slice(&(value.len() as u32).to_le_bytes());
        rows.extend_from_slice(value);
        true
    })
    .unwrap();
    bytes.extend_from_slice(&zstd::encode_all(rows.as_slice(), 1).unwrap());
    let length = bytes.len() as u64;
    bytes.extend_from_slice(b"BRAVOEND");
    bytes.extend_from_slice(&3_000u64.to_le_bytes());
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(blake3::hash(&bytes).as_bytes());
    fs::create_dir(pair.dir.path().join("5")).unwrap();
    fs::write(pair.dir.path().join("5/1-1.snap"), &bytes).unwrap();

    let file = SnapshotFile::open(pair.dir.path(), 5).unwrap().unwrap();
    assert_eq!((file.meta(), file.row_count()), (b"meta".as_slice(), 3_000));
    pair.load(file);
    pair.index = 1;
    let (key, value) = row(5_000);
    pair.store.put(key, value);
    pair.snapshot();
    pair.check();
    assert_eq!(files(pair.dir.path()), ["2-1.snap"]);

    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(pair.dir.path().join("5/3-1.snap"), &bytes).unwrap();
    assert!(SnapshotFile::open(pair.dir.path(), 5).is_err());
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(60))]
    /// Whatever is written, removed, moved to disk or loaded again between two snapshots, the newest one has all of it.
    #[test]
    fn snapshots_that_lean_on_others_have_every_row(
        steps in proptest::collection::vec((0u8..12, 0u32..4_000, 1u32..900), 1..40),
    ) {
        let mut pair = Pair::new(1_500);
        for (kind, at, count) in steps {
            match kind {
                0..4 => (at..at + count).map(row).for_each(|(key, value)| pair.store.put(key, value)),
                4..6 => (at..at + count).for_each(|n| pair.store.delete(&row(n).0)),
                6 => (at..at + 40).map(large).for_each(|(key, value)| pair.store.put(key, value)),
                7 => while pair.store.maintain().more {},
                8 => {
                    pair.snapshot();
                    let file = SnapshotFile::open(pair.dir.path(), 5).unwrap().unwrap();
                    pair.load(file);
                }
                9 => {
                    pair.snapshot_while(|store| {
                        (at..at + count).for_each(|n| store.delete(&row(n).0));
                        let other = store.freeze();
                        (at + count / 2..at + count).map(row).for_each(|(key, value)| store.put(key, value));
                        drop(other);
                        if count % 2 == 0 {
                            store.maintain();
                        }
                    });
                }
                _ => { pair.snapshot(); }
            }
        }
        pair.snapshot();
        pair.check();
    }
}

#[test]
fn a_disk_with_little_room_has_what_changed_and_is_not_filled() {
    let mut pair = Pair::new(0);
    pair.put(0..4_000);
    let all = pair.snapshot();
    for n in 0..3_000 {
        pair.store.put(large(n).0, large(n + 10_000).1);
    }
    let (view, name) = (pair.store.freeze(), SnapshotName::new(2, 1));
    let within =
        |room| SnapshotWriter::begin_within(room, pair.dir.path(), (5, name), b"", &view, pair.base.as_ref())?.finish();
    // In the second case other files have taken the room since this one was begun.
    for room in [Room::new(all / 2, 0), Room::new(all, u64::MAX)] {
        let error = within(room).unwrap_err();
        assert!(error.is_full(), "{error}");
        assert_eq!(files(pair.dir.path()), ["1-1.snap"], "nothing is left behind");
    }
    // With more room the last quarter would be copied, and the old file would go.
    let file = within(Room::new(all / 10 * 9, 0)).unwrap();
    assert!(file.bytes_written() <= all / 10 * 9, "{} of {all}", file.bytes_written());
    assert_eq!(files(pair.dir.path()), ["1-1.snap", "2-1.snap"]);
    pair.check();
}

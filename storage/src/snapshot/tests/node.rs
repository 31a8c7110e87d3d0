//! What the tests of pages and bundles work with.

use std::io::Read as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bravo_model::{Key, Read, Txn, Value, rules};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::*;
use crate::cache::PageBlocks;
use crate::state::{
    Frozen, LocalPages, MemoryEngine, Moment, Page, PageCache, PageId, SpillTable, StateOptions, StateStore,
};

pub(super) const GROUP: u32 = 5;
/// The table whose rows have a kilobyte; those of the others have a few bytes.
pub(super) const LARGE: u8 = 2;

pub(super) fn key(tag: u8, n: u32) -> Key {
    Key::new(&[&[tag], n.to_be_bytes().as_slice()].concat())
}

/// Another number for each, in no order.
pub(super) fn scattered(n: u32) -> u32 {
    n.wrapping_mul(0x9e37_79b9)
}

/// Bytes that do not get smaller.
pub(super) fn value(tag: u8, seed: u32) -> Value {
    let mut bytes = vec![0; if tag == LARGE { 1_000 } else { seed as usize % 9 }];
    StdRng::seed_from_u64(seed.into()).fill(bytes.as_mut_slice());
    bytes.into()
}

/// A cache that counts the pages which it did not have, and those which it was given.
pub(super) struct Counting(LocalPages, AtomicUsize, AtomicUsize);

impl Counting {
    pub(super) fn decoded(&self) -> usize {
        self.2.load(Ordering::Relaxed)
    }

    pub(super) fn reads(&self) -> usize {
        self.1.load(Ordering::Relaxed)
    }
}

impl PageCache for Counting {
    fn get(&self, id: PageId) -> Option<Arc<Page>> {
        let page = self.0.get(id);
        self.1.fetch_add(usize::from(page.is_none()), Ordering::Relaxed);
        page
    }

    fn insert(&self, id: PageId, page: Arc<Page>) {
        self.2.fetch_add(1, Ordering::Relaxed);
        self.0.insert(id, page);
    }

    fn remove(&self, id: PageId) {
        self.0.remove(id);
    }
}

/// A store with its snapshots, as a node has them.
pub(super) struct Node {
    pub(super) dir: tempfile::TempDir,
    pub(super) blocks: tempfile::NamedTempFile,
    pub(super) engine: Arc<MemoryEngine>,
    pub(super) cache: Arc<Counting>,
    pub(super) store: StateStore,
    pub(super) base: Option<Base>,
    pub(super) rules: u32,
    index: u64,
}

impl Node {
    pub(super) fn new(memory_bytes_max: u64) -> Self {
        Self::with_blocks(memory_bytes_max, 0)
    }

    pub(super) fn with_blocks(memory_bytes_max: u64, disk_bytes: u64) -> Self {
        let pages = LocalPages::new(if disk_bytes > 0 { 2 } else { 8 });
        let cache = Arc::new(Counting(pages, AtomicUsize::new(0), AtomicUsize::new(0)));
        let (dir, blocks) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        let create = || PageBlocks::create(blocks.path(), 1 << 20, disk_bytes, Box::new(drop)).unwrap();
        let options = StateOptions {
            memory_bytes_max,
            spill_order: vec![SpillTable::last(LARGE), SpillTable::oldest(1)],
            cache: cache.clone(),
            blocks: (disk_bytes > 0).then(|| Arc::new(create()) as _),
            ..StateOptions::default()
        };
        let engine = Arc::new(MemoryEngine::new());
        let store = StateStore::new(engine.clone(), options);
        Self { dir, blocks, engine, cache, store, base: None, rules: rules::NEWEST, index: 0 }
    }

    pub(super) fn put(&mut self, tag: u8, rows: impl Iterator<Item = u32>) {
        rows.for_each(|n| self.store.put(key(tag, n), value(tag, n)));
    }

    pub(super) fn settle(&mut self) {
        while self.store.maintain().more {}
    }

    pub(super) fn begin(&mut self, view: Frozen) -> (Unfinished, Moment) {
        self.index += 1;
        let name = SnapshotName::new(self.index, 1);
        let begun = SnapshotWriter::begin(self.dir.path(), GROUP, name, b"", &view, self.base.as_ref()).unwrap();
        self.store.divide(begun.first_keys().into_iter(), &view);
        self.store.snapshot_wrote(begun.weight());
        (begun, view.moment())
    }

    pub(super) fn finish(&mut self, (begun, moment): (Unfinished, Moment)) -> SnapshotFile {
        let file = begun.finish().unwrap();
        self.keep(file.clone(), moment);
        file
    }

    fn keep(&mut self, file: SnapshotFile, moment: Moment) {
        self.store.saved(Arc::new(file.clone()), moment);
        self.base = Some(Base { file, moment, rules: self.rules });
    }

    pub(super) fn snapshot(&mut self) -> SnapshotFile {
        let view = self.store.freeze_for_snapshot();
        let begun = self.begin(view);
        self.finish(begun)
    }

    /// Whether the sums in its snapshot, if it has one, lead to that of the rows of this view.
    pub(super) fn sums_up(&self, view: &Frozen) -> bool {
        let stored = |base: &Base| base.summands(view).unwrap().sum_unless(|| false).unwrap();
        self.base.as_ref().is_none_or(|base| stored(base) == view.sum_unless(|| false).unwrap())
    }

    /// Takes another node's snapshot in place of all that it has.
    pub(super) fn receive(&mut self, file: &SnapshotFile) {
        self.index = received(self.dir.path(), file).publish().unwrap().name().index;
        self.restart();
    }

    pub(super) fn restart(&mut self) {
        let file = SnapshotFile::open(self.dir.path(), GROUP).unwrap().unwrap();
        let mut next = self.store.successor();
        file.fill(&mut next).unwrap();
        self.store.replace(next);
        let view = self.store.freeze();
        self.store.divide(file.first_keys(), &view);
        self.keep(file, view.moment());
    }
}

pub(super) fn scanned(rows: &impl Read, from: &Key, to: &Key, max: usize) -> Vec<(Key, Value)> {
    let mut found = Vec::new();
    rows.scan(from, to, &mut |key, value| {
        found.push((*key, value.clone()));
        found.len() < max
    });
    found
}

pub(super) fn all(rows: &impl Read) -> Vec<(Key, Value)> {
    scanned(rows, &Key::LOWEST, &Key::new(&[9]), usize::MAX)
}

pub(super) fn bundles_of(file: &SnapshotFile) -> impl Iterator<Item = &piece::Piece> {
    file.pieces.iter().filter(|piece| piece.bundle.is_some())
}

pub(super) fn rows_of(file: &SnapshotFile) -> Vec<(Key, Value)> {
    file.rows().map(Result::unwrap).collect()
}

/// What another node gets.
pub(super) fn sent(file: &SnapshotFile) -> SnapshotFile {
    received(tempfile::tempdir().unwrap().path(), file)
}

fn received(dir: &std::path::Path, file: &SnapshotFile) -> SnapshotFile {
    let mut bytes = Vec::new();
    file.whole().unwrap().read_to_end(&mut bytes).unwrap();
    let mut receiver = SnapshotReceiver::new(dir, GROUP, file.name()).unwrap();
    receiver.write_chunk(&bytes).unwrap();
    receiver.finish().unwrap()
}

pub(super) fn revised_of(file: &SnapshotFile) -> usize {
    file.pieces.iter().filter_map(piece::Piece::rows_left).count()
}

pub(super) fn hashed_of(file: &SnapshotFile) -> usize {
    file.pieces.iter().filter_map(piece::Piece::key_hashes).count()
}

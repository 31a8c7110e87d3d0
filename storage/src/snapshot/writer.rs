//! Writing a snapshot.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use bravo_model::planted::Bug;
use bravo_model::table::tag;
use bravo_model::{Key, Value};

use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format;
use super::name::SnapshotName;
use super::piece::{Piece, Record};
use super::source::Source;
use super::temp::Temp;
use crate::blob::Space;
use crate::state::{Frozen, Moment};

/// A piece ends when its rows take this many bytes: a change of one row has as much written again, and a read of
/// one has as much decompressed.
const PIECE_BYTES: usize = 128 << 10;
/// Or when they are this many.
const PIECE_ROWS: u64 = 2_048;
/// A file of which more is in use is not copied to make files fewer.
const MERGED_BYTES_MAX: u64 = 48 << 20;
/// Snapshots are written far more often than they are read; level 1 keeps them cheap.
const ZSTD_LEVEL: i32 = 1;

/// An earlier snapshot of the same store, whose pieces a new one may use again.
#[derive(Clone, Debug)]
pub struct Base {
    /// The snapshot.
    pub file: SnapshotFile,
    /// The moment that it is of.
    pub moment: Moment,
}

/// Writes snapshots.
pub struct SnapshotWriter;

impl SnapshotWriter {
    /// Writes `dir/<group>/<name>.snap`: all rows of `frozen`, but for those that lie in `base` and have not changed since; then
    /// removes older snapshots of the group that are not needed. `meta` is the caller's own. Blocks; after an error
    /// nothing is left behind. The disk is never filled: there is [`SnapshotError::is_full`] before that.
    pub fn write(
        dir: &Path,
        group: u32,
        name: SnapshotName,
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<SnapshotFile, SnapshotError> {
        Self::begin(dir, group, name, meta, frozen, base)?.finish()
    }

    /// The part of [`Self::write`] that needs the view. The rest waits for the disk, and a view that is held meanwhile would
    /// keep rows in memory.
    pub fn begin(
        dir: &Path,
        group: u32,
        name: SnapshotName,
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<Unfinished, SnapshotError> {
        std::fs::create_dir_all(dir).map_err(SnapshotError::io("create", dir))?;
        let free = Space::of(dir).map_err(SnapshotError::io("ask for the free bytes of", dir))?.free;
        // The log is written at the same time, and must not fail.
        Self::begin_within(free / 4 * 3, dir, (group, name), meta, frozen, base)
    }

    /// Like [`Self::begin`], in a file of so many bytes at most.
    pub(super) fn begin_within(
        room: u64,
        dir: &Path,
        (group, name): (u32, SnapshotName),
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<Unfinished, SnapshotError> {
        // After a read that failed a row may have been left that was to go, and it must not become durable.
        frozen.health()?;
        // What is newer than this view says nothing about it.
        let base = base.filter(|base| base.moment <= frozen.moment());
        if let Some(base) = base.filter(|base| base.file.name() == name) {
            // Nothing was applied since, and a file cannot lean on the one whose name it takes.
            return Ok(Unfinished(Stage::Same(base.file.clone())));
        }
        let mut draft = Draft::new(Temp::create(dir, group, name)?, room, meta)?;
        let old = base.map_or(&[][..], |base| &base.file.pieces);
        draft.pieces.reserve(old.len() + old.len() / 8);
        let start = |index: usize| if index == 0 { Key::LOWEST } else { old[index].first };
        // Where rows begin that are still to be written.
        let mut from = old.is_empty().then_some(Key::LOWEST);
        for (index, piece) in old.iter().enumerate() {
            let next = old.get(index + 1).map(|next| next.first);
            if base.is_none_or(|base| frozen.is_changed_since(base.moment, &start(index), next.as_ref())) {
                from.get_or_insert(start(index));
                continue;
            }
            if let Some(from) = from.take() {
                draft.write_rows(frozen, &from, Some(&start(index)))?;
            }
            draft.lean_on(piece);
        }
        if let Some(from) = from {
            draft.write_rows(frozen, &from, None)?;
        }
        Ok(Unfinished(Stage::Draft(name, Box::new(draft))))
    }
}

/// A snapshot whose rows are written. Dropped, it leaves nothing behind.
pub struct Unfinished(Stage);

enum Stage {
    Same(SnapshotFile),
    Draft(SnapshotName, Box<Draft>),
}

impl Unfinished {
    /// The first key of each piece, in order.
    pub fn first_keys(&self) -> Vec<Key> {
        match &self.0 {
            Stage::Same(file) => file.first_keys().collect(),
            Stage::Draft(_, draft) => draft.pieces.iter().map(|piece| Key::new(piece.record().first)).collect(),
        }
    }

    /// Makes it durable, and the newest one. Blocks.
    pub fn finish(self) -> Result<SnapshotFile, SnapshotError> {
        let (name, mut draft) = match self.0 {
            Stage::Same(file) => return Ok(file),
            Stage::Draft(name, draft) => (name, draft),
        };
        draft.take_over_small_files()?;
        let (pieces, path) = (std::mem::take(&mut draft.pieces), draft.temp.path.clone());
        let (header, records) = (format::header(&draft.meta), pieces.iter().map(Placed::record));
        format::write_ending(&header, records, draft.bytes, &path, |bytes| draft.put(bytes))?;
        let own = draft.temp.publish(name, &draft.leaned.keys().copied().collect())?;
        let pieces = pieces.into_iter().map(|placed| placed.into_piece(&own)).collect();
        Ok(SnapshotFile::of_pieces(own, draft.meta, pieces))
    }
}

/// A snapshot under way.
struct Draft {
    temp: Temp,
    meta: Arc<[u8]>,
    /// Bytes written so far.
    bytes: u64,
    /// How many there may be.
    room: u64,
    /// In key order.
    pieces: Vec<Placed>,
    /// What is used of older files, by their names.
    leaned: BTreeMap<SnapshotName, Leaned>,
    encoder: zstd::bulk::Compressor<'static>,
}

enum Placed {
    /// In the new file.
    Here { first: Key, rows: u64, offset: u64, bytes: u64, hash: [u8; 32] },
    /// In an older one.
    There(Piece),
}

struct Leaned {
    source: Arc<Source>,
    bytes: u64,
}

impl Draft {
    fn new(temp: Temp, room: u64, meta: &[u8]) -> Result<Self, SnapshotError> {
        let encoder = zstd::bulk::Compressor::new(ZSTD_LEVEL).map_err(SnapshotError::io("write", &temp.path))?;
        let mut draft =
            Self { temp, meta: meta.into(), bytes: 0, room, pieces: Vec::new(), leaned: BTreeMap::new(), encoder };
        draft.put(&format::header(meta))?;
        Ok(draft)
    }

    /// Writes the rows with `from <= key`, and `key < to` if there is such an end.
    fn write_rows(&mut self, frozen: &Frozen, from: &Key, to: Option<&Key>) -> Result<(), SnapshotError> {
        // A full piece waits until half of the next one is there. Less than that joins it, or each row that comes up in a
        // full piece would leave a piece of its own behind.
        let (mut full, mut rows) = (Rows::default(), Rows::default());
        let mut outcome = Ok(());
        frozen.for_each_in(from, to, &mut |key, value| {
            if Bug::KeysNotInSnapshot.is_planted() && key.tag() == tag::KEPT {
                return true;
            }
            rows.push(key, value);
            if rows.fills(2) {
                outcome = self.write_piece(&mut full);
            }
            if rows.fills(1) {
                std::mem::swap(&mut full, &mut rows);
            }
            outcome.is_ok()
        })?;
        outcome?;
        full.append(rows);
        self.write_piece(&mut full)
    }

    fn write_piece(&mut self, rows: &mut Rows) -> Result<(), SnapshotError> {
        if let Some(first) = rows.first.take() {
            let frame = self.encoder.compress(&rows.bytes).map_err(SnapshotError::io("write", &self.temp.path))?;
            let (offset, bytes, hash) = (self.bytes, frame.len() as u64, *blake3::hash(&frame).as_bytes());
            self.put(&frame)?;
            self.pieces.push(Placed::Here { first, rows: rows.count, offset, bytes, hash });
        }
        rows.bytes.clear();
        rows.count = 0;
        Ok(())
    }

    fn lean_on(&mut self, piece: &Piece) {
        let source = &piece.body.source;
        self.leaned.entry(source.name).or_insert_with(|| Leaned { source: source.clone(), bytes: 0 }).bytes +=
            piece.body.bytes;
        self.pieces.push(Placed::There(piece.clone()));
    }

    /// Copies what is left of small older files into this one, smallest first, while this one is at least as large; and what is
    /// left of those that are waste for the most part. What finds no room stays where it is.
    fn take_over_small_files(&mut self) -> Result<(), SnapshotError> {
        let mut files: Vec<_> = self.leaned.iter().map(|(name, file)| (file.bytes, file.source.bytes, *name)).collect();
        files.sort_unstable();
        for (used, bytes, name) in files {
            let (is_wanted, fits) = (
                used <= self.bytes.min(MERGED_BYTES_MAX) || used < bytes / 2,
                used < self.room.saturating_sub(self.bytes),
            );
            if is_wanted && fits {
                self.take_over(name)?;
            }
        }
        Ok(())
    }

    fn take_over(&mut self, name: SnapshotName) -> Result<(), SnapshotError> {
        self.leaned.remove(&name);
        let mut pieces = std::mem::take(&mut self.pieces);
        for placed in &mut pieces {
            if let Placed::There(piece) = placed
                && piece.body.source.name == name
            {
                let mut frame = Vec::new();
                let read = piece.body.clone().read_to_end(&mut frame);
                read.map_err(SnapshotError::io("read", &piece.body.source.path))?;
                let (offset, bytes) = (self.bytes, frame.len() as u64);
                self.put(&frame)?;
                *placed = Placed::Here { first: piece.first, rows: piece.rows, offset, bytes, hash: piece.hash };
            }
        }
        self.pieces = pieces;
        Ok(())
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        if self.bytes + bytes.len() as u64 > self.room {
            return Err(SnapshotError::io("write", &self.temp.path)(ErrorKind::StorageFull.into()));
        }
        self.temp.file.write_all(bytes).map_err(SnapshotError::io("write", &self.temp.path))?;
        self.bytes += bytes.len() as u64;
        Ok(())
    }
}

impl Placed {
    fn into_piece(self, own: &Arc<Source>) -> Piece {
        match self {
            Self::Here { first, rows, offset, bytes, hash } => {
                Piece { first, rows, body: own.extent(offset, bytes), hash }
            }
            Self::There(piece) => piece,
        }
    }

    fn record(&self) -> Record<'_> {
        match self {
            Self::Here { first, rows, offset, bytes, hash } => {
                let (offset, bytes, rows) = (*offset, *bytes, *rows);
                Record { file: None, offset, bytes, rows, first: first.as_slice(), hash: *hash }
            }
            Self::There(piece) => piece.record(),
        }
    }
}

/// Rows of a piece that is not full yet.
#[derive(Default)]
struct Rows {
    first: Option<Key>,
    count: u64,
    bytes: Vec<u8>,
}

impl Rows {
    /// Whether they fill this part of a piece: 2 for half.
    fn fills(&self, part: u8) -> bool {
        self.bytes.len() >= PIECE_BYTES / usize::from(part) || self.count >= PIECE_ROWS / u64::from(part)
    }

    fn append(&mut self, later: Self) {
        self.first = self.first.or(later.first);
        self.count += later.count;
        self.bytes.extend(later.bytes);
    }

    fn push(&mut self, key: &Key, value: &Value) {
        self.first.get_or_insert(*key);
        self.count += 1;
        let key = key.as_slice();
        self.bytes.push(key.len() as u8);
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
        self.bytes.extend_from_slice(value);
    }
}

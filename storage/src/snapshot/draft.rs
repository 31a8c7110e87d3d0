//! A snapshot under way: which pieces it has, which of them are bundled, and which older files it takes over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bravo_model::Key;
use bravo_model::planted::Bug;
use bravo_model::table::tag;

use super::additions::{Grown, Row};
use super::bundle::List;
use super::error::SnapshotError;
use super::file::{self, SnapshotFile};
use super::format;
use super::frames::{Frames, Rows};
use super::hashes::HashedTables;
use super::name::SnapshotName;
use super::piece::Piece;
use super::record::{Extra, Line, Record};
use super::source::Source;
use crate::state::{Frozen, weight_of};

/// A file of which more is in use is not copied to make files fewer.
const MERGED_BYTES_MAX: u64 = 48 << 20;
/// The members of a bundle at most: a write to one of them brings the lines of all into memory. Unit tests have few pieces.
const MEMBERS_MAX: usize = if cfg!(test) { 8 } else { 128 };
/// Fewer are not worth a list.
const MEMBERS_MIN: usize = MEMBERS_MAX / 4;

/// Older files by their names.
type Sources = BTreeMap<SnapshotName, Arc<Source>>;

pub(super) struct Draft {
    frames: Frames,
    version: u32,
    meta: Arc<[u8]>,
    /// There if frames may have hashes. Then all additions do.
    hashed: Option<HashedTables>,
    /// In key order.
    placed: Vec<Placed>,
    /// Cold pieces behind those, which may become bundles.
    cold: Vec<Piece>,
    /// What the rows that were written take in memory.
    pub(super) weight: u64,
}

/// What becomes a line of the index.
enum Placed {
    /// A piece in the new file.
    New(Record),
    /// A piece or bundle of an older one.
    Old(Piece),
    /// An old piece with a new addition.
    Grown(Grown),
    /// Old pieces whose list is still to be written.
    Bundle(Vec<Piece>),
}

impl Draft {
    pub(super) fn new(mut frames: Frames, version: u32, meta: &[u8]) -> Result<Self, SnapshotError> {
        frames.put(&format::header(version, meta))?;
        Ok(Self { frames, version, meta: meta.into(), hashed: None, placed: Vec::new(), cold: Vec::new(), weight: 0 })
    }

    /// Gives frames the hashes of their keys if its version allows, and where the snapshot before it shows a need.
    pub(super) fn with_hashes(self, before: &[Piece]) -> Self {
        Self { hashed: (self.version >= format::VERSION_HASHES).then(|| HashedTables::among(before)), ..self }
    }

    /// Writes the rows with `from <= key`, and `key < to` if there is such an end.
    pub(super) fn write_rows(&mut self, frozen: &Frozen, from: &Key, to: Option<&Key>) -> Result<(), SnapshotError> {
        self.place_cold();
        // A full piece waits until half of the next one is there. Less than that joins it, or each row that comes up in a
        // full piece would leave a piece of its own behind.
        let (mut full, mut rows) = (Rows::default(), Rows::default());
        let mut outcome = Ok(());
        frozen.for_each_in(from, to, &mut |key, value| {
            if Bug::KeysNotInSnapshot.is_planted() && key.tag() == tag::KEPT {
                return true;
            }
            rows.push_summed(key, value);
            self.weight += weight_of(value);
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
        let is_hashed = self.hashed.as_ref().zip(rows.first).is_some_and(|(tables, first)| tables.has(&first));
        self.placed.extend(self.frames.write(rows, is_hashed)?.map(Placed::New));
        Ok(())
    }

    /// Uses a piece again, with these rows in its range. They revise it to `rows_left` rows, or else all are new.
    pub(super) fn add_to(
        &mut self,
        piece: &Piece,
        rows: &[Row<'_>],
        rows_left: Option<u64>,
    ) -> Result<(), SnapshotError> {
        if rows.is_empty() {
            return self.lean_on(piece, false);
        }
        self.place_cold();
        self.weight += rows.iter().map(|(_, value)| weight_of(value.unwrap_or_default())).sum::<u64>();
        self.placed.push(Placed::Grown(piece.grow(rows, rows_left, self.hashed.is_some(), &mut self.frames)?));
        Ok(())
    }

    /// Uses a piece or bundle again. A piece is cold if memory has none of its rows, and its table goes on behind it.
    pub(super) fn lean_on(&mut self, piece: &Piece, is_cold: bool) -> Result<(), SnapshotError> {
        if piece.bundle.is_some() && (1..MEMBERS_MIN).contains(&self.cold.len()) {
            // Else the few pieces that a change left between two bundles would stay single for ever.
            self.cold.extend(piece.unfolded()?);
            self.place_cold();
        } else if is_cold && piece.additions.is_none() && self.version >= format::VERSION_BUNDLES {
            self.cold.push(piece.clone());
        } else {
            self.place_cold();
            self.placed.push(Placed::Old(piece.clone()));
        }
        Ok(())
    }

    fn place_cold(&mut self) {
        let cold = std::mem::take(&mut self.cold);
        if cold.len() < MEMBERS_MIN {
            return self.placed.extend(cold.into_iter().map(Placed::Old));
        }
        let mut rest = cold.into_iter();
        for bundles in (1..=rest.len().div_ceil(MEMBERS_MAX)).rev() {
            let members = rest.len() / bundles;
            self.placed.push(Placed::Bundle(rest.by_ref().take(members).collect()));
        }
    }

    /// The first key of each line of the index.
    pub(super) fn first_keys(&self) -> Vec<Key> {
        let first = |placed: &Placed| match placed {
            Placed::New(record) => record.first,
            Placed::Old(piece) => piece.first,
            Placed::Bundle(pieces) | Placed::Grown(Grown { old: pieces, .. }) => pieces[0].first,
        };
        self.placed.iter().map(first).collect()
    }

    /// Its pieces, without making a snapshot of them. The file loses its name, and is gone with the last piece in it.
    pub(super) fn into_pieces(mut self, name: SnapshotName) -> Result<Vec<Piece>, SnapshotError> {
        let own = Source::open(&self.frames.flushed()?.path, name)?;
        let mut pieces = Vec::with_capacity(self.placed.len());
        for placed in self.placed {
            match placed {
                Placed::New(record) => pieces.push(Piece::of_line((record, Extra::Nothing), |_| Ok(own.clone()))?),
                Placed::Old(piece) => pieces.push(piece),
                Placed::Grown(grown) => {
                    let mut old = grown.old.iter().map(|old| (old.body.source.name, old.body.source.clone())).collect();
                    let line = grown.line(|frame| Ok(frame.record()))?;
                    pieces.push(Piece::of_line(line, |file| file::source_of(&own, file, &mut old))?);
                }
                Placed::Bundle(members) => pieces.extend(members),
            }
        }
        Ok(pieces)
    }

    /// Takes over small files, writes lists and index, and publishes the file.
    pub(super) fn finish(mut self, name: SnapshotName) -> Result<SnapshotFile, SnapshotError> {
        assert!(self.cold.is_empty(), "the last piece ends a table, so it is not cold");
        let mut kept = self.files_to_keep();
        let mut lines = Vec::with_capacity(self.placed.len());
        for placed in std::mem::take(&mut self.placed) {
            lines.extend(match placed {
                Placed::New(record) => Some((record, Extra::Nothing)),
                Placed::Grown(grown) => Some(grown.line(|frame| self.place(frame, &kept))?),
                Placed::Old(piece) if piece.bundle.is_none() || stays(&piece, &kept) => {
                    Some(piece.line(|frame| self.place(frame, &kept))?)
                }
                Placed::Old(bundle) => self.write_bundle(&bundle.unfolded()?, &kept)?,
                Placed::Bundle(members) => self.write_bundle(&members, &kept)?,
            });
        }
        self.write_ending(&lines)?;
        let own = self.frames.flushed()?.publish(name, &kept.keys().copied().collect::<BTreeSet<_>>())?;
        let pieces = lines.into_iter().map(|line| Piece::of_line(line, |file| file::source_of(&own, file, &mut kept)));
        let pieces = pieces.collect::<Result<_, _>>()?;
        Ok(SnapshotFile::of_pieces(own, self.version, self.meta, pieces))
    }

    /// The older files that are not copied into this one. Small files are, smallest first, while this one is at least as large;
    /// and so are those that are waste for the most part. What finds no room stays where it is.
    fn files_to_keep(&self) -> Sources {
        let old = self.placed.iter().flat_map(|placed| match placed {
            Placed::New(_) => &[],
            Placed::Old(piece) => std::slice::from_ref(piece),
            Placed::Bundle(pieces) | Placed::Grown(Grown { old: pieces, .. }) => pieces.as_slice(),
        });
        let mut files = BTreeMap::new();
        for (source, bytes) in old.flat_map(Piece::uses) {
            files.entry(source.name).or_insert((0, source)).0 += bytes;
        }
        let mut files: Vec<_> = files.into_values().collect();
        files.sort_by_key(|(used, source)| (*used, source.bytes));
        let (mut own, mut kept) = (self.frames.bytes, Sources::new());
        for (used, source) in files {
            let is_wanted = used <= own.min(MERGED_BYTES_MAX) || used < source.bytes / 2;
            if is_wanted && used < self.frames.room.bytes.saturating_sub(own) {
                own += used;
            } else {
                kept.insert(source.name, source.clone());
            }
        }
        kept
    }

    /// Where an old frame lies from now on. It is copied if its file goes.
    fn place(&mut self, frame: &Piece, kept: &Sources) -> Result<Record, SnapshotError> {
        if kept.contains_key(&frame.body.source.name) { Ok(frame.record()) } else { self.frames.copy(frame) }
    }

    /// Writes the list of these pieces, and copies those whose files go.
    fn write_bundle(&mut self, members: &[Piece], kept: &Sources) -> Result<Option<Line>, SnapshotError> {
        let mut list = List::new(self.version);
        for member in members {
            list.push(&self.place(member, kept)?).map_err(|error| self.frames.failed(error))?;
        }
        Ok(self.frames.write(&mut list.rows, false)?.map(|frame| list.line(frame)))
    }

    fn write_ending(&mut self, lines: &[Line]) -> Result<(), SnapshotError> {
        let header = format::header(self.version, &self.meta);
        for part in format::ending(self.version, &header, (lines.len(), lines.iter().map(Ok)), self.frames.bytes) {
            self.frames.put(&part.map_err(|error| self.frames.failed(error))?)?;
        }
        Ok(())
    }
}

fn stays(piece: &Piece, kept: &Sources) -> bool {
    piece.uses().all(|(source, _)| kept.contains_key(&source.name))
}

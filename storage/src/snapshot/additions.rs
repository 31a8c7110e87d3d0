//! Additions: frames with rows that came up in the range of a piece, which so need not be written again.
//!
//! No key is in two frames of a piece, unless that is *revised*: then the newest frame counts, and may say that the row is gone.
//! Each addition has at least twice the rows of the next, so a piece has few of them, and a row is written a few times before
//! the piece is written anew with it.

use std::io;

use bravo_model::Key;

use super::error::SnapshotError;
use super::frames::{Frames, PIECE_ROWS, Rows};
use super::piece::{NOWHERE, Piece, keep_newest, order};
use super::record::{Added, Line, Record};
use crate::state::RowSum;

/// A piece takes so many rows in additions, and up to three times as many by its hash. Else all pieces of a table whose keys are
/// hashes would be full for the same snapshot.
const ROWS_MIN: u64 = 512;
/// More additions than these rows can make are damage.
pub(super) const ADDITIONS_MAX: usize = 16;
/// Longer values would make a piece slow to read.
pub(super) const VALUE_BYTES_MAX: usize = 256;
/// A piece of fewer rows is not revised: it is small, or the rows that are gone would keep much room.
const REVISED_ROWS_MIN: u64 = PIECE_ROWS / 4;

/// A key, and its value unless the row is gone.
pub(super) type Row<'a> = (&'a [u8], Option<&'a [u8]>);

/// Those of one piece.
#[derive(Debug)]
pub(super) struct Additions {
    /// Names the piece with them.
    pub(super) hash: [u8; 32],
    /// The oldest first.
    pub(super) frames: Box<[Piece]>,
    /// How many rows count, if the piece is revised.
    pub(super) rows_left: Option<u64>,
}

/// A piece of an older snapshot, with an addition in the one under way.
pub(super) struct Grown {
    /// The frames that stay, its own first.
    pub(super) old: Vec<Piece>,
    new: Record,
    rows_left: Option<u64>,
    hash: [u8; 32],
    sum: Option<RowSum>,
}

impl Piece {
    /// Its additions, the oldest first.
    pub(super) fn added(&self) -> &[Self] {
        self.additions.as_ref().map_or(&[], |additions| &additions.frames)
    }

    /// Itself for its own frame, and its additions.
    pub(super) fn frames(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.added())
    }

    /// How many rows count, if it is revised.
    pub(super) fn rows_left(&self) -> Option<u64> {
        self.additions.as_ref()?.rows_left
    }

    /// How many rows count.
    pub(super) fn row_count(&self) -> u64 {
        self.rows_left().unwrap_or_else(|| self.rows_written())
    }

    /// The rows of all its frames.
    pub(super) fn rows_written(&self) -> u64 {
        self.frames().map(|frame| frame.rows).fold(0, u64::saturating_add)
    }

    /// The hash that stands for all of them.
    pub(super) fn whole_hash(&self) -> &[u8; 32] {
        self.additions.as_ref().map_or(&self.hash, |additions| &additions.hash)
    }

    /// How many more new rows it takes.
    pub(super) fn room(&self) -> usize {
        self.room_by(PIECE_ROWS)
    }

    /// How many more rows may revise it. A quarter of its own is always left, so it is never empty.
    pub(super) fn room_to_revise(&self) -> usize {
        if self.rows < REVISED_ROWS_MIN { 0 } else { self.room_by(self.rows.min(PIECE_ROWS)) }
    }

    fn room_by(&self, own_rows: u64) -> usize {
        let most = ROWS_MIN + ROWS_MIN * u64::from(self.hash[0]) / 128;
        (most * own_rows / PIECE_ROWS).saturating_sub(self.rows_written() - self.rows) as usize
    }

    /// Its last addition, if that made it of the piece with this hash by new rows alone.
    pub(super) fn addition_to(&self, earlier: &[u8; 32]) -> Option<&Self> {
        self.added().last().filter(|last| hash_with(earlier, &last.hash, None) == *self.whole_hash())
    }

    /// Writes these rows together with its small additions. They revise it to `rows_left` rows, or else all are new.
    pub(super) fn grow(
        &self,
        rows: &[Row<'_>],
        rows_left: Option<u64>,
        is_hashed: bool,
        file: &mut Frames,
    ) -> Result<Grown, SnapshotError> {
        let (mut kept, mut count, mut small) = (self.added(), rows.len() as u64, Vec::new());
        while let Some((last, earlier)) = kept.split_last().filter(|(last, _)| last.rows < 2 * count) {
            small.push((last, last.raw()?));
            (kept, count) = (earlier, count + last.rows);
        }
        let mut all = Vec::new();
        for (frame, raw) in small.iter().rev() {
            let rows = frame.split(raw)?.into_iter();
            all.extend(rows.map(|(key, at)| (key, (at != NOWHERE).then(|| &raw[at.start as usize..at.end as usize]))));
        }
        all.extend(rows);
        let new = file.write(&mut frame_of(all), is_hashed)?;
        let new = new.ok_or_else(|| file.failed(io::Error::other("an addition has no rows")))?;
        let old = std::iter::once(Self { additions: None, ..self.clone() }).chain(kept.iter().cloned()).collect();
        let hash = hash_with(self.whole_hash(), &new.hash, rows_left);
        // What a revision replaces is not read, so its hash cannot be taken off.
        let added = || rows.iter().map(|(key, value)| RowSum::of(key, value.unwrap_or_default())).sum();
        let sum = self.sum.filter(|_| rows_left.is_none()).map(|sum| sum + added());
        let rows_left = rows_left.or(self.rows_left().map(|before| before.saturating_add(rows.len() as u64)));
        Ok(Grown { old, new, rows_left, hash, sum })
    }
}

impl Grown {
    /// Its line of the index, with the old frames where `place` says.
    pub(super) fn line(
        self,
        mut place: impl FnMut(&Piece) -> Result<Record, SnapshotError>,
    ) -> Result<Line, SnapshotError> {
        let own = Record { sum: self.sum, ..place(&self.old[0])? };
        let records = self.old[1..].iter().map(place).chain([Ok(self.new)]).collect::<Result<_, _>>()?;
        Ok((own, Added { hash: self.hash, records }.leaving(self.rows_left)))
    }
}

/// Of rows that come oldest first.
fn frame_of(mut rows: Vec<Row<'_>>) -> Rows {
    rows.sort_by(|one, other| order(one.0, other.0));
    keep_newest(&mut rows);
    let mut frame = Rows::default();
    for (key, value) in rows {
        match value {
            Some(value) => frame.push(&Key::new(key), value),
            None => frame.push_gone(&Key::new(key)),
        }
    }
    frame
}

/// That of a revision differs, so that nobody takes it for new rows alone.
fn hash_with(earlier: &[u8; 32], addition: &[u8; 32], rows_left: Option<u64>) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(earlier).update(addition);
    if let Some(rows) = rows_left {
        hasher.update(&rows.to_le_bytes());
    }
    hasher.finalize().into()
}

//! Additions: frames with rows that came up in the range of a piece, which so need not be written again.
//!
//! No key is in two frames of a piece. Each addition has at least twice the rows of the next, so a piece has few of them, and a
//! row is written a few times before the piece is written anew with it.

use std::io;

use bravo_model::{Key, Value};

use super::error::SnapshotError;
use super::frames::{Frames, Rows};
use super::piece::Piece;
use super::record::{Added, Extra, Line, Record};
use crate::state::Page;

/// A piece takes so many rows in additions, and up to three times as many by its hash. Else all pieces of a table whose keys are
/// hashes would be full for the same snapshot.
const ROWS_MIN: u64 = 512;
/// More additions than these rows can make are damage.
pub(super) const ADDITIONS_MAX: usize = 16;
/// Longer values would make a piece slow to read.
pub(super) const VALUE_BYTES_MAX: usize = 256;

/// Those of one piece.
#[derive(Debug)]
pub(super) struct Additions {
    /// Names the piece with them.
    pub(super) hash: [u8; 32],
    /// The oldest first.
    pub(super) frames: Box<[Piece]>,
}

/// A piece of an older snapshot, with an addition in the one under way.
pub(super) struct Grown {
    /// The frames that stay, its own first.
    pub(super) old: Vec<Piece>,
    new: Record,
    hash: [u8; 32],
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

    /// The rows of all its frames.
    pub(super) fn row_count(&self) -> u64 {
        self.frames().map(|frame| frame.rows).fold(0, u64::saturating_add)
    }

    /// The hash that stands for all of them.
    pub(super) fn whole_hash(&self) -> &[u8; 32] {
        self.additions.as_ref().map_or(&self.hash, |additions| &additions.hash)
    }

    /// How many more rows it takes.
    pub(super) fn room(&self) -> usize {
        let most = ROWS_MIN + ROWS_MIN * u64::from(self.hash[0]) / 128;
        most.saturating_sub(self.row_count() - self.rows) as usize
    }

    /// Its last addition, if that made it of the piece with this hash.
    pub(super) fn addition_to(&self, earlier: &[u8; 32]) -> Option<&Self> {
        self.added().last().filter(|last| hash_with(earlier, &last.hash) == *self.whole_hash())
    }

    /// Writes these rows, none of whose keys it has, together with its small additions.
    pub(super) fn grow(&self, rows: &[(Key, &Value)], file: &mut Frames) -> Result<Grown, SnapshotError> {
        let (mut kept, mut count, mut small) = (self.added(), rows.len() as u64, Vec::new());
        while let Some((last, earlier)) = kept.split_last().filter(|(last, _)| last.rows < 2 * count) {
            small.push(last.page()?);
            (kept, count) = (earlier, count + last.rows);
        }
        let mut all: Vec<_> = rows.iter().map(|(key, value)| (*key, &value[..])).collect();
        all.extend(small.iter().flat_map(Page::keyed));
        all.sort_by_key(|(key, _)| *key);
        let mut frame = Rows::default();
        all.iter().for_each(|(key, value)| frame.push(key, value));
        let new = file.write(&mut frame)?.ok_or_else(|| file.failed(io::Error::other("an addition has no rows")))?;
        let old = std::iter::once(Self { additions: None, ..self.clone() }).chain(kept.iter().cloned()).collect();
        Ok(Grown { old, hash: hash_with(self.whole_hash(), &new.hash), new })
    }
}

impl Grown {
    /// Its line of the index, with the old frames where `place` says.
    pub(super) fn line(
        self,
        mut place: impl FnMut(&Piece) -> Result<Record, SnapshotError>,
    ) -> Result<Line, SnapshotError> {
        let own = place(&self.old[0])?;
        let records = self.old[1..].iter().map(place).chain([Ok(self.new)]).collect::<Result<_, _>>()?;
        Ok((own, Extra::Added(Added { hash: self.hash, records })))
    }
}

fn hash_with(earlier: &[u8; 32], addition: &[u8; 32]) -> [u8; 32] {
    blake3::Hasher::new().update(earlier).update(addition).finalize().into()
}

//! Pieces: neighbouring rows, compressed together. They are what a snapshot shares with the ones before it.

use std::cmp::Ordering;
use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::sync::Arc;

use bravo_model::{Key, Value};

use super::additions::{ADDITIONS_MAX, Additions};
use super::bundle::Bundle;
use super::error::SnapshotError;
use super::frames::GONE;
use super::hashes;
use super::record::{Added, Bundled, Extra, InFile, Line, Record};
use super::source::{Extent, Source};
use crate::state::{Filter, KeyHash, Page, Probed, RowSum};

const BUFFER_BYTES: usize = 64 << 10;
/// The lengths of a key and a value.
const ROW_BYTES_MIN: usize = 5;
/// No value lies before the first key.
pub(super) const NOWHERE: Range<u32> = 0..0;

/// The keys of some rows, and where their values are: [`NOWHERE`] if they are gone.
type Split<'a> = Vec<(&'a [u8], Range<u32>)>;

/// Some neighbouring rows as one zstd frame, in the file of the snapshot that wrote it.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    /// The first key of its own frame. An addition may have removed that row.
    pub(super) first: Key,
    /// Without those of additions.
    pub(super) rows: u64,
    pub(super) body: Extent,
    /// BLAKE3 of the frame, with what goes before it.
    pub(super) hash: [u8; 32],
    /// Of the rows that count, with those of its additions or members. None for a piece that is revised or older than sums,
    /// and for an addition.
    pub(super) sum: Option<RowSum>,
    /// If there is one, the frame is the list of other pieces, which have the rows.
    pub(super) bundle: Option<Arc<Bundle>>,
    pub(super) additions: Option<Arc<Additions>>,
}

impl Piece {
    /// What a line of an index describes, in the files that `open` gives.
    pub(super) fn of_line(
        (record, extra): Line,
        mut open: impl FnMut(InFile) -> Result<Arc<Source>, SnapshotError>,
    ) -> Result<Self, SnapshotError> {
        let mut frame = |Record { file, offset, bytes, rows, first, hash, sum }| {
            let body = open(file)?.extent(offset, bytes);
            Ok::<_, SnapshotError>(Self { first, rows, body, hash, sum, bundle: None, additions: None })
        };
        let mut piece = frame(record)?;
        let rows_left = if let Extra::Revised(_, rows) = extra { Some(rows) } else { None };
        match extra {
            Extra::Nothing => {}
            Extra::Bundled(Bundled { members, files }) => {
                let used = |(file, bytes)| open(file).map(|source| (source.clone(), source.bytes.min(bytes)));
                let files = files.into_iter().map(used).collect::<Result<_, _>>()?;
                piece.bundle = Some(Arc::new(Bundle { members, files }));
            }
            Extra::Added(Added { hash, records }) | Extra::Revised(Added { hash, records }, _) => {
                if records.len() > ADDITIONS_MAX {
                    return Err(piece.damaged("a piece has too many additions"));
                }
                let frames = records.into_iter().map(frame).collect::<Result<_, _>>()?;
                piece.additions = Some(Arc::new(Additions { hash, frames, rows_left }));
            }
        }
        Ok(piece)
    }

    /// How the file of another snapshot names its frame.
    pub(super) fn record(&self) -> Record {
        let Self { first, rows, hash, sum, ref body, .. } = *self;
        Record { file: Some(body.source.name), offset: body.offset, bytes: body.bytes, rows, first, hash, sum }
    }

    /// How the index of another snapshot has it, with its frames where `place` says.
    pub(super) fn line<E>(&self, mut place: impl FnMut(&Self) -> Result<Record, E>) -> Result<Line, E> {
        let own = place(self)?;
        let extra = if let Some(bundle) = &self.bundle {
            let files = bundle.files.iter().map(|(source, bytes)| (Some(source.name), *bytes)).collect();
            Extra::Bundled(Bundled { members: bundle.members, files })
        } else if let Some(additions) = &self.additions {
            let records = additions.frames.iter().map(place).collect::<Result<_, _>>()?;
            Added { hash: additions.hash, records }.leaving(additions.rows_left)
        } else {
            Extra::Nothing
        };
        Ok((own, extra))
    }

    /// The files that it needs, and how many bytes of each. A file may come twice.
    pub(super) fn uses(&self) -> impl Iterator<Item = (&Arc<Source>, u64)> {
        let members = self.bundle.iter().flat_map(|bundle| &bundle.files).map(|(source, bytes)| (source, *bytes));
        self.frames().map(|frame| (&frame.body.source, frame.body.bytes)).chain(members)
    }

    /// What its rows take on disk.
    pub(super) fn row_bytes(&self) -> u64 {
        match &self.bundle {
            Some(bundle) => bundle.files.iter().map(|(_, bytes)| bytes).sum(),
            None => self.frames().map(|frame| frame.body.bytes).sum(),
        }
    }

    /// The rows of its frames.
    pub(super) fn page(&self) -> Result<Page, SnapshotError> {
        let raw = self.all_raw()?;
        self.page_of(&raw, self.split(&raw)?)
    }

    /// The same if a frame has this key, and else a filter.
    pub(super) fn probe(&self, key: &Key) -> Result<Probed, SnapshotError> {
        let (raw, key) = (self.all_raw()?, key.as_slice());
        let rows = self.split(&raw)?;
        self.must_count(rows.len(), self.rows_written())?;
        // Neighbours differ at their ends.
        if rows.iter().any(|(other, _)| other.last() == key.last() && *other == key) {
            let page = self.page_of(&raw, rows)?;
            self.must_count(page.rows(), self.row_count())?;
            return Ok(Probed::Has(page));
        }
        Ok(Probed::Lacks(Filter::of_hashes(rows.iter().map(|(key, _)| KeyHash::of(key)))))
    }

    /// An error unless as many rows were found as its index says.
    pub(super) fn must_count(&self, found: usize, said: u64) -> Result<(), SnapshotError> {
        if found as u64 == said {
            Ok(())
        } else {
            Err(self.damaged("a piece has another number of rows than its index says"))
        }
    }

    /// Its frames, one after the other.
    fn all_raw(&self) -> Result<Value, SnapshotError> {
        self.decompress(self.frames()).map(Value::from)
    }

    pub(super) fn split<'a>(&self, raw: &'a [u8]) -> Result<Split<'a>, SnapshotError> {
        split(raw, self.rows_written()).ok_or_else(|| self.damaged("a piece ends inside a row"))
    }

    fn page_of(&self, raw: &Value, mut rows: Split<'_>) -> Result<Page, SnapshotError> {
        if self.additions.is_some() {
            rows.sort_by(|one, other| order(one.0, other.0));
        }
        if self.rows_left().is_some() {
            keep_newest(&mut rows);
        }
        let begins_right = rows.first().is_some_and(|(key, _)| *key == self.first.as_slice());
        if !begins_right || !rows.is_sorted_by(|one, next| order(one.0, next.0).is_lt()) {
            return Err(self.damaged("its rows are out of order"));
        }
        rows.retain(|(_, value)| *value != NOWHERE);
        Ok(Page::of_rows(raw.clone(), &rows))
    }

    /// Its own frame, checked and decompressed.
    pub(super) fn raw(&self) -> Result<Vec<u8>, SnapshotError> {
        self.decompress([self])
    }

    /// In one call, so that the rows need not be copied together.
    fn decompress<'a>(&self, frames: impl IntoIterator<Item = &'a Self>) -> Result<Vec<u8>, SnapshotError> {
        let (mut all, mut length) = (Vec::new(), 0_u32);
        for frame in frames {
            let start = all.len();
            all.resize(start + frame.body.bytes as usize, 0);
            let bytes = &mut all[start..];
            frame.body.clone().read_exact(bytes).map_err(SnapshotError::io("read", &frame.body.source.path))?;
            if blake3::hash(bytes) != frame.hash {
                return Err(frame.damaged("checksum mismatch"));
            }
            let sum = raw_length(bytes).and_then(|own| length.checked_add(own));
            length = sum.ok_or_else(|| frame.damaged("a piece does not say how long it is"))?;
        }
        Page::decompress(&all, length as usize).map_err(|error| self.damaged(error.to_string()))
    }

    /// An error unless its frames are what was written.
    pub(super) fn verify(&self) -> Result<(), SnapshotError> {
        self.added().iter().try_for_each(Self::verify)?;
        let mut hasher = blake3::Hasher::new();
        let mut body = BufReader::with_capacity(BUFFER_BYTES, self.body.clone());
        io::copy(&mut body, &mut hasher).map_err(SnapshotError::io("read", &self.body.source.path))?;
        if hasher.finalize() == self.hash { Ok(()) } else { Err(self.damaged("checksum mismatch")) }
    }

    /// The error that says what is wrong with its file.
    pub(super) fn damaged(&self, reason: impl Into<String>) -> SnapshotError {
        SnapshotError::damaged(&self.body.source.path, reason)
    }
}

/// That of their bytes. Keys of one table are mostly as long, and then need no call of `memcmp`.
#[inline]
pub(super) fn order(one: &[u8], other: &[u8]) -> Ordering {
    let by_ends = || Some(ends(one, u128::from_be_bytes)?.cmp(&ends(other, u128::from_be_bytes)?));
    let by_short_ends = || Some(ends(one, u64::from_be_bytes)?.cmp(&ends(other, u64::from_be_bytes)?));
    let quick = if one.len() == other.len() { by_ends().or_else(by_short_ends) } else { None };
    quick.unwrap_or_else(|| one.cmp(other))
}

/// The first and the last bytes as numbers, if they cover the key.
#[inline]
fn ends<const BYTES: usize, T>(key: &[u8], number: fn([u8; BYTES]) -> T) -> Option<(T, T)> {
    let (first, last) = key.first_chunk().zip(key.last_chunk()).filter(|_| key.len() <= 2 * BYTES)?;
    Some((number(*first), number(*last)))
}

/// Of neighbours with one key, the last.
pub(super) fn keep_newest<V>(rows: &mut Vec<(&[u8], V)>) {
    rows.dedup_by(|later, kept| {
        let is_same = later.0.last() == kept.0.last() && later.0 == kept.0;
        if is_same {
            std::mem::swap(later, kept);
        }
        is_same
    });
}

fn raw_length(body: &[u8]) -> Option<u32> {
    zstd::zstd_safe::get_frame_content_size(hashes::behind_head(body)?).ok()??.try_into().ok()
}

pub(super) fn split(raw: &[u8], rows_expected: u64) -> Option<Split<'_>> {
    let (mut rows, mut rest) = (Vec::with_capacity((raw.len() / ROW_BYTES_MIN).min(rows_expected as usize)), raw);
    while let Some((length, row)) = rest.split_first() {
        let (key, row) = row.split_at_checked(usize::from(*length)).filter(|(key, _)| key.len() <= Key::BYTES_MAX)?;
        let (length, row) = row.split_first_chunk()?;
        let (start, value) = ((raw.len() - row.len()) as u32, u32::from_le_bytes(*length));
        let value = if value == GONE { NOWHERE } else { start..start.checked_add(value)? };
        rest = row.get(value.len()..)?;
        rows.push((key, value));
    }
    Some(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_lengths_are_ordered_by_their_bytes() {
        let key = |len: usize, at: usize| (0..len).map(|n| if n == at { 200 } else { 0 }).collect::<Vec<u8>>();
        let keys: Vec<_> = (0..35).flat_map(|len| (0..=len).map(move |at| key(len, at))).collect();
        for one in &keys {
            keys.iter().for_each(|other| assert_eq!(order(one, other), one.cmp(other), "{one:?} {other:?}"));
        }
    }
}

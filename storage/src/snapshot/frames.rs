//! The file of a snapshot under way, and the rows of its next frame.

use std::io::{self, ErrorKind, Read, Write};
use std::ops::Add;

use bravo_model::Key;

use super::error::SnapshotError;
use super::hashes;
use super::level::{self, Levels};
use super::piece::{self, Piece};
use super::record::Record;
use super::room::Room;
use super::temp::Temp;
use crate::state::RowSum;

/// The length of the value of a row that an addition removes.
pub(super) const GONE: u32 = u32::MAX;
/// A piece ends when its rows take this many bytes: a change of one row has as much written again, and a read of
/// one has as much decompressed.
const PIECE_BYTES: usize = 128 << 10;
/// Or when they are this many.
pub(super) const PIECE_ROWS: u64 = 2_048;
/// Frames are written so many bytes at a time, since one may have only some hundred.
const WRITE_BYTES: usize = 64 << 10;

/// Makes frames of rows.
pub(super) struct Encoder {
    zstd: zstd::bulk::Compressor<'static>,
    levels: Option<Levels>,
}

impl Encoder {
    /// The same rows always give the same frame.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { zstd: zstd::bulk::Compressor::new(level::USUAL)?, levels: None })
    }

    /// Spends less on rows whose neighbours hardly got smaller.
    fn thrifty() -> io::Result<Self> {
        Ok(Self { levels: Some(Levels::default()), ..Self::new()? })
    }

    /// Takes the rows, if there are any. Answers their frame, and its record at `offset`.
    pub(super) fn frame(
        &mut self,
        rows: &mut Rows,
        is_hashed: bool,
        offset: u64,
    ) -> io::Result<Option<(Vec<u8>, Record)>> {
        let Some(first) = rows.first.take() else { return Ok(None) };
        let (table, plain) = (first.tag(), rows.bytes.len());
        let level = self.levels.as_ref().map_or(level::by_size(plain), |levels| levels.next(table, plain));
        self.zstd.set_compression_level(level)?;
        let mut frame = self.zstd.compress(&rows.bytes)?;
        if let Some(levels) = &mut self.levels {
            levels.note(table, plain, frame.len());
        }
        if let Some(split) = is_hashed.then(|| piece::split(&rows.bytes, rows.count)).flatten() {
            frame = [hashes::head(&first, split.iter().map(|(key, _)| *key)), frame].concat();
        }
        rows.bytes.clear();
        let (bytes, hash) = (frame.len() as u64, *blake3::hash(&frame).as_bytes());
        let (sum, rows) = (rows.sum.take(), std::mem::take(&mut rows.count));
        Ok(Some((frame, Record { file: None, offset, bytes, rows, first, hash, sum })))
    }
}

/// A file that frames are added to.
pub(super) struct Frames {
    temp: Temp,
    /// The end of the file, not written yet.
    buffer: Vec<u8>,
    /// Bytes so far, with those.
    pub(super) bytes: u64,
    /// How many there may be.
    pub(super) room: Room,
    encoder: Encoder,
}

impl Frames {
    pub(super) fn new(temp: Temp, room: Room) -> Result<Self, SnapshotError> {
        let encoder = Encoder::thrifty().map_err(SnapshotError::io("write", &temp.path))?;
        Ok(Self { temp, buffer: Vec::new(), bytes: 0, room, encoder })
    }

    /// Takes the rows, if there are any, and writes them as a frame, perhaps behind the hashes of their keys.
    pub(super) fn write(&mut self, rows: &mut Rows, is_hashed: bool) -> Result<Option<Record>, SnapshotError> {
        let encoded = self.encoder.frame(rows, is_hashed, self.bytes).map_err(|error| self.failed(error))?;
        encoded.map(|(frame, record)| self.put(&frame).map(|()| record)).transpose()
    }

    /// Copies the frame of a piece from an older file.
    pub(super) fn copy(&mut self, piece: &Piece) -> Result<Record, SnapshotError> {
        let mut frame = Vec::with_capacity(piece.body.bytes as usize);
        piece.body.clone().read_to_end(&mut frame).map_err(SnapshotError::io("read", &piece.body.source.path))?;
        let record = Record { file: None, offset: self.bytes, bytes: frame.len() as u64, ..piece.record() };
        self.put(&frame)?;
        Ok(record)
    }

    pub(super) fn put(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let unwritten = self.buffer.len() as u64;
        if !self.room.has(&self.temp.path, self.bytes - unwritten, unwritten + bytes.len() as u64)? {
            return Err(self.failed(ErrorKind::StorageFull.into()));
        }
        self.buffer.extend_from_slice(bytes);
        self.bytes += bytes.len() as u64;
        if self.buffer.len() >= WRITE_BYTES {
            self.flushed()?;
        }
        Ok(())
    }

    /// The file, with all that was put.
    pub(super) fn flushed(&mut self) -> Result<&Temp, SnapshotError> {
        self.temp.file.write_all(&self.buffer).map_err(|error| self.failed(error))?;
        self.buffer.clear();
        Ok(&self.temp)
    }

    /// The error that says that this file could not be written.
    pub(super) fn failed(&self, error: io::Error) -> SnapshotError {
        SnapshotError::io("write", &self.temp.path)(error)
    }
}

/// Rows of a piece that is not full yet.
#[derive(Default)]
pub(super) struct Rows {
    pub(super) first: Option<Key>,
    count: u64,
    bytes: Vec<u8>,
    /// There if they are summed.
    sum: Option<RowSum>,
}

impl Rows {
    /// Whether they fill this part of a piece: 2 for half.
    pub(super) fn fills(&self, part: u8) -> bool {
        self.bytes.len() >= PIECE_BYTES / usize::from(part) || self.count >= PIECE_ROWS / u64::from(part)
    }

    pub(super) fn append(&mut self, later: Self) {
        self.first = self.first.or(later.first);
        self.count += later.count;
        self.bytes.extend(later.bytes);
        self.sum = self.sum.into_iter().chain(later.sum).reduce(Add::add);
    }

    /// For rows that make a piece by themselves.
    pub(super) fn push_summed(&mut self, key: &Key, value: &[u8]) {
        self.push(key, value);
        *self.sum.get_or_insert_default() += RowSum::of(key.as_slice(), value);
    }

    pub(super) fn push(&mut self, key: &Key, value: &[u8]) {
        self.push_head(key, value.len() as u32);
        self.bytes.extend_from_slice(value);
    }

    pub(super) fn push_gone(&mut self, key: &Key) {
        self.push_head(key, GONE);
    }

    fn push_head(&mut self, key: &Key, length: u32) {
        self.first.get_or_insert(*key);
        self.count += 1;
        let key = key.as_slice();
        self.bytes.push(key.len() as u8);
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(&length.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// The sizes of the frames of so many pieces with noise, and then of as many with digits, which only a try makes smaller.
    fn sizes(mut encoder: Encoder, pieces: usize) -> Vec<usize> {
        let mut rng = StdRng::seed_from_u64(1);
        let size = |piece: usize| {
            let (mut rows, mut value) = (Rows::default(), [0_u8; 1_000]);
            for number in 0..40 {
                rng.fill(&mut value);
                rows.push(&Key::new(&[1, number]), &value.map(|byte| if piece < pieces { byte } else { byte % 10 }));
            }
            let plain = rows.bytes.clone();
            let (frame, _) = encoder.frame(&mut rows, false, 0).unwrap().unwrap();
            assert!(zstd::bulk::decompress(&frame, plain.len()).unwrap() == plain);
            frame.len()
        };
        (0..2 * pieces).map(size).collect()
    }

    #[test]
    fn rows_behind_noise_are_compressed_as_usual_from_the_next_try_on() {
        let (steady, thrifty) = (sizes(Encoder::new().unwrap(), 6), sizes(Encoder::thrifty().unwrap(), 6));
        assert!(steady[..6].iter().all(|size| *size > 39_000) && steady[6..].iter().all(|size| *size < 22_000));
        assert!(thrifty[..8].iter().all(|size| *size > 39_000), "{thrifty:?}");
        assert_eq!(thrifty[8..], steady[8..]);
    }
}

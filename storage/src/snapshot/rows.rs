//! Streaming the rows out of a snapshot.

use std::io::{self, BufReader, Read};
use std::sync::Arc;

use bravo_model::{Key, Value};

use super::bundle::Unfolded;
use super::error::SnapshotError;
use super::piece::Piece;
use super::source::Extent;

const BUFFER_BYTES: usize = 64 << 10;
/// A value is read in pieces of this size, so that a damaged length cannot ask for gigabytes at once.
const PIECE_BYTES: u64 = 1 << 20;

type Stream = BufReader<zstd::Decoder<'static, BufReader<Extent>>>;

/// The rows of a snapshot in key order. After an error it ends.
pub struct SnapshotRows {
    pieces: Unfolded,
    reading: Option<(Piece, Stream)>,
    /// Rows of the piece being read that are still to come.
    left: u64,
    /// What is left of a piece with additions, which is read whole.
    merged: std::vec::IntoIter<(Key, Value)>,
}

impl SnapshotRows {
    pub(super) fn new(pieces: Arc<[Piece]>) -> Self {
        Self { pieces: Unfolded::new(pieces, 0), reading: None, left: 0, merged: Vec::new().into_iter() }
    }

    /// The next row, from the next piece that has one.
    fn advance(&mut self) -> Result<Option<(Key, Value)>, SnapshotError> {
        loop {
            if let Some(row) = self.merged.next() {
                return Ok(Some(row));
            }
            if let Some((piece, stream)) = &mut self.reading {
                let damaged = |error: io::Error| piece.damaged(error.to_string());
                if self.left > 0 {
                    self.left -= 1;
                    return read_row(stream).map(Some).map_err(damaged);
                }
                if stream.read(&mut [0]).map_err(damaged)? != 0 {
                    return Err(piece.damaged("there are more rows than its index says"));
                }
            }
            let Some(piece) = self.pieces.next().transpose()? else { return Ok(None) };
            if piece.additions.is_some() {
                (self.reading, self.merged) = (None, merged(&piece)?.into_iter());
                continue;
            }
            let body = BufReader::with_capacity(BUFFER_BYTES, piece.body.clone());
            let decoder = zstd::Decoder::with_buffer(body).map_err(|error| piece.damaged(error.to_string()))?;
            self.left = piece.rows;
            self.reading = Some((piece, BufReader::with_capacity(BUFFER_BYTES, decoder)));
        }
    }
}

fn merged(piece: &Piece) -> Result<Vec<(Key, Value)>, SnapshotError> {
    let page = piece.page()?;
    piece.must_count(page.rows(), piece.row_count())?;
    Ok(page.keyed().map(|(key, value)| (key, Value::copy_from_slice(value))).collect())
}

fn read_row(stream: &mut Stream) -> io::Result<(Key, Value)> {
    let mut length = [0];
    stream.read_exact(&mut length)?;
    let mut key = [0; Key::BYTES_MAX];
    let key = key.get_mut(..length[0] as usize).ok_or_else(|| io::Error::other("a key is too long"))?;
    stream.read_exact(key)?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u64::from(u32::from_le_bytes(length));
    let mut value = Vec::with_capacity(length.min(PIECE_BYTES) as usize);
    if stream.take(length).read_to_end(&mut value)? as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok((Key::new(key), value.into()))
}

impl Iterator for SnapshotRows {
    type Item = Result<(Key, Value), SnapshotError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().inspect_err(|_| *self = Self::new([].into())).transpose()
    }
}

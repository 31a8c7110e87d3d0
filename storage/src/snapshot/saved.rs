//! A snapshot as a store uses it: pieces are read when one of their rows is asked for.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use bravo_model::Key;

use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::piece::Piece;
use super::rows::SnapshotRows;
use crate::state::{EngineError, Page, Saved, SavedPiece, StateStore};

impl SnapshotFile {
    /// Gives an empty store these rows. Pieces are read while its memory has room; of the others only those at the ends
    /// of tables are. After an error the store is of no use.
    pub fn fill(&self, store: &mut StateStore) -> Result<(), SnapshotError> {
        for (index, piece) in self.pieces.iter().enumerate() {
            let end = self.pieces.get(index + 1).map(|next| next.first);
            match end.filter(|end| end.tag() == piece.first.tag()) {
                Some(end) if end <= piece.first => return Err(piece.damaged("its pieces are out of order")),
                Some(end) if !store.has_room() => store.fill_unread(piece.first, end, self.piece(index)),
                _ => {
                    piece.verify()?;
                    store.fill(SnapshotRows::new([piece.clone()].into()))?;
                }
            }
        }
        Ok(())
    }
}

impl Saved for SnapshotFile {
    fn pieces(&self) -> usize {
        self.pieces.len()
    }

    fn first_key(&self, piece: usize) -> Key {
        self.pieces[piece].first
    }

    fn piece(&self, piece: usize) -> Arc<dyn SavedPiece> {
        Arc::new(self.pieces[piece].clone())
    }

    fn files(&self) -> BTreeSet<u64> {
        self.leans_on().iter().map(|name| name.index).collect()
    }
}

impl SavedPiece for Piece {
    fn file(&self) -> u64 {
        self.body.source.name.index
    }

    fn rows(&self) -> usize {
        self.rows as usize
    }

    fn read(&self) -> Result<Page, EngineError> {
        page(self).map_err(|error| EngineError::Snapshot(error.to_string()))
    }
}

fn page(piece: &Piece) -> Result<Page, SnapshotError> {
    let mut frame = vec![0; piece.body.bytes as usize];
    piece.body.clone().read_exact(&mut frame).map_err(SnapshotError::io("read", &piece.body.source.path))?;
    if blake3::hash(&frame) != piece.hash {
        return Err(piece.damaged("checksum mismatch"));
    }
    let raw = decompress(&frame).map_err(|error| piece.damaged(error.to_string()))?;
    let (keys, values) = split(&raw).ok_or_else(|| piece.damaged("a piece ends inside a row"))?;
    if keys.first() != Some(&piece.first) || !keys.is_sorted() {
        return Err(piece.damaged("its rows are out of order"));
    }
    Ok(Page::of_rows(raw, &keys, values))
}

fn decompress(frame: &[u8]) -> io::Result<Vec<u8>> {
    let length = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten().and_then(|n| u32::try_from(n).ok());
    Page::decompress(frame, length.ok_or_else(|| io::Error::other("a piece does not say how long it is"))? as usize)
}

/// The keys of a piece's rows, and where their values are.
fn split(raw: &[u8]) -> Option<(Vec<Key>, Vec<Range<u32>>)> {
    let (mut keys, mut values, mut rest) = (Vec::new(), Vec::new(), raw);
    while let Some((length, row)) = rest.split_first() {
        let (key, row) = row.split_at_checked(usize::from(*length)).filter(|(key, _)| key.len() <= Key::BYTES_MAX)?;
        let (length, row) = row.split_first_chunk()?;
        rest = row.get(u32::from_le_bytes(*length) as usize..)?;
        keys.push(Key::new(key));
        values.push((raw.len() - row.len()) as u32..(raw.len() - rest.len()) as u32);
    }
    Some((keys, values))
}

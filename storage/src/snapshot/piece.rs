//! Pieces: neighbouring rows, compressed together. They are what a snapshot shares with the ones before it.

use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::sync::Arc;

use bravo_model::Key;

use super::bundle::Bundle;
use super::error::SnapshotError;
use super::record::{Bundled, InFile, Line, Record};
use super::source::{Extent, Source};
use crate::state::Page;

const BUFFER_BYTES: usize = 64 << 10;

/// Some neighbouring rows as one zstd frame, in the file of the snapshot that wrote it.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    /// The first row's key.
    pub(super) first: Key,
    pub(super) rows: u64,
    pub(super) body: Extent,
    /// BLAKE3 of the frame.
    pub(super) hash: [u8; 32],
    /// If there is one, the frame is the list of other pieces, which have the rows.
    pub(super) bundle: Option<Arc<Bundle>>,
}

impl Piece {
    /// What a line of an index describes, in the files that `open` gives.
    pub(super) fn of_line(
        (record, bundled): Line,
        mut open: impl FnMut(InFile) -> Result<Arc<Source>, SnapshotError>,
    ) -> Result<Self, SnapshotError> {
        let body = open(record.file)?.extent(record.offset, record.bytes);
        let mut piece = Self { first: record.first, rows: record.rows, body, hash: record.hash, bundle: None };
        if let Some(Bundled { members, files }) = bundled {
            let used = |(file, bytes)| open(file).map(|source| (source.clone(), source.bytes.min(bytes)));
            piece.bundle =
                Some(Arc::new(Bundle { members, files: files.into_iter().map(used).collect::<Result<_, _>>()? }));
        }
        Ok(piece)
    }

    /// How the file of another snapshot names its frame.
    pub(super) fn record(&self) -> Record {
        let Self { first, rows, hash, ref body, .. } = *self;
        Record { file: Some(body.source.name), offset: body.offset, bytes: body.bytes, rows, first, hash }
    }

    /// How the index of another snapshot has it.
    pub(super) fn line(&self) -> Line {
        let bundled = self.bundle.as_ref().map(|bundle| Bundled {
            members: bundle.members,
            files: bundle.files.iter().map(|(source, bytes)| (Some(source.name), *bytes)).collect(),
        });
        (self.record(), bundled)
    }

    /// The files that it needs, and how many bytes of each. A file may come twice.
    pub(super) fn uses(&self) -> impl Iterator<Item = (&Arc<Source>, u64)> {
        let members = self.bundle.iter().flat_map(|bundle| &bundle.files).map(|(source, bytes)| (source, *bytes));
        std::iter::once((&self.body.source, self.body.bytes)).chain(members)
    }

    /// What its rows take on disk.
    pub(super) fn row_bytes(&self) -> u64 {
        self.bundle.as_ref().map_or(self.body.bytes, |bundle| bundle.files.iter().map(|(_, bytes)| bytes).sum())
    }

    /// The rows of its frame.
    pub(super) fn page(&self) -> Result<Page, SnapshotError> {
        let mut frame = vec![0; self.body.bytes as usize];
        self.body.clone().read_exact(&mut frame).map_err(SnapshotError::io("read", &self.body.source.path))?;
        if blake3::hash(&frame) != self.hash {
            return Err(self.damaged("checksum mismatch"));
        }
        let raw = decompress(&frame).map_err(|error| self.damaged(error.to_string()))?;
        let (keys, values) = split(&raw).ok_or_else(|| self.damaged("a piece ends inside a row"))?;
        if keys.first() != Some(&self.first) || !keys.is_sorted() {
            return Err(self.damaged("its rows are out of order"));
        }
        Ok(Page::of_rows(raw, &keys, values))
    }

    /// An error unless its frame is what was written.
    pub(super) fn verify(&self) -> Result<(), SnapshotError> {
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

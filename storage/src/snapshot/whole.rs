//! A snapshot as it goes to another node.

use std::io::{self, Cursor, Read};

use super::bundle::Unfolded;
use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format;
use super::record::Record;

impl SnapshotFile {
    /// All of it as one file that leans on no other and has no bundles. It is made while it is read.
    pub fn whole(&self) -> Result<impl Read + Send + use<>, SnapshotError> {
        let version = if self.version >= format::VERSION_ADDITIONS { self.version } else { format::VERSION_FLAT };
        let header = format::header(version, self.meta());
        let pieces = || Unfolded::new(self.pieces.clone(), 0).map(|piece| piece.map_err(io::Error::other));
        let count =
            self.pieces.iter().map(|piece| piece.bundle.as_ref().map_or(1, |bundle| usize::from(bundle.members)));
        let mut at = header.len() as u64;
        let index_at = at + self.row_bytes();
        let lines = pieces().map(move |piece| {
            piece?.line(|frame| {
                let record = Record { file: None, offset: at, ..frame.record() };
                at += record.bytes;
                Ok(record)
            })
        });
        let end = format::ending(version, &header, (count.sum(), lines), index_at).map(|part| part.map(Cursor::new));
        let bodies = pieces().flat_map(|piece| match piece {
            Ok(piece) => piece.frames().map(|frame| Ok(frame.body.clone())).collect(),
            Err(error) => vec![Err(error)],
        });
        Ok(Cursor::new(header).chain(Parts { now: None, later: bodies }).chain(Parts { now: None, later: end }))
    }
}

/// The bytes of many readers, one after the other.
struct Parts<R, I> {
    now: Option<R>,
    later: I,
}

impl<R: Read, I: Iterator<Item = io::Result<R>>> Read for Parts<R, I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.now.as_mut().map_or(Ok(0), |part| part.read(buffer))?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let Some(next) = self.later.next() else { return Ok(0) };
            self.now = Some(next?);
        }
    }
}

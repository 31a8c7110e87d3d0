//! A snapshot as it goes to another node.

use std::io::{self, Cursor, Read};
use std::iter;
use std::sync::Arc;

use super::bundle::List;
use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format;
use super::frames::Encoder;
use super::piece::Piece;
use super::record::{Line, Record};
use super::source::Extent;

impl SnapshotFile {
    /// All of it as one file that leans on no other. It is made while it is read. It has bundles if it may have additions:
    /// before that, the other node may not know them.
    pub fn whole(&self) -> Result<impl Read + Send + use<>, SnapshotError> {
        self.whole_from(0)
    }

    /// The same bytes from `offset` on. Of those before, at most one line's pieces are read. Blocks.
    pub fn whole_from(&self, offset: u64) -> Result<impl Read + Send + use<>, SnapshotError> {
        let has_bundles = self.version >= format::VERSION_ADDITIONS;
        let version = if has_bundles { self.version } else { format::VERSION_FLAT };
        let header = format::header(version, self.meta());
        let (pieces, start) = (self.pieces.clone(), header.len() as u64);
        let stretches = move || Layout { version, at: start, encoder: None }.of(pieces.clone(), has_bundles);
        let (mut rest, mut passed) = (stretches().peekable(), start);
        while let Some(Ok(stretch)) = rest.next_if(|next| next.as_ref().is_ok_and(|next| next.end <= offset)) {
            passed = stretch.end;
        }
        let bodies = rest.map(|stretch| {
            let Stretch { frames, list, .. } = stretch?;
            Ok(Parts { now: None, later: frames.into_iter().map(Ok) }.chain(Cursor::new(list)))
        });
        // The lines are made anew, and not kept: without bundles there is one for each piece.
        let hashed = header.clone();
        let end = iter::once_with(move || {
            let (count, at) =
                stretches().try_fold((0, start), |(count, _), next| next.map(|next| (count + 1, next.end)))?;
            let lines = stretches().map(|stretch| stretch.map(|stretch| stretch.line));
            Ok(Parts {
                now: None,
                later: format::ending(version, &hashed, (count, lines), at).map(|part| part.map(Cursor::new)),
            })
        });
        let mut header = Cursor::new(header);
        header.set_position(offset);
        let mut bytes = header.chain(Parts { now: None, later: bodies }).chain(Parts { now: None, later: end });
        io::copy(&mut bytes.by_ref().take(offset.saturating_sub(passed)), &mut io::sink())
            .map_err(SnapshotError::io("read", self.path()))?;
        Ok(bytes)
    }
}

/// A line of the index, and the bytes that it describes.
struct Stretch {
    frames: Vec<Extent>,
    /// Behind them, if they are the members of a bundle.
    list: Vec<u8>,
    line: Line,
    /// Where the next one begins.
    end: u64,
}

/// Puts frames one behind the other.
struct Layout {
    version: u32,
    at: u64,
    /// For lists.
    encoder: Option<Encoder>,
}

impl Layout {
    fn of(mut self, pieces: Arc<[Piece]>, has_bundles: bool) -> impl Iterator<Item = io::Result<Stretch>> {
        let lines = (0..pieces.len()).flat_map(move |line| {
            let piece = &pieces[line];
            match if has_bundles { Ok(vec![piece.clone()]) } else { piece.unfolded() } {
                Ok(pieces) => pieces.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(io::Error::other(error))],
            }
        });
        lines.map(move |piece| self.add(&piece?))
    }

    fn add(&mut self, piece: &Piece) -> io::Result<Stretch> {
        let (mut frames, mut list) = (Vec::new(), Vec::new());
        let mut place = |frame: &Piece| {
            let offset = self.at;
            self.at += frame.body.bytes;
            frames.push(frame.body.clone());
            Ok::<_, io::Error>(Record { file: None, offset, ..frame.record() })
        };
        let line = if piece.bundle.is_some() {
            let mut members = List::new(self.version);
            for member in piece.unfolded().map_err(io::Error::other)? {
                members.push(&place(&member)?)?;
            }
            let encoder = match &mut self.encoder {
                Some(encoder) => encoder,
                none => none.insert(Encoder::new()?),
            };
            let encoded = encoder.frame(&mut members.rows, false, self.at)?;
            let (frame, record) = encoded.ok_or_else(|| io::Error::other(piece.damaged("a bundle is empty")))?;
            (list, self.at) = (frame, self.at + record.bytes);
            members.line(record)
        } else {
            piece.line(place)?
        };
        Ok(Stretch { frames, list, line, end: self.at })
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

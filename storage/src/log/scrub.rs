//! Reading the log while it is in use, so that damage is found before a start or a follower needs the records.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::disk::DiskFile;
use super::frame::{self, FRAME_HEADER, FrameHeader};
use super::record::{self, Kind, RECORD_HEADER};
use super::segment::{self, SegmentHeader};
use super::shared::Inner;
use super::{LogError, SharedLog};

/// A segment's number, and an offset in it.
pub(crate) type Place = (u32, usize);

/// Is shown the offset, header and body of each good frame, and may find fault with it.
type Visitor<'a> = dyn FnMut(usize, &FrameHeader, &[u8]) -> Result<(), &'static str> + 'a;

/// Bytes of a segment that are not what was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("segment {} is damaged at offset {offset}: {detail}", self.file_name())]
pub struct LogDamage {
    /// The segment's number.
    pub segment: u32,
    offset: usize,
    detail: String,
}

impl LogDamage {
    /// The segment's name in the log's folder.
    pub fn file_name(&self) -> String {
        segment::name_of(self.segment)
    }
}

/// One pass over all that was durable when it began.
pub struct LogScrub {
    inner: Arc<Inner>,
    at: Place,
    until: Place,
}

impl SharedLog {
    /// Begins a pass.
    pub fn scrub(&self) -> LogScrub {
        let inner = self.handle.inner.clone();
        let (at, until) = ((inner.segments.oldest().unwrap_or(0), 0), *inner.durable.lock());
        LogScrub { inner, at, until }
    }

    /// Has the log go on in a new segment soon, if it still writes to this one. A new segment begins with the votes of
    /// all groups, so this one goes when they have purged their entries in it.
    pub fn leave_segment(&self, segment: u32) -> Result<(), LogError> {
        self.handle.inner.left.fetch_max(segment, Ordering::Relaxed);
        // The writer looks at that with its next write.
        self.group(0).append(Vec::new(), Box::new(drop))
    }

    /// Whether a segment is still part of the log.
    pub fn has_segment(&self, segment: u32) -> bool {
        self.handle.inner.segments.get(segment).is_some()
    }
}

impl LogScrub {
    /// A pass over one sealed segment.
    pub(super) fn of_segment(inner: Arc<Inner>, segment: u32) -> Self {
        Self { inner, at: (segment, 0), until: (segment + 1, 0) }
    }

    /// Checks about `bytes`, and one write at least. Answers how many it were; none at the end. Blocks.
    pub fn step(&mut self, bytes: usize) -> Result<Option<usize>, LogDamage> {
        self.visit(bytes, &mut |_, _, _| Ok(()))
    }

    /// A step whose frames `each` gets to see.
    pub(super) fn visit(&mut self, bytes: usize, each: &mut Visitor<'_>) -> Result<Option<usize>, LogDamage> {
        while self.at < self.until {
            match self.inner.segments.get(self.at.0) {
                Some(file) => {
                    let checked = self.frames(&*file, bytes.max(FRAME_HEADER), each);
                    let (segment, offset) = self.at;
                    return checked.map(Some).map_err(|detail| LogDamage { segment, offset, detail });
                }
                // It was purged meanwhile.
                None => self.at = (self.at.0 + 1, 0),
            }
        }
        Ok(None)
    }

    /// Moves on over good frames of one segment.
    fn frames(&mut self, file: &dyn DiskFile, bytes: usize, each: &mut Visitor<'_>) -> Result<usize, String> {
        let (segment, from) = self.at;
        let len = file.len().map_err(|error| error.to_string())?;
        let end = if segment == self.until.0 { self.until.1 } else { len as usize };
        let read = |bytes: usize| {
            let mut buffer = vec![0; bytes.min(end.saturating_sub(from))];
            file.pread(&mut buffer, from as u64).map(|()| buffer).map_err(|error| error.to_string())
        };
        let mut buffer = read(bytes)?;
        if let Some(first) = frame::header_of(&buffer, segment, from).filter(|first| first.total() > buffer.len()) {
            buffer = read(first.total())?;
        }
        let mut done = 0;
        while done == 0 || buffer.len() - done >= FRAME_HEADER {
            let header = frame::header_of(&buffer[done..], segment, self.at.1).ok_or("no frame begins there")?;
            if done > 0 && done + header.total() > buffer.len() {
                break;
            }
            let body = frame::body_at(&buffer, done, &header)?;
            if self.at.1 == 0 && SegmentHeader::decode(&record::decode(body)?.0)?.capacity != len {
                return Err("the file has another length than it was created with".into());
            }
            each(self.at.1, &header, body)?;
            done += header.total();
            self.at.1 += header.total();
            if body.len() == RECORD_HEADER && record::decode(body)?.0.kind == Kind::Seal {
                self.at = (segment + 1, 0);
                break;
            }
        }
        Ok(done)
    }
}

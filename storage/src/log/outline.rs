//! What a start needs of a sealed segment, in a small file beside it. So a log that is kept long for others need not be read.
//!
//! ```text
//! log/0000000000000007.outline     magic | postcard: the seal, then a line for each record, without entries' data | crc32c u32
//! ```
//!
//! An outline is a copy. It is never synced, and one that is damaged or of another segment is dropped. It names the checksum of
//! its segment's seal, which ends the chain of all frames before it. The next segment's checkpoints confirm what it leads to.
//! Entries are checked when they are read, and by the scrub.

use std::{collections::BTreeMap, io};

use serde::{Deserialize, Serialize};

use super::{
    GroupId, LogDamage, LogScrub, SharedLog,
    disk::{Disk, DiskFile},
    frame::{self, FRAME_HEADER, FrameHeader},
    record::{Kind, RawRecord},
    segment::{self, SEAL_BYTES},
};

const MAGIC: &[u8; 8] = b"BRAVOOL1";
/// So much of a segment is in memory while it is outlined.
const STEP_BYTES: usize = 1 << 20;

/// Why a segment has no outline. The log is none the worse for it, but the next start reads that segment.
#[derive(Debug, thiserror::Error)]
pub enum OutlineError {
    /// The segment cannot be read.
    #[error(transparent)]
    Damage(#[from] LogDamage),
    /// The outline cannot be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// One record of a segment.
#[derive(Serialize, Deserialize)]
pub(super) struct Line {
    pub(super) offset: u32,
    pub(super) len: u32,
    group: GroupId,
    kind: u8,
    term: u64,
    index: u64,
    /// Empty for an entry.
    data: Vec<u8>,
}

impl Line {
    pub(super) fn record(&self) -> Option<RawRecord<'_>> {
        let Self { group, term, index, .. } = *self;
        Some(RawRecord { group, kind: Kind::of(self.kind)?, term, index, data: &self.data })
    }
}

/// All between the first frame of a segment and its seal.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Outline {
    begin_crc: u32,
    pub(super) seal_at: u32,
    seal_crc: u32,
    pub(super) lines: Vec<Line>,
}

/// An outline, and the two frames of its segment that it leaves out.
pub(super) struct Outlined {
    pub(super) begin: Vec<u8>,
    pub(super) outline: Outline,
    pub(super) seal: FrameHeader,
}

impl Outlined {
    /// None unless the outline is whole, and the segment begins and ends as it says.
    pub(super) fn read(disk: &dyn Disk, seq: u32, segment: &dyn DiskFile) -> Option<Self> {
        let read = |file: &dyn DiskFile, offset: u64, len: u64| {
            // Neither a frame nor an outline is longer than its segment.
            let mut bytes = vec![0; (len <= segment.len().ok()?).then_some(len as usize)?];
            file.pread(&mut bytes, offset).ok().map(|()| bytes)
        };
        let file = disk.open(&segment::outline_name_of(seq)).ok()?;
        let outline = Outline::decode(&read(&*file, 0, file.len().ok()?)?)?;
        let first = frame::header_at(&read(segment, 0, FRAME_HEADER as u64)?, seq, 0)?;
        let last = read(segment, outline.seal_at.into(), SEAL_BYTES as u64)?;
        let seal = frame::header_of(&last, seq, outline.seal_at as usize)?;
        frame::body_at(&last, 0, &seal).ok()?;
        let begin = read(segment, 0, first.total() as u64)?;
        ((first.crc, seal.crc) == (outline.begin_crc, outline.seal_crc)).then_some(Self { begin, outline, seal })
    }
}

impl Outline {
    /// Reads and checks a segment. None if it was removed meanwhile.
    fn of(mut segment: LogScrub) -> Result<Option<Self>, LogDamage> {
        let (mut outline, mut before) = (Self::default(), None::<FrameHeader>);
        // Of votes and commit marks only a group's last counts, wherever it stands.
        let mut marks = BTreeMap::new();
        let mut take = |at: usize, header: &FrameHeader, body: &[u8]| {
            let Some(before) = before.replace(*header) else {
                outline.begin_crc = header.crc;
                return Ok(());
            };
            if (header.seq, header.prev_crc) != (before.seq + 1, before.crc) {
                return Err("a frame that does not continue the one before it");
            }
            let each = |RawRecord { group, kind, term, index, data }: RawRecord<'_>, offset, len| {
                let (offset, len) = ((at + FRAME_HEADER + offset) as u32, len as u32);
                let data = if kind == Kind::Entry { Vec::new() } else { data.to_vec() };
                let line = Line { offset, len, group, kind: kind as u8, term, index, data };
                match kind {
                    Kind::Seal => (outline.seal_at, outline.seal_crc) = (at as u32, header.crc),
                    Kind::Vote | Kind::Committed => drop(marks.insert((group, line.kind), line)),
                    _ => outline.lines.push(line),
                }
                Ok(())
            };
            frame::records(body, header, each, |detail| detail)
        };
        while segment.visit(STEP_BYTES, &mut take)?.is_some() {}
        outline.lines.extend(marks.into_values());
        Ok((outline.seal_at > 0).then_some(outline))
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        let mut bytes = postcard::serialize_with_flavor(self, MAGIC.to_vec()).map_err(io::Error::other)?;
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        Ok(bytes)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, crc) = bytes.split_last_chunk().filter(|(bytes, _)| bytes.starts_with(MAGIC))?;
        (crc32c::crc32c(bytes).to_le_bytes() == *crc).then(|| postcard::from_bytes(&bytes[MAGIC.len()..]).ok())?
    }
}

impl SharedLog {
    /// Outlines one segment that is not within the newest `bytes_kept` of the log, so that a start need not read it. False if
    /// none was left. Each is tried once while the log is open. Blocks.
    pub fn outline_next(&self, bytes_kept: u64) -> Result<bool, OutlineError> {
        let inner = &self.handle.inner;
        let sealed = inner.durable.lock().0.saturating_sub(1);
        let last = inner.segments.last_in_excess(bytes_kept).map(|last| last.min(sealed));
        let Some(seq) = last.and_then(|last| inner.segments.claim_for_outline(last)) else { return Ok(false) };
        let Some(outline) = Outline::of(LogScrub::of_segment(inner.clone(), seq))? else { return Ok(true) };
        let (name, bytes) = (segment::outline_name_of(seq), outline.encode()?);
        let disk = &inner.segments.disk;
        let written = disk.create_preallocated(&name, bytes.len() as u64).and_then(|file| file.pwrite(&bytes, 0));
        // Who removes the segment from here on finds the file.
        if written.is_err() || !self.has_segment(seq) {
            inner.segments.remove_outline(seq);
        }
        Ok(written.map(|()| true)?)
    }
}

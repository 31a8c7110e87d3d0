//! The bytes of a backup.
//!
//! ```text
//!   magic, version u32
//!   part    length u32, the first 16 bytes of BLAKE3 over the part's number and body, body
//!   …       the head first, the end last
//! ```
//!
//! As the number counts as well, a part that is missing or out of place shows like one that was changed, and the end is
//! only there when all before it was. Numbers are little-endian, bodies postcard.

use std::io::{self, Read};
use std::ops::RangeInclusive;

use bravo_api::backup::{CHECKSUM_BYTES, MAGIC};
use bravo_api::json::MissingArtifact;
use bravo_cluster::protocol::ColdName;
use bravo_common::ids::GroupId;
use bravo_model::artifact::Part as ArtifactPart;
use bravo_model::restore::BackupId;
use bravo_model::{Code, Refusal, Time, rules};
use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

const VERSION: u32 = 1;
/// The formats of rows that are read.
pub(super) const ROWS: RangeInclusive<u32> = rows_of(rules::OLDEST)..=rows_of(rules::NEWEST);

/// The format of the rows of a cluster that goes by these rules: a build that does not know them refuses the backup.
pub(super) const fn rows_of(rules: u32) -> u32 {
    rules + 2
}

/// Longest body, and longest rows of one part: no command makes larger rows.
const PART_BYTES_MAX: u64 = 64 << 20;
/// Most rows of one part: it ends at 1 MiB of them, and none is empty. An empty row takes 32 times more in memory than here.
const PART_ROWS_MAX: u64 = 1 << 20;
const ZSTD_LEVEL: i32 = 3;

/// A key and a value.
pub(crate) type Row = (Bytes, Bytes);

/// One part. Variants are only ever added at the end.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a few are there at a time")]
pub(super) enum Part {
    /// What it is a backup of.
    Head(Head),
    /// Rows of a group; see [`pack`].
    Rows(GroupId, Bytes),
    /// A chunk of artifacts, in the form in which it is kept. Without a form it is still to be fetched.
    Chunk(Chunk, Bytes),
    /// It is whole.
    End,
    /// Not all bytes of this version could be read. Builds of before know no such backups.
    Missing(MissingArtifact),
}

/// What a backup says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Its own.
    pub(crate) backup: BackupId,
    /// The cluster's name.
    pub(crate) cluster: String,
    /// Its job partitions.
    pub(crate) partitions: u16,
    /// When it was begun.
    pub(crate) at: Time,
    /// The format of the rows.
    pub(crate) rows: u32,
}

/// Which chunk, and how it is kept.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// The partition whose artifacts have it.
    pub partition: u16,
    /// The chunk, and its shards if it is kept in such.
    pub part: ArtifactPart,
    /// Where it is in the cold tier, if it is there.
    pub cold: Option<ColdName>,
}

/// Makes bytes of parts, in their order.
#[derive(Clone, Copy, Default)]
pub(super) struct Encoder {
    next: u64,
}

impl Encoder {
    /// The next part.
    pub(super) fn encode(&mut self, part: &Part) -> Result<Bytes, Refusal> {
        let body = postcard::to_vec(part).map_err(|error| super::failed(&error))?;
        let mut bytes = BytesMut::with_capacity(MAGIC.len() + 8 + CHECKSUM_BYTES + body.len());
        if self.next == 0 {
            bytes.put_slice(MAGIC);
            bytes.put_u32_le(VERSION);
        }
        bytes.put_u32_le(u32::try_from(body.len()).map_err(|error| super::failed(&error))?);
        bytes.put_slice(&checksum(self.next, &body));
        bytes.put_slice(&body);
        self.next += 1;
        Ok(bytes.freeze())
    }
}

/// Reads parts, and says what is wrong with them.
pub(super) struct Parts<R> {
    from: R,
    next: u64,
}

impl<R: Read> Parts<R> {
    /// From the beginning of a backup.
    pub(super) fn new(from: R) -> Self {
        Self { from, next: 0 }
    }

    /// The next part; none where the bytes end.
    pub(super) fn next(&mut self) -> Result<Option<Part>, Refusal> {
        if self.next == 0 {
            self.begin()?;
        }
        let Some(length) = self.take::<4>()? else { return Ok(None) };
        let Some(checked) = self.take::<CHECKSUM_BYTES>()? else { return Err(bad("it is cut")) };
        let length = u64::from(u32::from_le_bytes(length));
        if length > PART_BYTES_MAX {
            return Err(bad("a part is damaged"));
        }
        let mut body = Vec::new();
        let read = (&mut self.from).take(length).read_to_end(&mut body).map_err(|error| super::failed(&error))?;
        if (read as u64) < length {
            return Err(bad("it is cut"));
        }
        if checksum(self.next, &body) != checked {
            return Err(bad("a part is damaged"));
        }
        self.next += 1;
        postcard::from_bytes(&body).map(Some).map_err(|_| bad("a part is of a later version of bravod"))
    }

    fn begin(&mut self) -> Result<(), Refusal> {
        if self.take::<{ MAGIC.len() }>()?.as_ref() != Some(MAGIC) {
            return Err(bad("it does not begin like one"));
        }
        match self.take::<4>()?.map(u32::from_le_bytes) {
            Some(VERSION) => Ok(()),
            Some(other) => Err(bad(&format!("its format is {other}, and this bravod knows {VERSION}"))),
            None => Err(bad("it is cut")),
        }
    }

    /// So many bytes; none at the end.
    fn take<const N: usize>(&mut self) -> Result<Option<[u8; N]>, Refusal> {
        let mut bytes = [0; N];
        let mut had = 0;
        while had < N {
            match self.from.read(&mut bytes[had..]) {
                Ok(0) if had == 0 => return Ok(None),
                Ok(0) => return Err(bad("it is cut")),
                Ok(read) => had += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(super::failed(&error)),
            }
        }
        Ok(Some(bytes))
    }
}

/// Rows as they are in a part.
pub(super) fn pack(rows: &[Row]) -> Result<Bytes, Refusal> {
    let plain = postcard::to_vec(rows).map_err(|error| super::failed(&error))?;
    zstd::bulk::compress(&plain, ZSTD_LEVEL).map(Bytes::from).map_err(|error| super::failed(&error))
}

/// The rows in a part.
pub(super) fn unpack(rows: &[u8]) -> Result<Vec<Row>, Refusal> {
    let mut plain = Vec::new();
    let read = zstd::Decoder::with_buffer(rows).and_then(|from| from.take(PART_BYTES_MAX).read_to_end(&mut plain));
    read.map_err(|_| bad("its rows are damaged"))?;
    if postcard::from_bytes::<u64>(&plain).is_ok_and(|count| count > PART_ROWS_MAX) {
        return Err(bad("a part has too many rows"));
    }
    postcard::from_bytes(&plain).map_err(|_| bad("its rows are damaged"))
}

/// Refuses what is no backup, or not a whole one.
pub(super) fn bad(why: &str) -> Refusal {
    Refusal::new(Code::InvalidArgument, format!("this is no sound backup, and nothing was changed: {why}"))
}

fn checksum(number: u64, body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut short = [0; CHECKSUM_BYTES];
    blake3::Hasher::new().update(&number.to_le_bytes()).update(body).finalize_xof().fill(&mut short);
    short
}

#[cfg(test)]
mod tests {
    use bravo_api::backup::Scan;

    use super::*;

    fn backup() -> Vec<u8> {
        let row = (Bytes::from_static(b"key"), Bytes::from_static(b"value"));
        let head = Head { backup: [1; 16], cluster: "a".into(), partitions: 2, at: 3, rows: 4 };
        let rows = |group| Part::Rows(group, pack(std::slice::from_ref(&row)).unwrap());
        let mut encoder = Encoder::default();
        [Part::Head(head), rows(1), rows(1), Part::End].iter().flat_map(|part| encoder.encode(part).unwrap()).collect()
    }

    /// How many parts are read before the bytes end, or before something is wrong with them.
    fn read(bytes: &[u8]) -> Result<usize, Code> {
        let (mut parts, mut count) = (Parts::new(bytes), 0);
        while let Some(part) = parts.next().map_err(|refusal| refusal.code)? {
            if let Part::Rows(_, rows) = part {
                assert_eq!(unpack(&rows).unwrap()[0].1, "value");
            }
            count += 1;
        }
        Ok(count)
    }

    #[test]
    fn no_byte_of_a_backup_can_be_changed_unseen() {
        let whole = backup();
        assert_eq!(read(&whole), Ok(4));
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            assert_eq!(read(&bytes), Err(Code::InvalidArgument), "byte {at}");
        }
    }

    #[test]
    fn whoever_takes_a_backup_sees_whether_it_is_whole_and_what_it_lacks() {
        let missing = |version| MissingArtifact { project_id: "shop".into(), path: "a/b".into(), version };
        let rows = || Part::Rows(1, pack(&[]).unwrap());
        let parts = [rows(), Part::Missing(missing(1)), rows(), Part::Missing(missing(300)), Part::End];
        let mut encoder = Encoder::default();
        let bytes: Vec<u8> = parts.iter().flat_map(|part| encoder.encode(part).unwrap()).collect();
        for piece in [1, 7, 21, bytes.len()] {
            let mut scan = Scan::default();
            for piece in bytes.chunks(piece) {
                assert!(!scan.is_whole());
                scan.feed(piece);
            }
            assert!(scan.is_whole());
            assert_eq!(scan.into_missing().artifacts, [missing(1), missing(300)]);
        }
    }

    #[test]
    fn a_cut_backup_has_no_end_and_a_part_cannot_be_left_out() {
        let whole = backup();
        for length in 0..whole.len() {
            assert_ne!(read(&whole[..length]), Ok(4), "{length} bytes");
        }
        let end = whole.len() - (4 + CHECKSUM_BYTES + postcard::to_vec(&Part::End).unwrap().len());
        for from in 0..end {
            assert_ne!(read(&[&whole[..from], &whole[end..]].concat()), Ok(3), "the end behind {from} bytes");
        }
    }
}

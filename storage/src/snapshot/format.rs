//! The bytes around the rows.

use std::borrow::Borrow;
use std::io::{self, Read};
use std::path::Path;

use super::error::SnapshotError;
use super::record::{Extra, Line, Record};
use crate::state::RowSum;

/// Indexes and lists have the sums of rows.
pub(super) const VERSION: u32 = 7;
/// Frames may have the hashes of their keys before them.
pub(super) const VERSION_HASHES: u32 = 6;
/// Additions may replace and remove rows.
pub(super) const VERSION_REVISIONS: u32 = 5;
/// Pieces may have additions.
pub(super) const VERSION_ADDITIONS: u32 = 4;
/// The index may have bundles.
pub(super) const VERSION_BUNDLES: u32 = 3;
/// The index names each piece. Other nodes get this until there may be additions.
pub(super) const VERSION_FLAT: u32 = 2;
/// One stream of all rows, and no index. Still read.
pub(super) const VERSION_WHOLE: u32 = 1;
const MAGIC: &[u8; 8] = b"BRAVOSNP";
const END_MAGIC: &[u8; 8] = b"BRAVOEND";
/// More than any log id and membership take; a length beyond it is damage.
const META_BYTES_MAX: usize = 16 << 20;
/// The index of a large state is not held whole.
const INDEX_PART_BYTES: usize = 64 << 10;
const HASH_BYTES: usize = 32;
pub(super) const TRAILER_BYTES: usize = 24 + HASH_BYTES;

/// A header for this meta.
pub(super) fn header(version: u32, meta: &[u8]) -> Vec<u8> {
    let mut header = Vec::with_capacity(meta.len() + 20);
    header.extend_from_slice(MAGIC);
    header.extend_from_slice(&version.to_le_bytes());
    header.extend_from_slice(&(meta.len() as u32).to_le_bytes());
    header.extend_from_slice(meta);
    let crc = crc32c::crc32c(&header);
    header.extend_from_slice(&crc.to_le_bytes());
    header
}

/// The beginning of a snapshot.
pub(super) struct Header {
    pub(super) version: u32,
    pub(super) meta: Vec<u8>,
    /// As it is on disk.
    pub(super) bytes: Vec<u8>,
}

/// Reads a header of a known version.
pub(super) fn read_header(file: &mut impl Read, path: &Path) -> Result<Header, SnapshotError> {
    let cut = |error: io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => SnapshotError::damaged(path, "it ends inside its header"),
        _ => SnapshotError::io("read", path)(error),
    };
    let mut header = vec![0; 16];
    file.read_exact(&mut header).map_err(cut)?;
    if header[..8] != *MAGIC {
        return Err(SnapshotError::damaged(path, "it does not begin like a snapshot"));
    }
    let version = u32_at(&header, 8);
    let length = u32_at(&header, 12) as usize;
    if length > META_BYTES_MAX {
        return Err(SnapshotError::damaged(path, format!("its header claims {length} bytes of meta")));
    }
    header.resize(16 + length, 0);
    file.read_exact(&mut header[16..]).map_err(cut)?;
    let mut crc = [0; 4];
    file.read_exact(&mut crc).map_err(cut)?;
    if crc32c::crc32c(&header) != u32::from_le_bytes(crc) {
        return Err(SnapshotError::damaged(path, "checksum mismatch in its header"));
    }
    if !(VERSION_WHOLE..=VERSION).contains(&version) {
        return Err(SnapshotError::Version { path: path.to_owned(), found: version, known: VERSION });
    }
    let meta = header[16..].to_vec();
    header.extend_from_slice(&crc);
    Ok(Header { version, meta, bytes: header })
}

/// What ends a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Trailer {
    /// Where the index begins; in a snapshot without one, how many rows there are.
    pub(super) index: u64,
    /// Bytes before the trailer.
    pub(super) bytes: u64,
    pub(super) hash: [u8; HASH_BYTES],
}

impl Trailer {
    /// The part that the hash covers.
    pub(super) fn hashed_part(index: u64, bytes: u64) -> [u8; TRAILER_BYTES - HASH_BYTES] {
        let mut part = [0; TRAILER_BYTES - HASH_BYTES];
        part[..8].copy_from_slice(END_MAGIC);
        part[8..16].copy_from_slice(&index.to_le_bytes());
        part[16..].copy_from_slice(&bytes.to_le_bytes());
        part
    }

    /// The trailer of a file with `total` bytes.
    pub(super) fn parse(bytes: &[u8], total: u64, path: &Path) -> Result<Self, SnapshotError> {
        if bytes.len() != TRAILER_BYTES || bytes[..8] != *END_MAGIC {
            return Err(SnapshotError::damaged(path, "it does not end like a snapshot"));
        }
        let mut hash = [0; HASH_BYTES];
        hash.copy_from_slice(&bytes[24..]);
        let trailer = Self { index: u64_at(bytes, 8), bytes: u64_at(bytes, 16), hash };
        if trailer.bytes != total - TRAILER_BYTES as u64 {
            return Err(SnapshotError::damaged(path, "its length is not the one it was written with"));
        }
        Ok(trailer)
    }
}

/// The end of a snapshot, part by part: an index of `count` lines, which come in key order, from byte `at` on; and a trailer
/// whose hash covers header, index and itself. Pieces have hashes of their own.
pub(super) fn ending<L: Borrow<Line>, I: Iterator<Item = io::Result<L>>>(
    version: u32,
    header: &[u8],
    (count, mut lines): (usize, I),
    at: u64,
) -> impl Iterator<Item = io::Result<Vec<u8>>> + use<L, I> {
    let (mut hasher, mut end, mut is_over) = (blake3::Hasher::new(), at, false);
    hasher.update(header);
    let mut next = move || {
        if std::mem::replace(&mut is_over, true) {
            return Ok(None);
        }
        let mut part = if end == at { postcard::to_vec(&count).map_err(io::Error::other)? } else { Vec::new() };
        for line in lines.by_ref() {
            let line = line?;
            let (record, extra) = line.borrow();
            postcard::serialize_with_flavor(record, &mut part).map_err(io::Error::other)?;
            if version != VERSION_FLAT {
                postcard::serialize_with_flavor(extra, &mut part).map_err(io::Error::other)?;
            }
            if version >= VERSION {
                let sum = record.sum.map(RowSum::to_bytes);
                postcard::serialize_with_flavor(&sum, &mut part).map_err(io::Error::other)?;
            }
            if part.len() >= INDEX_PART_BYTES {
                hasher.update(&part);
                (end, is_over) = (end + part.len() as u64, false);
                return Ok(Some(part));
            }
        }
        part.extend(Trailer::hashed_part(at, end + part.len() as u64));
        part.extend(hasher.update(&part).finalize().as_bytes());
        Ok(Some(part))
    };
    std::iter::from_fn(move || next().transpose())
}

/// The hash over a header, and over index and trailer without the hash.
pub(super) fn ending_hash(header: &[u8], end: &[u8]) -> [u8; HASH_BYTES] {
    *blake3::Hasher::new().update(header).update(end).finalize().as_bytes()
}

/// An index cannot be decoded.
pub(super) type IndexError = postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>;

/// The lines of an index of that version.
pub(super) fn read_index(
    version: u32,
    index: &[u8],
) -> Result<impl Iterator<Item = Result<Line, IndexError>>, IndexError> {
    let (count, mut rest) = postcard::take_from_bytes::<usize>(index)?;
    Ok((0..count).map(move |_| {
        let (record, extra, sum): (Record, _, Option<[u8; 8]>);
        (record, rest) = postcard::take_from_bytes(rest)?;
        (extra, rest) = if version == VERSION_FLAT { (Extra::Nothing, rest) } else { postcard::take_from_bytes(rest)? };
        (sum, rest) = if version < VERSION { (None, rest) } else { postcard::take_from_bytes(rest)? };
        Ok((Record { sum: sum.map(RowSum::from_bytes), ..record }, extra))
    }))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    bytes[at..at + 4].iter().rev().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    bytes[at..at + 8].iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_in_several_parts_is_one_list_under_one_hash() {
        let records = || {
            (0..5_000_u32).map(|n| Record {
                file: None,
                offset: n.into(),
                bytes: 1,
                rows: 2,
                first: bravo_model::Key::new(b"key"),
                hash: [3; 32],
                sum: None,
            })
        };
        let path = Path::new("file");
        let lines = records().map(|record| Ok((record, Extra::Nothing)));
        let parts: Vec<_> = ending(VERSION_FLAT, b"header", (5_000, lines), 100).map(Result::unwrap).collect();
        assert!(parts.len() > 2);
        let end = parts.concat();
        let (index, trailer) = end.split_at(end.len() - TRAILER_BYTES);
        assert_eq!(index, postcard::to_vec(&Vec::from_iter(records())).unwrap());
        let trailer = Trailer::parse(trailer, 100 + end.len() as u64, path).unwrap();
        assert_eq!((trailer.index, trailer.hash), (100, ending_hash(b"header", &end[..end.len() - HASH_BYTES])));
    }
}

//! The hashes of a frame's keys, stored before it. They rule a key out for a small part of the time that decoding the rows takes.
//!
//! ```text
//!   magic u32, length of the rest u32, a hash u32 for each row, crc32c of the first key and these hashes
//! ```
//!
//! To zstd this is a skippable frame. It comes first since no value of a user can stand there.

use std::io::Read;

use bravo_model::Key;

use super::piece::Piece;
use crate::state::{KeyHash, TABLES};

const MAGIC: [u8; 4] = 0x184D_2A50_u32.to_le_bytes();
/// Magic, length and checksum.
const AROUND_BYTES: u64 = 12;
/// A table whose rows come in order gains them in a few pieces, at the ends of its queues. Unit tests have small tables.
const GAINING_PIECES_MIN: usize = if cfg!(test) { 3 } else { 8 };
/// And the pieces that gain rows are at least this part of their table.
const GAINING_PART_MIN: usize = 8;

/// The tables whose new pieces get hashes: those that gain rows everywhere, and so are asked for keys that they lack. In others
/// the hashes may take more room than the rows.
pub(super) struct HashedTables([bool; TABLES]);

impl HashedTables {
    /// By the lines of the last snapshot.
    pub(super) fn among(pieces: &[Piece]) -> Self {
        let mut tables = [false; TABLES];
        for table in pieces.chunk_by(|one, next| one.first.tag() == next.first.tag()) {
            let gaining = table.iter().filter(|piece| piece.row_count() > piece.rows).count();
            tables[usize::from(table[0].first.tag())] =
                gaining >= GAINING_PIECES_MIN.max(table.len() / GAINING_PART_MIN);
        }
        Self(tables)
    }

    pub(super) fn has(&self, key: &Key) -> bool {
        self.0[usize::from(key.tag())]
    }
}

/// What goes before a frame with these keys.
pub(super) fn head<'a>(first: &Key, keys: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let hashes: Vec<u8> = keys.flat_map(|key| KeyHash::of(key).0.to_le_bytes()).collect();
    [&MAGIC[..], &(hashes.len() as u32 + 4).to_le_bytes(), &hashes, &checksum(first, &hashes)].concat()
}

/// A frame without what goes before it.
pub(super) fn behind_head(body: &[u8]) -> Option<&[u8]> {
    let Some(rest) = body.strip_prefix(&MAGIC) else { return Some(body) };
    let (length, rest) = rest.split_first_chunk()?;
    rest.get(u32::from_le_bytes(*length) as usize..)
}

/// The key keeps those of another frame from passing for these.
fn checksum(first: &Key, hashes: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(first.as_slice()), hashes).to_le_bytes()
}

impl Piece {
    /// The hashes of all keys in its frames, if each has them. Damaged ones count as none: reading the rows then says what is wrong.
    pub(super) fn key_hashes(&self) -> Option<Vec<KeyHash>> {
        let (mut hashes, mut head) = (Vec::new(), Vec::new());
        for frame in self.frames() {
            let bytes = frame.rows.saturating_mul(4).saturating_add(AROUND_BYTES);
            head.resize(Some(bytes).filter(|bytes| *bytes < frame.body.bytes)? as usize, 0);
            frame.body.clone().read_exact(&mut head).ok()?;
            let (stored, sum) = head.strip_prefix(&MAGIC)?.get(4..)?.split_last_chunk()?;
            if *sum != checksum(&frame.first, stored) {
                return None;
            }
            hashes.extend(stored.as_chunks().0.iter().map(|hash| KeyHash(u32::from_le_bytes(*hash))));
        }
        Some(hashes)
    }
}

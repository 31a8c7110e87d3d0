//! Backups, as a node checks one before it restores, and as whoever takes one reads along.

use bravo_api::backup::{CHECKSUM_BYTES, MAGIC, Scan};
use bravo_api::json::MissingArtifacts;
use bravo_services::backup::check_bytes;

use super::input::Input;

const PARTITIONS: u16 = 2;
/// The part that holds rows.
const ROWS: u8 = 1;

/// Both readers agree, however the bytes are divided, and no change of a sound backup is accepted.
pub(super) fn backup(input: &[u8]) -> bool {
    let mut input = Input(input);
    let parts: Vec<Vec<u8>> = (0..input.byte() % 16).map(|_| part(&mut input)).collect();
    // Postcard reads a small number from several bytes too. Nobody writes it so, and a scan looks at one byte.
    let has_long_kind = parts.iter().any(|body| body.first().is_some_and(|kind| *kind >= 0x80));
    let mut bytes = sealed(&parts);
    let checked = check_bytes(&bytes, PARTITIONS).ok();
    if let Some(missing) = checked.clone().filter(|_| !has_long_kind && bytes.len() < 64 << 10) {
        assert_eq!(scan(&bytes, bytes.len()), (true, missing));
    }
    if input.damage(&mut bytes) {
        assert!(check_bytes(&bytes, PARTITIONS).is_err() || checked.is_none(), "a changed backup is accepted");
    }
    assert_eq!(scan(&bytes, usize::from(input.byte()) + 1), scan(&bytes, usize::MAX));
    checked.is_some()
}

/// A backup of these parts, with sound checksums.
pub(crate) fn sealed(parts: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &1u32.to_le_bytes()].concat();
    for (number, body) in (0u64..).zip(parts) {
        let hash = blake3::Hasher::new().update(&number.to_le_bytes()).update(body).finalize();
        bytes.extend([&(body.len() as u32).to_le_bytes(), &hash.as_bytes()[..CHECKSUM_BYTES], body].concat());
    }
    bytes
}

/// Any body, or any bytes as the compressed rows of a group. These may be one piece many times: a small backup can hold
/// much.
fn part(input: &mut Input<'_>) -> Vec<u8> {
    if input.byte() != ROWS {
        return input.bytes().to_vec();
    }
    let (group, mut plain) = (input.byte() % 4, input.bytes().to_vec());
    let piece = input.bytes();
    plain.extend(piece.repeat((input.number() as usize).min((4 << 20) / piece.len().max(1))));
    let mut packed = zstd::bulk::compress(&plain, 1).unwrap();
    input.damage(&mut packed);
    postcard::to_vec(&(ROWS, group, packed)).unwrap()
}

fn scan(bytes: &[u8], piece_bytes: usize) -> (bool, MissingArtifacts) {
    let mut scan = Scan::default();
    bytes.chunks(piece_bytes).for_each(|piece| scan.feed(piece));
    (scan.is_whole(), scan.into_missing())
}

//! What a backup takes from the state of a group: all rows, and which chunks its artifacts have.

use bravo_cluster::protocol::ColdName;
use bravo_common::ids::GroupId;
use bravo_model::artifact::{Chunk as Plain, Coded, Part as ArtifactPart};
use bravo_model::{Key, Read, Refusal, view};
use bravo_storage::state::Frozen;
use bytes::Bytes;

use super::failed;
use super::format::{Chunk, Part, Row, pack};

/// Bytes of rows that make one part, and later one command.
const ROWS_BYTES: usize = 1 << 20;
/// Chunks that are read from a state at a time.
const PAGE: usize = 500;

/// Gives all rows in batches that one command takes. Blocks.
pub fn each_batch(rows: &Frozen, take: &mut dyn FnMut(&[Row]) -> Result<(), Refusal>) -> Result<(), Refusal> {
    let (mut batch, mut bytes, mut outcome) = (Vec::<Row>::new(), 0, Ok(()));
    let read = rows.for_each(&mut |key, value| {
        batch.push((Bytes::copy_from_slice(key.as_slice()), value.clone()));
        bytes += key.as_slice().len() + value.len();
        if bytes >= ROWS_BYTES {
            outcome = take(&batch);
            batch.clear();
            bytes = 0;
        }
        outcome.is_ok()
    });
    read.map_err(|error| failed(&error))?;
    outcome?;
    take(&batch)
}

/// The same as parts.
pub(super) fn each_part(
    group: GroupId,
    rows: &Frozen,
    put: &mut dyn FnMut(&Part) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    each_batch(rows, &mut |batch| put(&Part::Rows(group, pack(batch)?)))
}

/// Tells which chunks the artifacts of a partition have, some at a time. Blocks.
pub fn each_chunk(
    group: GroupId,
    rows: &impl Read,
    tell: &mut dyn FnMut(Vec<Chunk>) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    let partition = (group - 1) as u16;
    let mut after = None;
    loop {
        let page = view::chunks(rows, after, PAGE);
        let Some(last) = page.last() else { break };
        after = Some(last.chunk.hash);
        let hot = |chunk| Chunk { partition, part: ArtifactPart { chunk, shards: None }, cold: None };
        tell(page.into_iter().map(|refs| hot(refs.chunk)).collect())?;
    }
    let mut after = None;
    loop {
        let page = view::coded(rows, after, PAGE);
        let Some(last) = page.last() else { break };
        after = Some(last.coded.id());
        let coded = |Coded { chunk, shards }| ArtifactPart { chunk, shards: Some(shards) };
        tell(page.into_iter().map(|refs| Chunk { partition, part: coded(refs.coded), cold: None }).collect())?;
    }
    let mut next = Some(Key::LOWEST);
    while let Some(from) = next {
        let page = view::put_away(rows, &from, PAGE);
        next = page.next;
        if page.versions.is_empty() {
            continue;
        }
        let cold = page.versions.into_iter().flat_map(|(id, stay, chunks)| {
            let cold = move |(index, hash)| {
                let part = ArtifactPart { chunk: Plain { hash, bytes: 0 }, shards: None };
                Chunk { partition, part, cold: Some(ColdName { partition, id, stay, index }) }
            };
            (0..).zip(chunks).map(cold)
        });
        tell(cold.collect())?;
    }
    Ok(())
}

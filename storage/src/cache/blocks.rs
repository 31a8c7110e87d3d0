//! Pages whose rows are read in no order, decoded on disk: a row then costs a kilobyte of the file, not its whole page.
//!
//! A page comes here when it is decoded for the second time, so a backlog that is worked off in order never does.
//! While blocks are being read, the first time is enough.
//! A block is, little endian: `(length u32, value) × rows, crc32c u32 of the page's id, the first position and those`.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bravo_model::Value;
use foyer::{Cache, CacheBuilder};

use super::ring::Ring;
use crate::state::{BlockCache, Engine, Page, PageId, PageKeys};

const BLOCK_BYTES: usize = 1 << 10;
/// Of a page with fewer rows, little is decoded in vain.
const ROWS_MIN: usize = 8;
/// Pages of which it is remembered that they were decoded.
const SEEN: u64 = 1 << 15;
/// Keys that would take more than this part of what their page takes in memory are not worth keeping.
const KEYS_SHARE_MAX: usize = 8;
/// However little is read here, one of so many decoded pages may be written.
const TRIAL_SHARE: u64 = 32;
/// Bytes that may be written for each that is read. Snapshots keep replacing pages, and writes have to keep up with that.
const EARNED: u64 = 6;
/// After a block was read, so many pages are written that were decoded only once.
const TRUSTED: u64 = 32;
/// What a page costs in memory beside its blocks and keys.
const PAGE_OVERHEAD: usize = 256;

/// One cache for the groups of a node, bounded in memory and on disk.
pub struct PageBlocks {
    ring: Ring,
    pages: Cache<PageId, Blocks>,
    seen: Box<[AtomicU64]>,
    /// Bytes that may be written. Reads earn them: pages that are pushed out before they are used must not wear the disk.
    credit: AtomicU64,
    /// What is left of [`TRUSTED`].
    trusted: AtomicU64,
    asked: Box<dyn Fn(bool) + Send + Sync>,
}

/// What memory has of a page.
struct Blocks {
    place: u64,
    /// Where each block begins, and where the last one ends.
    edges: Box<[Edge]>,
    keys: Option<Arc<PageKeys>>,
}

#[derive(Clone, Copy, Default)]
struct Edge {
    position: u32,
    offset: u32,
}

impl PageBlocks {
    /// The tier that it is counted as.
    pub const TIER: &str = "blocks";

    /// An empty cache in the file at `path`. `asked` hears whether a value was there.
    pub fn create(
        path: &Path,
        memory_bytes: usize,
        disk_bytes: u64,
        asked: Box<dyn Fn(bool) + Send + Sync>,
    ) -> io::Result<Self> {
        let weight = |_: &PageId, page: &Blocks| {
            PAGE_OVERHEAD + size_of_val(&*page.edges) + page.keys.as_ref().map_or(0, |keys| keys.heap_bytes() as usize)
        };
        let pages = CacheBuilder::new(memory_bytes).with_shards(4).with_name("bravo-blocks").with_weighter(weight);
        let (ring, seen) = (Ring::create(path, disk_bytes)?, (0..SEEN).map(|_| AtomicU64::new(0)).collect());
        Ok(Self { ring, pages: pages.build(), seen, credit: disk_bytes.into(), trusted: 0.into(), asked })
    }

    fn earn(&self, bytes: u64) {
        if self.credit.load(Ordering::Relaxed) < self.ring.bytes_max() {
            self.credit.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    fn read(&self, id: PageId, page: &Blocks, position: usize, watch: &dyn Engine) -> Option<Value> {
        let next = page.edges.partition_point(|edge| edge.position as usize <= position);
        let (from, to) = (page.edges.get(next.checked_sub(1)?)?, page.edges.get(next)?);
        let block = self.ring.read(page.place + u64::from(from.offset), (to.offset - from.offset) as usize, watch)?;
        let (mut rest, _) = block.split_last_chunk().filter(|(rows, sum)| checksum(id, *from, rows) == **sum)?;
        let mut value: &[u8] = &[];
        for _ in from.position as usize..=position {
            let (length, row) = rest.split_first_chunk()?;
            (value, rest) = row.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        }
        self.earn(block.len() as u64 * EARNED);
        self.trusted.store(TRUSTED, Ordering::Relaxed);
        Some(Value::copy_from_slice(value))
    }
}

impl BlockCache for PageBlocks {
    fn offer(&self, id: PageId, page: &Page, keys: Option<&Arc<PageKeys>>, watch: &dyn Engine) {
        let bytes = page.bytes();
        self.earn(bytes as u64 / TRIAL_SHARE);
        if page.rows() < ROWS_MIN {
            return;
        }
        let are_keys_small = keys.is_none_or(|keys| keys.heap_bytes() as usize <= bytes / KEYS_SHARE_MAX);
        let is_new = self.seen[(id.0 % SEEN) as usize].swap(id.0, Ordering::Relaxed) != id.0;
        // The store keeps the keys once it changes a row. If it still lacks them the next time, it decodes the page anyway.
        let is_worth_it = if is_new { spend(&self.trusted, 1) } else { are_keys_small };
        if is_worth_it && spend(&self.credit, bytes as u64) {
            let (blocks, edges) = encode(id, page);
            if let Some(place) = watch.watching(|| self.ring.append(&blocks)) {
                self.pages.insert(id, Blocks { place, edges, keys: keys.filter(|_| are_keys_small).cloned() });
            }
        }
    }

    fn keys(&self, id: PageId) -> Option<Arc<PageKeys>> {
        self.pages.get(&id).filter(|page| self.ring.has(page.place))?.keys.clone()
    }

    fn value(&self, id: PageId, position: usize, watch: &dyn Engine) -> Option<Value> {
        let read = self.pages.get(&id).map(|page| self.read(id, &page, position, watch));
        if read == Some(None) {
            self.remove(id);
        }
        let value = read.flatten();
        (self.asked)(value.is_some());
        value
    }

    fn remove(&self, id: PageId) {
        self.pages.remove(&id);
    }
}

fn spend(has: &AtomicU64, cost: u64) -> bool {
    has.try_update(Ordering::Relaxed, Ordering::Relaxed, |has| has.checked_sub(cost)).is_ok()
}

fn encode(id: PageId, page: &Page) -> (Vec<u8>, Box<[Edge]>) {
    let mut begun = Edge::default();
    let (mut bytes, mut edges) = (Vec::with_capacity(page.bytes()), vec![begun]);
    for (next, value) in (1..).zip(page.values()) {
        bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
        bytes.extend_from_slice(value);
        let block = &bytes[begun.offset as usize..];
        if block.len() >= BLOCK_BYTES || next as usize == page.rows() {
            let sum = checksum(id, begun, block);
            bytes.extend_from_slice(&sum);
            begun = Edge { position: next, offset: bytes.len() as u32 };
            edges.push(begun);
        }
    }
    (bytes, edges.as_slice().into())
}

/// It names the block too, since a write that the disk lost leaves sound blocks of other pages.
fn checksum(id: PageId, from: Edge, rows: &[u8]) -> [u8; 4] {
    let name = u128::from(id.0) << 32 | u128::from(from.position);
    crc32c::crc32c_append(crc32c::crc32c(&name.to_le_bytes()), rows).to_le_bytes()
}

//! Chunks of artifacts, and what caches are asked.

use bravo_model::lifecycle::Class;
use metrics::counter;
use tracing::debug;

use crate::telemetry::metric;

/// A tier of the cache was asked for a payload or result.
#[derive(Debug)]
pub struct CacheAsked {
    /// The cache.
    pub cache: &'static str,
    /// `pages`, `blocks`, `memory`, `disk` or `edge`.
    pub tier: &'static str,
    /// Whether it had the value.
    pub hit: bool,
}

impl CacheAsked {
    /// Counts it.
    pub fn emit(&self) {
        let metric = if self.hit { metric::CACHE_HITS } else { metric::CACHE_MISSES };
        counter!(metric, "cache" => self.cache, "tier" => self.tier).increment(1);
    }

    /// Counts the hits and misses of one tier without looking up a counter for each.
    pub fn counter(cache: &'static str, tier: &'static str) -> Box<dyn Fn(bool) + Send + Sync> {
        let [hits, misses] =
            [metric::CACHE_HITS, metric::CACHE_MISSES].map(|name| counter!(name, "cache" => cache, "tier" => tier));
        Box::new(move |hit| if hit { hits.increment(1) } else { misses.increment(1) })
    }
}

/// Something happened to chunks of artifacts on this node.
#[derive(Debug, Clone, Copy)]
pub enum Chunks {
    /// One was sent here and is on disk, with so many bytes.
    Stored(u64),
    /// One was missing or damaged and came from another node.
    Repaired,
    /// One was read again: whether it is sound.
    Scrubbed(bool),
    /// So many were removed that no artifact is made of.
    Swept(u64),
    /// The same, from the cold tier.
    SweptCold(u64),
}

impl Chunks {
    /// Counts it.
    pub fn emit(self) {
        match self {
            Self::Stored(bytes) => {
                counter!(metric::CHUNKS_STORED).increment(1);
                counter!(metric::CHUNKS_STORED_BYTES).increment(bytes);
            }
            Self::Repaired => counter!(metric::CHUNKS_REPAIRED).increment(1),
            Self::Scrubbed(sound) => {
                counter!(metric::CHUNKS_SCRUBBED, "found" => if sound { "sound" } else { "damaged" }).increment(1);
            }
            Self::Swept(count) => counter!(metric::CHUNKS_SWEPT, "tier" => "hot").increment(count),
            Self::SweptCold(count) => counter!(metric::CHUNKS_SWEPT, "tier" => "cold").increment(count),
        }
    }
}

/// A chunk of an artifact that was taken in is on as many nodes as it must be.
#[derive(Debug, Clone, Copy)]
pub enum Spread {
    /// In six shards.
    Shards,
    /// Whole: it is small, or the cluster is.
    Whole,
    /// Whole, since too few nodes could take a shard.
    Fallback,
}

impl Spread {
    /// Counts it.
    pub fn emit(self) {
        let kept = match self {
            Self::Shards => "shards",
            Self::Whole => "whole",
            Self::Fallback => "fallback",
        };
        counter!(metric::CHUNKS_SPREAD, "kept" => kept).increment(1);
    }
}

/// A shard was put where it belongs and was missing.
#[derive(Debug, Clone, Copy)]
pub enum Mended {
    /// Another node had it.
    Copied,
    /// It was made anew from the others.
    Made,
}

impl Mended {
    /// Counts it.
    pub fn emit(self) {
        let how = match self {
            Self::Copied => "copied",
            Self::Made => "made",
        };
        counter!(metric::SHARDS_MENDED, "how" => how).increment(1);
    }
}

/// Bytes of artifacts came from a caller, or went to one.
#[derive(Debug, Clone, Copy)]
pub enum ArtifactBytes {
    /// They came.
    In(u64),
    /// They went.
    Out(u64),
}

impl ArtifactBytes {
    /// Counts them.
    pub fn emit(self) {
        match self {
            Self::In(bytes) => counter!(metric::ARTIFACT_BYTES_IN).increment(bytes),
            Self::Out(bytes) => counter!(metric::ARTIFACT_BYTES_OUT).increment(bytes),
        }
    }
}

/// A version's chunks were moved to another class.
#[derive(Debug)]
pub struct ColdMoved {
    /// Where they are now.
    pub to: Class,
    /// The version's bytes.
    pub bytes: u64,
}

impl ColdMoved {
    /// Counts it and says so.
    pub fn emit(&self) {
        let (class, bytes) = (self.to.as_str(), self.bytes);
        counter!(metric::COLD_MOVES, "class" => class).increment(1);
        counter!(metric::COLD_MOVED_BYTES, "class" => class).increment(bytes);
        debug!(class, bytes, "moved a version of an artifact");
    }
}

//! The engine on sled. The only file that names it, so that it can be replaced.
//!
//! sled 0.34's flush does not make data durable, and damage after hard stops is known. So what it
//! holds is never trusted across a restart: opening empties the folder, and stores are rebuilt from
//! snapshot and log. While running, each page that comes back is checked by its own checksum.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use bravo_model::{Key, Value};
use parking_lot::Mutex;

use super::engine::{Engine, EngineError};

/// sled's page cache. Small, since decoded pages have a cache of their own in front of it, and the system's is behind it.
const CACHE_BYTES: u64 = 4 << 20;
/// Values are cut into parts of this length. Whatever its cache is set to, sled keeps at least 256 nodes of up to 17 values.
const PART_BYTES: usize = 2 << 10;
/// sled evicts only after 64 uses of one of those 256 shards. So a node that was read in is used this often.
const USES_MIN: usize = 16;
/// Writes after which sled's threads are waited for. With seven buffers of 512 KiB under way, all of those threads can wait for a
/// lock whose holder waits for one of them.
const UNFLUSHED_MAX: usize = 128;
/// The row of each tree that carries the applied index; no page has an empty key.
const APPLIED_KEY: &[u8] = b"";

/// sled, opened once per node, with one tree per Raft group.
pub struct Engines {
    db: sled::Db,
    unflushed: Arc<Mutex<usize>>,
}

impl Engines {
    /// Opens an empty sled in `dir`; whatever an earlier run left there is removed.
    pub fn open(dir: &Path) -> Result<Self, EngineError> {
        let failed = |what: &str, error: &dyn std::fmt::Display| {
            EngineError::Failed(format!("{what} {}: {error}", dir.display()))
        };
        fs::create_dir_all(dir).map_err(|error| failed("create", &error))?;
        empty(dir).map_err(|error| failed("empty", &error))?;
        let config = sled::Config::default().path(dir).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let db = config.open().map_err(|error| failed("open sled in", &error))?;
        Ok(Self { db, unflushed: Arc::default() })
    }

    /// The tree of one Raft group.
    pub fn engine(&self, group: u32) -> Result<Arc<dyn Engine>, EngineError> {
        let tree = self.db.open_tree(format!("group-{group}")).map_err(convert)?;
        Ok(Arc::new(SledEngine { tree, lengths: Mutex::default(), unflushed: self.unflushed.clone() }))
    }

    /// Bytes that sled's files take on disk.
    pub fn disk_bytes(&self) -> u64 {
        self.db.size_on_disk().unwrap_or_default()
    }
}

/// Removes what is in `dir` but not `dir` itself, which may be a mount point.
fn empty(dir: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

struct SledEngine {
    tree: sled::Tree,
    /// Of each value. There are few, large ones.
    lengths: Mutex<BTreeMap<Key, usize>>,
    /// Writes to all trees since the last flush.
    unflushed: Arc<Mutex<usize>>,
}

impl SledEngine {
    fn put(&self, key: &Key, value: &[u8]) -> Result<(), EngineError> {
        for (name, part) in parts(key, value.len()).zip(value.chunks(PART_BYTES)) {
            self.write(&name, Some(part))?;
        }
        self.lengths.lock().insert(*key, value.len());
        Ok(())
    }

    fn remove(&self, key: &Key) -> Result<(), EngineError> {
        let Some(length) = self.lengths.lock().remove(key) else { return Ok(()) };
        parts(key, length).try_for_each(|name| self.write(&name, None))?;
        self.urge_eviction(key, length)
    }

    fn write(&self, name: &[u8], part: Option<&[u8]>) -> Result<(), EngineError> {
        let mut unflushed = self.unflushed.lock();
        part.map_or_else(|| self.tree.remove(name), |part| self.tree.insert(name, part)).map_err(convert)?;
        *unflushed += 1;
        if *unflushed >= UNFLUSHED_MAX {
            self.tree.flush().map_err(convert)?;
            *unflushed = 0;
        }
        Ok(())
    }

    /// After each part of a value was used once.
    fn urge_eviction(&self, key: &Key, length: usize) -> Result<(), EngineError> {
        let mut again = parts(key, length).cycle().take(USES_MIN.saturating_sub(length.div_ceil(PART_BYTES)));
        again.try_for_each(|name| self.tree.contains_key(name).map(drop)).map_err(convert)
    }
}

impl Engine for SledEngine {
    fn get(&self, key: &Key) -> Result<Option<Value>, EngineError> {
        let Some(length) = self.lengths.lock().get(key).copied() else { return Ok(None) };
        let mut value = Vec::with_capacity(length);
        for name in parts(key, length) {
            let Some(part) = self.tree.get(name).map_err(convert)? else { return Ok(None) };
            value.extend_from_slice(&part);
        }
        self.urge_eviction(key, length)?;
        Ok(Some(value.into()))
    }

    fn range(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(Key, Value) -> bool) -> Result<(), EngineError> {
        let keys: Vec<Key> = self.lengths.lock().range(from..to.max(from)).map(|(key, _)| *key).collect();
        for key in keys {
            if self.get(&key)?.is_some_and(|value| !visit(key, value)) {
                break;
            }
        }
        Ok(())
    }

    fn batch(&self, puts_and_deletes: &[(Key, Option<Value>)], applied: u64) -> Result<(), EngineError> {
        for (key, value) in puts_and_deletes {
            self.remove(key)?;
            if let Some(value) = value {
                self.put(key, value)?;
            }
        }
        self.write(APPLIED_KEY, Some(&applied.to_le_bytes()))
    }

    fn clear(&self) -> Result<(), EngineError> {
        self.lengths.lock().clear();
        self.tree.iter().keys().try_for_each(|name| self.write(&name.map_err(convert)?, None))
    }

    fn bytes(&self) -> u64 {
        self.lengths.lock().iter().map(|(key, length)| (key.as_slice().len() + length) as u64).sum()
    }
}

/// sled's keys for a value of this length.
fn parts(key: &Key, length: usize) -> impl Iterator<Item = Vec<u8>> + Clone {
    (0..length.div_ceil(PART_BYTES) as u32).map(|part| [key.as_slice(), &part.to_be_bytes()].concat())
}

fn convert(error: sled::Error) -> EngineError {
    match error {
        sled::Error::Corruption { .. } => EngineError::Damaged(error.to_string()),
        error => EngineError::Failed(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(length: usize) -> Value {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    #[test]
    fn a_value_of_any_length_comes_back_and_leaves_no_part_behind() {
        let dir = tempfile::tempdir().unwrap();
        let engines = Engines::open(dir.path()).unwrap();
        let (engine, key, longer) = (engines.engine(1).unwrap(), Key::new(&[1]), Key::new(&[1, 0, 0, 0, 0]));
        engine.batch(&[(longer, Some(value(9)))], 1).unwrap();
        for length in [300 * PART_BYTES, PART_BYTES + 1, 0, PART_BYTES, 1] {
            engine.batch(&[(key, Some(value(length)))], 1).unwrap();
            let mut rows = Vec::new();
            let mut visit = |key, value| {
                rows.push((key, value));
                true
            };
            engine.range(&key, &Key::new(&[2]), &mut visit).unwrap();
            assert_eq!(rows, [(key, value(length)), (longer, value(9))]);
        }
        engine.batch(&[(key, None), (longer, None)], 2).unwrap();
        assert_eq!((engine.get(&key), engine.bytes()), (Ok(None), 0));
        assert_eq!(engines.db.open_tree("group-1").unwrap().len(), 1, "only the applied index");
    }

    #[test]
    fn writers_of_all_groups_together_never_get_far_ahead_of_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let engines = Engines::open(dir.path()).unwrap();
        let groups = [1, 2, 3, 4].map(|group| engines.engine(group).unwrap());
        // With the applied index of each, the last of these writes is the one that flushes.
        let page = value((UNFLUSHED_MAX / groups.len() - 1) * PART_BYTES);
        for engine in &groups {
            engine.batch(&[(Key::new(&[1]), Some(page.clone()))], 1).unwrap();
        }
        assert_eq!(engines.db.flush().unwrap(), 0, "bytes that were still to be written");
    }
}

//! The calls that the store asks of an engine on disk.

use bravo_model::{Key, Value};

/// Why an engine could not do what was asked. Cheap to clone, since a poisoned store repeats it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The engine or the disk below it failed.
    #[error("the state engine failed: {0}")]
    Failed(String),
    /// What was read is not what was written.
    #[error("the state engine is damaged: {0}")]
    Damaged(String),
    /// A piece of a snapshot could not be read. Unlike the engine, it is not made anew by a restart.
    #[error("{0}")]
    Snapshot(String),
    /// What was read is of another version of the program, or of rules that this one does not know.
    #[error("this version of bravod cannot read what is stored, install the one that was here or a later one: {0}")]
    Unreadable(String),
}

/// An ordered map on disk, used as a working copy: nothing in it is ever the only copy.
pub trait Engine: Send + Sync {
    /// The value under `key`.
    fn get(&self, key: &Key) -> Result<Option<Value>, EngineError>;

    /// Visits `from <= key < to` in key order until `visit` answers false.
    fn range(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(Key, Value) -> bool) -> Result<(), EngineError>;

    /// Applies puts and deletes in order, and notes the applied index they belong to. After an error the engine is of no use.
    fn batch(&self, puts_and_deletes: &[(Key, Option<Value>)], applied: u64) -> Result<(), EngineError>;

    /// Removes everything.
    fn clear(&self) -> Result<(), EngineError>;

    /// Bytes of keys and values held, as far as the engine knows.
    fn bytes(&self) -> u64;

    /// Reads what lies beside the engine, in a snapshot. An engine that watches its calls watches this one too.
    fn beside(&self, read: &mut dyn FnMut()) {
        read();
    }
}

impl dyn Engine + '_ {
    /// [`Engine::beside`] for a call that answers something.
    pub(crate) fn watching<T>(&self, mut call: impl FnMut() -> T) -> T {
        let mut done = None;
        self.beside(&mut || done = Some(call()));
        done.unwrap_or_else(call)
    }
}

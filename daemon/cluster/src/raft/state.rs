//! The lock on the rows of one group. A task that waits for a slow disk behind it does not hold up heartbeats.
//!
//! `apply` and reads are plain code on the threads of the async runtime, of which a small machine has one or two. Rows that
//! moved to disk are read there too, with the lock held, and others wait for that lock. So a thread that waits gives its other
//! tasks away first (tokio's `block_in_place`). That costs tens of microseconds, and nothing while all rows are in memory.

mod engine;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bravo_storage::state::StateStore;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::runtime::{Handle, RuntimeFlavor};

pub(crate) use engine::Calls;

/// Applying a large entry takes less than this. A longer wait means that the lock is held by a task that reads from
/// disk.
const PATIENCE: Duration = Duration::from_millis(20);

/// The rows of one group behind their lock.
pub struct State {
    rows: RwLock<StateStore>,
    /// A task has waited too long, and the lock was not free since. Others then step aside at once.
    is_slow: AtomicBool,
    version: AtomicU64,
}

impl State {
    pub(crate) fn new(rows: StateStore) -> Self {
        Self { rows: RwLock::new(rows), is_slow: AtomicBool::new(false), version: AtomicU64::new(0) }
    }

    /// Locks the rows for reading.
    pub fn read(&self) -> RwLockReadGuard<'_, StateStore> {
        let wait = || self.wait(|| self.rows.try_read_for(PATIENCE), || self.rows.read());
        self.rows.try_read().unwrap_or_else(wait)
    }

    /// Locks the rows for changes.
    pub fn write(&self) -> RwLockWriteGuard<'_, StateStore> {
        let wait = || self.wait(|| self.rows.try_write_for(PATIENCE), || self.rows.write());
        let rows = self.rows.try_write().unwrap_or_else(wait);
        // With the lock held, so that nobody reads the old rows under the new version.
        self.version.fetch_add(1, Ordering::SeqCst);
        rows
    }

    /// Grows whenever the rows may change. What is read after this call holds for as long as it gives the same.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::SeqCst)
    }

    fn wait<G>(&self, soon: impl FnOnce() -> Option<G>, at_last: impl FnOnce() -> G) -> G {
        if !self.is_slow.load(Ordering::Relaxed) {
            if let Some(guard) = soon() {
                return guard;
            }
            self.is_slow.store(true, Ordering::Relaxed);
        }
        let guard = aside(at_last);
        self.is_slow.store(false, Ordering::Relaxed);
        guard
    }
}

/// Runs blocking work on this thread, after the runtime has moved the thread's other tasks to another one.
pub(crate) fn aside<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        // Outside of a runtime, or on one with a single thread, no tasks can be moved.
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc;

    use bravo_model::{Key, Read, Txn, Value};
    use bravo_storage::state::{Engine, EngineError, LocalPages, MemoryEngine, SpillTable, StateOptions};
    use parking_lot::Mutex;

    use super::*;

    /// Reads wait until they are let go.
    struct Slow {
        engine: MemoryEngine,
        asked: mpsc::Sender<()>,
        answer: Mutex<mpsc::Receiver<()>>,
    }

    impl Engine for Slow {
        fn get(&self, key: &Key) -> Result<Option<Value>, EngineError> {
            self.asked.send(()).unwrap();
            let answer = self.answer.lock().recv_timeout(Duration::from_secs(30));
            answer.map_err(|_| EngineError::Failed("nothing else ran while the disk was read".into()))?;
            self.engine.get(key)
        }

        fn range(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(Key, Value) -> bool) -> Result<(), EngineError> {
            self.engine.range(from, to, visit)
        }

        fn batch(&self, changes: &[(Key, Option<Value>)], applied: u64) -> Result<(), EngineError> {
            self.engine.batch(changes, applied)
        }

        fn clear(&self) -> Result<(), EngineError> {
            self.engine.clear()
        }

        fn bytes(&self) -> u64 {
            self.engine.bytes()
        }
    }

    fn key(n: u32) -> Key {
        Key::new(&[&[1], n.to_be_bytes().as_slice()].concat())
    }

    #[test]
    fn the_version_has_grown_before_rows_change_and_reads_leave_it() {
        let state = State::new(StateStore::new(Arc::new(MemoryEngine::new()), StateOptions::default()));
        let before = state.version();
        drop(state.read());
        assert_eq!(state.version(), before);
        let _rows = state.write();
        assert!(state.version() > before);
    }

    #[test]
    fn other_tasks_go_on_while_an_entry_waits_for_the_disk_and_others_for_its_lock() {
        let ((asked, is_asked), (answers, answer)) = (mpsc::channel(), mpsc::channel());
        let slow = Slow { engine: MemoryEngine::new(), asked, answer: Mutex::new(answer) };
        let options = StateOptions {
            memory_bytes_max: 10_000,
            spill_order: vec![SpillTable::last(1)],
            cache: Arc::new(LocalPages::new(1)),
            ..StateOptions::default()
        };
        let mut rows = StateStore::new(Calls::default().watch(Arc::new(slow)), options);
        (0..1_000).for_each(|n| rows.put(key(n), vec![1; 50].into()));
        while rows.maintain().more {}
        let state = Arc::new(State::new(rows));

        // One thread for all, as on a machine with two cores.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        runtime.block_on(async {
            let applied = state.clone();
            let apply = tokio::spawn(async move { Read::get(&*applied.write(), &key(999)).is_some() });
            let heartbeats = tokio::spawn(async move {
                while is_asked.try_recv().is_err() {
                    tokio::task::yield_now().await;
                }
                is_asked
            });
            let is_asked = heartbeats.await.unwrap();
            let readers: Vec<_> = (0..3).map(|_| state.clone()).collect();
            let readers = readers.into_iter().map(|state| tokio::spawn(async move { state.read().health() }));
            let readers: Vec<_> = readers.collect();
            // They stand before the lock by now, or soon.
            tokio::spawn(tokio::time::sleep(4 * PATIENCE)).await.unwrap();
            answers.send(()).unwrap();
            assert!(apply.await.unwrap());
            for reader in readers {
                reader.await.unwrap().unwrap();
            }
            drop(is_asked);
        });
    }
}

//! The state's engine, asked where it holds nobody up, and watched: a disk that never answers is a reason to end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bravo_model::{Key, Value};
use bravo_storage::state::{Engine, EngineError};
use parking_lot::Mutex;

use super::aside;

/// Between two looks at the calls under way.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Looks that see one call before it counts as lost. Time is no measure: a process that was stopped has not waited.
const LOOKS_MAX: u32 = 30;
/// Rows of a range that are read as one call.
const ROWS_A_CALL: u64 = 1_000;

/// Calls of the engines of a node that are under way, by number. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Calls {
    under_way: Arc<Mutex<BTreeSet<u64>>>,
    next: Arc<AtomicU64>,
}

/// An engine whose calls are known to [`Calls`].
pub(super) struct Watched {
    engine: Arc<dyn Engine>,
    calls: Calls,
}

impl Calls {
    /// The same engine, whose calls are known here from now on.
    pub(crate) fn watch(&self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
        Arc::new(Watched { engine, calls: self.clone() })
    }

    /// Ready when a call takes so long that its disk will not answer any more. sled may also wait for a write of its own
    /// that failed.
    pub(crate) async fn lost(&self) {
        self.lost_at(LOOK_EVERY).await;
    }

    async fn lost_at(&self, look_every: Duration) {
        let (mut seen, mut looks) = (None, 0);
        while looks < LOOKS_MAX {
            tokio::time::sleep(look_every).await;
            let oldest = self.under_way.lock().first().copied();
            looks = if oldest.is_some() && oldest == seen { looks + 1 } else { 0 };
            seen = oldest;
        }
    }

    fn begin(&self) -> u64 {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.under_way.lock().insert(number);
        number
    }

    fn end(&self, number: u64) {
        self.under_way.lock().remove(&number);
    }

    fn run<T>(&self, call: impl FnOnce() -> T) -> T {
        let number = self.begin();
        let done = aside(call);
        self.end(number);
        done
    }
}

impl Engine for Watched {
    fn get(&self, key: &Key) -> Result<Option<Value>, EngineError> {
        self.calls.run(|| self.engine.get(key))
    }

    fn range(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(Key, Value) -> bool) -> Result<(), EngineError> {
        // It may go over all rows, for minutes: each thousand of them is a call of its own.
        let (mut number, mut rows) = (self.calls.begin(), 0);
        let mut counted = |key, value| {
            rows += 1;
            if rows % ROWS_A_CALL == 0 {
                self.calls.end(std::mem::replace(&mut number, self.calls.begin()));
            }
            visit(key, value)
        };
        let done = aside(|| self.engine.range(from, to, &mut counted));
        self.calls.end(number);
        done
    }

    fn batch(&self, puts_and_deletes: &[(Key, Option<Value>)], applied: u64) -> Result<(), EngineError> {
        self.calls.run(|| self.engine.batch(puts_and_deletes, applied))
    }

    fn clear(&self) -> Result<(), EngineError> {
        // sled removes row by row, and does not say how far it is.
        aside(|| self.engine.clear())
    }

    fn bytes(&self) -> u64 {
        self.engine.bytes()
    }

    fn beside(&self, read: &mut dyn FnMut()) {
        self.calls.run(read);
    }
}

#[cfg(test)]
mod tests {
    use bravo_storage::state::MemoryEngine;

    use super::*;

    #[tokio::test]
    async fn a_call_that_never_ends_is_noticed_and_many_short_ones_are_not() {
        let (calls, look_every) = (Calls::default(), Duration::from_millis(1));
        let engine = calls.watch(Arc::new(MemoryEngine::new()));
        let busy = async {
            for _ in 0..4 * LOOKS_MAX {
                engine.get(&Key::new(&[1])).unwrap();
                tokio::time::sleep(look_every).await;
            }
        };
        tokio::select! {
            () = calls.lost_at(look_every) => panic!("nothing is lost"),
            () = busy => {}
        }
        calls.under_way.lock().insert(u64::MAX);
        tokio::time::timeout(Duration::from_secs(60), calls.lost_at(look_every)).await.expect("it is lost");
    }
}

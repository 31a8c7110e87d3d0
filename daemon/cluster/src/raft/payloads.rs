//! Payloads and results of a replica, wherever their rows are, and whether what is read of it counts.

use bravo_common::ids::group_name;
use bravo_model::{Code, Key, Payload, Read, Refusal, view};
use bravo_storage::state::{EngineError, Place, StateStore};
use futures_util::future::BoxFuture;

use super::replica::Replica;

/// Tries to read spilled rows before the state itself is asked.
const READS_MAX: usize = 3;
/// Callers retry after this time: by then another replica leads, or this one was started again.
const BACK_AFTER_MS: u64 = 1_000;

impl Replica {
    /// Payloads and results by the keys of their rows, and what `beside` reads at the same moment. The state is
    /// locked to find them, and not while those that moved to disk are read.
    pub async fn payloads<T>(
        &self,
        keys: &[Key],
        beside: impl Fn(&StateStore) -> T,
    ) -> Result<(T, Vec<Option<Payload>>), Refusal> {
        for _ in 0..READS_MAX {
            let (beside, places) = {
                let state = self.state.read();
                (beside(&state), keys.iter().map(|key| state.place(key)).collect())
            };
            // A page that was given up meanwhile: its rows are elsewhere now, or gone.
            if let Ok(payloads) = self.fetch(places).await {
                return self.is_sound().map(|()| (beside, payloads));
            }
        }
        // Not bad luck, but a failing disk or a row of a later version. Reading through the state notes that, and ends
        // the replica.
        let read = {
            let state = self.state.read();
            let payload = |key: &Key| {
                let payload = view::decode_payload(&Read::get(&*state, key)?);
                if payload.is_none() {
                    state.unreadable(format!("the row {key:?}"));
                }
                payload
            };
            (beside(&state), keys.iter().map(payload).collect())
        };
        self.is_sound().map(|()| read)
    }

    fn fetch(&self, places: Vec<Place>) -> BoxFuture<'_, Result<Vec<Option<Payload>>, EngineError>> {
        Box::pin(async move {
            let mut payloads = Vec::with_capacity(places.len());
            for place in places {
                let value = match place {
                    Place::Memory(value) => value,
                    Place::Engine(row) => self.cache.value(&row).await?,
                    Place::Nowhere => {
                        payloads.push(None);
                        continue;
                    }
                };
                // A payload that cannot be decoded exists, and must not be reported as absent.
                let payload =
                    view::decode_payload(&value).ok_or_else(|| EngineError::Unreadable("a payload".into()))?;
                payloads.push(Some(payload));
            }
            Ok(payloads)
        })
    }

    /// Whether what was read of this replica until now counts. Once a row could not be read, it may have been taken for
    /// absent; the node ends then, and others answer.
    pub(crate) fn is_sound(&self) -> Result<(), Refusal> {
        let health = self.state.read().health();
        if let Err(error) = health {
            self.fail(error);
        }
        match self.failure() {
            None => Ok(()),
            Some(_) => {
                let detail = format!("this node's copy of {} is broken", group_name(self.group));
                Err(Refusal::retry_after(Code::NoLeader, detail, BACK_AFTER_MS))
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use bravo_model::Txn;
    use bravo_storage::cache::{CacheOptions, PayloadCache};
    use bravo_storage::state::{MemoryEngine, StateOptions};

    use super::*;
    use crate::disk_space::DiskSpace;
    use crate::events::Feed;
    use crate::raft::effects::Effects;

    pub(in crate::raft) async fn replica(dir: &Path) -> Arc<Replica> {
        replica_with(dir, StateOptions::default()).await
    }

    pub(in crate::raft) async fn replica_with(dir: &Path, options: StateOptions) -> Arc<Replica> {
        let rows = StateStore::new(Arc::new(MemoryEngine::new()), options);
        let cache = PayloadCache::open(dir, CacheOptions { disk_bytes: 0, ..CacheOptions::default() }).await.unwrap();
        Replica::new(1, 1, rows, cache, Effects::new().0, Arc::new(Feed::new(1)), DiskSpace::new(dir, dir, 0))
    }

    #[tokio::test]
    async fn a_row_that_was_not_found_counts_as_absent_only_if_all_could_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let replica = replica(dir.path()).await;
        let read = replica.payloads(&[view::payload_key(1)], |rows| rows.unreadable("a piece".into())).await;
        assert_eq!(read.unwrap_err().code, Code::NoLeader);
    }

    #[tokio::test]
    async fn a_payload_that_cannot_be_read_ends_the_replica_and_is_not_taken_for_absent() {
        let dir = tempfile::tempdir().unwrap();
        let replica = replica(dir.path()).await;
        let [absent, odd] = [1, 2].map(view::payload_key);
        let ((), none) = replica.payloads(&[absent], |_| ()).await.unwrap();
        assert_eq!((none, replica.failure()), (vec![None], None));

        replica.state.write().put(odd, vec![0xFF; 9].into());
        let refused = replica.payloads(&[absent, odd], |_| ()).await.unwrap_err();
        assert_eq!(refused.code, Code::NoLeader);
        let failure = replica.failure().expect("the node is to end");
        assert!(failure.starts_with("partition 0: this version of bravod cannot read"), "{failure}");
    }
}

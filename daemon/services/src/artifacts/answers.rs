//! What other nodes, and this one, ask of this node's chunks and of its cold tier.

use std::sync::Arc;

use bravo_cluster::CallError;
use bravo_cluster::protocol::{GetChunk, GetColdChunk, HasChunks, HasColdChunks, PutChunk, PutColdChunk, RenewChunks};
use bravo_common::ids::NodeId;
use bravo_common::telemetry::events::Chunks;
use bravo_model::{Code, Refusal};
use bravo_storage::blob::{BlobError, BlobStore};

use super::{Artifacts, on_disk};

/// How long who is refused for a full disk waits.
const FULL_FOR_MS: u64 = 60_000;

impl Artifacts {
    pub(super) fn answer_calls(self: &Arc<Self>) {
        let cluster = &self.cluster;
        cluster.answer(self, async |this: Arc<Self>, from, call: PutChunk| this.put_chunk(from, call).await);
        cluster.answer(self, async |this: Arc<Self>, _, GetChunk { hash }| {
            this.look(move |store| store.get_form(&hash)).await
        });
        cluster.answer(self, async |this: Arc<Self>, _, RenewChunks { hashes }| {
            this.look(move |store| hashes.iter().map(|hash| store.renew(hash)).collect()).await
        });
        cluster.answer(self, async |this: Arc<Self>, _, HasChunks { hashes }| {
            this.look(move |store| Ok(hashes.iter().map(|hash| store.contains(hash)).collect())).await
        });
        cluster.answer(self, async |this: Arc<Self>, _, PutColdChunk { name, form }| {
            this.tier.put(&name, form).await.map_err(CallError::Unknown)
        });
        cluster.answer(self, async |this: Arc<Self>, _, HasColdChunks { names }| {
            let mut held = Vec::with_capacity(names.len());
            for name in &names {
                held.push(this.tier.has(name).await);
            }
            Ok(held)
        });
        cluster.answer(self, async |this: Arc<Self>, _, GetColdChunk { name }| {
            this.tier.get(&name).await.map_err(|error| CallError::Unknown(error.to_string()))
        });
    }

    async fn put_chunk(&self, from: NodeId, PutChunk { hash, form }: PutChunk) -> Result<(), CallError> {
        // A form of this node's own is one that it made or opened: it need not be checked again.
        let is_own = from == self.cluster.node;
        let put = self.look(move |store| {
            let kept = if is_own { store.keep(&hash, &form) } else { store.put(&hash, &form) };
            match kept {
                Ok(()) => {
                    Chunks::Stored(form.len() as u64).emit();
                    Ok(Ok(()))
                }
                Err(error @ BlobError::Full) => {
                    Ok(Err(Refusal::retry_after(Code::Shed, error.to_string(), FULL_FOR_MS).into()))
                }
                Err(error) => Err(error),
            }
        });
        put.await?
    }

    async fn look<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BlobStore) -> Result<T, BlobError> + Send + 'static,
    ) -> Result<T, CallError> {
        on_disk(&self.store, work).await.map_err(|detail| {
            tracing::warn!(detail, "a call on this node's chunks failed");
            CallError::Unknown(detail)
        })
    }
}

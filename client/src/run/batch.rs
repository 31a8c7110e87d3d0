//! Calls that many share: what comes while one is under way goes with the next.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use prost::Message;
use tokio::sync::{mpsc, oneshot};

use crate::Error;
use crate::net::background;

/// Items of one call.
const ITEMS_MAX: usize = 1_000;
/// Bytes of one call, unless a single item has more.
const BYTES_MAX: usize = 4 << 20;
/// Until a call is made again that no node took.
const PAUSE: Duration = Duration::from_millis(500);

type Answer<A> = oneshot::Sender<Result<A, Error>>;
/// Makes a call with these items, and gives an answer for each, in order.
type Call<Q, A> = Arc<dyn Fn(Vec<Q>) -> BoxFuture<'static, Result<Vec<A>, Error>> + Send + Sync>;

/// Sends items. It ends when nobody can send any more.
///
/// Each item has a caller that waits for it. Places in a bounded channel could all go to callers that are not being polled.
pub(super) struct Batch<Q, A>(mpsc::UnboundedSender<(Q, Answer<A>)>);

impl<Q: Message + Clone + 'static, A: Send + 'static> Batch<Q, A> {
    pub(super) fn new(
        call: impl Fn(Vec<Q>) -> BoxFuture<'static, Result<Vec<A>, Error>> + Send + Sync + 'static,
    ) -> Self {
        let (items, waiting) = mpsc::unbounded_channel();
        background::spawn(send_all(Arc::new(call), waiting));
        Self(items)
    }

    /// The answer to an item. What may pass is tried again for as long as somebody waits for it.
    pub(super) async fn send(&self, item: Q) -> Result<A, Error> {
        let (answer, answered) = oneshot::channel();
        self.0.send((item, answer)).map_err(|_| Error::Stopped)?;
        answered.await.unwrap_or(Err(Error::Stopped))
    }
}

async fn send_all<Q: Message + Clone, A>(call: Call<Q, A>, mut waiting: mpsc::UnboundedReceiver<(Q, Answer<A>)>) {
    let mut items = Vec::new();
    while waiting.recv_many(&mut items, ITEMS_MAX).await > 0 {
        while !items.is_empty() {
            let rest = items.split_off(fitting(&items));
            send(&call, std::mem::replace(&mut items, rest)).await;
        }
    }
}

/// How many of the first items one call has room for.
fn fitting<Q: Message, A>(items: &[(Q, Answer<A>)]) -> usize {
    let mut bytes = 0;
    let fits = items.iter().take_while(|(item, _)| {
        bytes += item.encoded_len();
        bytes <= BYTES_MAX
    });
    fits.count().max(1)
}

async fn send<Q: Clone, A>(call: &Call<Q, A>, items: Vec<(Q, Answer<A>)>) {
    let mut calls = vec![items];
    while let Some(mut items) = calls.pop() {
        items.retain(|(_, answer)| !answer.is_closed());
        if items.is_empty() {
            continue;
        }
        match call(items.iter().map(|(item, _)| item.clone()).collect()).await {
            Ok(answers) => {
                // Whose answer is missing hears that the call ended.
                items.into_iter().zip(answers).for_each(|((_, told), answer)| drop(told.send(Ok(answer))));
            }
            Err(error) if error.is_retryable() => {
                tracing::warn!(%error, "runs wait for the cluster");
                tokio::time::sleep(PAUSE).await;
                calls.push(items);
            }
            // One that cannot be taken holds up no others.
            Err(_) if items.len() > 1 => calls.extend(items.into_iter().rev().map(|item| vec![item])),
            Err(error) => items.into_iter().for_each(|(_, told)| drop(told.send(Err(error.clone())))),
        }
    }
}

#[cfg(test)]
mod tests {
    use bravo_api::{Code, Refusal, proto};
    use futures_util::FutureExt;
    use futures_util::future::join_all;
    use parking_lot::Mutex;

    use super::*;

    fn item(path: &str) -> proto::KeptValue {
        proto::KeptValue { path: path.into(), version: 1 }
    }

    #[tokio::test]
    async fn items_that_come_together_share_a_call_and_a_bad_one_fails_alone() {
        let calls = Arc::new(Mutex::new(Vec::new()));
        let seen = calls.clone();
        let batch = Batch::new(move |items: Vec<proto::KeptValue>| {
            seen.lock().push(items.len());
            async move {
                tokio::time::sleep(Duration::from_millis(20)).await;
                if items.iter().any(|item| item.path == "bad") {
                    return Err(Error::Refused(Refusal::new(Code::InvalidArgument, "no")));
                }
                Ok(items.into_iter().map(|item| item.path).collect())
            }
            .boxed()
        });
        let names = ["first", "a", "bad", "b"];
        let answers = join_all(names.map(|name| batch.send(item(name)))).await;
        for (name, answer) in names.iter().zip(answers) {
            assert_eq!(answer.ok().as_deref(), Some(*name).filter(|name| *name != "bad"));
        }
        assert!(calls.lock().len() <= 6, "{:?}", calls.lock());
    }
}

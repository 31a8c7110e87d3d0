//! What a run waits for: a time, a signal, the answer of a person.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bravo_api::proto;
use bytes::Bytes;
use futures_util::FutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::call::{Call, Place};
use super::inner::Inner;
use super::state::Expected;
use crate::Failure;

/// A run is about to wait for something that others send: none if it does not come in time. Options are set before it is
/// awaited.
#[must_use = "it does nothing unless it is awaited"]
pub struct Wait<'a, T> {
    run: &'a Inner,
    place: Place,
    wait: proto::Wait,
    timeout: Option<Duration>,
    /// An option that is no JSON.
    wrong: Option<String>,
    call: Option<Call<'a, Option<T>>>,
    value: PhantomData<fn() -> T>,
}

impl<'a, T> Wait<'a, T> {
    pub(super) fn new(run: &'a Inner, kind: &str, name: &str, question: Option<proto::Question>) -> Self {
        let place = Place::next(run, &format!("{kind}:{name}"));
        let wait = proto::Wait { on: Some(proto::wait::On::Signal(name.into())), question, ..Default::default() };
        Self { run, place, wait, timeout: None, wrong: None, call: None, value: PhantomData }
    }

    /// Not for longer than this, from the first time that the run comes here; for as long as it takes unless set.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// What people are asked, in a line.
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.question().title = title.into();
        self
    }

    /// What the answer depends on, for people to see.
    pub fn data(mut self, data: &impl Serialize) -> Self {
        self.question().data = self.text("data", data);
        self
    }

    /// What the answer must be, as a JSON Schema.
    pub fn schema(mut self, schema: &impl Serialize) -> Self {
        self.question().schema = self.text("schema", schema);
        self
    }

    fn question(&mut self) -> &mut proto::Question {
        self.wait.question.get_or_insert_default()
    }

    fn text(&mut self, what: &str, value: &impl Serialize) -> Bytes {
        serde_json::to_vec(value).map_or_else(
            |error| {
                self.wrong = Some(format!("{what}: {error}"));
                Bytes::new()
            },
            Bytes::from,
        )
    }
}

impl<'a, T: DeserializeOwned + Send + 'a> Future for Wait<'a, T> {
    type Output = Result<Option<T>, Failure>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let wait = self.get_mut();
        if let Some(error) = &wait.wrong {
            return Poll::Ready(Err(Failure::new(error).dead()));
        }
        let (run, place, told, timeout) = (wait.run, &wait.place, &wait.wait, wait.timeout);
        let call = wait.call.get_or_insert_with(|| waited(run, place.clone(), told.clone(), timeout));
        call.poll_unpin(context)
    }
}

/// Waits for what the cluster will say under a key.
pub(super) fn waited<'a, T: DeserializeOwned + Send + 'a>(
    run: &'a Inner,
    place: Place,
    wait: proto::Wait,
    timeout: Option<Duration>,
) -> Call<'a, T> {
    let Place { step, key } = place.clone();
    let work = async move {
        if run.state.lock().find(&key).is_none() {
            run.ready(&step).await?;
        }
        let end = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let entry = run.wait(&key, Expected { wait, end, is_pause: false }).await;
        run.signal(entry).await
    };
    Call::new(run, place, work.boxed())
}

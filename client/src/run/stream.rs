//! What a run tells, as those get it who watch.

use bravo_api::proto;
use proto::emitted::What;
use proto::follow_response::Event;
use serde_json::Value;
use tonic::Streaming;

use crate::client::Repeat;
use crate::net::{Backoff, Link};
use crate::{Client, Error};

/// Something that a run told. `step` is the key of a step, or the queue for the run's own code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Emitted {
    /// What a step gave to [`emit`](crate::RunContext::emit).
    Data {
        /// Which step.
        step: String,
        /// What it told.
        data: Value,
    },
    /// A step begins, or begins anew: what it told before does not count.
    Reset {
        /// Which step.
        step: String,
    },
    /// Something before this was lost on the way. The run's result has all of it.
    Missed,
}

/// What a run tells, in order. When the node that sends it leaves, it goes on at another one behind the last event.
pub struct RunStream {
    client: Client,
    /// Asks for what comes behind the last event.
    request: proto::FollowRequest,
    stream: Option<Streaming<proto::FollowResponse>>,
    /// The present stream has brought something.
    has_moved: bool,
    is_over: bool,
    backoff: Backoff,
}

impl RunStream {
    pub(super) fn new(client: &Client, id: &str) -> Self {
        let request = proto::FollowRequest { id: id.into(), cursor: String::new() };
        let backoff = Backoff::default();
        Self { client: client.clone(), request, stream: None, has_moved: false, is_over: false, backoff }
    }

    /// Waits for the next event; none when the run is over. After an error, which says that no node answers or that the
    /// caller may not watch, it may be called again. Nothing is lost if it is dropped.
    pub async fn next(&mut self) -> Result<Option<Emitted>, Error> {
        while !self.is_over {
            match self.event().await? {
                Some(Event::Emitted(emitted)) => return read(emitted).map(Some),
                Some(Event::Missed(_)) => return Ok(Some(Emitted::Missed)),
                Some(Event::Ended(_)) => self.is_over = true,
                None => (),
            }
        }
        Ok(None)
    }

    /// The next message; none if it only shows that the node is there, or the stream broke off.
    async fn event(&mut self) -> Result<Option<Event>, Error> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => {
                let send = |link: Link, request| async move { link.streams().follow(request).await };
                none.insert(self.client.call(self.request.clone(), Repeat::Always, send).await?)
            }
        };
        if let Ok(Some(message)) = stream.message().await {
            self.backoff.reset();
            self.has_moved = true;
            self.request.cursor = message.cursor;
            return Ok(message.event);
        }
        self.stream = None;
        if !std::mem::take(&mut self.has_moved) {
            tokio::time::sleep(self.backoff.pause()).await;
        }
        Ok(None)
    }
}

fn read(proto::Emitted { step, what }: proto::Emitted) -> Result<Emitted, Error> {
    let data = match what {
        Some(What::Reset(true)) => return Ok(Emitted::Reset { step }),
        Some(What::Data(text)) => {
            serde_json::from_slice(&text).map_err(|error| Error::Broken(format!("what {step} told: {error}")))?
        }
        Some(What::Reset(false)) | None => Value::Null,
    };
    Ok(Emitted::Data { step, data })
}

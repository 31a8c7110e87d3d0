//! Bytes that travel behind the message that they belong to, and not within it: who sends a chunk of an artifact does
//! not copy it into the message, and who reads it takes it from what came.

use bravo_common::ids::NodeId;
use bravo_model::{Code, Refusal};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::TransportError;
use super::frame::{BODY_BYTES_MAX, Body};
use crate::protocol::{CallKind, Request, Response};

impl Request {
    /// Whether it or its answer carries a chunk.
    pub(super) fn is_of_chunk(&self) -> bool {
        match self {
            Self::PutChunk(_) | Self::GetChunk(_) | Self::PutColdChunk(_) | Self::GetColdChunk(_) => true,
            Self::ReadRepair(_) => true,
            Self::Relay(relay) => relay.request.is_of_chunk(),
            _ => false,
        }
    }

    /// Whether it may be answered only when something happens.
    pub(crate) fn waits(&self) -> bool {
        match self {
            Self::ReadStream(_) | Self::AwaitEnd(_) => true,
            Self::Relay(relay) => relay.request.waits(),
            _ => false,
        }
    }
}

/// A message that may have bytes to be carried.
pub trait Carries {
    /// Where they are.
    fn carried(&mut self) -> Option<&mut Bytes>;

    /// Whether these bytes hold a relay within a relay. No node sends one, and decoding many would overflow the stack.
    fn is_relayed_twice(_body: &[u8]) -> bool {
        false
    }
}

impl Carries for Request {
    fn carried(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::PutChunk(put) => Some(&mut put.form),
            Self::PutColdChunk(put) => Some(&mut put.form),
            Self::Relay(relay) => relay.request.carried(),
            _ => None,
        }
    }

    fn is_relayed_twice(body: &[u8]) -> bool {
        const RELAY: u32 = CallKind::Relay as u32;
        matches!(postcard::from_bytes::<(u32, NodeId, NodeId, u32)>(body), Ok((RELAY, _, _, RELAY)))
    }
}

impl Carries for Response {
    fn carried(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::Chunk(form) => form.as_mut(),
            _ => None,
        }
    }
}

/// Encodes a message, and what it carries behind it.
pub fn pack<T: Carries + Serialize>(mut message: T) -> Result<Body, TransportError> {
    let carried = message.carried().map(std::mem::take).unwrap_or_default();
    Ok(Body { message: super::pack(&message)?, carried })
}

/// Encodes an answer. One that no frame holds would break the stream for all calls on it, so only its own call fails.
pub(super) fn pack_answer(answer: Response) -> Result<Body, TransportError> {
    let body = pack(answer)?;
    match body.message.len() + body.carried.len() {
        ..=BODY_BYTES_MAX => Ok(body),
        bytes => {
            let detail = format!("the answer has {bytes} bytes, more than nodes send each other");
            pack(Response::Refused(Refusal::new(Code::Internal, detail)))
        }
    }
}

/// Decodes a message, and gives it what came behind it.
pub fn unpack<T: Carries + DeserializeOwned>(body: &Bytes) -> Result<T, TransportError> {
    if T::is_relayed_twice(body) {
        return Err(TransportError::Malformed("a relay within a relay".into()));
    }
    let (mut message, rest): (T, _) =
        postcard::take_from_bytes(body).map_err(|error| TransportError::Malformed(error.to_string()))?;
    match message.carried() {
        Some(place) => *place = body.slice_ref(rest),
        None if rest.is_empty() => {}
        None => return Err(TransportError::Malformed(format!("{} bytes too many", rest.len()))),
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{GetStatus, PutChunk};

    fn sent<T: Carries + Serialize + DeserializeOwned>(message: T) -> (Bytes, T) {
        let Body { message, carried } = pack(message).unwrap();
        let body = Bytes::from([message, carried].concat());
        (body.clone(), unpack(&body).unwrap())
    }

    #[test]
    fn a_chunk_comes_back_without_a_copy() {
        let form = Bytes::from_static(b"a chunk");
        let (body, message) = sent(Request::from(PutChunk { hash: [7; 32], form: form.clone() }));
        let Request::PutChunk(PutChunk { hash, form: came }) = message else { panic!("{message:?}") };
        assert_eq!((hash, &came), ([7; 32], &form));
        assert!(body.as_ptr_range().contains(&came.as_ptr()), "it is where it came in");
        assert!(matches!(sent(Response::Chunk(Some(form.clone()))).1, Response::Chunk(Some(came)) if came == form));
        assert!(matches!(sent(Response::Chunk(None)).1, Response::Chunk(None)));
    }

    #[test]
    fn an_answer_that_no_frame_holds_becomes_an_error() {
        let body = pack_answer(Response::Chunk(Some(vec![0; BODY_BYTES_MAX].into()))).unwrap();
        assert!(matches!(unpack(&body.message).unwrap(), Response::Refused(_)) && body.carried.is_empty());
    }

    #[test]
    fn what_is_too_much_is_refused() {
        let whole = pack(Request::from(GetStatus)).unwrap().message;
        assert!(unpack::<Request>(&whole).is_ok());
        assert!(unpack::<Request>(&Bytes::from([&whole[..], b"x"].concat())).is_err());
    }
}

//! What nodes send each other: frames, the messages in them, and the commands in those.

use bravo_cluster::protocol::{Append, AppendAnswer, Control, ControlAnswer, Request, Response, SnapshotStart};
use bravo_cluster::raft_types::Batch;
use bravo_cluster::transport::carried::{self, Carries};
use bravo_cluster::transport::{frame, pack, unpack};
use bravo_model::Envelope;
use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Frames are the same however a stream is divided, and a message that is read can be passed on.
pub(super) fn frames(input: &[u8]) -> bool {
    let Some((kind, rest)) = input.split_first() else { return false };
    let body = Bytes::copy_from_slice(rest);
    match kind % 8 {
        0 => with_carried::<Request>(&body),
        1 => with_carried::<Response>(&body),
        2 => message::<Control>(&body),
        3 => message::<ControlAnswer>(&body),
        4 => message::<Append>(&body),
        5 => message::<AppendAnswer>(&body),
        6 => message::<SnapshotStart>(&body),
        _ => {
            let (frames, is_sound) = stream(rest, usize::MAX);
            assert_eq!(stream(rest, usize::from(kind / 8) + 1), (frames.clone(), is_sound));
            let framed = |(id, body): &(u64, Bytes)| {
                [&(body.len() as u32 + 8).to_le_bytes()[..], &id.to_le_bytes(), body].concat()
            };
            assert!(rest.starts_with(&frames.iter().flat_map(framed).collect::<Vec<u8>>()));
            is_sound && !frames.is_empty()
        }
    }
}

/// The frames of a stream that comes in pieces, and whether it may go on.
fn stream(bytes: &[u8], piece_bytes: usize) -> (Vec<(u64, Bytes)>, bool) {
    let (mut buffer, mut frames) = (BytesMut::new(), Vec::new());
    for piece in bytes.chunks(piece_bytes) {
        buffer.extend_from_slice(piece);
        while let Some(frame) = frame::take(&mut buffer).transpose() {
            let Ok(frame) = frame else { return (frames, false) };
            frames.push(frame);
        }
    }
    (frames, true)
}

fn message<T: Serialize + DeserializeOwned>(body: &Bytes) -> bool {
    passes_on(body, |body| Some(pack(&unpack::<T>(body).ok()?).unwrap()))
}

fn with_carried<T: Carries + Serialize + DeserializeOwned>(body: &Bytes) -> bool {
    passes_on(body, |body| {
        let sent = carried::pack(carried::unpack::<T>(body).ok()?).unwrap();
        Some([sent.message, sent.carried].concat().into())
    })
}

/// Numbers can be written in several ways, so only the second passing must keep the bytes.
fn passes_on(body: &Bytes, pass: impl Fn(&Bytes) -> Option<Bytes>) -> bool {
    pass(body).inspect(|sent| assert_eq!(pass(sent).as_ref(), Some(sent))).is_some()
}

/// An entry of the log, or one command: a leader knows the rules of each command that a replica reads.
pub(super) fn command(input: &[u8]) -> bool {
    let bytes = Bytes::copy_from_slice(input);
    if let Some(entry) = Batch(bytes.clone()).decode() {
        assert_eq!(Batch::encode(entry.at, &entry.commands).0, bytes);
    }
    let has_rules = Envelope::rules_of(input).is_some();
    let is_read = passes_on(&bytes, |bytes| Some(Envelope::decode(bytes)?.encode()));
    assert!(has_rules || !is_read, "a command without rules");
    is_read
}

//! Which versions of the protocol this build speaks, and what each of them has.
//!
//! | protocol | what it brought | spoken by |
//! |---|---|---|
//! | 15 | | 0.1.0 |
//! | 16 | a request that a node does not know is answered so, in place of ending the stream; `GetBuild` and `LiftFolder`; `Timetables`, from rules 2 on | 0.2.0 |
//!
//! Two nodes speak the newest one that both know (ALPN). What is sent stays as it was for whoever speaks an older one: messages
//! only get new variants at the end, and these are sent to nobody who does not know them.

use quinn::Connection;
use quinn::crypto::rustls::HandshakeData;

use super::{AnyQuery, Request};

/// The versions that are spoken, the newest first.
const SPOKEN: [u32; 2] = [16, OLDEST];
/// The version that every build speaks.
pub const OLDEST: u32 = 15;
/// The newest version.
pub const NEWEST: u32 = SPOKEN[0];

const PREFIX: &str = "bravo-peer/";

/// The names of the versions for TLS.
pub(crate) fn names() -> Vec<Vec<u8>> {
    SPOKEN.map(|version| format!("{PREFIX}{version}").into_bytes()).to_vec()
}

/// What is spoken on a connection.
pub(crate) fn of(connection: &Connection) -> u32 {
    let handshake = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    let name = handshake.and_then(|data| String::from_utf8(data.protocol?).ok());
    name.and_then(|name| name.strip_prefix(PREFIX)?.parse().ok()).unwrap_or(OLDEST)
}

/// What a node speaks that knows these rules of the state.
pub(crate) fn of_rules(rules: u32) -> u32 {
    if rules <= 1 { OLDEST } else { 16 }
}

/// Whether nodes that speak the oldest version would end the stream over a query.
fn is_new(query: &AnyQuery) -> bool {
    matches!(query, AnyQuery::Journal(_) | AnyQuery::Questions(_) | AnyQuery::Question(_) | AnyQuery::LinkSecret(_))
        || matches!(query, AnyQuery::SearchJobs(_) | AnyQuery::SearchWorkflows(_) | AnyQuery::Mandate(_))
        || matches!(query, AnyQuery::ScalingEvents(_))
}

/// The first version that has a request.
pub(crate) fn of_request(request: &Request) -> u32 {
    match request {
        Request::GetBuild(_)
        | Request::LiftFolder(_)
        | Request::Emit(_)
        | Request::ReadStream(_)
        | Request::AwaitEnd(_)
        | Request::GetSliceDigest(_)
        | Request::SetAside(_)
        | Request::AskRepair(_)
        | Request::ReadRepair(_)
        | Request::OfferLeadership(_)
        | Request::HasColdChunks(_)
        | Request::HasBegunDigest(_)
        | Request::GetReceived(_)
        | Request::GetFullDigest(_) => 16,
        Request::QueryLeader(call) if is_new(&call.query) => 16,
        Request::QueryReplica(call) if is_new(&call.query) => 16,
        Request::Relay(relay) => of_request(&relay.request),
        _ => OLDEST,
    }
}

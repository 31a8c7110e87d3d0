//! What nodes say to each other, in postcard.
//!
//! Each call is a struct that knows the type of its reply, and each query of a group's state knows that of its answer.
//! They travel as one of the variants of [`Request`], [`Response`], [`AnyQuery`] and [`AnyAnswer`], in the order in which they
//! are listed. Nodes of different versions talk to each other: variants are only ever added at the end, structs never get
//! another field, and `bytes.txt` holds all of them to the bytes that they have.

mod answers;
mod any_answer;
mod artifacts;
mod dispatch;
mod groups;
mod healing;
mod membership;
pub mod queries;
mod replication;
mod scaling;
mod streams;
#[cfg(test)]
mod tests;
pub mod version;

use bravo_common::ids::NodeId;
use bravo_model::{Refusal, Reply, Time};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use answers::*;
pub use any_answer::AnyAnswer;
pub use artifacts::*;
pub use dispatch::*;
pub use groups::*;
pub use healing::*;
pub use membership::*;
pub use queries::{AnyQuery, Query, Searched};
pub use replication::*;
pub use scaling::*;
pub use streams::*;

/// A call of one node to another, or to itself.
pub trait Call: Into<Request> + Clone + Send + 'static {
    /// What it is answered with.
    type Reply: Send + 'static;
    /// Which call it is.
    const KIND: CallKind;

    /// The call that came, if it is one of these.
    fn from_request(request: Request) -> Option<Self>;

    /// A reply on its way.
    fn into_response(reply: Self::Reply) -> Response;

    /// The reply that came, or what came in its place.
    fn from_response(response: Response) -> Result<Self::Reply, Response>;
}

/// Declares [`Request`] and the type of each call's reply: `call => variant of Response (type)`.
macro_rules! calls {
    ($($call:ident $(=> $response:ident($reply:ty))?,)*) => {
        /// Any call, as it travels.
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each is described where its struct is")]
        pub enum Request {
            $($call($call),)*
        }

        /// Which call it is.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[expect(missing_docs, reason = "each is described where its struct is")]
        pub enum CallKind {
            $($call,)*
        }

        impl Request {
            /// Which call it is.
            pub fn kind(&self) -> CallKind {
                match self {
                    $(Self::$call(_) => CallKind::$call,)*
                }
            }
        }

        $(
            impl From<$call> for Request {
                fn from(call: $call) -> Self {
                    Self::$call(call)
                }
            }

            $(impl Call for $call {
                type Reply = $reply;
                const KIND: CallKind = CallKind::$call;

                fn from_request(request: Request) -> Option<Self> {
                    if let Request::$call(call) = request { Some(call) } else { None }
                }

                fn into_response(reply: $reply) -> Response {
                    Response::$response(reply)
                }

                fn from_response(response: Response) -> Result<$reply, Response> {
                    if let Response::$response(reply) = response { Ok(reply) } else { Err(response) }
                }
            })?
        )*
    };
}

// New ones at the end, and with their version in `version::of_request`.
calls! {
    Propose => Reply(Reply),
    LeaseJobs => Leased(Delivery),
    QueryLeader => Answer(Box<AnyAnswer>),
    JobsReady => Waiting(bool),
    GetDigest => Digest([u8; 32]),
    GetStatus => Status(NodeStatus),
    PutMarker => Index(u64),
    TransferLeadership => Done(()),
    ListWorkers => Workers(Vec<WorkerSeen>),
    GetOfferedRates => Offered(OfferedRates),
    Hello,
    Join => Done(()),
    AddMember => Done(()),
    RemoveMember => Done(()),
    TellCancelled => Done(()),
    PutChunk => Done(()),
    GetChunk => Chunk(Option<Bytes>),
    RenewChunks => Held(Vec<bool>),
    QueryReplica => Seen(Option<Box<(AnyAnswer, Time)>>),
    HasChunks => Held(Vec<bool>),
    PutColdChunk => Done(()),
    GetColdChunk => Chunk(Option<Bytes>),
    TellLeasesEnded => Done(()),
    GetRoster => Roster(Roster),
    GetPools => Pools(Vec<PoolSeen>),
    GetPoolShares => Shares(Vec<Option<Share>>),
    GetNodeLoad => NodeLoad(NodeLoad),
    GetAgentUses => AgentUses(Vec<AgentUse>),
    GetPoolOutlooks => Outlooks(Vec<Outlook>),
    GetPast => Past(Option<Box<PastSeen>>),
    PutPast => Done(()),
    TellWatched => Done(()),
    Leave => Done(()),
    Relay,
    BorrowLeases => Lent(Lent),
    LeasesAvailable => Done(()),
    GetBuild => Build(Build),
    LiftFolder => Done(()),
    Emit => Done(()),
    ReadStream => Streamed(StreamPart),
    AwaitEnd => Waiting(bool),
    GetSliceDigest => Slice(Option<SliceDigest>),
    SetAside => Done(()),
    AskRepair => Repair(Option<RepairOffer>),
    ReadRepair => Chunk(Option<Bytes>),
    OfferLeadership => Done(()),
    HasColdChunks => Held(Vec<bool>),
    HasBegunDigest => Waiting(bool),
    GetReceived => Index(u64),
    GetFullDigest => Digest([u8; 32]),
}

/// Any reply, or why there is none, as it travels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    /// What a command was answered with.
    Reply(Reply),
    /// Leased jobs.
    Leased(Delivery),
    /// What the state says.
    Answer(Box<AnyAnswer>),
    /// Whether a worker waits for the jobs there, or whether waiting is of use.
    Waiting(bool),
    /// It is done.
    Done(()),
    /// A digest of a group's state.
    Digest([u8; 32]),
    /// A log index, or a place in a file.
    Index(u64),
    /// What a node knows about itself.
    Status(NodeStatus),
    /// This node does not lead; nothing was proposed. Carries who does, if known.
    NotLeader(Option<NodeId>),
    /// Refused before anything was proposed.
    Refused(Refusal),
    /// The outcome is unknown.
    Unknown(String),
    /// Workers.
    Workers(Vec<WorkerSeen>),
    /// Rates of jobs.
    Offered(OfferedRates),
    /// The cluster's facts.
    Welcome(Welcome),
    /// As far as this node knows there is no cluster yet.
    Unformed,
    /// The form in which a chunk is kept, if it is there.
    Chunk(Option<Bytes>),
    /// Which of the chunks are there, in order.
    Held(Vec<bool>),
    /// What a replica says, and a moment of which it holds everything that was acknowledged before it; none: the replica is
    /// too old.
    Seen(Option<Box<(AnyAnswer, Time)>>),
    /// The workers of a node.
    Roster(Roster),
    /// How pools of agents stand.
    Pools(Vec<PoolSeen>),
    /// Shares of pools, in the order in which they were asked for; none: the pool is left as it is.
    Shares(Vec<Option<Share>>),
    /// What a node uses of its machine.
    NodeLoad(NodeLoad),
    /// What agents use.
    AgentUses(Vec<AgentUse>),
    /// What pools are expected to use.
    Outlooks(Vec<Outlook>),
    /// The past of a type of agents; none if nothing is remembered.
    Past(Option<Box<PastSeen>>),
    /// The node to which a call was to be relayed was not asked, since it cannot be reached from here either.
    Unreachable(String),
    /// Leases that were lent.
    Lent(Lent),
    /// What a node's program knows.
    Build(Build),
    /// This version does not know what is asked: nothing was done.
    Unsupported,
    /// What a run told.
    Streamed(StreamPart),
    /// The digest of some rows; none: the replica has applied later entries already.
    Slice(Option<SliceDigest>),
    /// A snapshot for a repair; none: it is not ready yet.
    Repair(Option<RepairOffer>),
}

//! Makes one Raft entry of whatever commands arrived while the last one was on its way.
//!
//! Batches form by themselves, and grow under load, bounded by count and bytes. Large entries may be in flight several
//! at once, so that the next one is on disk while the last one is being answered. An entry costs much the same however
//! little it carries, so a small batch waits for the entry before it, and under load a moment longer to gather more
//! commands: `company.rs` decides that.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::vec::Drain;

use bravo_common::ids::group_name;
use bravo_common::tasks::{Tasks, let_others_run};
use bravo_model::{Envelope, Reply};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior};

use super::company::Company;
use super::group::RaftHandle;
use super::lease::quorum_silence;
use super::replica::Replica;
use crate::gather::let_calls_arrive;
use crate::raft_types::{Applied, Batch};

/// Why a proposal has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node does not lead the group, so nothing was proposed. Carries who does, if known.
    #[error("this node does not lead the group")]
    NotLeader(Option<u64>),
    /// Too much is waiting here; nothing was proposed.
    #[error("too many commands wait for this partition")]
    Overloaded,
    /// It would fill the disks; nothing was proposed.
    #[error("the disks of most nodes are nearly full: nothing new is taken until there is room")]
    NoRoom,
    /// It would do harm as the group stands; nothing was proposed.
    #[error("{0}")]
    Harmful(String),
    /// It may or may not have been proposed, and may still be applied.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// A write of which openraft could not say whether it was done. Its own words are for the log.
pub(crate) fn unconfirmed(error: impl std::fmt::Display) -> ProposeError {
    tracing::debug!(%error, "the outcome of a write is not known");
    ProposeError::Unknown("its leader changed meanwhile, or is stopping".into())
}

/// Bounds of batching; see the `raft` section of the configuration.
#[derive(Clone, Copy, Debug)]
pub struct ProposerOptions {
    /// Commands of one entry.
    pub batch_commands_max: usize,
    /// Bytes of one entry.
    pub batch_bytes_max: usize,
    /// How long after an entry a small one may wait for more commands.
    pub batch_wait: Duration,
    /// Entries in flight.
    pub inflight_max: usize,
    /// Commands that may wait.
    pub waiting_max: usize,
    /// Their bytes.
    pub waiting_bytes_max: usize,
}

/// A batch of this many commands need not wait for the entry before it.
const LARGE_COMMANDS: usize = 64;
/// Nor does one of this many bytes.
const LARGE_BYTES: usize = 64 << 10;
/// Nor one with this many jobs that came in batches. A producer makes one command of the jobs of all its callers, who await the answer.
const LARGE_JOBS: usize = 12;

/// So many small commands are a sign of many callers, whose next calls may be in the sockets already.
const BUSY_COMMANDS: usize = 8;
/// Turns of the runtime in which those are read.
const BUSY_TURNS: usize = 8;

/// After this long without an answer from a majority, a leader proposes nothing more, and reports the outcome of
/// pending commands as unknown.
const QUORUM_SILENCE_MAX: Duration = Duration::from_secs(5);

type ReplySender = oneshot::Sender<Result<Reply, ProposeError>>;

struct Proposal {
    command: Bytes,
    reply: ReplySender,
    _bytes: WaitingBytes,
}

/// Bytes that wait, counted until this is dropped.
struct WaitingBytes {
    bytes: usize,
    all: Arc<AtomicUsize>,
}

impl WaitingBytes {
    /// None if there would be too many. A command that is larger than the bound may wait if it is the only one.
    fn take(bytes: usize, all: &Arc<AtomicUsize>, max: usize) -> Option<Self> {
        let before = all.fetch_add(bytes, Ordering::Relaxed);
        let counted = Self { bytes, all: all.clone() };
        (before == 0 || before + bytes <= max).then_some(counted)
    }
}

impl Drop for WaitingBytes {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Where commands of one group are handed in. Cheap to clone.
#[derive(Clone)]
pub struct Proposer {
    sender: mpsc::Sender<Proposal>,
    waiting_bytes: Arc<AtomicUsize>,
    waiting_bytes_max: usize,
}

impl Proposer {
    /// Starts the group's batching task; it ends when the last handle is gone.
    pub fn start(raft: RaftHandle, replica: Arc<Replica>, options: ProposerOptions, tasks: &Tasks) -> Self {
        let (sender, receiver) = mpsc::channel(options.waiting_max);
        tasks.spawn_essential(
            format!("batching commands of {}", group_name(replica.group)),
            run(raft, replica, options, receiver),
        );
        Self { sender, waiting_bytes: Arc::default(), waiting_bytes_max: options.waiting_bytes_max }
    }

    /// Proposes an encoded envelope on this node.
    pub async fn propose(&self, command: Bytes) -> Result<Reply, ProposeError> {
        let (reply, answer) = oneshot::channel();
        let counted = WaitingBytes::take(command.len(), &self.waiting_bytes, self.waiting_bytes_max);
        let _bytes = counted.ok_or(ProposeError::Overloaded)?;
        self.sender.try_send(Proposal { command, reply, _bytes }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => ProposeError::NotLeader(None),
        })?;
        answer.await.unwrap_or_else(|_| Err(ProposeError::Unknown("the node is stopping".into())))
    }
}

async fn run(
    raft: RaftHandle,
    replica: Arc<Replica>,
    options: ProposerOptions,
    mut receiver: mpsc::Receiver<Proposal>,
) {
    let mut inflight = FuturesOrdered::new();
    let mut waiting: VecDeque<Vec<ReplySender>> = VecDeque::new();
    let mut arrived: Vec<Proposal> = Vec::new();
    let mut company = Company::new(options.batch_wait, Instant::now());
    let mut looks = tokio::time::interval(QUORUM_SILENCE_MAX / 5);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let is_cut_off = || quorum_silence(&raft, &replica).is_some_and(|silence| silence > QUORUM_SILENCE_MAX);
    loop {
        let company_until = company.until(arrived.len());
        let may_go = if is_large(&arrived) {
            inflight.len() < options.inflight_max
        } else {
            !arrived.is_empty() && inflight.is_empty() && company_until.is_none()
        };
        if may_go {
            let is_busy = (BUSY_COMMANDS..options.batch_commands_max).contains(&arrived.len());
            if is_busy && inflight.is_empty() && !is_bulky(&arrived) {
                let_calls_arrive(BUSY_TURNS).await;
            }
            // Twice, since dispatch lets others run too, and a worker's lease should not miss the entry of its ack.
            let_others_run().await;
            let_others_run().await;
            let room = options.batch_commands_max.saturating_sub(arrived.len());
            arrived.extend(std::iter::from_fn(|| receiver.try_recv().ok()).take(room));
            company.entry_begins(Instant::now());
            if let Some(leader) = replica.foreign_leader().or_else(|| is_cut_off().then_some(None)) {
                for proposal in arrived.drain(..) {
                    let _ = proposal.reply.send(Err(ProposeError::NotLeader(leader)));
                }
                continue;
            }
            let batch = cut(&mut arrived, &options);
            let (commands, replies): (Vec<_>, Vec<_>) = batch.map(|p| (p.command, p.reply)).unzip();
            let data = Batch::encode(replica.clock.now(), &commands);
            let (responder, answer) = ProgressResponder::complete_only();
            match raft.write(data).responder(responder).await {
                Ok(()) => {
                    inflight.push_back(answer);
                    waiting.push_back(replies);
                }
                Err(fatal) => answer_all(replies, Err(ProposeError::Unknown(fatal.to_string()))),
            }
            continue;
        }
        let room = options.batch_commands_max.saturating_sub(arrived.len());
        tokio::select! {
            biased;
            Some(result) = inflight.next(), if !inflight.is_empty() => {
                let replies = waiting.pop_front().unwrap_or_default();
                let result = match result {
                    Ok(Ok(response)) => Ok(response.data),
                    // openraft did not append it: this node hands leadership over, or has just lost it.
                    Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                        Err(ProposeError::NotLeader(forward.leader_id))
                    }
                    Ok(Err(error)) => Err(ProposeError::Unknown(error.to_string())),
                    Err(_) => Err(ProposeError::Unknown("the leader stepped down".into())),
                };
                if inflight.is_empty() {
                    company.answered(replies.len(), arrived.len(), Instant::now());
                }
                answer_all(replies, result);
            }
            () = tokio::time::sleep_until(company_until.unwrap_or_else(Instant::now)), if company_until.is_some() => {
                company.ran_out(arrived.len(), Instant::now());
            }
            _ = looks.tick(), if !inflight.is_empty() => {
                if is_cut_off() {
                    inflight = FuturesOrdered::new();
                    let silent = || Err(ProposeError::Unknown("no majority of its replicas answers".into()));
                    waiting.drain(..).for_each(|replies| answer_all(replies, silent()));
                }
            }
            count = receiver.recv_many(&mut arrived, room), if room > 0 => {
                if count == 0 {
                    break;
                }
                company.arrived(Instant::now());
                if !inflight.is_empty() {
                    // Else each command would wake this task.
                    let_others_run().await;
                }
            }
        }
    }
}

fn is_large(arrived: &[Proposal]) -> bool {
    arrived.len() >= LARGE_COMMANDS || is_bulky(arrived)
}

/// Whether the commands are worth an entry by what they carry, however few they are.
fn is_bulky(arrived: &[Proposal]) -> bool {
    let batched = arrived.iter().filter_map(|proposal| Envelope::jobs_of_short(&proposal.command));
    arrived.iter().map(|proposal| proposal.command.len()).sum::<usize>() >= LARGE_BYTES
        || batched.map(usize::from).sum::<usize>() >= LARGE_JOBS
}

/// Takes the longest front of `arrived` that one entry may hold.
fn cut<'a>(arrived: &'a mut Vec<Proposal>, options: &ProposerOptions) -> Drain<'a, Proposal> {
    let mut bytes = 0;
    let end = arrived
        .iter()
        .take(options.batch_commands_max)
        .position(|proposal| {
            bytes += proposal.command.len();
            bytes > options.batch_bytes_max
        })
        .unwrap_or(arrived.len().min(options.batch_commands_max));
    arrived.drain(..end.max(1))
}

fn answer_all(replies: Vec<ReplySender>, result: Result<Applied, ProposeError>) {
    match result {
        Ok(Applied(answers)) => {
            let mut answers = answers.into_iter();
            for reply in replies {
                let answer =
                    answers.next().ok_or_else(|| ProposeError::Unknown("the entry's format is unknown here".into()));
                let _ = reply.send(answer);
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bravo_model::command::NewJob;
    use bravo_model::{Command, Name, Payload, rules};

    use super::*;

    /// Whether enqueues of so many jobs each, with payloads of so many bytes, need not wait.
    fn are_large(enqueues: &[usize], bytes: usize) -> bool {
        let name = Name::parse("name", "n").unwrap();
        let job = NewJob::new(name.clone(), name, Payload { json: false, bytes: vec![0; bytes].into() });
        let proposal = |jobs: &usize| {
            let envelope = Envelope::plain(Command::Enqueue(vec![job.clone(); *jobs]));
            let command = envelope.encode_short(rules::NEWEST).unwrap_or_else(|| envelope.encode());
            Proposal { command, reply: oneshot::channel().0, _bytes: WaitingBytes { bytes: 0, all: Arc::default() } }
        };
        is_large(&enqueues.iter().map(proposal).collect::<Vec<_>>())
    }

    #[test]
    fn jobs_that_came_in_batches_go_sooner_than_single_ones() {
        assert!(are_large(&[LARGE_JOBS], 1) && are_large(&[2, LARGE_JOBS - 2], 1));
        assert!(!are_large(&[LARGE_JOBS - 1, 1], 4_096));
        assert!(!are_large(&[1; LARGE_COMMANDS - 1], 256));
        assert!(are_large(&[1; LARGE_COMMANDS], 1) && are_large(&[1], LARGE_BYTES));
    }
}

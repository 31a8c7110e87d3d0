//! The way to the leader of each group, wherever it is.

use std::time::{Duration, Instant};

use bravo_common::ids::{GroupId, META_GROUP, NodeId, group_name};
use bravo_model::command::Lease;
use bravo_model::planted::Bug;
use bravo_model::{Code, Envelope, Refusal, Reply};
use futures_util::future::BoxFuture;

use super::Cluster;
use super::calls::{CallError, wrong_reply};
use crate::protocol::{
    AnyAnswer, AnyQuery, Call, Delivery, LeaseJobs, Propose, PutMarker, Query, QueryLeader, Request, Response,
    TransferLeadership, queries,
};
use crate::query;
use crate::raft::group::Group;
use crate::raft::proposer::ProposeError;
use crate::transport::TransportError;
use crate::transport::frame::BODY_BYTES_MAX;

/// An entry that no frame holds would never reach a follower, and nothing behind it. Others may be beside this command.
const COMMAND_BYTES_MAX: usize = BODY_BYTES_MAX - (8 << 20);
/// How long a node that was asked as the leader may still answer when it has handed the leadership over, at least.
const MOVED_PATIENCE: Duration = Duration::from_secs(1);
/// The same for a call that waits for something to happen, which it may never do there.
const MOVED_WAITING_PATIENCE: Duration = Duration::from_millis(100);
/// How long after its deadline a call still waits for an answer that is under way.
const ANSWER_PATIENCE: Duration = Duration::from_secs(5);
/// What its caller is told after that.
const NO_ANSWER: &str = "no answer in time";
/// How long a call looks for a leader. Elections take about a second; after this the caller had better ask another
/// node.
const LEADERLESS_MAX: Duration = Duration::from_secs(10);
/// The least that a call looks for one, even if the group has had no leader for long.
const LEADERLESS_MIN: Duration = Duration::from_secs(2);
/// Pause before a leader is looked for again.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// How often a command may be sent when the outcome of the first try is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// Repeating it changes nothing more: it carries an idempotency key, or is such by nature.
    Safe,
    /// It could be done twice.
    Never,
}

impl Cluster {
    /// Proposes a command at the group's leader until `deadline`.
    pub async fn propose(
        &self,
        group: GroupId,
        envelope: &Envelope,
        repeat: Repeat,
        deadline: Instant,
    ) -> Result<Reply, Refusal> {
        let repeat = if envelope.idempotency.is_some() { Repeat::Safe } else { repeat };
        let keyless =
            Bug::RepeatedWithoutKey.is_planted().then(|| Box::new(Envelope { idempotency: None, ..envelope.clone() }));
        let (envelope, is_new) = (keyless.as_deref().unwrap_or(envelope), envelope.command.brings_what_is_new());
        let mut short = self.group(group).and_then(|here| envelope.encode_short(here.replica.rules()));
        let reply = loop {
            let (is_short, command) = (short.is_some(), short.take().unwrap_or_else(|| envelope.encode()));
            if command.len() > COMMAND_BYTES_MAX && self.other_members().next().is_some() {
                let detail = format!("one call may bring a partition {COMMAND_BYTES_MAX} bytes; send fewer items");
                return Err(Refusal::new(Code::PayloadTooLarge, detail));
            }
            match self.propose_encoded(Propose { group, command, is_new }, repeat, deadline).await {
                // The leader has yet to apply the rules that this node goes by, and has proposed nothing.
                Err(refusal) if is_short && refusal.code == Code::Conflict => {}
                // The leader sheds before it looks at the key, and a repetition brings nothing new.
                Err(refusal) if is_new && refusal.code == Code::Shed => {
                    let Some(key) = envelope.idempotency else { return Err(refusal) };
                    let kept = Box::pin(self.read(group, queries::Kept { key }, deadline)).await;
                    break kept.ok().flatten().ok_or(refusal)?;
                }
                outcome => break outcome?,
            }
        };
        match reply {
            Reply::Refused(refusal) => Err(refusal),
            reply => {
                self.written.note(group, self.now(group));
                Ok(reply)
            }
        }
    }

    /// Where this node leads, the first try goes straight to its group, which spares most commands two boxed futures.
    async fn propose_encoded(&self, call: Propose, repeat: Repeat, deadline: Instant) -> Result<Reply, Refusal> {
        let group = call.group;
        let failed_here = match self.group(group).filter(|here| here.replica.leader() == Some(self.node)) {
            Some(here) => match in_time(deadline, here.propose(call.command.clone(), call.is_new)).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error)) => Some(error),
                Err(_) => return Err(unknown(group, NO_ANSWER)),
            },
            None => None,
        };
        let response = self.request_leader(group, call.into(), repeat, deadline, failed_here);
        reply_to::<Propose>(response.await?)
    }

    /// Asks the group's leader for ready jobs of at least this priority, and tells it what lanes were given elsewhere. A
    /// handover is waited for; a group that has had no leader for a while is not, since others may have jobs.
    pub async fn lease(
        &self,
        group: GroupId,
        lease: Lease,
        served_elsewhere: Vec<(u64, u32)>,
        priority_min: u8,
    ) -> Result<Delivery, Refusal> {
        let call = LeaseJobs { group, lease, served_elsewhere, priority_min };
        let here = self.group(group).ok_or_else(|| no_group(group))?;
        let is_led = Duration::from_millis(self.silent_ms(group)) < here.lease() || here.led_just_now().is_some();
        let deadline = Instant::now() + if is_led { here.lease() } else { Duration::ZERO };
        let delivery = self.call_leader(group, call, Repeat::Never, deadline).await?;
        if !delivery.jobs.is_empty() {
            self.written.note(group, self.now(group));
        }
        Ok(delivery)
    }

    /// Queries the group's leader, linearizably.
    pub async fn read<Q: Query>(&self, group: GroupId, query: Q, deadline: Instant) -> Result<Q::Answer, Refusal> {
        answer_to::<Q>(self.query_leader(group, query.into(), deadline).await?)
    }

    pub(crate) async fn query_leader(
        &self,
        group: GroupId,
        query: AnyQuery,
        deadline: Instant,
    ) -> Result<AnyAnswer, Refusal> {
        let call = QueryLeader { group, query, is_linearizable: true };
        self.call_leader(group, call, Repeat::Safe, deadline).await.map(|answer| *answer)
    }

    /// Queries this node's own replica as it is.
    pub async fn read_stale<Q: Query>(&self, group: GroupId, query: Q) -> Result<Q::Answer, Refusal> {
        let here = self.group(group).ok_or_else(|| no_group(group))?;
        here.replica.keep_current();
        answer_to::<Q>(query::answer(&here.replica, &query.into()).await?)
    }

    /// Puts a marker into the group's log; answers its index.
    pub async fn mark(&self, group: GroupId, deadline: Instant) -> Result<u64, Refusal> {
        self.call_leader(group, PutMarker { group }, Repeat::Safe, deadline).await
    }

    /// Moves the group's leadership to a node; answers when the leader has begun to. If that node leads already, it keeps
    /// the group for a while, however many it leads.
    pub async fn transfer(&self, group: GroupId, to: NodeId, deadline: Instant) -> Result<(), Refusal> {
        self.call_leader(group, TransferLeadership { group, to }, Repeat::Safe, deadline).await
    }

    /// Waits until this node's replica of meta has caught up once, for as long as a call looks for a leader. Before that a new
    /// node knows no queue, quota or rule, and would send jobs to partitions where their limits do not count.
    pub async fn until_informed(&self, deadline: Instant) -> Result<(), Refusal> {
        let meta = &self.known_group(META_GROUP)?.replica;
        let give_up = (meta.began + LEADERLESS_MAX).max(Instant::now() + LEADERLESS_MIN).min(deadline);
        while !(meta.was_current() && self.has_number()) {
            if Instant::now() + RETRY_PAUSE >= give_up {
                let detail =
                    "this node has not caught up with the cluster since it started: ask again, or ask another one";
                return Err(Refusal::retry_after(Code::NoLeader, detail, 100));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Calls the group's leader until it replies or `deadline` passes; at least once.
    pub fn call_leader<C: Call>(
        &self,
        group: GroupId,
        call: C,
        repeat: Repeat,
        deadline: Instant,
    ) -> impl Future<Output = Result<C::Reply, Refusal>> {
        let response = self.request_leader(group, call.into(), repeat, deadline, None);
        async { reply_to::<C>(response.await?) }
    }

    fn request_leader(
        &self,
        group: GroupId,
        request: Request,
        repeat: Repeat,
        deadline: Instant,
        failed_here: Option<ProposeError>,
    ) -> BoxFuture<'_, Result<Response, Refusal>> {
        Box::pin(self.follow_leader(group, request, repeat, deadline, failed_here))
    }

    /// `failed_here` is the outcome of a first try, if one was made at this node.
    async fn follow_leader(
        &self,
        group: GroupId,
        request: Request,
        repeat: Repeat,
        deadline: Instant,
        mut failed_here: Option<ProposeError>,
    ) -> Result<Response, Refusal> {
        let here = self.group(group).ok_or_else(|| no_group(group))?;
        let mut hint = None;
        let mut leaderless_since = None;
        // An earlier try may have succeeded. If the caller were told that nothing was changed, it would repeat the
        // work.
        let mut may_be_done = false;
        loop {
            let hinted: Option<NodeId> = hint.take();
            let tried = match (failed_here.take(), hinted.or_else(|| here.replica.leader())) {
                (Some(error), _) => Some((self.node, Ok(Ok(CallError::from(error).into())))),
                (None, Some(node)) => {
                    Some((node, in_time(deadline, self.request_while_leading(here, node, &request)).await))
                }
                (None, None) => None,
            };
            let problem = match tried {
                None => "no leader is known".to_owned(),
                Some((node, outcome)) => match outcome {
                    Ok(Ok(Response::NotLeader(leader))) => {
                        hint = leader.filter(|leader| *leader != node);
                        if let Some(leader) = hint.filter(|leader| *leader != self.node) {
                            here.replica.learn_of(leader);
                        }
                        format!("node {node} does not lead any more")
                    }
                    Ok(Ok(Response::Refused(refusal))) if may_be_done && refusal.code.changed_nothing() => {
                        refusal.detail
                    }
                    Ok(Ok(Response::Refused(refusal))) => return Err(refusal),
                    Ok(Ok(Response::Unknown(detail))) if repeat == Repeat::Never => {
                        return Err(unknown(group, &detail));
                    }
                    Ok(Ok(Response::Unknown(detail))) => {
                        leaderless_since = None;
                        may_be_done = true;
                        detail
                    }
                    Ok(Ok(response)) => return Ok(response),
                    Ok(Err(error @ (TransportError::Unreachable { .. } | TransportError::Stalled))) => {
                        error.to_string()
                    }
                    Ok(Err(error @ TransportError::Unsupported(_))) => {
                        return Err(Refusal::new(Code::Conflict, error.to_string()));
                    }
                    Ok(Err(error)) if repeat == Repeat::Never => return Err(unknown(group, &error.to_string())),
                    Ok(Err(error)) => {
                        may_be_done = true;
                        error.to_string()
                    }
                    Err(_) => return Err(unknown(group, NO_ANSWER)),
                },
            };
            let since = || {
                let silence = Duration::from_millis(self.silent_ms(group)).min(here.replica.began.elapsed());
                let silence = silence.min(LEADERLESS_MAX.saturating_sub(LEADERLESS_MIN));
                Instant::now().checked_sub(silence).unwrap_or_else(Instant::now)
            };
            let give_up = *leaderless_since.get_or_insert_with(since) + LEADERLESS_MAX;
            if Instant::now() + RETRY_PAUSE >= deadline.min(give_up) {
                return Err(unknown(group, &problem));
            }
            // During a handover each of the two nodes may name the other one as leader: wait before asking again.
            if hint.is_none() || hinted.is_some() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Asks the node that leads. If another one comes to lead, an answer is awaited a moment longer, unless the
    /// node had fallen silent: a dead node's connection breaks only after seconds.
    async fn request_while_leading(
        &self,
        group: &Group,
        node: NodeId,
        request: &Request,
    ) -> Result<Response, TransportError> {
        let answer = self.request(node, request.clone());
        if node == self.node {
            return answer.await;
        }
        let patience = if request.waits() { MOVED_WAITING_PATIENCE } else { MOVED_PATIENCE.max(group.lease()) };
        let moved = async {
            group.replica.led_by_another_than(node).await;
            // This node may have heard it a little later than those who elected another one.
            let silence = group.lease() * 9 / 10;
            if group.replica.has_heard(node, silence) {
                return tokio::time::sleep(patience).await;
            }
            // After a handover that took long it has not led for a while, and yet is there.
            let answered = || Some(self.transport.known_peer(node)?.answered()?.into());
            let _ = tokio::time::timeout(patience, until_silent(answered, silence)).await;
        };
        tokio::select! {
            biased;
            answer = answer => answer,
            () = moved => Ok(Response::Unknown(format!("node {node} fell silent, and another one leads"))),
        }
    }
}

fn in_time<F: Future>(deadline: Instant, answer: F) -> tokio::time::Timeout<F> {
    tokio::time::timeout_at((deadline + ANSWER_PATIENCE).into(), answer)
}

fn reply_to<C: Call>(response: Response) -> Result<C::Reply, Refusal> {
    C::from_response(response).map_err(|other| Refusal::new(Code::Internal, wrong_reply(&other)))
}

/// Ready when the last answer of a node, if it gave any, is so old.
async fn until_silent(answered: impl Fn() -> Option<tokio::time::Instant>, silence: Duration) {
    while let Some(at) = answered().filter(|at| at.elapsed() < silence) {
        tokio::time::sleep_until(at + silence).await;
    }
}

/// The answer to a query, as its type.
pub fn answer_to<Q: Query>(answer: AnyAnswer) -> Result<Q::Answer, Refusal> {
    Q::from_answer(answer).map_err(|_| Refusal::new(Code::Internal, "a read was answered with the wrong kind"))
}

fn unknown(group: GroupId, detail: &str) -> Refusal {
    let of = group_name(group);
    Refusal::retry_after(
        Code::NoLeader,
        format!("{of} did not answer ({detail}); the outcome is unknown: repeat with the same key"),
        100,
    )
}

pub(crate) fn no_group(group: GroupId) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no {}", group_name(group)))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::raft::proposer::unconfirmed;
    use crate::router::calls::CallError;

    #[tokio::test]
    async fn a_node_is_waited_for_while_it_answers_other_calls() {
        let (began, ms) = (tokio::time::Instant::now(), Duration::from_millis);
        assert!(until_silent(|| None, ms(50)).now_or_never().is_some(), "it never answered");
        until_silent(|| Some(began + began.elapsed().min(ms(70))), ms(50)).await;
        assert!(began.elapsed() >= ms(120));
    }

    #[test]
    fn callers_are_not_told_in_openrafts_words_that_a_leader_changed() {
        let error = unconfirmed("has to forward request to: Some(2), Some(Member { .. })");
        let Response::Unknown(detail) = Response::from(CallError::from(error)) else { panic!() };
        let refusal = unknown(3, &detail);
        assert_eq!(refusal.code, Code::NoLeader);
        let told = "partition 2 did not answer (its leader changed meanwhile, or is stopping); the outcome is unknown: \
                    repeat with the same key";
        assert_eq!(refusal.detail, told);
    }
}

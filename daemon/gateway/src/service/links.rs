//! Signed links: one thing that somebody without a key may do with one run.
//!
//! A token says what it allows, and is signed with a secret that meta keeps. So no node remembers links, and any node checks them.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bravo_api::proto;
use bravo_cluster::Repeat;
use bravo_cluster::protocol::queries;
use bravo_common::ids::META_GROUP;
use bravo_model::run::LinkSecret;
use bravo_model::{Code, Command, Envelope, JobId, Name, Refusal, Time, limits, rules};
use serde::{Deserialize, Serialize};

use super::runs;
use crate::app::App;
use crate::auth::Caller;
use crate::call::Call;
use crate::paths;

/// How long a link opens a stream, unless its maker says otherwise.
const STREAM_MS: u64 = 600_000;
/// And at most: it cannot be revoked.
const STREAM_MS_MAX: u64 = 86_400_000;

/// What a token says. Links outlive upgrades, so its fields stay as they are, and [`Grant`] grows at its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Claim {
    partition: u16,
    seq: u64,
    project: Name,
    /// Who made it, as the audit log names them.
    maker: String,
    until: Option<Time>,
    grant: Grant,
}

/// What a link allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Grant {
    /// To follow the run's stream.
    Follow,
    /// To answer the question of one wait.
    Answer {
        /// The signal that does.
        name: String,
        /// The wait's number.
        wait: u32,
    },
}

/// A link that somebody came with, and that holds.
pub(crate) struct Opened {
    /// The call, as that of somebody who sees the run's project and has no role.
    pub(crate) call: Call,
    /// The run.
    pub(crate) id: JobId,
    /// What is allowed.
    pub(crate) grant: Grant,
}

/// A link to the page of an open question.
pub(crate) async fn to_answer(
    app: &Arc<App>,
    call: &Call,
    (id, name): (JobId, String),
    ttl_ms: Option<u64>,
) -> Result<proto::Link, Refusal> {
    let until = ttl_ms.map(|ms| end(app, ms, limits::HORIZON_MS_MAX)).transpose()?;
    let Some(asked) = runs::question(app, call, id, &name, None).await? else {
        return Err(Refusal::new(Code::NotFound, format!("run {id} has no open question {name:?}")));
    };
    let grant = Grant::Answer { name, wait: asked.wait.number };
    let link = make(app, call, paths::LINKED_ANSWER, claim(call, id, asked.project, until, grant)).await?;
    Ok(proto::Link { expires_at_ms: until.into_iter().chain(asked.wait.until).min(), ..link })
}

/// A link to the stream of a run.
pub(crate) async fn to_stream(
    app: &Arc<App>,
    call: &Call,
    id: JobId,
    ttl_ms: Option<u64>,
) -> Result<proto::Link, Refusal> {
    let until = end(app, ttl_ms.unwrap_or(STREAM_MS), STREAM_MS_MAX)?;
    let project = runs::record(app, call, id).await?.project;
    make(app, call, paths::LINKED_STREAM, claim(call, id, project, Some(until), Grant::Follow)).await
}

/// What a token allows, if this cluster signed it and its time is not over.
pub(crate) async fn open(app: &Arc<App>, call: &Call, token: &str) -> Result<Opened, Refusal> {
    let claim = secret(app, call).await?.and_then(|secret| verified(&secret, token)).ok_or_else(not_valid)?;
    if claim.until.is_some_and(|until| until <= app.cluster.now(META_GROUP)) {
        return Err(Refusal::new(Code::PermissionDenied, "this link has expired"));
    }
    let Claim { partition, seq, project, maker, grant, .. } = claim;
    let mut call = call.clone();
    call.caller = Caller::linked(&maker, project);
    Ok(Opened { call, id: JobId { partition, seq }, grant })
}

/// The same for a forged token as for one that allows something else.
pub(crate) fn not_valid() -> Refusal {
    Refusal::new(Code::PermissionDenied, "this link is not valid")
}

fn end(app: &App, ttl_ms: u64, max: u64) -> Result<Time, Refusal> {
    if !(1..=max).contains(&ttl_ms) {
        return Err(Refusal::new(Code::InvalidArgument, format!("ttl_ms: 1 to {max}")));
    }
    Ok(app.cluster.now(META_GROUP).saturating_add(ttl_ms))
}

fn claim(call: &Call, JobId { partition, seq }: JobId, project: Name, until: Option<Time>, grant: Grant) -> Claim {
    Claim { partition, seq, project, maker: call.caller.actor.as_ref().into(), until, grant }
}

async fn make(app: &Arc<App>, call: &Call, path: &str, claim: Claim) -> Result<proto::Link, Refusal> {
    let secret = match secret(app, call).await? {
        Some(secret) => secret,
        None => {
            let envelope = Envelope::plain(Command::SetLinkSecret(LinkSecret(rand::random())));
            app.cluster.propose(META_GROUP, &envelope, Repeat::Safe, call.deadline).await?;
            // Another node's may have come first.
            let kept = app.cluster.read(META_GROUP, queries::LinkSecret, call.deadline).await?;
            kept.ok_or_else(|| Refusal::new(Code::Internal, "the secret of links was set, and is not there"))?
        }
    };
    let base = app.links.base_url.as_deref().unwrap_or_default();
    Ok(proto::Link { url: format!("{base}{path}?token={}", signed(&secret, &claim)), expires_at_ms: claim.until })
}

/// It never changes, so the leader is asked only while this node has none.
async fn secret(app: &Arc<App>, call: &Call) -> Result<Option<LinkSecret>, Refusal> {
    match app.cluster.read_stale(META_GROUP, queries::LinkSecret).await? {
        None if app.cluster.rules() >= rules::RUNS => {
            app.cluster.read(META_GROUP, queries::LinkSecret, call.deadline).await
        }
        here => Ok(here),
    }
}

fn signed(secret: &LinkSecret, claim: &Claim) -> String {
    let mut bytes = postcard::to_vec(claim).unwrap_or_default();
    bytes.extend_from_slice(blake3::keyed_hash(&secret.0, &bytes).as_bytes());
    URL_SAFE_NO_PAD.encode(bytes)
}

fn verified(secret: &LinkSecret, token: &str) -> Option<Claim> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let (claim, signature) = bytes.split_last_chunk::<{ blake3::OUT_LEN }>()?;
    // Hashes are compared in constant time.
    (blake3::keyed_hash(&secret.0, claim) == *signature).then(|| postcard::from_bytes(claim).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_holds_as_it_was_signed_and_with_no_bit_changed() {
        let (secret, grant) = (LinkSecret([1; 32]), Grant::Answer { name: "ok".into(), wait: 3 });
        let project = Name::parse("project", "p").unwrap();
        let claim = Claim { partition: 2, seq: 9, project, maker: "key:k".into(), until: Some(77), grant };
        let token = signed(&secret, &claim);
        assert_eq!(verified(&secret, &token), Some(claim));
        assert_eq!(verified(&LinkSecret([2; 32]), &token), None);
        let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
        assert_eq!(
            bytes[..bytes.len() - 32],
            *b"\x02\x09\x01p\x05key:k\x01\x4d\x01\x02ok\x03",
            "links outlive upgrades"
        );
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(verified(&secret, &URL_SAFE_NO_PAD.encode(changed)), None);
        }
        assert!(["", "!", "AAAA"].iter().all(|token| verified(&secret, token).is_none()));
    }
}

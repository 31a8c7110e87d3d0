//! Queues: configure, look at, switch, delete.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bravo_api::convert::reads::{Freshness, Page};
use bravo_api::proto;
use bravo_cluster::Repeat;
use bravo_cluster::protocol::{Query, QueueCounts, queries};
use bravo_common::ids::{META_GROUP, partition_group};
use bravo_model::command::QueueDefinition;
use bravo_model::{Code, Command, Name, QueueConfig, Refusal, Reply, Time};
use futures_util::future::try_join_all;

use super::reads::{Kind, earlier, or_stale, read as read_group, read_shared};
use super::spread::spread;
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};

/// What can be switched.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Switch {
    /// Stops delivery.
    Pause,
    /// Ends a pause and a drain.
    Resume,
    /// Stops enqueues.
    Drain,
}

/// Creates a queue or replaces its whole configuration; answers when every partition obeys it.
pub(crate) async fn put(
    app: &Arc<App>,
    call: &Call,
    name: Name,
    config: QueueConfig,
    digest: impl FnOnce() -> [u8; 16],
) -> Result<proto::Queue, Refusal> {
    call.names(&name);
    define(app, call, &name, Command::PutQueue { name: name.clone(), config: config.clone() }, digest).await?;
    let queue = read(app, call, &name, Freshness::Linearizable).await?;
    // What was put, also if this repeats a call and another one came since.
    Ok(proto::Queue { config: Some(config.into()), ..queue })
}

/// Switches a queue; answers when every partition obeys.
pub(crate) async fn switch(
    app: &Arc<App>,
    call: &Call,
    name: Name,
    switch: Switch,
) -> Result<proto::QueueSwitches, Refusal> {
    call.names(&name);
    let (paused, draining) = match switch {
        Switch::Pause => (Some(true), None),
        Switch::Resume => (Some(false), Some(false)),
        Switch::Drain => (None, Some(true)),
    };
    let command = Command::SwitchQueue { name: name.clone(), paused, draining };
    let definition = define(app, call, &name, command, || hash(&[name.as_str().as_bytes()])).await?;
    let QueueDefinition { paused, draining, .. } = definition;
    Ok(proto::QueueSwitches { name: name.into(), paused, draining })
}

/// Changes a definition and brings it to every partition.
async fn define(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    command: Command,
    digest: impl FnOnce() -> [u8; 16],
) -> Result<QueueDefinition, Refusal> {
    let digest = if call.key.is_some() { digest() } else { [0; 16] };
    let envelope = call.envelope(call.idempotency("", digest, ""), command);
    match app.cluster.propose(META_GROUP, &envelope, Repeat::Safe, call.deadline).await? {
        Reply::Version(_) => {}
        other => return Err(wrong_reply(&other)),
    }
    let definition = definition(app, call, name, Freshness::Linearizable).await.map_err(Refusal::after_a_write)?;
    let definition = definition.ok_or_else(|| no_queue(name))?;
    app.cluster.define_queue(&definition, call.deadline).await.map_err(Refusal::after_a_write)?;
    spread(app, queries::Definition { name: name.clone() }, |known| {
        known.iter().any(|one| one.version >= definition.version)
    })
    .await;
    Ok(definition)
}

async fn definition(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    freshness: Freshness,
) -> Result<Option<QueueDefinition>, Refusal> {
    let query = queries::Definition { name: name.clone() };
    Ok(read_group(app, call, META_GROUP, query, freshness).await?.into_iter().next())
}

/// One queue with its counts over all partitions.
pub(crate) async fn read(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    freshness: Freshness,
) -> Result<proto::Queue, Refusal> {
    let query = queries::Queue { name: name.clone() };
    let (definition, (counts, _)) =
        tokio::try_join!(definition(app, call, name, freshness), counts(app, call, query, freshness))?;
    let counts = counts.into_values().next();
    if definition.is_none() && counts.is_none() {
        return Err(no_queue(name));
    }
    Ok(message(app, name.clone(), definition.as_ref(), counts.unwrap_or_default()))
}

/// A queue's jobs over all partitions.
#[derive(Clone, Copy, Debug, Default)]
struct Total {
    counts: proto::QueueCounts,
    /// The newest definition that a partition was told.
    version: u64,
}

impl Total {
    fn add(&mut self, part: &QueueCounts) {
        self.version = self.version.max(part.version);
        let counts = &mut self.counts;
        counts.ready += part.ready;
        counts.scheduled += part.scheduled;
        counts.blocked += part.blocked;
        counts.leased += part.leased;
        counts.dead += part.dead;
        counts.arrived_total += part.flow.arrived;
        counts.succeeded_total += part.flow.succeeded;
        let waited = part.oldest_ready_at.map(|at: Time| part.now.saturating_sub(at));
        counts.oldest_ready_ms = counts.oldest_ready_ms.max(waited);
    }

    fn held(&self) -> u64 {
        let proto::QueueCounts { ready, scheduled, blocked, leased, dead, .. } = self.counts;
        ready + scheduled + blocked + leased + dead
    }
}

/// Counts by queue over all partitions, and of when they are.
async fn counts(
    app: &Arc<App>,
    call: &Call,
    query: impl Query<Answer = Vec<QueueCounts>>,
    freshness: Freshness,
) -> Result<(BTreeMap<Name, Total>, Time), Refusal> {
    let reads = (0..app.cluster.partitions()).map(|partition| {
        read_shared(app, call, Kind::AgentMetrics, partition_group(partition), query.clone(), freshness)
    });
    let (mut totals, mut oldest) = (BTreeMap::<Name, Total>::new(), None);
    for answer in try_join_all(reads).await? {
        let (parts, as_of) = answer;
        oldest = earlier(oldest, as_of);
        // Meta alone says which are defined.
        for part in parts.into_iter().filter(QueueCounts::is_used) {
            totals.entry(part.name.clone()).or_default().add(&part);
        }
    }
    Ok((totals, oldest.unwrap_or_default()))
}

fn message(app: &App, name: Name, definition: Option<&QueueDefinition>, total: Total) -> proto::Queue {
    let breaker = app.dispatch.balance.breaker_of(&app.cluster, &name).0.to_owned();
    let config = definition.map_or_else(QueueConfig::default, |definition| definition.config.clone());
    proto::Queue {
        name: name.into(),
        config: Some(config.into()),
        paused: definition.is_some_and(|definition| definition.paused),
        draining: definition.is_some_and(|definition| definition.draining),
        counts: Some(total.counts),
        breaker,
    }
}

/// A page of queues, by name.
pub(crate) async fn list(app: &Arc<App>, call: &Call, page: &Page) -> Result<proto::ListQueuesResponse, Refusal> {
    let after = page.cursor.as_deref().map(last_name).transpose()?;
    let freshness = or_stale(page.freshness);
    let (definitions, of_meta) =
        read_shared(app, call, Kind::AgentMetrics, META_GROUP, queries::Definitions, freshness).await?;
    let (mut totals, of_all) = counts(app, call, queries::Queues, freshness).await?;
    let definitions: BTreeMap<Name, QueueDefinition> =
        definitions.into_iter().map(|definition| (definition.name.clone(), definition)).collect();
    for name in definitions.keys() {
        totals.entry(name.clone()).or_default();
    }
    let behind = totals.into_iter().filter(|(name, _)| after.as_deref().is_none_or(|after| name.as_str() > after));
    let mut queues: Vec<proto::Queue> = behind
        .take(page.limit + 1)
        .map(|(name, total)| message(app, name.clone(), definitions.get(&name), total))
        .collect();
    let more = queues.len() > page.limit;
    queues.truncate(page.limit);
    let next_cursor = match queues.last() {
        Some(last) if more => URL_SAFE_NO_PAD.encode(&last.name),
        _ => String::new(),
    };
    Ok(proto::ListQueuesResponse { queues, next_cursor, as_of_ms: of_meta.min(of_all) })
}

fn last_name(cursor: &str) -> Result<String, Refusal> {
    let text = URL_SAFE_NO_PAD.decode(cursor).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.ok_or_else(|| Refusal::new(Code::InvalidArgument, "cursor: not one of this list"))
}

/// Deletes a queue that is empty: first its partitions forget it, then meta.
pub(crate) async fn delete(app: &Arc<App>, call: &Call, name: &Name) -> Result<(), Refusal> {
    call.names(name);
    let freshness = Freshness::Linearizable;
    let idempotency = call.idempotency("", hash(&[name.as_str().as_bytes()]), "");
    if let Some(key) = idempotency
        && let Some(first) = read_group(app, call, META_GROUP, queries::Kept { key }, freshness).await?
    {
        return if let Reply::Refused(refusal) = first { Err(refusal) } else { Ok(()) };
    }
    let query = queries::Queue { name: name.clone() };
    let (known, (counts, _)) =
        tokio::try_join!(definition(app, call, name, freshness), counts(app, call, query, freshness))?;
    let total = counts.into_values().next();
    if known.is_none() && total.is_none() {
        return Err(no_queue(name));
    }
    let total = total.unwrap_or_default();
    let held = total.held();
    if held > 0 {
        let detail = format!(
            "queue {name} still holds {held} jobs: purge removes those that wait, dead ones once they are redriven, \
             those of workflows once these are retried"
        );
        return Err(Refusal::new(Code::Conflict, detail));
    }
    let Some(known) = known else {
        // No partition may take it for one that was never told of a definition: those are there by their use.
        forget(app, call, name, total.version.max(1)).await?;
        if call.key.is_some() {
            // Meta has nothing to delete, and keeps the answer for when the call is repeated.
            let note = call.envelope(idempotency, Command::Reserve);
            app.cluster.propose(META_GROUP, &note, Repeat::Safe, call.deadline).await?;
        }
        return Ok(());
    };
    let version = known.version;
    let forgotten = forget(app, call, name, version).await;
    if let Err(refusal) = forgotten {
        // Jobs came meanwhile: the queue stays as it was.
        app.cluster.define_queue(&known, call.deadline).await?;
        return Err(refusal);
    }
    let delete = call.envelope(idempotency, Command::DeleteQueue(name.clone()));
    let version = match app.cluster.propose(META_GROUP, &delete, Repeat::Safe, call.deadline).await {
        Ok(Reply::Version(version)) => version,
        Ok(other) => return Err(wrong_reply(&other)),
        // The first try was done and its answer lost.
        Err(refusal) if refusal.code == Code::NotFound => version,
        Err(refusal) => return Err(refusal),
    };
    // Until then a partition could be told of the definition once more. One that took in a job has the queue by
    // its use, and one that cannot be reached is told by meta's leader.
    let _ = forget(app, call, name, version).await;
    Ok(())
}

/// Has every partition forget a queue up to a version of its definition.
async fn forget(app: &Arc<App>, call: &Call, name: &Name, version: u64) -> Result<(), Refusal> {
    app.cluster.propose_to_all(Command::ForgetQueue { name: name.clone(), version }, call.deadline).await
}

fn no_queue(name: &Name) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no queue {name}"))
}

//! Holds what expressions gave to sub-workflows against the schemas of their templates.
//!
//! Nobody can say how long a schema takes to look at a value, so this is no part of applying a command: the leader of a
//! group does it beside the log, and proposes what came of it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_api::template::{Compiled, Template, written};
use bravo_cluster::protocol::queries;
use bravo_cluster::raft::group::Group;
use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::{META_GROUP, group_name, partition_group};
use bravo_common::time::next_beat;
use bravo_model::command::PreparedInput;
use bravo_model::view::{self, Unprepared};
use bravo_model::workflow::TemplateRef;
use bravo_model::{Code, Command, Envelope, Name, Refusal};
use bravo_storage::cache::MemoryCache;
use bytes::Bytes;
use futures_util::StreamExt;
use serde_json::Value;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// How often a leader looks without being told: it may have come to lead since.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Inputs that are read at a time, and looked at at once.
const PAGE: usize = 16;
const AT_ONCE: usize = 4;
/// Inputs at which one template looks at once: a look cannot be stopped, and others have their own.
const LOOKS_MAX: usize = 2;
/// How long a call within the cluster may take.
const ASK_PATIENCE: Duration = Duration::from_secs(5);
/// How long a schema may look at an input.
const LOOK_MAX: Duration = Duration::from_secs(30);
/// How long an input waits for earlier ones of its template, until the next look.
const QUEUED_MAX: Duration = Duration::from_millis(100);
/// Bytes of compiled templates that are kept, and for how long.
const KEPT_BYTES: usize = 4 << 20;
const KEPT: Duration = Duration::from_secs(60);
/// Bytes that a compiled template takes for each byte of its document.
const BYTES_PER_BYTE: usize = 8;
/// Refusals that a task's error names.
const TOLD_MAX: usize = 5;

/// A template, and how many inputs it may still look at.
type Looker = (Arc<Compiled>, Arc<Semaphore>);
/// Templates by name and version; none: that version is not kept any more.
type Templates = MemoryCache<(Name, u32), Option<Looker>>;

/// Starts to work off what waits in the groups that this node leads. Who is given the answer wakes it.
pub(crate) fn start(cluster: &Arc<Cluster>) -> Arc<Notify> {
    let templates = Arc::new(Templates::new("parts", KEPT_BYTES, KEPT, |_, _, _| {}));
    let input_waits = Arc::new(Notify::new());
    for group in cluster.job_groups() {
        cluster.tasks.spawn_essential(
            format!("preparing inputs of sub-workflows in {}", group_name(group.replica.group)),
            run(cluster.clone(), group.clone(), templates.clone(), input_waits.clone()),
        );
    }
    input_waits
}

async fn run(cluster: Arc<Cluster>, group: Group, templates: Arc<Templates>, input_waits: Arc<Notify>) {
    loop {
        // From before the look on, so that nothing is missed.
        let told = input_waits.notified();
        tokio::pin!(told);
        told.as_mut().enable();
        let mut after = None;
        while group.replica.is_leader() {
            let page = view::unprepared(&*group.replica.state.read(), after, PAGE);
            let Some(last) = page.last() else { break };
            after = Some(last.at);
            let prepare = |one| prepare(&cluster, &templates, group.replica.partition, one);
            futures_util::stream::iter(page).for_each_concurrent(AT_ONCE, prepare).await;
        }
        let _ = tokio::time::timeout_at(next_beat(LOOK_EVERY), told).await;
    }
}

/// What cannot be done now waits for the next look.
async fn prepare(cluster: &Arc<Cluster>, templates: &Templates, partition: u16, one: Unprepared) {
    let Unprepared { at, template, input: given } = one;
    let load = || load(cluster.clone(), template.clone());
    let done = async {
        let (of, name) = (PreparedInput::hash(&given), template.name.clone());
        let input = match templates.get_or_load(&(template.name.clone(), template.version), load).await? {
            Some((template, looks)) => {
                let turn = tokio::time::timeout(QUEUED_MAX, looks.acquire_owned()).await;
                let turn = turn.ok().and_then(Result::ok);
                let turn = turn.ok_or_else(|| Refusal::new(Code::Shed, "its template is busy"))?;
                look(name, template, given, turn).await
            }
            None => Ok(None),
        };
        let envelope = Envelope::plain(Command::Prepared(Box::new(PreparedInput { at, of, input })));
        let deadline = Instant::now() + ASK_PATIENCE;
        cluster.propose(partition_group(partition), &envelope, Repeat::Safe, deadline).await
    };
    if let Err(refusal) = done.await {
        tracing::debug!(partition, ?at, detail = refusal.detail, "the input of a sub-workflow waits for its template");
    }
}

async fn load(cluster: Arc<Cluster>, of: TemplateRef) -> Result<(Option<Looker>, usize), Refusal> {
    let query = queries::Template { name: of.name, version: Some(of.version) };
    let Some(found) = cluster.read(META_GROUP, query, Instant::now() + ASK_PATIENCE).await? else {
        return Ok((None, 0));
    };
    let bytes = found.of.document.len() * BYTES_PER_BYTE;
    let compiled = tokio::task::spawn_blocking(move || Compiled::new(Template::stored(&found.of.document)?));
    let compiled = compiled.await.map_err(|error| Refusal::new(Code::Internal, error.to_string()))?;
    let compiled = Arc::new(compiled.map_err(|rejection| rejection.refusal)?);
    Ok((Some((compiled, Arc::new(Semaphore::new(LOOKS_MAX)))), bytes))
}

/// What the schema refuses; or the input with its defaults, if it lacked any. The turn ends with the look, however long that is.
async fn look(
    name: Name,
    template: Arc<Compiled>,
    given: Bytes,
    turn: OwnedSemaphorePermit,
) -> Result<Option<Bytes>, String> {
    let look = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let value: Value = serde_json::from_slice(&given).map_err(|error| format!("input: {error}"))?;
        let (filled, wrong) = template.prepare("input", Some(value.clone()).filter(|value| !value.is_null()));
        let told: Vec<String> =
            wrong.iter().take(TOLD_MAX).map(|wrong| format!("{}: {}", wrong.path, wrong.detail)).collect();
        if !told.is_empty() {
            Err(format!("{} (template {name})", told.join("; ")))
        } else {
            Ok((value != filled).then(|| written(&filled, &[&given])))
        }
    });
    let in_time = tokio::time::timeout(LOOK_MAX, look).await;
    let in_time = in_time.map_err(|_| format!("input: the template's schema looked at it for over {LOOK_MAX:?}"))?;
    in_time.map_err(|error| format!("input: the template's schema failed: {error}"))?
}

//! Brings what the meta group defines to every partition: queues, lifecycle rules and webhooks.
//!
//! Whoever changes a definition tells all partitions itself. This covers those that could not be reached then: the leader of
//! meta compares, kind by kind, what a partition knows with what meta has, and proposes there what differs and what is gone.
//!
//! A partition can be ahead of meta after a restore or a recovery. It goes back to what meta has, which is what callers read.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_common::ids::{META_GROUP, partition_group};
use bravo_model::command::QueueDefinition;
use bravo_model::lifecycle::Lifecycle;
use bravo_model::webhook::Subscription;
use bravo_model::{Code, Command, Envelope, Name, Refusal, limits, row};
use futures_util::future::try_join_all;

use crate::homes;
use crate::protocol::{QueueCounts, queries};
use crate::router::{Cluster, Repeat};

/// Pause between two comparisons.
const PAUSE: Duration = Duration::from_millis(500);
/// Definitions are compared again after this long even if nothing is known to have changed.
const COMPARE_EVERY: Duration = Duration::from_secs(5);
/// Pause after what could not be done.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a partition may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// What is defined in meta and known to partitions.
#[derive(Clone, Copy)]
enum Kind {
    Queues,
    Lifecycles,
    Webhooks,
}

/// The last definition of each queue that this leader brought to one partition.
type Told = HashMap<Name, QueueDefinition>;

/// While this node leads meta: brings every partition to what meta has.
pub(crate) async fn run(cluster: Arc<Cluster>) {
    let Some(meta) = cluster.group(META_GROUP).cloned() else { return };
    let mut told: HashMap<u16, Told> = HashMap::new();
    loop {
        tokio::select! {
            () = meta.replica.definitions_changed.notified() => {}
            () = tokio::time::sleep(COMPARE_EVERY) => {}
        }
        if !meta.replica.is_leader() || cluster.is_restoring() {
            told.clear();
            continue;
        }
        for partition in 0..cluster.partitions() {
            // A failure with one kind must not hold up the others.
            let mut failed = None;
            for kind in [Kind::Queues, Kind::Lifecycles, Kind::Webhooks] {
                failed =
                    reconcile(&cluster, partition, kind, told.entry(partition).or_default()).await.err().or(failed);
            }
            if let Some(error) = failed {
                tracing::debug!(partition, %error, "definitions not pushed; trying again");
                if error.code != Code::RateLimited {
                    meta.replica.definitions_changed.notify_one();
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn reconcile(cluster: &Cluster, partition: u16, kind: Kind, told: &mut Told) -> Result<(), Refusal> {
    let (group, deadline) = (partition_group(partition), Instant::now() + PATIENCE);
    // Read the partition first. Otherwise a definition that is made between the two reads would look deleted.
    let commands = match kind {
        Kind::Queues => {
            let known = cluster.read(group, queries::Queues, deadline).await?;
            let wanted = cluster.read(META_GROUP, queries::Definitions, deadline).await?;
            let names: HashSet<&Name> = wanted.iter().map(|one| &one.name).collect();
            told.retain(|name, _| names.contains(name));
            queue_commands(known, wanted, told, |name| homes::queue_home(name, cluster.partitions()) == partition)
        }
        Kind::Lifecycles => {
            let known = cluster.read(group, queries::Lifecycles, deadline).await?;
            lifecycle_commands(known, cluster.read(META_GROUP, queries::Lifecycles, deadline).await?)
        }
        Kind::Webhooks => {
            let known = cluster.read(group, queries::Subscriptions, deadline).await?;
            webhook_commands(known, cluster.read(META_GROUP, queries::AllWebhooks, deadline).await?)
        }
    };
    for command in commands {
        let envelope = Envelope::plain(command);
        cluster.propose(group, &envelope, Repeat::Safe, deadline).await?;
        if let Command::SetQueue(definition) = envelope.command {
            told.insert(definition.name.clone(), definition);
        }
    }
    Ok(())
}

/// Something that is defined in meta, or what a partition knows of it.
trait Versioned {
    type Key: Eq + Hash;
    fn key(&self) -> Self::Key;
    fn version(&self) -> u64;
}

impl Versioned for Lifecycle {
    type Key = Name;
    fn key(&self) -> Name {
        self.project.clone()
    }
    fn version(&self) -> u64 {
        self.version
    }
}

impl Versioned for Subscription {
    type Key = (Name, Name);
    fn key(&self) -> (Name, Name) {
        (self.project.clone(), self.name.clone())
    }
    fn version(&self) -> u64 {
        self.version
    }
}

/// What the partition is to forget, and what it is to be told after that.
fn compare<V: Versioned>(mut known: Vec<V>, mut wanted: Vec<V>) -> (Vec<V>, Vec<V>) {
    let versions = |all: &[V]| all.iter().map(|one| (one.key(), one.version())).collect::<HashMap<_, _>>();
    let (there, in_meta) = (versions(&known), versions(&wanted));
    known.retain(|one| in_meta.get(&one.key()).is_none_or(|version| *version < one.version()));
    wanted.retain(|one| there.get(&one.key()) != Some(&one.version()));
    (known, wanted)
}

/// What a partition is to be told of a queue, if anything.
fn correction(there: Option<QueueCounts>, wanted: QueueDefinition, told: &Told) -> Option<QueueDefinition> {
    let Some(QueueCounts { version, is_defined, name, .. }) = there else { return Some(wanted) };
    let home = wanted.home;
    let defaults = || QueueDefinition { version, home, ..row::undefined(name) };
    match version.cmp(&wanted.version) {
        Ordering::Less => Some(wanted),
        // A deletion that broke off leaves the defaults under the same version.
        Ordering::Equal => (!is_defined && wanted != defaults()).then_some(wanted),
        // It takes no older version and forgets no queue with jobs, so it stays ahead, and each leader tells it once.
        Ordering::Greater => Some(QueueDefinition { version, ..wanted }).filter(|one| told.get(&one.name) != Some(one)),
    }
}

fn queue_commands(
    known: Vec<QueueCounts>,
    wanted: Vec<QueueDefinition>,
    told: &Told,
    is_home: impl Fn(&Name) -> bool,
) -> Vec<Command> {
    // Names that are known only because they were used are dropped when there are too many.
    let is_crowded = known.len() as u64 > limits::QUEUES_MAX / 2;
    let mut gone: BTreeMap<Name, QueueCounts> = known.into_iter().map(|there| (there.name.clone(), there)).collect();
    let correct = |one: QueueDefinition| {
        correction(gone.remove(&one.name), QueueDefinition { home: is_home(&one.name), ..one }, told)
    };
    let corrections: Vec<Command> = wanted.into_iter().filter_map(correct).map(Command::SetQueue).collect();
    let forget = |there: QueueCounts| {
        let QueueCounts { version, .. } = there;
        if version == 0 && !(is_crowded && there.is_empty()) {
            None
        } else if there.is_empty() {
            Some(Command::ForgetQueue { name: there.name, version })
        } else {
            // The queue was never defined: it exists because it was used, and has the default configuration.
            let undefined = || Command::SetQueue(QueueDefinition { version, ..row::undefined(there.name.clone()) });
            there.is_defined.then(undefined)
        }
    };
    // Deletions first, since they make room for the rest.
    gone.into_values().filter_map(forget).chain(corrections).collect()
}

fn lifecycle_commands(known: Vec<Lifecycle>, wanted: Vec<Lifecycle>) -> Vec<Command> {
    let (gone, missing) = compare(known, wanted);
    let without_rules = gone.into_iter().map(|there| Lifecycle { rules: Vec::new(), ..there });
    without_rules.chain(missing).map(Command::SetLifecycle).collect()
}

fn webhook_commands(known: Vec<Subscription>, wanted: Vec<Subscription>) -> Vec<Command> {
    let (gone, missing) = compare(known, wanted);
    let forget = |there: Subscription| Command::ForgetWebhook {
        project: there.project,
        name: there.name,
        version: there.version,
    };
    gone.into_iter().map(forget).chain(missing.into_iter().map(Box::new).map(Command::SetWebhook)).collect()
}

impl Cluster {
    /// Makes a definition known to one partition.
    pub async fn define_queue_at(
        &self,
        partition: u16,
        definition: &QueueDefinition,
        deadline: Instant,
    ) -> Result<(), Refusal> {
        let home = homes::queue_home(&definition.name, self.partitions()) == partition;
        let envelope = Envelope::plain(Command::SetQueue(QueueDefinition { home, ..definition.clone() }));
        self.propose(partition_group(partition), &envelope, Repeat::Safe, deadline).await.map(drop)
    }

    /// Makes a definition known to all partitions.
    pub async fn define_queue(&self, definition: &QueueDefinition, deadline: Instant) -> Result<(), Refusal> {
        let partitions = 0..self.partitions();
        try_join_all(partitions.map(|partition| self.define_queue_at(partition, definition, deadline))).await.map(drop)
    }

    /// Proposes the same to all partitions, which may be repeated.
    pub async fn propose_to_all(&self, command: Command, deadline: Instant) -> Result<(), Refusal> {
        let envelope = Envelope::plain(command);
        let groups = (0..self.partitions()).map(partition_group);
        try_join_all(groups.map(|group| self.propose(group, &envelope, Repeat::Safe, deadline))).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lifecycle(project: &str, version: u64) -> Lifecycle {
        Lifecycle { project: Name::parse("project", project).unwrap(), version, rules: Vec::new() }
    }

    #[test]
    fn a_partition_is_told_what_differs_or_is_gone_and_nothing_else() {
        let known = vec![lifecycle("same", 1), lifecycle("older", 1), lifecycle("gone", 7), lifecycle("ahead", 9)];
        let wanted = vec![lifecycle("same", 1), lifecycle("older", 2), lifecycle("new", 1), lifecycle("ahead", 3)];
        let (gone, missing) = compare(known, wanted);
        assert_eq!(missing, [lifecycle("older", 2), lifecycle("new", 1), lifecycle("ahead", 3)]);
        assert_eq!(gone, [lifecycle("gone", 7), lifecycle("ahead", 9)]);
    }
}

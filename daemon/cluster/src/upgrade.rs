//! How a cluster comes to go by newer rules, once all of its nodes run a version that knows them.
//!
//! ```text
//!  nodes are replaced one by one ──► all know the new rules ── an operator agrees ──► folders take them ──► groups are raised
//!                       going back is possible until here ─────────┘
//! ```
//!
//! Each node's folder says up to which rules its log may go (see [`identity`](bravo_storage::identity)). To agree is to
//! lift all folders: from then on no earlier version opens one, so that none can meet what it does not know. A new folder
//! is made so; a cluster of new nodes thus goes by the newest rules at once. Whoever leads the meta group sees to the rest.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use bravo_common::ids::{META_GROUP, NodeId};
use bravo_model::rules::{self, Rules};
use bravo_model::{Code, Command, Envelope, Refusal};
use bravo_storage::identity::{Identity, IdentityError};
use futures_util::future::{BoxFuture, join_all};

use crate::protocol::{Build, GetBuild, LiftFolder, version};
use crate::router::{CallError, Cluster, Repeat};
use crate::transport::{Transport, TransportError};

/// How often the groups are compared with what all folders may hold.
const LOOK: Duration = Duration::from_secs(1);
/// How long a node may take to say what it knows.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long a group may take to be raised.
const RAISED_WITHIN: Duration = Duration::from_secs(10);

/// How far the cluster's rules are, and what this node's folder may hold.
pub struct Upgrade {
    cluster: Arc<Cluster>,
    folder: Arc<Folder>,
    began: Instant,
}

/// What this node's folder may hold.
struct Folder {
    path: PathBuf,
    identity: Identity,
    rules: AtomicU32,
}

impl Folder {
    /// The folder at `path`, which is or will be of this identity.
    fn new(path: PathBuf, identity: Identity) -> Result<Self, IdentityError> {
        let rules = AtomicU32::new(Identity::rules(&path)?);
        Ok(Self { path, identity, rules })
    }

    /// What this program knows, and what the folder may hold.
    fn build(&self) -> Build {
        let folder = self.rules.load(Ordering::Acquire);
        Build { version: env!("CARGO_PKG_VERSION").to_owned(), rules: rules::NEWEST, folder }
    }

    /// Lets the folder hold a log that goes up to these rules.
    async fn lift(self: Arc<Self>, to: u32) -> Result<(), Refusal> {
        let refuse = |detail: String| Refusal::new(Code::Conflict, detail);
        if to > rules::NEWEST {
            return Err(refuse(format!("this node's version knows rules up to {}, not {to}", rules::NEWEST)));
        }
        if to <= self.rules.load(Ordering::Acquire) {
            return Ok(());
        }
        let folder = self.clone();
        let lifted = tokio::task::spawn_blocking(move || folder.identity.lift(&folder.path)).await;
        lifted.map_err(|error| refuse(error.to_string()))?.map_err(|error| refuse(error.to_string()))?;
        self.rules.store(rules::NEWEST, Ordering::Release);
        Ok(())
    }
}

/// How far the cluster is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The rules that all groups go by.
    pub rules: u32,
    /// The newest rules that this node knows.
    pub newest: u32,
    /// What each member knows; none: it does not answer.
    pub nodes: Vec<(NodeId, Option<Build>)>,
}

impl Standing {
    /// What keeps the cluster from the newest rules, a sentence for each node.
    pub fn waits_for(&self) -> Vec<String> {
        let missing = |(node, build): &(NodeId, Option<Build>)| match build {
            None => Some(format!("node {node} does not answer")),
            Some(build) if build.rules < self.newest => Some(format!("node {node} runs version {}", build.version)),
            Some(_) => None,
        };
        self.nodes.iter().filter_map(missing).collect()
    }

    /// The lowest of what all nodes have; none if one does not answer.
    fn least(&self, of: impl Fn(&Build) -> u32) -> Option<u32> {
        let all: Option<Vec<u32>> = self.nodes.iter().map(|(_, build)| build.as_ref().map(&of)).collect();
        all?.into_iter().min()
    }
}

impl Upgrade {
    /// Of a node whose folder at `path` is or will be of this identity.
    pub(crate) fn new(cluster: &Arc<Cluster>, path: PathBuf, identity: Identity) -> Result<Arc<Self>, IdentityError> {
        let folder = Arc::new(Folder::new(path, identity)?);
        let this = Arc::new(Self { cluster: cluster.clone(), folder, began: Instant::now() });
        cluster.answer(&this, async |this: Arc<Self>, _, GetBuild| Ok(this.build()));
        cluster.answer(&this, async |this: Arc<Self>, _, LiftFolder { rules }| {
            Ok(this.folder.clone().lift(rules).await?)
        });
        Ok(this)
    }

    /// What this node's program knows, and what its folder may hold.
    pub fn build(&self) -> Build {
        self.folder.build()
    }

    /// Waits while the cluster may be so new that it has yet to go by the rules of its folders; for half the time up to a
    /// deadline at most.
    pub async fn until_settled(&self, deadline: Instant) {
        let now = Instant::now();
        let until = (self.began + RAISED_WITHIN).min(now + deadline.saturating_duration_since(now) / 2);
        while Instant::now() < until && self.cluster.rules() < self.folder.rules.load(Ordering::Acquire) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// How far the cluster is on its way to the newest rules.
    pub fn standing(&self) -> BoxFuture<'_, Standing> {
        Box::pin(async move {
            let asks = self.cluster.members().into_keys().map(|node| async move {
                let build = match tokio::time::timeout(PATIENCE, self.cluster.call(node, GetBuild)).await {
                    Ok(Ok(build)) => Some(build),
                    Ok(Err(CallError::Transport(TransportError::Unsupported(_)))) => Some(first_build()),
                    _ => None,
                };
                (node, build)
            });
            Standing { rules: self.cluster.rules(), newest: rules::NEWEST, nodes: join_all(asks).await }
        })
    }

    /// Has the cluster go by the newest rules from now on. No node can go back to an earlier version afterwards.
    pub async fn upgrade(&self) -> Result<Standing, Refusal> {
        let standing = self.standing().await;
        let waits_for = standing.waits_for();
        if !waits_for.is_empty() {
            let detail = format!("nothing was changed: {}; all nodes must run this version", waits_for.join(", "));
            return Err(Refusal::new(Code::Conflict, detail));
        }
        self.lift(&standing).await?;
        self.raise(standing.newest).await?;
        // This node's own replicas apply it a moment later.
        let until = Instant::now() + RAISED_WITHIN;
        while self.cluster.rules() < standing.newest && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(self.standing().await)
    }

    async fn lift(&self, standing: &Standing) -> Result<(), Refusal> {
        for (node, _) in &standing.nodes {
            self.cluster.call(*node, LiftFolder { rules: standing.newest }).await.map_err(|error| match error {
                CallError::Refused(refusal) => refusal,
                error => {
                    let detail = format!("node {node} was not prepared ({error}): ask again");
                    Refusal::retry_after(Code::NoLeader, detail, 1_000)
                }
            })?;
        }
        Ok(())
    }

    /// Raises all groups, meta last: partitions must know the new rules before meta sends them definitions that use
    /// these.
    async fn raise(&self, to: u32) -> Result<(), Refusal> {
        for group in self.cluster.groups().iter().rev() {
            let (id, deadline) = (group.replica.group, Instant::now() + RAISED_WITHIN);
            self.cluster
                .propose(id, &Envelope::plain(Command::Raise(Rules::of_number(to))), Repeat::Safe, deadline)
                .await?;
        }
        Ok(())
    }
}

/// What nodes know that cannot be asked.
fn first_build() -> Build {
    Build { version: "0.1.0".to_owned(), rules: rules::OLDEST, folder: rules::OLDEST }
}

/// Raises the rules as far as all folders may hold them, while this node leads the meta group; `is_automatic`: nobody need
/// agree to it.
pub(crate) async fn run(upgrade: Arc<Upgrade>, transport: Arc<Transport>, is_automatic: bool) {
    let cluster = &upgrade.cluster;
    loop {
        let newest = cluster.groups().iter().map(|group| group.replica.rules()).max();
        transport.needs(version::of_rules(newest.unwrap_or(rules::OLDEST)));
        if cluster.leads(META_GROUP) && cluster.rules() < rules::NEWEST {
            let standing = upgrade.standing().await;
            if is_automatic && standing.waits_for().is_empty() && upgrade.lift(&standing).await.is_err() {
                tracing::debug!("not all nodes are prepared for new rules yet");
            }
            let standing = if is_automatic { upgrade.standing().await } else { standing };
            if let Some(to) = standing.least(|build| build.folder).filter(|to| *to > standing.rules) {
                match upgrade.raise(to).await {
                    Ok(()) => tracing::info!(rules = to, "the cluster goes by new rules"),
                    Err(refusal) => tracing::debug!(%refusal, "the rules are not raised yet"),
                }
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(rules: u32, folder: u32) -> Option<Build> {
        Some(Build { version: "1.2.3".to_owned(), rules, folder })
    }

    #[test]
    fn whoever_is_away_or_runs_an_earlier_version_is_named_and_holds_all_back() {
        let mut standing = Standing { rules: 1, newest: 2, nodes: vec![(1, build(2, 2)), (2, build(2, 1))] };
        assert_eq!(standing.waits_for(), Vec::<String>::new());
        assert_eq!(standing.least(|build| build.folder), Some(1), "nobody has agreed yet");
        standing.nodes.extend([(3, Some(first_build())), (4, None)]);
        assert_eq!(standing.waits_for(), ["node 3 runs version 0.1.0", "node 4 does not answer"]);
        assert_eq!(standing.least(|build| build.folder), None);
    }

    #[tokio::test]
    async fn a_folder_is_lifted_once_and_never_beyond_what_the_program_knows() {
        let dir = tempfile::tempdir().unwrap();
        let text = include_str!("../../../storage/tests/identity-10.json");
        std::fs::write(dir.path().join("identity"), text).unwrap();
        let identity = Identity::load(dir.path()).unwrap().unwrap();
        let folder = Arc::new(Folder::new(dir.path().to_owned(), identity).unwrap());
        assert_eq!(folder.build().folder, rules::OLDEST);
        assert_eq!(folder.clone().lift(rules::NEWEST + 1).await.unwrap_err().code, Code::Conflict);
        folder.clone().lift(rules::OLDEST).await.unwrap();
        assert_eq!(Identity::rules(dir.path()).unwrap(), rules::OLDEST, "nothing was asked of it");
        folder.clone().lift(rules::NEWEST).await.unwrap();
        assert_eq!((folder.build().folder, Identity::rules(dir.path()).unwrap()), (rules::NEWEST, rules::NEWEST));
    }
}

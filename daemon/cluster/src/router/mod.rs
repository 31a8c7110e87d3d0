//! The whole cluster as one node sees it: its members, its replicas of the groups, and the way to each leader.
//!
//! The ways to leaders and peers are boxed. Otherwise each handler's future would hold all of the transport's, and the compiler
//! would check that once for each handler and generate it once for each crate.

pub mod calls;
mod groups;
mod leaders;
mod relay;
mod written;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use bravo_common::ids::{GroupId, META_GROUP, NodeId};
use bravo_common::tasks::Tasks;
use bravo_model::{Name, rules, view};
use parking_lot::Mutex;

pub use calls::CallError;
use calls::Handlers;
pub use leaders::Repeat;
pub use leaders::answer_to;
use written::Written;

use crate::members::{Member, Members};
use crate::raft::group::Group;
use crate::transport::Transport;

/// Messages that a leader sent before it knew of a removal have arrived after this time.
const UNDER_WAY: Duration = Duration::from_secs(1);

/// One node's handle of the cluster.
pub struct Cluster {
    /// This node.
    pub node: NodeId,
    /// The cluster's name.
    pub name: String,
    groups: Vec<Group>,
    transport: Arc<Transport>,
    pub(crate) members: Members,
    handlers: Handlers,
    pub(crate) written: Written,
    /// The node's background tasks.
    pub tasks: Tasks,
    /// Groups whose leadership somebody moved here on purpose, and when.
    moved_here: Mutex<BTreeMap<GroupId, Instant>>,
    /// This node is about to stop.
    is_leaving: AtomicBool,
}

impl Cluster {
    /// A handle over running groups; group `g` is at index `g`.
    pub fn new(
        node: NodeId,
        name: String,
        groups: Vec<Group>,
        transport: Arc<Transport>,
        members: BTreeMap<NodeId, Member>,
        tasks: Tasks,
    ) -> Arc<Self> {
        let cluster = Arc::new(Self {
            node,
            name,
            written: Written::new(groups.len()),
            groups,
            transport,
            members: Members::new(members),
            handlers: Handlers::default(),
            tasks,
            moved_here: Mutex::default(),
            is_leaving: AtomicBool::new(false),
        });
        cluster.answer_for_groups();
        cluster.answer_for_members();
        cluster
    }

    /// Number of job partitions.
    pub fn partitions(&self) -> u16 {
        (self.groups.len() - 1) as u16
    }

    /// A group's replica on this node.
    pub fn group(&self, group: GroupId) -> Option<&Group> {
        self.groups.get(group as usize)
    }

    /// Every group's replica on this node.
    pub fn groups(&self) -> &[Group] {
        &self.groups
    }

    /// The replicas of the job partitions on this node.
    pub fn job_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(|group| group.replica.group != META_GROUP)
    }

    /// The members as this node knows them.
    pub fn members(&self) -> BTreeMap<NodeId, Member> {
        self.members.all()
    }

    /// The members but this node.
    pub fn other_members(&self) -> impl Iterator<Item = NodeId> {
        let own = self.node;
        self.members().into_keys().filter(move |node| *node != own)
    }

    /// How many they are.
    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Takes over the members that the meta group has now.
    pub(crate) fn set_members(&self, members: BTreeMap<NodeId, Member>, is_current: bool) {
        for (node, member) in &members {
            if let Some(peer) = self.transport.known_peer(*node) {
                peer.readdress(&member.peer);
            }
        }
        self.members.set(members, is_current);
    }

    /// Whether this node was removed: a member said so, and no leader was heard since, but for what was under way.
    pub fn is_excluded(&self) -> bool {
        self.transport.excluded().is_some_and(|at| {
            at.elapsed() <= Duration::from_millis(self.silent_ms(META_GROUP)).saturating_add(UNDER_WAY)
        })
    }

    /// Whether this node has noted the number that tells its cluster from others of the same name.
    pub fn has_number(&self) -> bool {
        self.transport.knows_its_cluster()
    }

    /// Whether the node is a member. Without current knowledge of the members every valid certificate is accepted.
    pub fn knows(&self, node: NodeId) -> bool {
        self.members.knows(node)
    }

    /// The rules that all groups go by, as this node's replicas have them.
    pub fn rules(&self) -> u32 {
        self.groups.iter().map(|group| group.replica.rules()).min().unwrap_or(rules::OLDEST)
    }

    /// Whether this cluster is being filled from a backup, as far as this node knows.
    pub fn is_restoring(&self) -> bool {
        self.group(META_GROUP).is_some_and(|meta| view::is_restoring(&*meta.replica.state.read()))
    }

    /// Whether nothing is delivered or becomes due, as far as this node knows.
    pub fn is_paused(&self) -> bool {
        self.groups.iter().any(|group| view::is_paused(&*group.replica.state.read()))
    }

    /// Whether leases of a queue have limits, as this node's replica has it.
    pub fn is_limited(&self, queue: &Name) -> bool {
        let defined = |meta: &Group| view::definition(&*meta.replica.state.read(), queue);
        let config = self.group(META_GROUP).and_then(defined).map(|definition| definition.config);
        config.is_some_and(|config| config.max_in_flight.is_some() || config.rate_limit.is_some())
    }

    /// The type of agent that works a queue, as this node's replica has it.
    pub fn agent_type(&self, queue: &Name) -> Name {
        let named = |meta: &Group| view::definition(&*meta.replica.state.read(), queue)?.config.agent_type;
        self.group(META_GROUP).and_then(named).unwrap_or_else(|| queue.clone())
    }
}

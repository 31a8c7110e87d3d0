//! Links between nodes of one process that can be cut. Datagrams go by way of sockets of the test, so that no root is needed.

use std::collections::{HashMap, HashSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bravo_common::config::Config;
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

/// More than a datagram has.
const DATAGRAM_BYTES: usize = 64 << 10;

/// Nodes go by their places.
#[derive(Default)]
struct Faults {
    /// Pairs whose link is cut.
    cut: HashSet<(usize, usize)>,
    /// How many more bytes get to a node.
    rations: HashMap<usize, usize>,
}

type Shared = Arc<Mutex<Faults>>;

impl Faults {
    /// Whether a datagram arrives.
    fn carry(&mut self, from: usize, to: usize, bytes: usize) -> bool {
        if self.cut.contains(&(from, to)) || self.is_spent(from) || self.is_spent(to) {
            return false;
        }
        self.rations.entry(to).and_modify(|left| *left = left.saturating_sub(bytes));
        true
    }

    fn is_spent(&self, node: usize) -> bool {
        self.rations.get(&node) == Some(&0)
    }
}

/// The links between some nodes, all of which are whole at first.
pub struct UdpLinks {
    faults: Shared,
    _carriers: JoinSet<()>,
}

impl UdpLinks {
    /// Has founders of a cluster, none of which has started yet, find each other at sockets of the test.
    pub async fn between(configs: &mut [Config]) -> anyhow::Result<Self> {
        let (faults, mut carriers) = (Shared::default(), JoinSet::new());
        let nodes: Arc<[SocketAddr]> = configs.iter().map(|config| config.listen.peer).collect();
        for (to, node) in nodes.iter().enumerate() {
            let entrance = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?);
            let address = entrance.local_addr()?.to_string();
            configs.iter_mut().for_each(|config| config.cluster.initial[to].peer.clone_from(&address));
            // The node tells those who talk to it by the sockets that their datagrams come from.
            let mut exits = Vec::new();
            for (from, caller) in nodes.iter().copied().enumerate() {
                let exit = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?);
                exit.connect(*node).await?;
                exits.push(exit.clone());
                carriers.spawn(answers(exit, entrance.clone(), caller, (faults.clone(), from, to)));
            }
            carriers.spawn(calls(entrance, exits, nodes.clone(), (faults.clone(), to)));
        }
        Ok(Self { faults, _carriers: carriers })
    }

    /// Neither hears the other any more.
    pub fn cut(&self, one: usize, other: usize) {
        self.faults.lock().cut.extend([(one, other), (other, one)]);
    }

    /// From now on so many bytes get to the node. Then all of its links are cut.
    pub fn ration(&self, node: usize, bytes: usize) {
        self.faults.lock().rations.insert(node, bytes);
    }

    /// Whether the node has had its ration.
    pub fn is_spent(&self, node: usize) -> bool {
        self.faults.lock().is_spent(node)
    }

    /// All hear each other again.
    pub fn mend(&self) {
        *self.faults.lock() = Faults::default();
    }
}

/// Carries what nodes send to the one at `to`. A datagram that cannot be delivered is lost, as on any link.
async fn calls(
    entrance: Arc<UdpSocket>,
    exits: Vec<Arc<UdpSocket>>,
    nodes: Arc<[SocketAddr]>,
    (faults, to): (Shared, usize),
) {
    let mut datagram = vec![0; DATAGRAM_BYTES];
    loop {
        let Ok((bytes, sender)) = entrance.recv_from(&mut datagram).await else { continue };
        let Some(from) = nodes.iter().position(|node| *node == sender) else { continue };
        if faults.lock().carry(from, to, bytes) {
            let _ = exits[from].send(&datagram[..bytes]).await;
        }
    }
}

/// Carries what the node at `to` answers to the one at `from`.
async fn answers(
    exit: Arc<UdpSocket>,
    entrance: Arc<UdpSocket>,
    caller: SocketAddr,
    (faults, from, to): (Shared, usize, usize),
) {
    let mut datagram = vec![0; DATAGRAM_BYTES];
    loop {
        let Ok(bytes) = exit.recv(&mut datagram).await else { continue };
        if faults.lock().carry(to, from, bytes) {
            let _ = entrance.send_to(&datagram[..bytes], caller).await;
        }
    }
}

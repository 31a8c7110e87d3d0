//! Links between nodes of one process that can be cut. Datagrams go by way of sockets of the test, so that no root is needed.

use std::collections::HashSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bravo_common::config::Config;
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

/// More than a datagram has.
const DATAGRAM_BYTES: usize = 64 << 10;

/// Pairs of nodes, by their places, whose link is cut.
type Cut = Arc<Mutex<HashSet<(usize, usize)>>>;

/// The links between some nodes, all of which are whole at first.
pub struct UdpLinks {
    cut: Cut,
    _carriers: JoinSet<()>,
}

impl UdpLinks {
    /// Has founders of a cluster, none of which has started yet, find each other at sockets of the test.
    pub async fn between(configs: &mut [Config]) -> anyhow::Result<Self> {
        let (cut, mut carriers) = (Cut::default(), JoinSet::new());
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
                carriers.spawn(answers(exit, entrance.clone(), caller, (cut.clone(), from, to)));
            }
            carriers.spawn(calls(entrance, exits, nodes.clone(), (cut.clone(), to)));
        }
        Ok(Self { cut, _carriers: carriers })
    }

    /// Neither hears the other any more.
    pub fn cut(&self, one: usize, other: usize) {
        self.cut.lock().extend([(one, other), (other, one)]);
    }

    /// All hear each other again.
    pub fn mend(&self) {
        self.cut.lock().clear();
    }
}

/// Carries what nodes send to the one at `to`. A datagram that cannot be delivered is lost, as on any link.
async fn calls(
    entrance: Arc<UdpSocket>,
    exits: Vec<Arc<UdpSocket>>,
    nodes: Arc<[SocketAddr]>,
    (cut, to): (Cut, usize),
) {
    let mut datagram = vec![0; DATAGRAM_BYTES];
    loop {
        let Ok((bytes, sender)) = entrance.recv_from(&mut datagram).await else { continue };
        let Some(from) = nodes.iter().position(|node| *node == sender) else { continue };
        if !cut.lock().contains(&(from, to)) {
            let _ = exits[from].send(&datagram[..bytes]).await;
        }
    }
}

/// Carries what the node at `to` answers to the one at `from`.
async fn answers(
    exit: Arc<UdpSocket>,
    entrance: Arc<UdpSocket>,
    caller: SocketAddr,
    (cut, from, to): (Cut, usize, usize),
) {
    let mut datagram = vec![0; DATAGRAM_BYTES];
    loop {
        let Ok(bytes) = exit.recv(&mut datagram).await else { continue };
        if !cut.lock().contains(&(from, to)) {
            let _ = entrance.send_to(&datagram[..bytes], caller).await;
        }
    }
}

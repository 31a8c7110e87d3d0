//! The node's UDP socket: dials peers and accepts them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use bravo_common::ids::NodeId;
use bravo_common::tasks::Tasks;
use parking_lot::RwLock;
use quinn::{
    ClientConfig, Endpoint, EndpointConfig, IdleTimeout, MtuDiscoveryConfig, ServerConfig, TransportConfig, VarInt,
};
use quinn_proto::RandomConnectionIdGenerator;
use ring::hmac;
use socket2::{Domain, Protocol, Socket, Type};

use super::TransportError;
use super::dialling::Dialling;
use super::peer::Peer;
use super::server::{self, Service};
use super::tls::PeerTls;
use crate::protocol::{Request, Response};

/// Socket buffers of this size took packet loss under load to nothing.
const SOCKET_BUFFER_BYTES: usize = 2 << 20;
/// A peer that is silent for this long is gone.
const IDLE_TIMEOUT_MS: u32 = 3_000;
const KEEP_ALIVE: Duration = Duration::from_millis(1_000);
/// Bytes of a packet at most, where the network takes them: loopback, and Ethernet with jumbo frames. What is large
/// takes a quarter of the packets then. quinn hands ten to the kernel at a time, which takes 64 KiB.
const PACKET_BYTES_MAX: u16 = 6_500;
/// Streams that a peer may have open: a few shared ones and one per group and snapshot.
const STREAMS_MAX: u32 = 1_024;

/// The node's end of all connections to peers.
pub struct Transport {
    endpoint: Endpoint,
    dialling: Arc<Dialling>,
    shared: Arc<TransportConfig>,
    peers: RwLock<BTreeMap<NodeId, Arc<Peer>>>,
}

impl Transport {
    /// Binds the socket. Outgoing connections leave from the same address.
    pub fn bind(address: SocketAddr, tls: &PeerTls) -> anyhow::Result<Arc<Self>> {
        let shared = Arc::new(transport_config()?);
        let (server, client) = configs(tls, &shared);
        let socket = bind_udp(address).with_context(|| format!("listen.peer: cannot bind {address}/udp"))?;
        let runtime = Arc::new(quinn::TokioRuntime);
        let endpoint = Endpoint::new(endpoint_config(&tls.secret)?, Some(server), socket, runtime)?;
        let dialling = Arc::new(Dialling::new(client));
        Ok(Arc::new(Self { endpoint, dialling, shared, peers: RwLock::default() }))
    }

    /// Uses other certificates for connections that are made from now on.
    pub fn renew(&self, tls: &PeerTls) {
        let (server, client) = configs(tls, &self.shared);
        self.endpoint.set_server_config(Some(server));
        *self.dialling.config.write() = client;
    }

    /// This node belongs to the cluster with this number, and talks to nodes of no other.
    pub fn belongs_to(&self, cluster: u64) {
        self.dialling.belongs_to(cluster);
    }

    /// Whether it belongs to one yet.
    pub(crate) fn knows_its_cluster(&self) -> bool {
        self.dialling.knows_its_cluster()
    }

    /// Until it belongs to one, this node names this number when it stands or leads. It refuses nobody for it.
    pub(crate) fn expects(&self, cluster: u64) {
        self.dialling.expects(cluster);
    }

    /// This node talks to nobody any more who speaks an older protocol: such a node cannot follow the rules of the state.
    pub fn needs(&self, protocol: u32) {
        self.dialling.needs(protocol);
    }

    /// When a member said last that this node is none any more; none if nobody did.
    pub fn excluded(&self) -> Option<Instant> {
        self.dialling.excluded()
    }

    /// The handle of a peer, at this address.
    pub fn peer(&self, node: NodeId, address: &str) -> Arc<Peer> {
        if let Some(peer) = self.peers.read().get(&node) {
            peer.readdress(address);
            return peer.clone();
        }
        let new = || Peer::new(node, address.to_owned(), self.endpoint.clone(), self.dialling.clone());
        self.peers.write().entry(node).or_insert_with(new).clone()
    }

    /// Asks whoever listens at `address`, be it who it may, as long as it has a certificate of this cluster.
    pub async fn ask_stranger(&self, address: &str, request: Request) -> Result<Response, TransportError> {
        let stranger = Peer::stranger(address.to_owned(), self.endpoint.clone(), self.dialling.clone());
        stranger.request(request).await
    }

    /// The handle of a peer that was named before.
    pub fn known_peer(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.peers.read().get(&node).cloned()
    }

    /// Every peer that was named so far.
    pub fn peers(&self) -> Vec<(NodeId, Arc<Peer>)> {
        self.peers.read().iter().map(|(id, peer)| (*id, peer.clone())).collect()
    }

    /// Serves what peers open, until the endpoint is closed.
    pub async fn serve(self: Arc<Self>, service: Arc<dyn Service>, tasks: Tasks) {
        while let Some(incoming) = self.endpoint.accept().await {
            tasks.spawn_request(server::serve_connection(
                incoming,
                service.clone(),
                self.dialling.clone(),
                tasks.clone(),
            ));
        }
    }

    /// Closes every connection and waits until the peers know.
    pub async fn close(&self) {
        self.endpoint.close(0u32.into(), b"stopping");
        let _ = tokio::time::timeout(Duration::from_secs(1), self.endpoint.wait_idle()).await;
    }
}

fn configs(tls: &PeerTls, shared: &Arc<TransportConfig>) -> (ServerConfig, ClientConfig) {
    let mut server = ServerConfig::with_crypto(tls.server.clone());
    server.transport_config(shared.clone());
    let mut client = ClientConfig::new(tls.client.clone());
    client.transport_config(shared.clone());
    (server, client)
}

fn transport_config() -> anyhow::Result<TransportConfig> {
    let mut config = TransportConfig::default();
    config.max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(IDLE_TIMEOUT_MS))));
    config.keep_alive_interval(Some(KEEP_ALIVE));
    config.max_concurrent_bidi_streams(STREAMS_MAX.into());
    config.max_concurrent_uni_streams(0u32.into());
    config.stream_receive_window(VarInt::from_u32(16 << 20));
    config.receive_window(VarInt::from_u32(64 << 20));
    config.send_window(64 << 20);
    let mut packets = MtuDiscoveryConfig::default();
    packets.upper_bound(PACKET_BYTES_MAX);
    config.mtu_discovery_config(Some(packets));
    Ok(config)
}

/// The same secret after a restart lets the node tell at once whoever still talks to its last life (RFC 9000, section
/// 10.3); else they would find out by its silence.
fn endpoint_config(secret: &[u8; 32]) -> anyhow::Result<EndpointConfig> {
    let mut config = EndpointConfig::new(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, secret)));
    // quinn's own generator takes what its last life gave out for forged, and stays silent.
    config.cid_generator(|| Box::new(RandomConnectionIdGenerator::default()));
    config.max_udp_payload_size(PACKET_BYTES_MAX)?;
    Ok(config)
}

fn bind_udp(address: SocketAddr) -> std::io::Result<std::net::UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    // The kernel may give less than asked for; that costs speed, not correctness.
    let _ = socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
    let _ = socket.set_send_buffer_size(SOCKET_BUFFER_BYTES);
    socket.bind(&address.into())?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests;

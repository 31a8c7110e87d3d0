//! UDP between nodes: late, lost, doubled, out of order, or cut off.

use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::time::Duration;

use rand::RngExt;

use super::sockets::Kind;
use super::{Called, World, host_at};

/// Datagrams that wait for a process at most; one that is paused loses the rest.
const ARRIVED_MAX: usize = 1_024;

/// The way from one host to another.
#[derive(Clone, Copy, Default)]
pub(crate) struct Link {
    /// How many faults have it cut.
    pub(crate) cuts: u32,
    /// The usual time under way. Each datagram draws its own, so that they overtake each other.
    pub(crate) delay: Duration,
    /// The share that is lost.
    pub(crate) loss: f64,
    /// The share that arrives twice.
    pub(crate) doubled: f64,
}

impl World {
    pub(crate) fn send_to(&mut self, fd: RawFd, to: SocketAddrV4, bytes: &[u8]) -> Called<usize> {
        let from = self.local_address(fd)?;
        self.sent(bytes);
        let link = self.links[self.host()][host_at(*to.ip()).ok_or(libc::ENETUNREACH)?];
        for _ in 0..1 + u8::from(self.dice.random_bool(link.doubled)) {
            if link.cuts == 0 && bytes.len() <= self.datagram_bytes && !self.dice.random_bool(link.loss) {
                let (delay, bytes) = (self.about(link.delay), bytes.to_vec());
                self.after(delay, move |world| world.arrive(from, to, bytes));
            }
        }
        Ok(bytes.len())
    }

    fn arrive(&mut self, from: SocketAddrV4, to: SocketAddrV4, bytes: Vec<u8>) {
        if let Some(&socket) = self.sockets.bound.get(&(to, true))
            && let Kind::Datagrams(arrived) = &mut self.sockets.all[socket].kind
            && arrived.len() < ARRIVED_MAX
        {
            arrived.push_back((from, bytes));
            self.changed(socket);
        }
    }

    pub(crate) fn receive_from(&mut self, fd: RawFd) -> Called<(SocketAddrV4, Vec<u8>)> {
        let socket = self.socket_of(fd)?;
        match &mut self.sockets.all[socket].kind {
            Kind::Datagrams(arrived) => arrived.pop_front().ok_or(libc::EAGAIN),
            _ => Err(libc::EINVAL),
        }
    }
}

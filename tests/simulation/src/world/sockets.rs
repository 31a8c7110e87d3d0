//! What stands behind descriptors that are not files, and which address belongs to whom.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::RawFd;

use super::poll::Poll;
use super::streams::Stream;
use super::{Called, ProcessId, World, address};

/// Index of a socket; none is used twice.
pub(super) type SocketId = usize;

/// The first port that is given to those who ask for any.
const EPHEMERAL: u16 = 32_768;

/// What a descriptor stands for.
pub(crate) enum Kind {
    Poll(Poll),
    /// An `eventfd`, by which a thread that polls is woken.
    Waker,
    /// What has arrived, and from whom.
    Datagrams(VecDeque<(SocketAddrV4, Vec<u8>)>),
    /// Connections that are not accepted yet.
    Listener(VecDeque<SocketId>),
    Stream(Stream),
    Closed,
}

pub(super) struct Socket {
    pub(super) kind: Kind,
    pub(super) process: ProcessId,
    pub(super) local: SocketAddrV4,
    /// Who polls it, and under which token.
    pub(super) polled_by: Option<(SocketId, u64)>,
}

#[derive(Default)]
pub(super) struct Sockets {
    pub(super) all: Vec<Socket>,
    pub(super) descriptors: BTreeMap<RawFd, SocketId>,
    /// By address, and whether it is one of datagrams.
    pub(super) bound: BTreeMap<(SocketAddrV4, bool), SocketId>,
}

impl World {
    /// The descriptor stands for a new socket of the running process.
    pub(crate) fn open(&mut self, fd: RawFd, kind: Kind) {
        let port = EPHEMERAL + (self.sockets.all.len() % usize::from(EPHEMERAL)) as u16;
        let socket = self.add_socket(kind, self.process(), SocketAddrV4::new(address(self.host()), port));
        self.sockets.descriptors.insert(fd, socket);
    }

    pub(super) fn add_socket(&mut self, kind: Kind, process: ProcessId, local: SocketAddrV4) -> SocketId {
        self.sockets.all.push(Socket { kind, process, local, polled_by: None });
        self.sockets.all.len() - 1
    }

    /// Whether a descriptor is one of the world's.
    pub(crate) fn has(&self, fd: RawFd) -> bool {
        self.sockets.descriptors.contains_key(&fd)
    }

    pub(super) fn socket_of(&self, fd: RawFd) -> Called<SocketId> {
        self.sockets.descriptors.get(&fd).copied().ok_or(libc::EBADF)
    }

    /// A second descriptor stands for the same.
    pub(crate) fn duplicate(&mut self, fd: RawFd, copy: RawFd) {
        if let Ok(socket) = self.socket_of(fd) {
            self.sockets.descriptors.insert(copy, socket);
        }
    }

    pub(crate) fn bind(&mut self, fd: RawFd, to: SocketAddrV4) -> Called<()> {
        let id = self.socket_of(fd)?;
        let socket = &mut self.sockets.all[id];
        if to.port() == 0 {
            return Ok(());
        }
        if ![*socket.local.ip(), Ipv4Addr::UNSPECIFIED].contains(to.ip()) {
            return Err(libc::EADDRNOTAVAIL);
        }
        socket.local.set_port(to.port());
        let place = (socket.local, matches!(socket.kind, Kind::Datagrams(_)));
        if *self.sockets.bound.entry(place).or_insert(id) == id { Ok(()) } else { Err(libc::EADDRINUSE) }
    }

    pub(crate) fn local_address(&self, fd: RawFd) -> Called<SocketAddrV4> {
        Ok(self.sockets.all[self.socket_of(fd)?].local)
    }

    pub(crate) fn close(&mut self, fd: RawFd) {
        // Only polls have several descriptors, and they hold nothing that others wait for.
        let closed = self.sockets.descriptors.remove(&fd);
        if let Some(socket) = closed.filter(|socket| !matches!(self.sockets.all[*socket].kind, Kind::Poll(_))) {
            self.close_socket(socket);
        }
    }

    pub(super) fn close_all(&mut self, process: ProcessId) {
        for socket in 0..self.sockets.all.len() {
            if self.sockets.all[socket].process == process {
                self.close_socket(socket);
            }
        }
    }

    fn close_socket(&mut self, socket: SocketId) {
        self.end_stream(socket);
        self.sockets.bound.retain(|_, bound| *bound != socket);
        if let Kind::Listener(waiting) = std::mem::replace(&mut self.sockets.all[socket].kind, Kind::Closed) {
            waiting.into_iter().for_each(|stream| self.close_socket(stream));
        }
    }
}

//! TCP between clients and nodes: in order and a little late, until a process ends.

use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::time::Duration;

use super::sockets::{Kind, SocketId};
use super::{Called, World};

/// The usual time under way.
const DELAY: Duration = Duration::from_micros(300);

/// One end of a connection.
#[derive(Default)]
pub(crate) struct Stream {
    /// The other end, once there is one.
    other: Option<SocketId>,
    arrived: VecDeque<u8>,
    /// The other end sends no more.
    has_ended: bool,
    /// As `errno`; 0 for none.
    error: i32,
    /// When the last of what was sent arrives.
    last_arrival: Duration,
}

impl Stream {
    pub(super) fn readiness(&self) -> i32 {
        let when = |holds: bool, events: i32| if holds { events } else { 0 };
        when(self.other.is_some(), libc::EPOLLOUT)
            | when(!self.arrived.is_empty(), libc::EPOLLIN)
            | when(self.has_ended, libc::EPOLLIN | libc::EPOLLRDHUP)
            | when(self.error != 0, libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLERR | libc::EPOLLHUP)
    }
}

impl World {
    fn stream(&mut self, socket: SocketId) -> Called<&mut Stream> {
        match &mut self.sockets.all[socket].kind {
            Kind::Stream(stream) => Ok(stream),
            _ => Err(libc::ENOTCONN),
        }
    }

    /// Changes one end unless it is closed, and tells who polls it.
    fn reach(&mut self, socket: SocketId, change: impl FnOnce(&mut Stream)) -> Called<()> {
        change(self.stream(socket)?);
        self.changed(socket);
        Ok(())
    }

    pub(crate) fn listen(&mut self, fd: RawFd) -> Called<()> {
        let socket = self.socket_of(fd)?;
        self.sockets.all[socket].kind = Kind::Listener(VecDeque::new());
        Ok(())
    }

    pub(crate) fn connect(&mut self, fd: RawFd, to: SocketAddrV4) -> Called<()> {
        let (caller, delay) = (self.socket_of(fd)?, self.about(DELAY));
        self.after(delay, move |world| _ = world.answer(caller, to));
        Err(libc::EINPROGRESS)
    }

    fn answer(&mut self, caller: SocketId, to: SocketAddrV4) -> Called<()> {
        self.stream(caller)?;
        let Some(&listener) = self.sockets.bound.get(&(to, false)) else {
            return self.reach(caller, |stream| stream.error = libc::ECONNREFUSED);
        };
        let stream = Stream { other: Some(caller), ..Stream::default() };
        let called = self.add_socket(Kind::Stream(stream), self.sockets.all[listener].process, to);
        if let Kind::Listener(waiting) = &mut self.sockets.all[listener].kind {
            waiting.push_back(called);
        }
        self.changed(listener);
        self.reach(caller, |stream| stream.other = Some(called))
    }

    /// Has the descriptor that `new_fd` gives stand for the next connection that waits.
    pub(crate) fn accept(&mut self, fd: RawFd, new_fd: impl FnOnce() -> RawFd) -> Called<RawFd> {
        let listener = self.socket_of(fd)?;
        let Kind::Listener(waiting) = &mut self.sockets.all[listener].kind else { return Err(libc::EINVAL) };
        let (stream, fd) = (waiting.pop_front().ok_or(libc::EAGAIN)?, new_fd());
        self.sockets.descriptors.insert(fd, stream);
        Ok(fd)
    }

    pub(crate) fn peer_address(&mut self, fd: RawFd) -> Called<SocketAddrV4> {
        let other = self.stream(self.socket_of(fd)?)?.other.ok_or(libc::ENOTCONN)?;
        Ok(self.sockets.all[other].local)
    }

    /// The `errno` of a connection; 0 for none.
    pub(crate) fn socket_error(&mut self, fd: RawFd) -> i32 {
        self.socket_of(fd).and_then(|socket| self.stream(socket)).map_or(0, |stream| stream.error)
    }

    /// Writes to a connection, or to a waker.
    pub(crate) fn send(&mut self, fd: RawFd, bytes: Vec<u8>) -> Called<usize> {
        let (socket, length) = (self.socket_of(fd)?, bytes.len());
        if matches!(self.sockets.all[socket].kind, Kind::Waker) {
            self.changed(socket);
        } else {
            self.sent(&bytes);
            self.carry(socket, move |stream| stream.arrived.extend(bytes))?;
        }
        Ok(length)
    }

    pub(crate) fn shut_down(&mut self, fd: RawFd) -> Called<()> {
        self.end_stream(self.socket_of(fd)?);
        Ok(())
    }

    pub(super) fn end_stream(&mut self, socket: SocketId) {
        let _ = self.carry(socket, |stream| stream.has_ended = true);
    }

    /// Changes the other end after all that was sent before. If that is closed by then, this one is reset.
    fn carry(&mut self, socket: SocketId, change: impl FnOnce(&mut Stream) + Send + 'static) -> Called<()> {
        let now = self.now;
        let other = match self.stream(socket)? {
            Stream { error: 0, other, .. } => other.ok_or(libc::ENOTCONN)?,
            _ => return Err(libc::EPIPE),
        };
        let (delay, stream) = (self.about(DELAY), self.stream(socket)?);
        stream.last_arrival = stream.last_arrival.max(now + delay);
        let delay = stream.last_arrival - now;
        self.after(delay, move |world| {
            let _ = world.reach(other, change).or_else(|_| world.reach(socket, |own| own.error = libc::ECONNRESET));
        });
        Ok(())
    }

    /// Up to so many bytes that have arrived; none at the end.
    pub(crate) fn receive(&mut self, fd: RawFd, most: usize) -> Called<Vec<u8>> {
        match self.stream(self.socket_of(fd)?)? {
            Stream { arrived, .. } if !arrived.is_empty() => Ok(arrived.drain(..most.min(arrived.len())).collect()),
            Stream { has_ended: true, .. } => Ok(Vec::new()),
            Stream { error: 0, .. } => Err(libc::EAGAIN),
            Stream { error, .. } => Err(*error),
        }
    }
}

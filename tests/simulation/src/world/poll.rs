//! `epoll`, as tokio uses it: told of each change once.

use std::os::fd::RawFd;

use super::sockets::{Kind, SocketId};
use super::threads::ThreadId;
use super::{Called, World};

/// What has changed since it was last asked, and who waits for that.
#[derive(Default)]
pub(crate) struct Poll {
    changed: Vec<SocketId>,
    waiter: Option<ThreadId>,
}

impl World {
    /// Has a descriptor polled under a token, or no more. Real descriptors, such as that for signals, are never ready.
    pub(crate) fn register(&mut self, poll: RawFd, fd: RawFd, token: Option<u64>) -> Called<()> {
        let poll = self.socket_of(poll)?;
        if let Ok(socket) = self.socket_of(fd) {
            self.sockets.all[socket].polled_by = token.map(|token| (poll, token));
            self.changed(socket);
        }
        Ok(())
    }

    /// Tells whoever polls a socket to look at it.
    pub(super) fn changed(&mut self, socket: SocketId) {
        let Some((poll, _)) = self.sockets.all[socket].polled_by else { return };
        let Kind::Poll(poll) = &mut self.sockets.all[poll].kind else { return };
        if !poll.changed.contains(&socket) {
            poll.changed.push(socket);
        }
        if let Some(waiter) = poll.waiter.take() {
            self.wake(waiter);
        }
    }

    /// Has a thread woken as soon as a poll has something to tell.
    pub(crate) fn await_change(&mut self, poll: RawFd, thread: ThreadId) {
        match self.poll(poll) {
            Some(poll) if poll.changed.is_empty() => poll.waiter = Some(thread),
            _ => self.wake(thread),
        }
    }

    /// Up to so many tokens of sockets that have changed, with what each is ready for.
    pub(crate) fn take_changes(&mut self, poll: RawFd, most: usize) -> Vec<(u64, i32)> {
        let Some(poll) = self.poll(poll) else { return Vec::new() };
        poll.waiter = None;
        let changed: Vec<SocketId> = poll.changed.drain(..most.min(poll.changed.len())).collect();
        let told = |socket: SocketId| {
            let socket = &self.sockets.all[socket];
            Some((socket.polled_by?.1, socket.kind.readiness())).filter(|(_, ready)| *ready != 0)
        };
        changed.into_iter().filter_map(told).collect()
    }

    fn poll(&mut self, fd: RawFd) -> Option<&mut Poll> {
        let socket = self.socket_of(fd).ok()?;
        match &mut self.sockets.all[socket].kind {
            Kind::Poll(poll) => Some(poll),
            _ => None,
        }
    }
}

impl Kind {
    fn readiness(&self) -> i32 {
        let readable = |is_empty: bool| if is_empty { 0 } else { libc::EPOLLIN };
        match self {
            Self::Waker => libc::EPOLLIN,
            Self::Datagrams(arrived) => libc::EPOLLOUT | readable(arrived.is_empty()),
            Self::Listener(waiting) => readable(waiting.is_empty()),
            Self::Stream(stream) => stream.readiness(),
            Self::Poll(_) | Self::Closed => 0,
        }
    }
}

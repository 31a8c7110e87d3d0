//! Sockets and `epoll`. A real descriptor holds the number of each, and nothing is ever sent through it.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::RawFd;
use std::time::Duration;

use libc::{c_int, c_uint, c_void, epoll_event, iovec, msghdr, size_t, sockaddr, sockaddr_in, socklen_t, ssize_t};

use super::threads::SPIN;
use super::{answer, bytes, done, fill, length};
use crate::world::{Called, Kind, wait, with};

/// To be called while the world is at work, where calls are real.
fn new_descriptor() -> RawFd {
    let fd = unsafe { libc::eventfd(0, libc::EFD_CLOEXEC) };
    assert!(fd >= 0, "no more descriptors");
    fd
}

fn open(kind: Kind) -> RawFd {
    with(|world| {
        let fd = new_descriptor();
        world.open(fd, kind);
        fd
    })
}

fn is_ours(fd: RawFd) -> bool {
    with(|world| world.has(fd))
}

unsafe fn read_address(given: *const sockaddr) -> SocketAddrV4 {
    let given = unsafe { given.cast::<sockaddr_in>().read_unaligned() };
    SocketAddrV4::new(Ipv4Addr::from(u32::from_be(given.sin_addr.s_addr)), u16::from_be(given.sin_port))
}

unsafe fn write_address(address: SocketAddrV4, to: *mut sockaddr, size: *mut socklen_t) {
    let sin_addr = libc::in_addr { s_addr: u32::from(*address.ip()).to_be() };
    let address =
        sockaddr_in { sin_family: libc::AF_INET as _, sin_port: address.port().to_be(), sin_addr, sin_zero: [0; 8] };
    if !to.is_null() {
        unsafe {
            to.cast::<sockaddr_in>().write_unaligned(address);
            *size = size_of::<sockaddr_in>() as socklen_t;
        }
    }
}

unsafe fn gather(parts: *const iovec, count: usize) -> Vec<u8> {
    let parts = unsafe { std::slice::from_raw_parts(parts, count) };
    parts.iter().map(|part| unsafe { bytes(part.iov_base, part.iov_len) }).collect::<Vec<_>>().concat()
}

/// One datagram, into the first buffer of a message.
unsafe fn receive_message(fd: RawFd, message: &mut msghdr) -> Called<usize> {
    let (from, datagram) = with(|world| world.receive_from(fd))?;
    (message.msg_controllen, message.msg_flags) = (0, 0);
    unsafe {
        write_address(from, message.msg_name.cast(), &raw mut message.msg_namelen);
        let buffer = *message.msg_iov;
        Ok(fill(buffer.iov_base, &datagram[..datagram.len().min(buffer.iov_len)]))
    }
}

instead! {
    fn epoll_create1(flags: c_int) -> c_int = |_pass| open(Kind::Poll(Default::default()));

    fn eventfd(count: c_uint, flags: c_int) -> c_int = |_pass| open(Kind::Waker);

    fn epoll_ctl(poll: c_int, operation: c_int, fd: c_int, event: *mut epoll_event) -> c_int = |_pass| {
        let token = (operation != libc::EPOLL_CTL_DEL).then(|| (*event).u64);
        done(with(|world| world.register(poll, fd, token)))
    };

    fn epoll_wait(poll: c_int, events: *mut epoll_event, most: c_int, timeout_ms: c_int) -> c_int = |_pass| {
        let at_most = u64::try_from(timeout_ms).ok().map(|ms| Duration::from_millis(ms).max(SPIN));
        wait(at_most, |world, thread| world.await_change(poll, thread));
        let changes = with(|world| world.take_changes(poll, most as usize));
        for (at, (token, ready)) in changes.iter().enumerate() {
            events.add(at).write(epoll_event { events: ready.cast_unsigned(), u64: *token });
        }
        changes.len() as c_int
    };

    fn fcntl(fd: c_int, command: c_int, argument: usize) -> c_int = |pass| {
        let result = pass();
        if command == libc::F_DUPFD_CLOEXEC && result >= 0 {
            with(|world| world.duplicate(fd, result));
        }
        result
    };

    fn close(fd: c_int) -> c_int = |pass| {
        with(|world| world.close(fd));
        pass()
    };

    fn socket(family: c_int, kind: c_int, protocol: c_int) -> c_int = |_pass| match (family, kind & 0xf) {
        (libc::AF_INET, libc::SOCK_DGRAM) => open(Kind::Datagrams(Default::default())),
        (libc::AF_INET, libc::SOCK_STREAM) => open(Kind::Stream(Default::default())),
        _ => answer(Err(libc::EAFNOSUPPORT)),
    };

    // Datagrams go one by one, as where the kernel cannot join them.
    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const c_void, size: socklen_t) -> c_int = |_pass| {
        done(if level == libc::SOL_UDP { Err(libc::ENOPROTOOPT) } else { Ok(()) })
    };

    fn getsockopt(fd: c_int, level: c_int, name: c_int, value: *mut c_void, size: *mut socklen_t) -> c_int = |_pass| {
        let is_error = (level, name) == (libc::SOL_SOCKET, libc::SO_ERROR);
        *value.cast::<c_int>() = if is_error { with(|world| world.socket_error(fd)) } else { 0 };
        0
    };

    fn bind(fd: c_int, to: *const sockaddr, size: socklen_t) -> c_int = |_pass| {
        done(with(|world| world.bind(fd, read_address(to))))
    };

    fn listen(fd: c_int, backlog: c_int) -> c_int = |_pass| done(with(|world| world.listen(fd)));

    fn connect(fd: c_int, to: *const sockaddr, size: socklen_t) -> c_int = |_pass| {
        done(with(|world| world.connect(fd, read_address(to))))
    };

    fn accept4(fd: c_int, from: *mut sockaddr, size: *mut socklen_t, flags: c_int) -> c_int = |_pass| {
        answer(with(|world| world.accept(fd, new_descriptor)).inspect(|fd| _ = getpeername(*fd, from, size)))
    };

    fn getsockname(fd: c_int, to: *mut sockaddr, size: *mut socklen_t) -> c_int = |_pass| {
        done(with(|world| world.local_address(fd)).map(|address| write_address(address, to, size)))
    };

    fn getpeername(fd: c_int, to: *mut sockaddr, size: *mut socklen_t) -> c_int = |_pass| {
        done(with(|world| world.peer_address(fd)).map(|address| write_address(address, to, size)))
    };

    fn shutdown(fd: c_int, how: c_int) -> c_int = |_pass| done(with(|world| world.shut_down(fd)));

    fn send(fd: c_int, start: *const c_void, count: size_t, flags: c_int) -> ssize_t = |_pass| {
        length(with(|world| world.send(fd, bytes(start, count).to_vec())))
    };

    fn writev(fd: c_int, parts: *const iovec, count: c_int) -> ssize_t = |pass| {
        if is_ours(fd) { length(with(|world| world.send(fd, gather(parts, count as usize)))) } else { pass() }
    };

    fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> ssize_t = |_pass| {
        let (to, all) = ((*message).msg_name, gather((*message).msg_iov, (*message).msg_iovlen));
        length(with(|world| if to.is_null() { world.send(fd, all) } else { world.send_to(fd, read_address(to.cast()), &all) }))
    };

    fn recv(fd: c_int, start: *mut c_void, most: size_t, flags: c_int) -> ssize_t = |pass| {
        if is_ours(fd) { length(with(|world| world.receive(fd, most)).map(|arrived| fill(start, &arrived))) } else { pass() }
    };

    fn recvmmsg(fd: c_int, messages: *mut libc::mmsghdr, most: c_uint, flags: c_int, timeout: *mut libc::timespec) -> c_int = |_pass| {
        let mut received = 0;
        for message in std::slice::from_raw_parts_mut(messages, most as usize) {
            let Ok(count) = receive_message(fd, &mut message.msg_hdr) else { break };
            message.msg_len = count as c_uint;
            received += 1;
        }
        answer(if received > 0 { Ok(received) } else { Err(libc::EAGAIN) })
    };
}

//! Files are real ones. Their syncs, their room and the log on standard error are the world's.

use std::ffi::CStr;
use std::os::fd::RawFd;

use libc::{c_char, c_int, c_uint, c_void, mode_t, off_t, size_t, ssize_t};

use super::{answer, bytes, done, length};
use crate::world::{Called, wait, with};

/// Gives back the lock that a descriptor has, if any.
pub(crate) fn unlock(fd: RawFd) {
    unsafe { libc::flock(fd, libc::LOCK_UN) };
}

fn sync(fd: RawFd) -> Called<()> {
    if let Some((synced, time)) = with(|world| world.begin_sync(fd))? {
        wait(Some(time), |_, _| ());
        with(|world| world.end_sync(synced));
    }
    Ok(())
}

/// Whether a path tells of the real machine: its load, its memory, its cores.
unsafe fn is_hidden(path: *const c_char) -> bool {
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    path.starts_with(b"/proc/") || path.starts_with(b"/sys/")
}

fn growing<T: From<i8>>(fd: RawFd, pass: impl FnOnce() -> T) -> T {
    answer(with(|world| world.grow(fd)).map(|()| pass()))
}

instead! {
    fn fsync(fd: c_int) -> c_int = |_pass| done(sync(fd));

    fn fdatasync(fd: c_int) -> c_int = |_pass| done(sync(fd));

    fn open64(path: *const c_char, flags: c_int, mode: mode_t) -> c_int = |pass| {
        if is_hidden(path) { answer(Err(libc::ENOENT)) } else { pass() }
    };

    fn opendir(path: *const c_char) -> *mut libc::DIR = |pass| {
        if is_hidden(path) { libc::opendir(c"".as_ptr()) } else { pass() }
    };

    // object_store writes inodes into texts. With more digits those would move on the heap, and a run goes by addresses.
    fn statx(folder: c_int, path: *const c_char, flags: c_int, mask: c_uint, about: *mut libc::statx) -> c_int = |pass| {
        let result = pass();
        if result == 0 {
            (*about).stx_ino |= 1 << 63;
        }
        result
    };

    fn write(fd: c_int, start: *const c_void, count: size_t) -> ssize_t = |pass| {
        if fd == libc::STDERR_FILENO {
            with(|world| world.note(&String::from_utf8_lossy(bytes(start, count))));
            count.cast_signed()
        } else if with(|world| world.has(fd)) {
            length(with(|world| world.send(fd, bytes(start, count).to_vec())))
        } else {
            growing(fd, pass)
        }
    };

    fn fallocate(fd: c_int, mode: c_int, from: off_t, count: off_t) -> c_int = |pass| growing(fd, pass);

    fn fallocate64(fd: c_int, mode: c_int, from: off_t, count: off_t) -> c_int = |pass| growing(fd, pass);

    fn statvfs64(path: *const c_char, about: *mut libc::statvfs64) -> c_int = |pass| {
        let result = pass();
        if result == 0 {
            let (about, free) = (&mut *about, with(|world| world.free_bytes()) >> 12);
            (about.f_bsize, about.f_frsize) = (1 << 12, 1 << 12);
            (about.f_blocks, about.f_bfree, about.f_bavail) = (1 << 25, free, free);
        }
        result
    };

    // The same on systems of 64 bits.
    fn statvfs(path: *const c_char, about: *mut libc::statvfs) -> c_int = |_pass| statvfs64(path, about.cast());
}

//! Threads, and all that they wait by: Rust's locks and parking_lot's are futexes.

use std::ffi::CStr;
use std::ptr::null_mut;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use libc::{c_char, c_int, c_long, c_void, clockid_t, pthread_attr_t, pthread_key_t, pthread_t, timespec};
use rand::RngExt;

use super::answer;
use crate::world::{self, Seat, wait, with};

/// What a thread that has nothing to do but try again takes for one try.
pub(super) const SPIN: Duration = Duration::from_micros(5);
/// Of so many who wake another thread, one is overtaken by it.
const OVERTAKEN: u32 = 8;

type Main = extern "C" fn(*mut c_void) -> *mut c_void;

struct Start {
    main: Main,
    argument: *mut c_void,
    seat: Seat,
}

extern "C" fn start_thread(start: *mut c_void) -> *mut c_void {
    static ENDS: OnceLock<pthread_key_t> = OnceLock::new();
    let start = unsafe { &*start.cast::<Start>() };
    world::enter(&start.seat);
    let key = *ENDS.get_or_init(|| {
        let mut key = 0;
        unsafe { libc::pthread_key_create(&raw mut key, Some(end_thread)) };
        key
    });
    unsafe { libc::pthread_setspecific(key, std::ptr::from_ref(start).cast()) };
    (start.main)(start.argument)
}

/// Runs after the destructors of a thread's locals. The thread never ends for real: it would give its stack back while
/// another one runs, and addresses would differ from run to run.
unsafe extern "C" fn end_thread(_: *mut c_void) {
    loop {
        wait(None, |world, thread| world.end_thread(thread));
    }
}

unsafe fn time(given: *const timespec) -> Option<Duration> {
    unsafe { given.as_ref() }.map(|given| Duration::new(given.tv_sec as u64, given.tv_nsec as u32))
}

fn from_now(until: Duration) -> Duration {
    until.saturating_sub(with(|world| world.monotonic()))
}

unsafe fn futex(at: *const AtomicU32, operation: c_int, value: u32, timeout: *const timespec) -> c_long {
    let at_most = match operation & !libc::FUTEX_PRIVATE_FLAG {
        libc::FUTEX_WAIT => unsafe { time(timeout) },
        libc::FUTEX_WAIT_BITSET => unsafe { time(timeout) }.map(from_now),
        libc::FUTEX_WAKE => {
            let woken = with(|world| world.wake_at(at.addr(), value as usize));
            if woken > 0 && with(|world| world.dice.random_ratio(1, OVERTAKEN)) {
                wait(None, |world, thread| world.wake(thread));
            }
            return woken as c_long;
        }
        other => panic!("the futex operation {other} is not simulated"),
    };
    if unsafe { &*at }.load(Ordering::Acquire) != value {
        return answer(Err(libc::EAGAIN));
    }
    if wait(at_most, |world, thread| world.wait_at(at.addr(), thread)) {
        return 0;
    }
    with(|world| world.leave(at.addr()));
    answer(Err(libc::ETIMEDOUT))
}

fn sleep(time: Option<Duration>) -> c_int {
    wait(time, |_, _| ());
    0
}

instead! {
    // On the platforms that this runs on, variable arguments are passed like fixed ones.
    fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long = |pass| match number {
        libc::SYS_futex => futex(a as _, b as c_int, c as u32, d as _),
        libc::SYS_getrandom => libc::getrandom(a as _, b, 0) as c_long,
        _ => pass(),
    };

    fn pthread_create(handle: *mut pthread_t, how: *const pthread_attr_t, main: Main, argument: *mut c_void) -> c_int = |_pass| {
        with(|world| {
            let seat = world.add_thread(world.process());
            let (thread, start) = (seat.thread, Box::into_raw(Box::new(Start { main, argument, seat })));
            assert_eq!(libc::pthread_create(handle, how, start_thread, start.cast()), 0, "no more threads");
            world.name_thread(*handle as usize, thread);
            0
        })
    };

    fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int = |_pass| {
        wait(None, |world, joiner| world.join(handle as usize, joiner));
        if let Some(result) = result.as_mut() {
            *result = null_mut();
        }
        0
    };

    // sled has one pool of threads in a process. Threads give themselves their names.
    fn pthread_setname_np(handle: pthread_t, name: *const c_char) -> c_int = |pass| {
        if CStr::from_ptr(name).to_bytes().starts_with(b"sled-io") {
            with(|world| world.share_thread());
        }
        pass()
    };

    fn sched_yield() -> c_int = |_pass| sleep(Some(SPIN));

    fn nanosleep(given: *const timespec, left: *mut timespec) -> c_int = |_pass| sleep(time(given));

    fn clock_nanosleep(clock: clockid_t, flags: c_int, given: *const timespec, left: *mut timespec) -> c_int = |_pass| {
        sleep(if flags & libc::TIMER_ABSTIME == 0 { time(given) } else { time(given).map(from_now) })
    };
}

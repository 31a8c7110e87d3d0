//! Functions of the C library that this program has versions of its own of. The linker gives these to all code in it, so that
//! tokio, quinn, sled and the daemon run in the simulated world unchanged. Outside of it they call the real ones.
//!
//! Each has the contract of its namesake, which its callers keep: pointers are valid for the lengths that come with them.

#![expect(unsafe_code, reason = "the interface of the C library")]

/// Defines functions in place of the C library's. The closure that a body is given calls the true function
/// with the same arguments. Bodies run on threads of the simulation alone.
macro_rules! instead {
    ($(fn $name:ident($($argument:ident: $kind:ty),*) -> $result:ty = |$pass:ident| $body:expr;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $kind),*) -> $result {
            let $pass = || unsafe { real!($name($($kind),*) -> $result)($($argument),*) };
            #[allow(unused_unsafe, reason = "not each body follows a pointer")]
            if crate::world::is_simulated() { unsafe { $body } } else { $pass() }
        }
    )*};
}

/// The C library's own function of a name.
macro_rules! real {
    ($name:ident($($kind:ty),*) -> $result:ty) => {{
        static FOUND: std::sync::atomic::AtomicPtr<libc::c_void> = std::sync::atomic::AtomicPtr::new(std::ptr::null_mut());
        let found = crate::calls::find(&FOUND, concat!(stringify!($name), "\0"));
        std::mem::transmute::<*mut libc::c_void, unsafe extern "C" fn($($kind),*) -> $result>(found)
    }};
}

mod files;
mod gate;
mod machine;
mod sockets;
mod threads;

use std::sync::atomic::{AtomicPtr, Ordering};

use libc::c_void;

pub(crate) use self::files::unlock;
pub(crate) use self::gate::Gate;
pub(crate) use self::machine::isolate;
use crate::world::Called;

/// Looks a function up once, and without a lock: locks call these functions.
fn find(found: &AtomicPtr<c_void>, name: &str) -> *mut c_void {
    if found.load(Ordering::Relaxed).is_null() {
        found.store(unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) }, Ordering::Relaxed);
    }
    found.load(Ordering::Relaxed)
}

/// A result as C has it: -1 for an error, which is in `errno`.
fn answer<T: From<i8>>(called: Called<T>) -> T {
    called.unwrap_or_else(|errno| {
        unsafe { *libc::__errno_location() = errno };
        T::from(-1)
    })
}

/// The same for calls that give nothing.
fn done(called: Called<()>) -> libc::c_int {
    answer(called.map(|()| 0))
}

/// And for those that give a length.
fn length(called: Called<usize>) -> libc::ssize_t {
    answer(called.map(usize::cast_signed))
}

unsafe fn bytes<'a>(start: *const c_void, length: usize) -> &'a [u8] {
    if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(start.cast(), length) } }
}

/// Copies bytes to where there is room for them; says how many they are.
unsafe fn fill(start: *mut c_void, bytes: &[u8]) -> usize {
    unsafe { start.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
    bytes.len()
}

//! How the turn goes from one thread to the next.
//!
//! The kernel takes some microseconds for that, and a run does it some 60,000 times. So where a program may set
//! its thread pointer, one thread of the kernel runs them all: it takes over the stack and the locals of each in turn, and
//! their own threads sleep for good. Elsewhere they wake each other by futexes.

use std::ptr::null;
use std::sync::atomic::{AtomicU32, Ordering};

use libc::{c_int, c_long, timespec};

/// Where a thread waits for its turn.
#[derive(Default)]
pub(crate) struct Gate {
    is_open: AtomicU32,
    #[cfg(target_arch = "x86_64")]
    stack: stack::Stack,
}

impl Gate {
    /// A new thread waits here for its first turn.
    pub(crate) fn enter(&self) {
        #[cfg(target_arch = "x86_64")]
        if stack::can_switch() {
            return self.stack.lend();
        }
        self.wait();
    }

    /// The running thread waits here, and the one at `next` goes on.
    pub(crate) fn give_way(&self, next: &Self) {
        #[cfg(target_arch = "x86_64")]
        if stack::can_switch() {
            return self.stack.switch_to(&next.stack);
        }
        next.is_open.store(1, Ordering::Release);
        next.futex(libc::FUTEX_WAKE, 1);
        self.wait();
    }

    fn wait(&self) {
        while self.is_open.swap(0, Ordering::Acquire) == 0 {
            self.futex(libc::FUTEX_WAIT, 0);
        }
    }

    fn futex(&self, operation: c_int, value: c_long) {
        let operation = c_long::from(operation | libc::FUTEX_PRIVATE_FLAG);
        unsafe { libc::syscall(libc::SYS_futex, self.is_open.as_ptr(), operation, value, null::<timespec>()) };
    }
}

#[cfg(target_arch = "x86_64")]
mod stack {
    use std::arch::naked_asm;
    use std::ptr::null_mut;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// The bit of `AT_HWCAP2` by which the kernel allows `wrfsbase`.
    const FSGSBASE: u64 = 1 << 1;

    /// Pushes what a function must keep for its caller, and the thread pointer; then writes the stack's top to `[rdi]`.
    macro_rules! save {
        () => {
            "push rbp; push rbx; push r12; push r13; push r14; push r15; rdfsbase rax; push rax; mov [rdi], rsp"
        };
    }

    pub(super) fn can_switch() -> bool {
        unsafe { libc::getauxval(libc::AT_HWCAP2) & FSGSBASE != 0 }
    }

    /// The top of the stack of a thread that waits; 0 while it runs, or has not come to its gate.
    #[derive(Default)]
    pub(super) struct Stack(AtomicUsize);

    impl Stack {
        /// Returns on the kernel's thread that runs them all. No signal may write to the stack from this one then.
        pub(super) fn lend(&self) {
            unsafe {
                let mut all = std::mem::zeroed();
                libc::sigfillset(&raw mut all);
                libc::pthread_sigmask(libc::SIG_BLOCK, &raw const all, null_mut());
                save_and_sleep(self.0.as_ptr());
            }
        }

        pub(super) fn switch_to(&self, next: &Self) {
            loop {
                match next.0.swap(0, Ordering::Acquire) {
                    0 => std::thread::yield_now(),
                    top => return unsafe { save_and_resume(self.0.as_ptr(), top) },
                }
            }
        }
    }

    #[unsafe(naked)]
    unsafe extern "C" fn save_and_sleep(top: *mut usize) {
        naked_asm!(save!(), "2: mov eax, {pause}; syscall; jmp 2b", pause = const libc::SYS_pause)
    }

    #[unsafe(naked)]
    unsafe extern "C" fn save_and_resume(top: *mut usize, next: usize) {
        naked_asm!(
            save!(),
            "mov rsp, rsi; pop rax; wrfsbase rax; pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp; ret"
        )
    }
}

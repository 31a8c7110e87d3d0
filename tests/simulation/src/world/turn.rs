//! Whose turn it is: real threads, of which all but one stand at their gates.

use std::cell::Cell;
use std::fs::File;
use std::sync::Mutex;
use std::time::Duration;

use super::threads::{Seat, ThreadId};
use super::{CLIENTS, World};

/// Only the thread whose turn it is takes this lock, so nobody ever waits for it.
static WORLD: Mutex<Option<World>> = Mutex::new(None);

thread_local! {
    /// False on threads outside of the simulation, and while the world itself is at work: their calls are real ones.
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

/// Makes the world, with this thread as its first one, on the host of clients.
pub(crate) fn begin(seed: u64, journal: File) {
    let mut world = World::new(seed, journal);
    let process = world.start_process(CLIENTS);
    world.add_thread(process);
    world.next_turn();
    *WORLD.lock().expect("a new world") = Some(world);
    IS_SIMULATED.set(true);
}

/// Ends the simulation. This thread's calls are real ones from now on, and no other thread runs again.
pub(crate) fn end() {
    IS_SIMULATED.set(false);
}

/// A new thread waits for its first turn.
pub(crate) fn enter(seat: &Seat) {
    seat.gate.enter();
    IS_SIMULATED.set(true);
}

/// Whether calls of this thread go to the world.
pub(crate) fn is_simulated() -> bool {
    IS_SIMULATED.get()
}

/// Does something with the world; none outside of the simulation.
pub(crate) fn try_with<T>(work: impl FnOnce(&mut World) -> T) -> Option<T> {
    IS_SIMULATED.replace(false).then(|| {
        let done = work(WORLD.lock().expect("the world is whole").as_mut().expect("the world has begun"));
        IS_SIMULATED.set(true);
        done
    })
}

/// Does something with the world, from inside.
pub(crate) fn with<T>(work: impl FnOnce(&mut World) -> T) -> T {
    try_with(work).expect("a thread of the simulation")
}

/// Lets other threads run until this one is woken, or so much time has passed on its host. `prepare` sees to it that it
/// is woken. True if it was.
pub(crate) fn wait(at_most: Option<Duration>, prepare: impl FnOnce(&mut World, ThreadId)) -> bool {
    let (own, next) = with(|world| {
        let own = world.suspend(at_most);
        prepare(world, own.thread);
        (own, world.next_turn())
    });
    if next.thread != own.thread {
        IS_SIMULATED.set(false);
        own.gate.give_way(&next.gate);
        IS_SIMULATED.set(true);
    }
    with(|world| world.was_woken())
}

/// Does something with the world when all other threads wait. None of them then has a lock that is the whole process's, so
/// they may be stopped for ever.
pub(crate) fn when_all_wait<T>(work: impl FnOnce(&mut World) -> T) -> T {
    wait(Some(Duration::ZERO), |_, _| ());
    with(work)
}

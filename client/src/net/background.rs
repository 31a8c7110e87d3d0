//! The threads of this library. Connections and the loops of workers and producers run on them, so that neither a
//! handler that computes or blocks nor the end of the runtime that made the first call holds them up.

use std::sync::LazyLock;
use std::thread::available_parallelism;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

/// A loop is cheap: more threads are of no use.
const THREADS_MAX: usize = 4;

/// None where the machine gives no threads.
static THREADS: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    // One core is left to the caller. On two cores a second thread would mostly be woken for nothing.
    let threads = available_parallelism().map_or(1, |cores| cores.get() - 1).clamp(1, THREADS_MAX);
    let runtime = Builder::new_multi_thread().worker_threads(threads).thread_name("bravo-client").enable_all().build();
    runtime.inspect_err(|error| tracing::warn!(%error, "no threads of its own; the caller's are used")).ok()
});

/// Starts a task there, or on the caller's runtime if that is all there is.
pub(crate) fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match &*THREADS {
        Some(threads) => threads.spawn(task),
        None => tokio::spawn(task),
    }
}

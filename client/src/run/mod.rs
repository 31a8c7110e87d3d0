//! Durable runs: functions whose finished steps are never done again, and that wait for days without a worker.
//!
//! ```text
//!   lease ──► function ──► steps ──► journal ──► result
//!                │  ▲                   ▲
//!                ▼  └── there already ─┐ │ the next lease brings it
//!              waits ────────────────► park ──► lease given back
//! ```
//!
//! `drive` runs the code of one lease, on what `state` knows. `step`, `wait` and `child` are what the code awaits.

mod alarm;
mod batch;
mod call;
mod calls;
mod child;
mod children;
mod context;
mod drive;
mod exchange;
mod handle;
mod inner;
mod key;
mod park;
mod replays;
mod state;
mod step;
mod stream;
mod told;
mod turns;
mod value;
mod wait;

use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use call::Call;
pub use child::Child;
pub use context::RunContext;
pub(crate) use drive::execute;
pub(crate) use exchange::Exchange;
pub use handle::{Run, RunError};
pub use step::Step;
pub use stream::{Emitted, RunStream};
pub use wait::Wait;

use crate::{Failure, Output};

/// The function of a run.
pub(crate) type Task = Arc<dyn Fn(RunContext) -> BoxFuture<'static, Result<Output, Failure>> + Send + Sync>;

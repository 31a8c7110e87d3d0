//! What the code of a run gets.

use std::sync::Arc;
use std::time::Duration;

use bravo_api::{limits, proto};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::call::{Call, Place, Scope};
use super::inner::Inner;
use super::key::{digest, named};
use super::step::Step;
use super::wait::{Wait, waited};
use crate::{Failure, JobContext};

/// A run that is being worked on; cheap to clone.
///
/// What it awaits here is in its journal. If its worker dies, another one calls the function again, and gets all that was
/// done already. So whatever differs from one time to the next, such as the time or a random number, belongs into a step.
#[derive(Clone)]
pub struct RunContext(pub(super) Arc<Inner>);

impl RunContext {
    /// Its job: id, attempt, payload, progress.
    pub fn job(&self) -> &JobContext {
        &self.0.job
    }

    /// Does something once, whatever dies afterwards: gives what the journal has under this name and these arguments, or else
    /// calls the function, and writes down what comes of it. Without arguments (`&()`) the name alone tells steps apart.
    ///
    /// ```no_run
    /// # async fn summary(text: &str) -> Result<String, bravo_client::Failure> { Ok(text.into()) }
    /// # async fn example(run: bravo_client::RunContext, text: String) -> Result<(), bravo_client::Failure> {
    /// let short = run.step("summary", &text, || summary(&text)).retries(5).await?;
    /// # Ok(()) }
    /// ```
    pub fn step<'a, T, F, R>(&'a self, name: &str, args: &(impl Serialize + ?Sized), work: F) -> Step<'a, T>
    where
        F: FnMut() -> R + Send + 'a,
        R: Future<Output = Result<T, Failure>> + Send + 'a,
    {
        let label = || format!("{name}({})", serde_json::to_string(args).unwrap_or_default());
        let place = named(name, args).map(|name| Place::labelled(&self.0, &name, label));
        Step::new(&self.0, place.map_err(|error| format!("arguments: {error}")), work)
    }

    /// Waits for a time: for days if need be, without holding a worker.
    pub fn sleep(&self, time: Duration) -> Call<'_, ()> {
        let place = Place::next(&self.0, &format!("sleep:{}", time.as_secs_f64()));
        waited(&self.0, place, proto::Wait::default(), Some(time))
    }

    /// Asks people a question, and waits for the first answer without holding a worker. `bravo question list` has the open
    /// ones.
    pub fn ask<T: DeserializeOwned>(&self, name: &str) -> Wait<'_, T> {
        Wait::new(&self.0, "ask", name, Some(proto::Question::default()))
    }

    /// Waits for the next signal of this name, without holding a worker. One that came earlier is kept for this.
    pub fn wait_for<T: DeserializeOwned>(&self, name: &str) -> Wait<'_, T> {
        Wait::new(&self.0, "signal", name, None)
    }

    /// Tells up to 256 KiB to those who [watch](crate::Run::stream) the run. It is not kept, and a step that is done again
    /// tells it again.
    pub async fn emit(&self, data: &(impl Serialize + ?Sized)) -> Result<(), Failure> {
        let text = serde_json::to_vec(data)?;
        if text.len() > limits::EMITTED_BYTES_MAX {
            let most = limits::EMITTED_BYTES_MAX;
            return Err(Failure::new(format!("an event has {} bytes, and {most} are the most", text.len())).dead());
        }
        self.0.told.tell(Scope::present(), text.into()).await;
        Ok(())
    }

    /// The same in each try of the present step, and in no other step: an idempotency key for whatever it calls.
    pub fn step_id(&self) -> String {
        format!("{}-{}", self.0.job.id(), digest(&Scope::present().step))
    }

    /// From now on, a cancel does not end the code. What it waits for fails instead, once, and [`Failure::is_cancelled`] is true.
    /// Then the code can clean up, by steps too.
    pub fn cleans_up(&self) {
        self.0.state.lock().cleans_up = true;
    }
}

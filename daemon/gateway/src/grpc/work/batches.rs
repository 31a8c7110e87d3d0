//! What a worker has handed in and is not answered yet. All of it goes on at once, but for what must follow a call of the same
//! run: the run's next call, so that its events keep their order, and the end of its lease, after which a call is refused.

use std::sync::Arc;
use std::time::Duration;

use bravo_api::convert::calls::{self as converted, RunCall};
use bravo_api::convert::leases::Item;
use bravo_api::proto::{self, work_response::Message as Said};
use bravo_model::{Command, JobId};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio_util::sync::CancellationToken;

use super::calls;
use crate::app::App;
use crate::call::Call;
use crate::service::items;

/// Batches and calls that are under way; the rest waits in the connection's window.
const UNDER_WAY_MAX: usize = 32;

/// Those of one stream.
pub(super) struct Batches {
    app: Arc<App>,
    call: Call,
    /// Each gives what is said of it, and how many leases it ended.
    under_way: FuturesUnordered<BoxFuture<'static, (Said, u32)>>,
    /// The calls among them by their runs, each with a token that is cancelled when it is over.
    calls: Vec<(JobId, CancellationToken)>,
}

impl Batches {
    pub(super) fn new(app: &Arc<App>, call: &Call) -> Self {
        Self { app: app.clone(), call: call.clone(), under_way: FuturesUnordered::new(), calls: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.under_way.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.under_way.len() < UNDER_WAY_MAX
    }

    /// What is said of the next one that is over, and how many leases it ended.
    pub(super) async fn next(&mut self) -> Option<(Said, u32)> {
        let answered = self.under_way.next().await;
        self.calls.retain(|(_, over)| !over.is_cancelled());
        answered
    }

    /// Hands a batch in.
    pub(super) fn add<T: items::Part<Result: Send> + Send + 'static>(
        &mut self,
        sequence: u64,
        items: Vec<Item<T>>,
        command: impl Fn(Vec<T>) -> Command + Send + 'static,
        kind: Batch<T::Result>,
    ) {
        let earlier = self.calls_of(|run| kind.ends_leases && items.iter().flatten().any(|(id, _)| *id == run));
        let (app, call, count) = (self.app.clone(), self.call.clone(), items.len());
        self.under_way.push(Box::pin(async move {
            all_over(earlier).await;
            let call = call.part(Duration::from_millis(app.limits.request_timeout_ms));
            let answer = items::each(&app, &call, items, command, || [0; 16]).await;
            let is_known = answer.is_ok();
            let results = answer.unwrap_or_else(|refusal| vec![refusal.code.into(); count]);
            let done = results.iter().filter(|result| is_known && (kind.has_ended)(result)).count();
            ((kind.said)(sequence, results), u32::try_from(done).unwrap_or(u32::MAX))
        }));
    }

    /// Hands a call of a run in. Its time counts from now, so that a row of calls holds up nothing for longer than one may.
    pub(super) fn call(&mut self, proto::RunCall { sequence, request }: proto::RunCall) {
        let asked = RunCall::read(request);
        let run: Option<JobId> = asked.as_ref().ok().and_then(|asked| asked.run().parse().ok());
        let (earlier, over) = (self.calls_of(|other| Some(other) == run), CancellationToken::new());
        self.calls.extend(run.map(|run| (run, over.clone())));
        let (app, call) = (self.app.clone(), self.call.part(Duration::from_millis(self.app.limits.request_timeout_ms)));
        self.under_way.push(Box::pin(async move {
            let _over = over.drop_guard();
            all_over(earlier).await;
            let answer = async { calls::make(&app, &call, asked?).await };
            (Said::CallResult(converted::result(sequence, answer.await)), 0)
        }));
    }

    fn calls_of(&self, is_meant: impl Fn(JobId) -> bool) -> Vec<CancellationToken> {
        self.calls.iter().filter(|(run, _)| is_meant(*run)).map(|(_, over)| over.clone()).collect()
    }
}

async fn all_over(calls: Vec<CancellationToken>) {
    for over in calls {
        over.cancelled().await;
    }
}

/// A kind of batch: what it is answered with, whether it is meant to end leases, and which of its items did.
pub(super) struct Batch<R> {
    said: fn(u64, Vec<R>) -> Said,
    ends_leases: bool,
    has_ended: fn(&R) -> bool,
}

impl Batch<proto::ItemResult> {
    pub(super) const ENDS: Self = Self {
        said: |sequence, results| Said::Results(proto::Results { sequence, results }),
        ends_leases: true,
        has_ended: |result| result.code.is_empty() || is_lost(&result.code),
    };
    pub(super) const GOES_ON: Self =
        Self { ends_leases: false, has_ended: |result| is_lost(&result.code), ..Self::ENDS };
}

impl Batch<proto::RunResult> {
    pub(super) const PARKS: Self = Self {
        said: |sequence, results| Said::RunResults(proto::RunBatchResults { sequence, results }),
        ends_leases: true,
        has_ended: |result| result.parked || is_lost(&result.code),
    };
    pub(super) const JOURNALS: Self = Self { ends_leases: false, ..Self::PARKS };
}

/// Leases that were lost have ended too, whoever finds that out.
fn is_lost(code: &str) -> bool {
    ["lease_lost", "not_found"].contains(&code)
}

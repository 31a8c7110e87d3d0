//! The runs of a schedule: those that it remembers, one now, and those of past ticks.

use std::collections::BTreeMap;
use std::sync::Arc;

use bravo_api::Timestamp;
use bravo_api::convert::reads::{Freshness, page_limit};
use bravo_api::json::{BackfillAnswer, BackfillBody, ScheduleRunAnswer, ScheduleRunListAnswer, ScheduleRunsQuery};
use bravo_cluster::Repeat;
use bravo_common::ids::partition_group;
use bravo_model::schedule::{Cause, Run, Started};
use bravo_model::workflow::WorkflowId;
use bravo_model::{Code, Command, JobId, Name, Read, Refusal, Reply, Time, limits, view};
use futures_util::future::try_join_all;

use super::reads::own_replica;
use super::schedules::{self, home, no_schedule};
use super::wrong_reply;
use crate::app::App;
use crate::call::{Call, hash};

/// A page of the history, with how each run stands.
pub(crate) async fn list(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    query: ScheduleRunsQuery,
) -> Result<ScheduleRunListAnswer, Refusal> {
    let limit = page_limit(query.limit)?;
    let from = query.cursor.map_or(Ok(u64::MAX), |cursor| cursor.parse());
    let from = from.map_err(|_| Refusal::new(Code::InvalidArgument, "cursor: not one of this list"))?;
    let partition = home(app, name);
    let replica = own_replica(app, call, partition_group(partition), Freshness::Linearizable).await?;
    let rows = &*replica.state.read();
    if !view::schedule(rows, name).is_some_and(|(_, target, _)| call.caller.sees(target.project())) {
        return Err(no_schedule(name));
    }
    let found = view::schedule_runs(rows, name, from, limit + 1);
    Ok(ScheduleRunListAnswer {
        runs: found.iter().take(limit).map(|(_, started)| standing(rows, partition, started)).collect(),
        next_cursor: found.get(limit).map(|(number, _)| number.to_string()),
    })
}

/// Starts a run that is for no tick.
pub(crate) async fn start(app: &Arc<App>, call: &Call, name: &Name) -> Result<ScheduleRunAnswer, Refusal> {
    call.names(name);
    match schedules::propose(app, call, name, Command::RunSchedule { name: name.clone(), tick: None }).await? {
        Reply::ScheduleRun { started, .. } => Ok(shown(home(app, name), &started)),
        other => Err(wrong_reply(&other)),
    }
}

/// Starts the runs of past ticks, oldest first. Each is a command of its own, since one run may be as large as an entry.
pub(crate) async fn backfill(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    BackfillBody { from, to }: BackfillBody,
) -> Result<BackfillAnswer, Refusal> {
    call.names(name);
    let invalid = |detail: String| Err(Refusal::new(Code::InvalidArgument, detail));
    let schedule = schedules::read(app, call, name, Freshness::Linearizable).await?;
    let partition = home(app, name);
    let group = partition_group(partition);
    let to = to.map_or(u64::MAX, |to| to.0);
    let digest = hash(&[name.as_str().as_bytes(), &from.0.to_le_bytes(), &to.to_le_bytes()]);
    let to = to.min(app.cluster.now(group));
    if from.0 > to {
        return invalid("from: it must be in the past, and not after to".into());
    }
    let pattern = app.schedules.calendar.ticks(&schedule.cron, &schedule.timezone)?;
    let mut ticks = pattern.next(from.0.saturating_sub(1), limits::BACKFILL_TICKS_MAX + 1);
    ticks.retain(|tick| *tick <= to);
    if let [.., last, _] = ticks[..]
        && ticks.len() > limits::BACKFILL_TICKS_MAX
    {
        let (max, last) = (limits::BACKFILL_TICKS_MAX, Timestamp(last));
        return invalid(format!("to: at most {max} ticks are filled at a time, which here is up to {last}"));
    }
    // Each run that starts pushes the oldest out of a full history, and that may be the next tick's.
    let remembered: BTreeMap<Time, Started> = {
        let replica = own_replica(app, call, group, Freshness::Linearizable).await?;
        let runs = view::schedule_runs(&*replica.state.read(), name, u64::MAX, usize::MAX);
        runs.into_iter().filter(|(_, run)| run.cause != Cause::Manual).map(|(_, run)| (run.tick, run)).collect()
    };
    let propose = |part: String, command| async move {
        let envelope = call.envelope(call.idempotency("", digest, &part), command);
        app.cluster.propose(group, &envelope, Repeat::Safe, call.deadline).await
    };
    // A repetition must leave these ticks out too, though the history may have lost them by then.
    let mut first_answers = BTreeMap::new();
    if call.key.is_some() {
        propose(String::new(), Command::Reserve).await?;
        let known: Vec<Time> = ticks.iter().copied().filter(|tick| remembered.contains_key(tick)).collect();
        let reserved =
            try_join_all(known.clone().into_iter().map(|tick| propose(tick.to_string(), Command::Reserve))).await?;
        first_answers.extend(known.into_iter().zip(reserved));
    }
    let mut answer = BackfillAnswer::default();
    for tick in ticks {
        let reply = match (first_answers.remove(&tick), remembered.get(&tick)) {
            (Some(first @ Reply::ScheduleRun { .. }), _) => Ok(first),
            (_, Some(&started)) => Ok(Reply::ScheduleRun { started, duplicate: true }),
            (_, None) => propose(tick.to_string(), Command::RunSchedule { name: name.clone(), tick: Some(tick) }).await,
        };
        match reply {
            Ok(Reply::ScheduleRun { started, duplicate: false }) => answer.started.push(shown(partition, &started)),
            Ok(Reply::ScheduleRun { started, duplicate: true }) => answer.existing.push(shown(partition, &started)),
            // The schedule has yet to come to it, or it was reserved as above.
            Ok(Reply::Done) => {}
            Ok(other) => return Err(wrong_reply(&other)),
            Err(refusal) if answer.started.is_empty() => return Err(refusal),
            Err(mut refusal) => {
                refusal.detail += &format!("; the ticks before {} have their runs", Timestamp(tick));
                return Err(refusal.after_a_write());
            }
        }
    }
    Ok(answer)
}

fn shown(partition: u16, started: &Started) -> ScheduleRunAnswer {
    ScheduleRunAnswer {
        id: match started.run {
            Run::Job(seq) => JobId { partition, seq }.to_string(),
            Run::Workflow(seq) => WorkflowId { partition, seq }.to_string(),
        },
        cause: started.cause.as_str().into(),
        scheduled_at: Timestamp(started.tick),
        started_at: Timestamp(started.at),
        state: None,
        finished_at: None,
    }
}

fn standing(rows: &impl Read, partition: u16, started: &Started) -> ScheduleRunAnswer {
    let (state, finished_at) = match started.run {
        Run::Job(seq) => view::job(rows, seq).map(|job| (job.state.as_str(), job.finished_at)),
        Run::Workflow(seq) => view::workflow(rows, seq).map(|one| (one.status.as_str(), one.finished_at)),
    }
    .unzip();
    let (state, finished_at) = (state.map(str::to_owned), finished_at.flatten().map(Timestamp));
    ScheduleRunAnswer { state, finished_at, ..shown(partition, started) }
}

//! Schedules: put, look at, pause, delete.

use std::sync::Arc;

use bravo_api::convert::reads::Freshness;
use bravo_api::convert::schedules as convert;
use bravo_api::json::target_text;
use bravo_api::{Rejection, proto};
use bravo_cluster::protocol::{ScheduleRead, queries};
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::partition_group;
use bravo_model::schedule::{NewSchedule, ScheduleRow, Target, Timetable, cron};
use bravo_model::{Code, Command, Envelope, Name, Refusal, Reply, Time, limits, rules};
use futures_util::future::join_all;

use super::reads::{Kind, earlier, or_stale, read as read_group, read_shared};
use super::{workflows, wrong_reply};
use crate::app::App;
use crate::call::{Call, hash};
use crate::depth;

/// How late a tick may be unless the schedule says otherwise.
const CATCH_UP_MS_DEFAULT: u64 = 60_000;

/// Ticks that are told ahead.
const NEXT_TOLD: usize = 5;

/// Makes a schedule, or replaces it.
pub(crate) async fn put(
    app: &Arc<App>,
    call: &Call,
    mut request: proto::PutScheduleRequest,
) -> Result<proto::PutScheduleResponse, Rejection> {
    use proto::put_schedule_request::Target as Asked;
    let name = name_of(&request.name)?;
    call.names(&name);
    match &mut request.target {
        Some(Asked::Job(job)) => call.caller.fill(&mut job.project_id),
        Some(Asked::Workflow(workflow)) => call.caller.fill(&mut workflow.project_id),
        None => {}
    }
    let source = request.target.as_ref().map(target_text);
    let target = match request.target {
        Some(Asked::Job(job)) => {
            let job = convert::job(job)?;
            let payload = job.payload.json.then_some(job.payload.bytes.as_ref());
            depth::check_text("job", payload.into_iter().chain([job.metadata.as_ref()]))?;
            app.cluster.until_informed(call.deadline).await?;
            let named = std::iter::once(("job.queue".to_owned(), &job.queue));
            app.definitions.refuse_unknown(&app.cluster, named)?;
            Target::Job(Box::new(job))
        }
        Some(Asked::Workflow(asked)) => {
            check_metadata(app, call, &asked).await?;
            Target::Workflow(Box::new(workflows::prepare(app, call, asked).await.map_err(within_workflow)?))
        }
        None => {
            return Err(
                Refusal::new(Code::InvalidArgument, "exactly one of job and workflow says what a tick starts").into()
            );
        }
    };
    call.caller.may_write(target.project())?;
    let source = source.transpose()?.unwrap_or_default();
    if source.len() > limits::WORKFLOW_BYTES_MAX {
        let detail =
            format!("what it starts has {} bytes, at most {} are taken", source.len(), limits::WORKFLOW_BYTES_MAX);
        return Err(Refusal::new(Code::PayloadTooLarge, detail).into());
    }
    let timezone = if request.timezone.is_empty() { "UTC".into() } else { request.timezone };
    app.schedules.calendar.check(&request.cron, &timezone, now(app, &name))?;
    let new = NewSchedule {
        name: name.clone(),
        cron: request.cron,
        timezone,
        overlap: convert::overlap(&request.overlap)?,
        catch_up_ms: request.catch_up_ms.unwrap_or(CATCH_UP_MS_DEFAULT),
        paused: request.paused,
        target,
        source,
    };
    let reply = propose(app, call, &name, Command::PutSchedule(Box::new(new))).await?;
    let Reply::SchedulePut { created } = reply else { return Err(wrong_reply(&reply).into()) };
    let schedule = Some(read(app, call, &name, Freshness::Linearizable).await?);
    Ok(proto::PutScheduleResponse { schedule, created })
}

/// Refuses metadata that is unsound, or that ticks would leave out. They take it from the schedule's source.
async fn check_metadata(app: &App, call: &Call, workflow: &proto::StartWorkflowRequest) -> Result<(), Refusal> {
    let within = |refusal: Refusal| Refusal { detail: format!("workflow.{}", refusal.detail), ..refusal };
    if workflows::metadata(workflow).map_err(within)?.is_empty() {
        return Ok(());
    }
    app.upgrade.until_settled(call.deadline).await;
    if app.cluster.rules() < rules::SCHEDULED_METADATA {
        let detail = "metadata: install the same version on all nodes, then run bravo cluster upgrade";
        return Err(within(Refusal::new(Code::InvalidArgument, detail)));
    }
    Ok(())
}

/// One schedule.
pub(crate) async fn read(
    app: &Arc<App>,
    call: &Call,
    name: &Name,
    freshness: Freshness,
) -> Result<proto::Schedule, Refusal> {
    let home = home(app, name);
    let query = queries::Schedule { name: name.clone() };
    let found = read_group(app, call, partition_group(home), query, freshness)
        .await?
        .into_iter()
        .find(|(one, _)| call.caller.sees(one.target.project()));
    found.map(|one| shown(app, home, one)).ok_or_else(|| no_schedule(name))
}

/// All schedules, by name.
pub(crate) async fn list(
    app: &Arc<App>,
    call: &Call,
    freshness: Freshness,
) -> Result<proto::ListSchedulesResponse, Refusal> {
    let freshness = or_stale(freshness);
    let partitions = 0..app.cluster.partitions();
    let reads = partitions.map(|partition| async move {
        let group = partition_group(partition);
        (partition, read_shared(app, call, Kind::Analytics, group, queries::Schedules, freshness).await)
    });
    let (mut schedules, mut oldest) = (Vec::new(), None);
    for (partition, answer) in join_all(reads).await {
        let (found, as_of) = answer?;
        oldest = earlier(oldest, as_of);
        let found = found.into_iter().filter(|(one, _)| call.caller.sees(one.target.project()));
        schedules.extend(found.map(|one| shown(app, partition, one)));
    }
    schedules.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(proto::ListSchedulesResponse { schedules, as_of_ms: oldest.unwrap_or_default() })
}

/// Pauses a schedule, or lets it go on.
pub(crate) async fn pause(app: &Arc<App>, call: &Call, name: &Name, paused: bool) -> Result<proto::Schedule, Refusal> {
    call.names(name);
    done(propose(app, call, name, Command::PauseSchedule { name: name.clone(), paused }).await?)?;
    read(app, call, name, Freshness::Linearizable).await
}

/// Deletes a schedule.
pub(crate) async fn delete(app: &Arc<App>, call: &Call, name: &Name) -> Result<(), Refusal> {
    call.names(name);
    done(propose(app, call, name, Command::DeleteSchedule(name.clone())).await?)
}

/// A schedule's name, checked.
pub(crate) fn name_of(text: &str) -> Result<Name, Refusal> {
    Name::parse("schedule", text)
}

pub(super) async fn propose(app: &Arc<App>, call: &Call, name: &Name, command: Command) -> Result<Reply, Refusal> {
    let body = hash(&[&Envelope::plain(command.clone()).encode()]);
    let idempotency = Some(call.remembered("", body));
    let group = partition_group(home(app, name));
    app.cluster.propose(group, &call.envelope(idempotency, command), Repeat::Safe, call.deadline).await
}

pub(super) fn home(app: &App, name: &Name) -> u16 {
    homes::schedule_home(name, app.cluster.partitions())
}

/// The time by which the schedule ticks.
fn now(app: &App, name: &Name) -> Time {
    let group = app.cluster.group(partition_group(home(app, name)));
    group.map_or(0, |group| group.replica.clock.now())
}

fn shown(app: &App, partition: u16, (read, timetable): (ScheduleRead, Timetable)) -> proto::Schedule {
    let ScheduleRead { schedule, target, source, now } = read;
    let ticks = ticks(app, ScheduleRow { first: schedule.clone(), new: timetable }, now);
    proto::Schedule { source, ..convert::schedule(partition, schedule, &target, ticks) }
}

/// The next ticks, and the release of the time zone data that they go by.
fn ticks(app: &App, row: ScheduleRow, now: Time) -> (Vec<Time>, String) {
    let count = if row.first.paused { 0 } else { NEXT_TOLD };
    let (cron, timezone) = (&row.first.cron, &row.first.timezone);
    if row.new == Timetable::default() {
        let first = row.first.next.filter(|next| *next > now);
        let ticks = cron::Ticks::parse(cron, timezone);
        let next = ticks.map(|ticks| ticks.next(first.map_or(now, |first| first - 1), count));
        return (next.unwrap_or_default(), cron::RELEASE.to_owned());
    }
    let mut next: Vec<Time> = row.ticks().filter(|tick| *tick > now).take(count).collect();
    // Its leader may not have said so many yet.
    if let Some(left) = count.checked_sub(next.len()).filter(|left| *left > 0)
        && let Ok(ticks) = app.schedules.calendar.ticks(cron, timezone)
    {
        next.extend(ticks.next(next.last().copied().unwrap_or(now), left));
    }
    let release = Some(row.new.release).filter(|release| !release.is_empty());
    (next, release.unwrap_or_else(|| app.schedules.calendar.release()))
}

fn done(reply: Reply) -> Result<(), Refusal> {
    match reply {
        Reply::Done => Ok(()),
        other => Err(wrong_reply(&other)),
    }
}

/// What is wrong with the workflow that a tick starts, by its place in the schedule.
fn within_workflow(mut rejection: Rejection) -> Rejection {
    if rejection.errors.is_empty() {
        return rejection;
    }
    for error in &mut rejection.errors {
        error.path.insert_str(0, if error.path.is_empty() { "workflow" } else { "workflow." });
    }
    Rejection::invalid(rejection.errors)
}

pub(super) fn no_schedule(name: &Name) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no schedule {name}"))
}

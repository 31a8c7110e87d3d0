//! Works out when schedules tick next, for the groups that this node leads.
//!
//! The state knows no time zones, so that its leader asks the [calendar] beside the log and proposes what
//! it says: ticks of many schedules at once, and many ticks ahead, so that none waits for a leader.

pub mod calendar;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::raft::group::Group;
use bravo_cluster::{Cluster, Repeat};
use bravo_common::time::next_beat;
use bravo_model::schedule::{NewTimetable, Timetables};
use bravo_model::view::{self, TicksWanted};
use bravo_model::{Code, Command, Envelope, Refusal, limits, rules};
use tokio::sync::Notify;
use tokio::time::timeout_at;

use crate::schedules::calendar::Calendar;

/// How often a leader looks without being told: it may have come to lead since.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often it is looked whether the machine has other time zone data.
const DATA_EVERY: Duration = Duration::from_secs(60);
/// Schedules whose ticks are worked out at a time.
const PAGE: usize = 200;
/// How long a proposal may take.
const ASK_PATIENCE: Duration = Duration::from_secs(5);

const _: () = assert!(PAGE <= limits::TIMETABLES_MAX);

/// The schedules of the groups that this node leads.
pub struct Schedules {
    cluster: Arc<Cluster>,
    /// When they tick.
    pub calendar: Arc<Calendar>,
    /// Schedules want to know their next ticks.
    ticks_wanted: Notify,
}

impl Schedules {
    /// Starts to give them ticks.
    pub(crate) fn start(cluster: &Arc<Cluster>, calendar: Calendar) -> Arc<Self> {
        let (cluster, calendar) = (cluster.clone(), Arc::new(calendar));
        let this = Arc::new(Self { cluster, calendar, ticks_wanted: Notify::new() });
        let tasks = &this.cluster.tasks;
        for group in this.cluster.job_groups() {
            tasks.spawn_essential("planning schedules", run(this.clone(), group.clone()));
        }
        tasks.spawn_essential("looking for newer time zone data", renew_zones(this.calendar.clone()));
        this
    }

    /// Schedules of a group that this node leads want to know their next ticks.
    pub(crate) fn want_ticks(&self) {
        self.ticks_wanted.notify_waiters();
    }
}

async fn renew_zones(calendar: Arc<Calendar>) {
    loop {
        tokio::time::sleep(DATA_EVERY).await;
        let calendar = calendar.clone();
        let _ = tokio::task::spawn_blocking(move || calendar.zones().look()).await;
    }
}

async fn run(schedules: Arc<Schedules>, group: Group) {
    // The data with which all schedules were compared since this node leads.
    let mut compared: Option<String> = None;
    loop {
        // From before the look on, so that nothing is missed.
        let told = schedules.ticks_wanted.notified();
        tokio::pin!(told);
        told.as_mut().enable();
        if !group.replica.is_leader() || group.replica.rules() < rules::TIMETABLES {
            compared = None;
        } else {
            let release = schedules.calendar.zones().release();
            let done = async {
                if compared.as_ref() != Some(&release) {
                    renew(&schedules, &group, &release).await?;
                    compared = Some(release.clone());
                }
                give(&schedules, &group, &release).await
            };
            if let Err(refusal) = done.await {
                let partition = group.replica.partition;
                tracing::debug!(partition, detail = refusal.detail, "schedules wait for their ticks");
            }
        }
        let _ = timeout_at(next_beat(LOOK_EVERY), told).await;
    }
}

/// Gives ticks to those that have few left.
async fn give(schedules: &Schedules, group: &Group, release: &str) -> Result<(), Refusal> {
    let mut after = None;
    loop {
        let page = view::ticks_wanted(&*group.replica.state.read(), after, PAGE);
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.schedule);
        propose(schedules, group, release, page).await?;
    }
}

/// Gives other ticks to those whose ticks are of other data.
async fn renew(schedules: &Schedules, group: &Group, release: &str) -> Result<(), Refusal> {
    let mut after = None;
    loop {
        let (page, last) = view::ticks_outdated(&*group.replica.state.read(), release, after, PAGE);
        if last.is_none() {
            return Ok(());
        }
        after = last;
        if !page.is_empty() {
            propose(schedules, group, release, page).await?;
        }
    }
}

async fn propose(schedules: &Schedules, group: &Group, release: &str, wanted: Vec<TicksWanted>) -> Result<(), Refusal> {
    let calendar = schedules.calendar.clone();
    let work = move || wanted.into_iter().map(|wanted| work_out(&calendar, wanted)).collect();
    let worked_out = tokio::task::spawn_blocking(work).await;
    let worked_out = worked_out.map_err(|error| Refusal::new(Code::Internal, error.to_string()))?;
    let timetables = Timetables { release: release.to_owned(), schedules: worked_out };
    let envelope = Envelope::plain(Command::SetTimetables(timetables));
    let cluster = &schedules.cluster;
    cluster.propose(group.replica.group, &envelope, Repeat::Safe, Instant::now() + ASK_PATIENCE).await.map(drop)
}

fn work_out(calendar: &Calendar, wanted: TicksWanted) -> NewTimetable {
    let TicksWanted { schedule, cron, timezone, pattern, after } = wanted;
    let ticks = calendar.ticks(&cron, &timezone).map(|ticks| ticks.next(after, limits::TIMETABLE_TICKS));
    if let Err(refusal) = &ticks {
        tracing::warn!(cron, timezone, detail = refusal.detail, "a schedule does not tick");
    }
    NewTimetable { schedule, pattern, after, ticks: ticks.unwrap_or_default() }
}

//! `bravo schedule`: put, look at, pause, run and delete schedules.

use bravo_client::json::{self, ScheduleAnswer, ScheduleBody, ScheduleListAnswer, ScheduleRunAnswer};
use bravo_client::{Timestamp, proto};
use clap::Subcommand;

use crate::definition;
use crate::exit::Failure;
use crate::global::{Format, Global};
use crate::output::{Table, fields, more, or_dash, put, show};
use crate::workflow::raw;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Make a schedule, or replace it
    Put(Put),
    /// Show one schedule
    Get(Named),
    /// List all schedules
    List,
    /// Pause a schedule
    Pause(Named),
    /// End a pause
    Resume(Named),
    /// Start a run now, even if the schedule is paused or its last run is not over
    Run(Named),
    /// Start a run for each past tick that has none, up to 100
    Backfill {
        /// The schedule
        name: String,
        /// Ticks from this time on, in RFC 3339
        #[arg(long, value_name = "TIME")]
        from: Timestamp,
        /// Ticks up to and including this time; up to now if absent
        #[arg(long, value_name = "TIME")]
        to: Option<Timestamp>,
    },
    /// List the runs that a schedule started, newest first
    History {
        /// The schedule
        name: String,
        /// Go on where the last page ended
        #[arg(long)]
        cursor: Option<String>,
    },
    /// Delete a schedule; its running jobs and workflows continue
    Delete(Named),
}

#[derive(clap::Args)]
struct Named {
    /// The schedule
    name: String,
}

#[derive(clap::Args)]
struct Put {
    /// The schedule
    name: String,
    /// Five fields, or six with seconds first
    #[arg(long, required_unless_present = "file")]
    cron: Option<String>,
    /// A name of the IANA time zone database; UTC if absent
    #[arg(long, value_name = "ZONE")]
    timezone: Option<String>,
    /// What happens to a tick while the last run is not over: skip, queue or allow
    #[arg(long, value_name = "RULE")]
    overlap: Option<String>,
    /// A tick that is later than this is skipped
    #[arg(long, value_name = "MS")]
    catch_up_ms: Option<u64>,
    /// The job that a tick starts, as the REST interface takes it
    #[arg(long, value_name = "JSON", conflicts_with = "workflow", required_unless_present_any = ["workflow", "file"])]
    job: Option<String>,
    /// The workflow that a tick starts, as the REST interface takes it
    #[arg(long, value_name = "JSON")]
    workflow: Option<String>,
    /// A file with the whole schedule as the REST interface takes it, in JSON or YAML; options go before it; - is stdin
    #[arg(long, value_name = "FILE")]
    file: Option<String>,
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    let schedule = match args.command {
        Command::Put(put) => client.put_schedule(put.request()?).await?.schedule.unwrap_or_default(),
        Command::Get(Named { name }) => client.schedule(&name).await?,
        Command::Pause(Named { name }) => client.pause_schedule(&name).await?,
        Command::Resume(Named { name }) => client.resume_schedule(&name).await?,
        Command::Delete(Named { name }) => return Ok(client.delete_schedule(&name).await?),
        Command::Run(Named { name }) => {
            return show(global.output, &client.run_schedule(&name).await?, |run| fields(&[("id", run.id.clone())]));
        }
        Command::Backfill { name, from, to } => {
            return show(global.output, &client.backfill_schedule(&name, from, to).await?, |done| {
                fields(&[("started", done.started.len().to_string()), ("existing", done.existing.len().to_string())])
            });
        }
        Command::History { name, cursor } => {
            let page = client.schedule_runs(&name, cursor.as_deref()).await?;
            return show(global.output, &page, |page| history(&page.runs) + &more(page.next_cursor.as_ref()));
        }
        Command::List => {
            let list = client.schedules().await?;
            match global.output {
                Format::Json => show(Format::Json, &ScheduleListAnswer::from(list), |_| String::new())?,
                Format::Table => drop(put(&listed(&list.schedules))?),
            }
            return Ok(());
        }
    };
    match global.output {
        Format::Json => show(Format::Json, &ScheduleAnswer::from(schedule), |_| String::new())?,
        Format::Table => drop(put(&details(&schedule))?),
    }
    Ok(())
}

impl Put {
    fn request(self) -> Result<proto::PutScheduleRequest, Failure> {
        let mut body = match &self.file {
            None => ScheduleBody::default(),
            Some(path) => json::parse_put(definition::read(path)?.as_bytes())
                .map_err(|refusal| Failure::Usage(format!("{path}: {}", refusal.detail)))?,
        };
        body.cron = self.cron.or(body.cron);
        body.timezone = self.timezone.or(body.timezone);
        body.overlap = self.overlap.or(body.overlap);
        body.catch_up_ms = self.catch_up_ms.or(body.catch_up_ms);
        if self.job.is_some() || self.workflow.is_some() {
            (body.job, body.workflow) = (raw("--job", self.job)?, raw("--workflow", self.workflow)?);
        }
        body.into_message(self.name).map_err(|refusal| Failure::Usage(refusal.detail))
    }
}

/// What a tick starts.
fn starts(schedule: &proto::Schedule) -> String {
    let of = if schedule.starts == "job" { &schedule.queue } else { &schedule.template };
    format!("{} {of}", schedule.starts).trim_end().to_owned()
}

fn next(schedule: &proto::Schedule) -> Option<Timestamp> {
    schedule.next_at_ms.first().copied().map(Timestamp)
}

fn listed(schedules: &[proto::Schedule]) -> String {
    let mut table = Table::new(&["name", "cron", "timezone", "paused", "next run", "runs", "starts"]);
    for one in schedules {
        table.row([
            one.name.clone(),
            one.cron.clone(),
            one.timezone.clone(),
            if one.paused { "yes".into() } else { "no".into() },
            or_dash(next(one)),
            one.runs.to_string(),
            starts(one),
        ]);
    }
    table.render()
}

fn history(runs: &[ScheduleRunAnswer]) -> String {
    let mut table = Table::new(&["id", "cause", "scheduled", "state", "finished"]);
    for run in runs {
        let (state, finished) = (or_dash(run.state.as_ref()), or_dash(run.finished_at));
        table.row([run.id.clone(), run.cause.clone(), run.scheduled_at.to_string(), state, finished]);
    }
    table.render()
}

fn details(schedule: &proto::Schedule) -> String {
    let last = Some(&schedule.last_id).filter(|id| !id.is_empty());
    let all_next: Vec<String> = schedule.next_at_ms.iter().map(|at| Timestamp(*at).to_string()).collect();
    let all_next = Some(all_next.join(", ")).filter(|all| !all.is_empty());
    fields(&[
        ("name", schedule.name.clone()),
        ("starts", starts(schedule)),
        ("project", schedule.project_id.clone()),
        ("cron", schedule.cron.clone()),
        ("timezone", schedule.timezone.clone()),
        ("timezone data", schedule.timezone_data.clone()),
        ("overlap", schedule.overlap.clone()),
        ("catch up ms", schedule.catch_up_ms.to_string()),
        ("paused", schedule.paused.to_string()),
        ("next runs", or_dash(all_next)),
        ("last run", or_dash(schedule.last_at_ms.map(Timestamp))),
        ("last id", or_dash(last)),
        ("runs", schedule.runs.to_string()),
        ("skipped", schedule.skipped.to_string()),
        ("missed", schedule.missed.to_string()),
        ("queued", schedule.queued.to_string()),
    ])
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        put: Put,
    }

    #[test]
    fn a_schedule_comes_from_a_file_and_options_go_before_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "cron: '@daily'\noverlap: queue\njob:\n  queue: mail\n  payload: {to: no}\nruns: 7\n";
        std::fs::write(&file, text).unwrap();
        let path = file.path().to_str().unwrap();
        let read = |options: &[&str]| {
            let line = [&["put", "s", "--file", path], options].concat();
            Line::try_parse_from(line).unwrap().put.request().unwrap()
        };
        let whole = read(&[]);
        assert_eq!((whole.name.as_str(), whole.cron.as_str(), whole.overlap.as_str()), ("s", "@daily", "queue"));
        let Some(proto::put_schedule_request::Target::Job(job)) = whole.target else { panic!("{whole:?}") };
        assert_eq!((job.queue.as_str(), &job.payload.unwrap().data[..]), ("mail", &br#"{"to":"no"}"#[..]));
        let other = read(&["--cron", "@hourly", "--workflow", r#"{"name": "n", "template": "t"}"#]);
        assert_eq!(other.cron, "@hourly");
        assert!(matches!(other.target, Some(proto::put_schedule_request::Target::Workflow(_))));
        assert!(Line::try_parse_from(["put", "s"]).is_err(), "something says when and what");
    }
}

//! Runs, their questions, and jobs. A run is a job with a journal, and lists of jobs do not say which have one.

use bravo_client::Timestamp;
use bravo_client::json::{EntryAnswer, JobAnswer, JobListAnswer, QuestionAnswer, QuestionListAnswer, WhyAnswer};
use bravo_client::proto::JobState;

use super::{dated, json, tone, when, word};
use crate::output::or_dash;
use crate::run::journal::what;
use crate::run::waiting::OF_RUNS;
use crate::top::action::Action;
use crate::top::page::{Page, Row, Tone};
use crate::top::place::Place;

pub(super) const HEAD: [&str; 6] = ["job", "queue", "enqueued", "attempt", "worker", "error"];

/// All that is shown of one job or run.
pub(in crate::top) struct Whole {
    pub(in crate::top) job: JobAnswer,
    pub(in crate::top) why: Option<WhyAnswer>,
    pub(in crate::top) question: Option<QuestionAnswer>,
    pub(in crate::top) entries: Vec<EntryAnswer>,
    /// Behind which number the journal goes on.
    pub(in crate::top) next: Option<u32>,
}

/// The runs among blocked jobs, each with what it waits for.
pub(in crate::top) fn waiting(list: &JobListAnswer, whys: &[Option<WhyAnswer>]) -> Page {
    let rows = list.jobs.iter().zip(whys).filter_map(|(job, why)| {
        let why = why.as_ref().filter(|why| OF_RUNS.contains(&why.reason.as_str()))?;
        let until = or_dash(why.until.map(|until| when(until, list.as_of)));
        let cells = [job.id.clone(), job.queue.clone(), when(job.enqueued_at, list.as_of), until, why.detail.clone()];
        let tone = if why.reason == "answer" { Tone::Held } else { Tone::Plain };
        Some(Row { tone, opens: Some(Place::job(&job.id)), actions: actions(job), ..Row::new(cells) })
    });
    let next = list.next_cursor.clone().map(|cursor| Place::Runs { state: JobState::Blocked, cursor });
    let head = ["run", "queue", "started", "until", "why"];
    Page::new("Runs that wait, the oldest first").table(&head, rows.chain(Row::more(next)))
}

pub(in crate::top) fn runs(state: JobState, list: &JobListAnswer) -> Page {
    let next = list.next_cursor.clone().map(|cursor| Place::Runs { state, cursor });
    let rows = list.jobs.iter().map(|job| row(job, list.as_of)).chain(Row::more(next));
    Page::new(format!("Runs and other jobs that are {}, the oldest first", word(state.as_str_name())))
        .table(&HEAD, rows)
}

pub(in crate::top) fn questions(list: &QuestionListAnswer, now: Timestamp) -> Page {
    let row = |asked: &QuestionAnswer| {
        let (at, until) = (when(asked.asked_at, now), or_dash(asked.until.map(|until| when(until, now))));
        Row {
            key: format!("{} {}", asked.job_id, asked.name),
            opens: Some(Place::job(&asked.job_id)),
            actions: vec![answer(asked)],
            ..Row::new([asked.job_id.clone(), asked.name.clone(), at, until, asked.title.clone()])
        }
    };
    let next = list.next_cursor.clone().map(|cursor| Place::Questions { cursor });
    let rows = list.questions.iter().map(row).chain(Row::more(next));
    Page::new("Open questions").table(&["run", "question", "asked", "until", "title"], rows)
}

pub(in crate::top) fn one(Whole { job, why, question, entries, next }: &Whole, now: Timestamp) -> Page {
    let step = |entry: &EntryAnswer| {
        let again = can_retry(job).then(|| Action::RetryFrom { id: job.id.clone(), step: entry.key.clone() });
        let took = or_dash(entry.took_ms.map(|ms| format!("{ms} ms")));
        Row {
            tone: if entry.error.is_some() { Tone::Bad } else { Tone::Plain },
            actions: again.into_iter().collect(),
            ..Row::new([entry.key.clone(), when(entry.at, now), took, what(entry)])
        }
    };
    let next = next.map(|after| Place::Job { id: job.id.clone(), after });
    let kind = if entries.is_empty() && question.is_none() { "Job" } else { "Run" };
    let actions = question.iter().map(answer).chain(actions(job)).collect();
    let (asked, state) = (question.as_ref(), job.state.0.as_str());
    Page { actions, ..Page::new(format!("{kind} {} of queue {}", job.id, job.queue)) }
        .fields([
            ("state", Some(format!("{state}, attempt {} of {}", job.attempt, job.max_attempts))),
            ("why", why.as_ref().map(|why| why.detail.clone())),
            ("until", why.as_ref().and_then(|why| why.until).map(|until| dated(until, now))),
            ("question", asked.map(|asked| asked.title.clone()).filter(|title| !title.is_empty())),
            ("data", asked.and_then(|asked| json(asked.data.as_ref()))),
            ("schema", asked.and_then(|asked| json(asked.schema.as_ref()))),
            ("error", job.error.clone()),
            ("project", Some(job.project_id.clone())),
            ("workflow", job.workflow_id.clone()),
            ("worker", job.worker_id.clone()),
            ("enqueued", Some(dated(job.enqueued_at, now))),
            ("progress", json(job.progress.as_ref())),
            ("payload", json(job.payload.as_ref())),
            ("result", json(job.result.as_ref())),
        ])
        .table(&["step", "at", "took", "what"], entries.iter().map(step).chain(Row::more(next)))
}

pub(super) fn row(job: &JobAnswer, now: Timestamp) -> Row {
    let cells = [
        job.id.clone(),
        job.queue.clone(),
        when(job.enqueued_at, now),
        format!("{}/{}", job.attempt, job.max_attempts),
        or_dash(job.worker_id.as_ref()),
        or_dash(job.error.as_ref()),
    ];
    Row { tone: tone(job.state.0.as_str()), opens: Some(Place::job(&job.id)), actions: actions(job), ..Row::new(cells) }
}

fn can_retry(job: &JobAnswer) -> bool {
    matches!(job.state.0.as_str(), "dead" | "cancelled")
}

fn actions(job: &JobAnswer) -> Vec<Action> {
    let cancel = (!job.state.0.is_final()).then(|| Action::CancelJob(job.id.clone()));
    cancel.into_iter().chain(can_retry(job).then(|| Action::RetryJob(job.id.clone()))).collect()
}

fn answer(asked: &QuestionAnswer) -> Action {
    Action::Answer { id: asked.job_id.clone(), question: asked.name.clone(), json: String::new() }
}

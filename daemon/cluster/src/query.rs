//! Reads of one group's state, on whichever replica is asked.

use std::sync::Arc;

use bravo_model::audit;
use bravo_model::command::QueueDefinition;
use bravo_model::filter::{Filter, Kind};
use bravo_model::key::ApiKey;
use bravo_model::quota::{Quota, Usage};
use bravo_model::schedule::Timetable;
use bravo_model::workflow::{Event, TaskState};
use bravo_model::{Code, JobState, Name, Read, Refusal, Time, limits, rules, view};
use futures_util::future::BoxFuture;

use crate::protocol::{
    AnyAnswer, AnyQuery, ArtifactsPage, AuditPage, EventsRead, ItemsRead, JobRead, JobsPage, JournalRead, LeasesLeft,
    QueueCounts, ScheduleRead, TaskRead, TemplateRead, TemplatesRead, Why, WorkflowRead, WorkflowsFound, WorkflowsPage,
    queries,
};
use crate::raft::replica::Replica;

/// Bytes after which an answer ends and another one goes on.
const ANSWER_BYTES: usize = 4 << 20;
/// Bytes of a page that callers are given as it is, each row with all that stands beside its texts.
const PAGE_BYTES: usize = 3 << 20;
const ROW_BYTES: usize = 200;
/// Events of one answer.
const EVENTS_AT_ONCE: usize = 1_000;
/// Due rows, and tasks of workflows, that are looked at for what is known to come.
const KNOWN_LOOKS: (usize, usize) = (5_000, 1_000);

/// Answers from this replica as it is now; a refusal if it is broken.
pub async fn answer(replica: &Replica, query: &AnyQuery) -> Result<AnyAnswer, Refusal> {
    if let AnyQuery::Job(queries::Job { seq }) = query {
        return Ok(AnyAnswer::Job(job(replica, *seq).await?.map(Box::new)));
    }
    let answer = match query {
        AnyQuery::Queues(_) => Some(AnyAnswer::Queues(queues(replica))),
        AnyQuery::Schedules(_) => Some(all_schedules(replica)),
        _ => look(replica, query),
    };
    replica.is_sound()?;
    answer.ok_or_else(|| Refusal::new(Code::InvalidArgument, "this version does not answer such a query"))
}

/// None: nobody asks this any more, or it has a filter of a later version.
fn look(replica: &Replica, query: &AnyQuery) -> Option<AnyAnswer> {
    let state = replica.state.read();
    let state = &*state;
    let now = replica.clock.now();
    Some(match query {
        // Answered above.
        AnyQuery::Job(_) | AnyQuery::Queues(_) | AnyQuery::Schedules(_) => return None,
        AnyQuery::JobRecord(queries::JobRecord { seq }) => {
            let read = |job| JobRead { job, payload: None, result: None, failed: Vec::new() };
            AnyAnswer::Job(view::job(state, *seq).map(read).map(Box::new))
        }
        AnyQuery::Why(queries::Why { seq }) => AnyAnswer::Why(view::why(state, *seq, now).map(|why| Why {
            reason: why.reason.to_owned(),
            detail: why.detail,
            until: why.until,
        })),
        AnyQuery::Jobs(queries::Jobs { filter, after, limit }) => {
            let page = view::list(state, filter, *after, *limit as usize);
            AnyAnswer::Jobs(JobsPage { jobs: page.jobs, next: page.next })
        }
        AnyQuery::Queue(queries::Queue { name }) => {
            let counted = |queue| counts(replica, &queue, view::oldest_ready_at(state, &queue));
            AnyAnswer::Queues(view::queue(state, name).map(counted).into_iter().collect())
        }
        AnyQuery::Lendable(queries::Lendable { queue }) => {
            let (leases, until) = view::lendable(state, queue, 0, now);
            AnyAnswer::Lendable(LeasesLeft { leases, until })
        }
        AnyQuery::Definitions(_) => AnyAnswer::Definitions(view::definitions(state)),
        AnyQuery::Definition(queries::Definition { name }) => {
            AnyAnswer::Definitions(view::definition(state, name).into_iter().collect())
        }
        AnyQuery::Nodes(_) => AnyAnswer::Nodes(view::nodes(state)),
        AnyQuery::Templates(queries::Templates { known_changes }) => {
            AnyAnswer::Templates(templates(state, *known_changes))
        }
        AnyQuery::Template(queries::Template { name, version }) => {
            let read = |(head, version, of)| TemplateRead { head, version, of };
            AnyAnswer::Template(view::template(state, name, *version).map(read))
        }
        AnyQuery::Workflow(queries::Workflow { seq, from }) => match workflow(state, *seq, *from).map(Box::new) {
            Some(read) if !read.metadata.is_empty() => {
                let metadata = read.metadata.clone();
                AnyAnswer::DescribedWorkflow(read, metadata)
            }
            read => AnyAnswer::Workflow(read),
        },
        AnyQuery::SearchJobs(queries::SearchJobs(asked)) => {
            let filter = Filter::parse_all(Kind::Jobs, &asked.filters, asked.now).ok()?;
            let (jobs, next) = view::search_jobs(state, &filter, asked.paging);
            AnyAnswer::Jobs(JobsPage { jobs, next })
        }
        AnyQuery::SearchWorkflows(queries::SearchWorkflows(asked)) => {
            let filter = Filter::parse_all(Kind::Workflows, &asked.filters, asked.now).ok()?;
            let (workflows, next) = view::search_workflows(state, &filter, asked.paging);
            AnyAnswer::WorkflowsFound(WorkflowsFound { workflows, next })
        }
        AnyQuery::Mandate(queries::Mandate { seq }) => {
            AnyAnswer::Mandate(view::mandate(state, *seq).zip(view::job(state, *seq).map(|job| job.enqueued_at)))
        }
        AnyQuery::Task(queries::Task { seq, task: id }) => AnyAnswer::Task(task(state, *seq, id)),
        AnyQuery::Workflows(queries::Workflows { filter, before, limit }) => {
            let (workflows, next) = view::workflows(state, filter, *before, *limit as usize);
            AnyAnswer::Workflows(WorkflowsPage { workflows, next })
        }
        AnyQuery::Items(queries::Items { seq, task, state: wanted, from, limit }) => {
            AnyAnswer::Items(items(state, (*seq, task), *wanted, *from, *limit as usize).map(Box::new))
        }
        AnyQuery::WorkflowEvents(queries::WorkflowEvents { seq, after }) => {
            AnyAnswer::WorkflowEvents(workflow_events(state, *seq, *after))
        }
        AnyQuery::TaskIds(queries::TaskIds { seq }) => AnyAnswer::TaskIds(task_ids(state, *seq)),
        AnyQuery::Schedule(queries::Schedule { name }) => {
            schedules(replica, schedule(replica, state, name).into_iter().collect())
        }
        AnyQuery::Artifact(queries::Artifact { project, path, version }) => {
            AnyAnswer::Artifact(view::artifact(state, project, path, *version).map(Box::new))
        }
        AnyQuery::Artifacts(queries::Artifacts { project, prefix, after, limit }) => {
            let (artifacts, has_more) = view::artifacts(state, project, prefix, after.as_deref(), *limit as usize);
            AnyAnswer::Artifacts(ArtifactsPage { artifacts, has_more })
        }
        AnyQuery::Referred(queries::Referred { chunks }) => {
            AnyAnswer::Referred(chunks.iter().map(|hash| view::is_referred(state, hash)).collect())
        }
        AnyQuery::Stays(queries::Stays { versions }) => {
            AnyAnswer::Stays(versions.iter().map(|id| view::stays(state, id)).collect())
        }
        AnyQuery::Lifecycle(queries::Lifecycle { project }) => {
            AnyAnswer::Lifecycles(view::lifecycle(state, project).into_iter().collect())
        }
        AnyQuery::Lifecycles(_) => AnyAnswer::Lifecycles(view::lifecycles(state)),
        AnyQuery::Key(queries::Key { id }) => AnyAnswer::Keys(view::key(state, id).into_iter().collect()),
        AnyQuery::Keys(_) => AnyAnswer::Keys(view::keys(state)),
        AnyQuery::Quota(queries::Quota { project }) => {
            AnyAnswer::Quotas(view::quota(state, project).into_iter().collect())
        }
        AnyQuery::Quotas(_) => AnyAnswer::Quotas(view::quotas(state)),
        AnyQuery::Audit(queries::Audit { after, since, actor, limit }) => {
            let wanted = |entry: &audit::Entry| actor.as_ref().is_none_or(|actor| *actor == entry.of.actor);
            let (entries, next) = view::audit(state, (*after, *since), *limit as usize, wanted);
            AnyAnswer::Audit(AuditPage { entries, next })
        }
        AnyQuery::Scalings(_) => AnyAnswer::Scalings(view::scalings(state)),
        AnyQuery::ScalingEvents(queries::ScalingEvents { agent_type }) => {
            AnyAnswer::ScalingEvents(view::scaling_events(state, agent_type.as_ref()))
        }
        AnyQuery::Known(queries::Known { slot_ms, slots }) => {
            AnyAnswer::Known(Box::new(view::known(state, now, (*slot_ms, *slots), KNOWN_LOOKS)))
        }
        AnyQuery::Claimed(queries::Claimed { keys }) => {
            let is_claimed = |(queue, project, key): &(_, _, String)| view::is_claimed(state, queue, project, key);
            AnyAnswer::Claimed(keys.iter().map(is_claimed).collect())
        }
        AnyQuery::Journal(queries::Journal { seq, after }) => AnyAnswer::Journal(journal(state, *seq, *after)),
        AnyQuery::Questions(queries::Questions { project, after, limit }) => {
            AnyAnswer::Questions(view::questions(state, project.as_ref(), after, *limit as usize))
        }
        AnyQuery::Question(queries::Question { seq, name, wait }) => {
            AnyAnswer::Questions(view::question(state, *seq, name, *wait).into_iter().collect())
        }
        AnyQuery::LinkSecret(_) => AnyAnswer::LinkSecret(view::link_secret(state)),
        AnyQuery::Applied(_) => AnyAnswer::Applied(replica.applied()),
        AnyQuery::Kept(queries::Kept { key }) => AnyAnswer::Kept(view::kept(state, key)),
        AnyQuery::Webhook(queries::Webhook { project, name }) => {
            AnyAnswer::Webhooks(view::webhook(state, project, name).into_iter().collect())
        }
        AnyQuery::Webhooks(queries::Webhooks { project }) => AnyAnswer::Webhooks(view::webhooks_of(state, project)),
        AnyQuery::AllWebhooks(_) => AnyAnswer::Subscriptions(view::webhooks(state)),
        AnyQuery::Subscriptions(_) => AnyAnswer::Subscriptions(view::subscriptions(state)),
        AnyQuery::Retired34(_) | AnyQuery::Retired35(_) | AnyQuery::Retired36(_) => return None,
    })
}

/// What a run has done, from a number on, as far as it fits into one answer; none: the job is no run.
pub fn journal(rows: &impl Read, seq: u64, after: u32) -> Option<JournalRead> {
    view::run(rows, seq)?;
    let (entries, next) = view::journal(rows, seq, after, limits::JOURNAL_LEASED_BYTES);
    Some(JournalRead { entries, next })
}

fn templates(rows: &impl Read, known_changes: u64) -> TemplatesRead {
    let changes = view::template_changes(rows);
    if changes == known_changes {
        return TemplatesRead { changes, templates: None };
    }
    let (changes, templates) = view::templates(rows);
    TemplatesRead { changes, templates: Some(templates) }
}

/// A workflow with as many of its tasks from a place on as fit into one answer.
fn workflow(rows: &impl Read, seq: u64, from: u32) -> Option<WorkflowRead> {
    let workflow = view::workflow(rows, seq)?;
    let rows = &view::opened(rows, seq);
    let input = view::workflow_input(rows, seq).unwrap_or_default();
    let (mut tasks, mut bytes, mut next) = (Vec::new(), 0, None);
    // Behind the last of them stands `on_failure`.
    for place in from..=workflow.tasks {
        if bytes > ANSWER_BYTES && place < workflow.tasks {
            next = Some(place);
            break;
        }
        for task in view::tasks(rows, &workflow, place, 1) {
            bytes += task.result.as_ref().map_or(0, bytes::Bytes::len) + task.spec.input.len() + 256;
            tasks.push(task);
        }
    }
    Some(WorkflowRead { workflow, input, tasks, next, metadata: view::workflow_metadata(rows, seq) })
}

fn task(rows: &impl Read, seq: u64, id: &Name) -> Option<TaskRead> {
    let workflow = view::workflow(rows, seq)?;
    let rows = &view::opened(rows, seq);
    // Behind the last of them stands `on_failure`, which has a name too.
    let place = view::task_named(rows, seq, id).map_or(workflow.tasks, |(place, _)| place);
    let task = view::tasks(rows, &workflow, place, 1).pop().filter(|task| task.spec.id == *id);
    Some(TaskRead { project: workflow.project, task: task.map(Box::new) })
}

/// Items of a task from an index on: as many as were asked for, or as fit into one answer.
fn items(
    rows: &impl Read,
    (seq, task): (u64, &Name),
    wanted: Option<TaskState>,
    from: u32,
    limit: usize,
) -> Option<ItemsRead> {
    let workflow = view::workflow(rows, seq)?;
    let rows = &view::opened(rows, seq);
    let project = workflow.project.clone();
    let Some((place, spec)) = view::task_named(rows, seq, task) else {
        return Some(ItemsRead { project, spec: None, items: Vec::new(), next: None });
    };
    let (mut items, mut bytes, mut index) = (Vec::new(), 0, from);
    let gathered = if spec.foreach.is_some() { view::gathered(rows, seq, place) } else { Vec::new() };
    let next = loop {
        let Some(mut item) = view::item(rows, &workflow, (place, &spec), index) else { break None };
        if item.result.is_none() && item.task.state == TaskState::Succeeded {
            item.result = gathered.get(index as usize).cloned();
        }
        if wanted.is_none_or(|state| state == item.task.state) {
            let error = item.task.error.as_ref().map_or(0, String::len);
            bytes += item.value.len() + item.result.as_ref().map_or(0, bytes::Bytes::len) + error + ROW_BYTES;
            if items.len() == limit || (bytes > PAGE_BYTES && !items.is_empty()) {
                break Some(index);
            }
            items.push(item);
        }
        index = index.saturating_add(1);
    };
    Some(ItemsRead { project, spec: Some(spec), items, next })
}

fn workflow_events(rows: &impl Read, seq: u64, after: u32) -> Option<EventsRead> {
    let workflow = view::workflow(rows, seq)?;
    let rows = &view::opened(rows, seq);
    let named = |(number, event): (u32, Event)| {
        let id = event.task.and_then(|(task, _)| view::task_id(rows, seq, task));
        (number, event, id)
    };
    let events: Vec<_> = view::events(rows, seq, after, EVENTS_AT_ONCE).into_iter().map(named).collect();
    let over = workflow.status.is_final() && events.len() < EVENTS_AT_ONCE;
    Some(EventsRead { events, over })
}

fn schedule(replica: &Replica, rows: &impl Read, name: &Name) -> Option<(ScheduleRead, Timetable)> {
    let (row, target, source) = view::schedule(rows, name)?;
    Some((ScheduleRead { schedule: row.first, target, source, now: replica.clock.now() }, row.new))
}

/// Entries may be applied between two schedules, since what each starts may be large.
fn all_schedules(replica: &Replica) -> AnyAnswer {
    let all = view::schedules(&*replica.state.read());
    let found = all.iter().filter_map(|one| schedule(replica, &*replica.state.read(), &one.name));
    schedules(replica, found.map(|(read, timetable)| (read.brief(), timetable)).collect())
}

/// Nodes that know no timetables ask as long as the group goes by the first rules, and there are none.
fn schedules(replica: &Replica, found: Vec<(ScheduleRead, Timetable)>) -> AnyAnswer {
    if replica.rules() < rules::TIMETABLES {
        return AnyAnswer::Schedules(found.into_iter().map(|(read, _)| read).collect());
    }
    AnyAnswer::Timetables(found)
}

fn task_ids(rows: &impl Read, seq: u64) -> Option<Vec<Name>> {
    let workflow = view::workflow(rows, seq)?;
    let rows = &view::opened(rows, seq);
    Some((0..workflow.tasks).filter_map(|place| view::task_id(rows, seq, place)).collect())
}

/// The job with payload and result, of one moment.
fn job(replica: &Replica, seq: u64) -> BoxFuture<'_, Result<Option<JobRead>, Refusal>> {
    Box::pin(async move {
        let keys = [view::payload_key(seq), view::result_key(seq)];
        let read = |state: &_| Some((view::job(state, seq)?, view::failed_attempts(state, seq)));
        let (job, mut values) = replica.payloads(&keys, read).await?;
        let (result, payload) = (values.pop().flatten(), values.pop().flatten());
        Ok(job.map(|(job, failed)| JobRead { job, payload, result, failed }))
    })
}

/// All queues' counts.
pub fn queues(replica: &Replica) -> Vec<QueueCounts> {
    let (queues, ages) = queues_with_ages(replica);
    queues.iter().map(|queue| counts(replica, queue, ages.of(queue))).collect()
}

/// All queues as they are at one moment. Entries may be applied while their ages are read.
pub fn queues_with_ages(replica: &Replica) -> (Vec<view::QueueView>, Arc<view::Ages>) {
    let queues = view::queues(&*replica.state.read());
    let before = replica.ages.lock().clone();
    let ages = Arc::new(before.renewed(&queues, || replica.state.read()));
    *replica.ages.lock() = ages.clone();
    (queues, ages)
}

/// How often templates were changed (meta).
pub fn template_changes(replica: &Replica) -> u64 {
    view::template_changes(&*replica.state.read())
}

/// One API key (meta).
pub fn key(replica: &Replica, id: &Name) -> Option<ApiKey> {
    view::key(&*replica.state.read(), id)
}

/// A project's quota (meta).
pub fn quota(replica: &Replica, project: &Name) -> Option<Quota> {
    view::quota(&*replica.state.read(), project)
}

/// What a project has in a partition.
pub fn usage(replica: &Replica, project: &Name) -> Usage {
    view::usage(&*replica.state.read(), project)
}

/// All queues' definitions (meta).
pub fn definitions(replica: &Replica) -> Vec<QueueDefinition> {
    view::definitions(&*replica.state.read())
}

fn counts(replica: &Replica, queue: &view::QueueView, oldest_ready_at: Option<Time>) -> QueueCounts {
    QueueCounts {
        name: queue.name.clone(),
        ready: queue.count(JobState::Ready),
        scheduled: queue.count(JobState::Scheduled),
        blocked: queue.count(JobState::Blocked),
        leased: queue.count(JobState::Leased),
        dead: queue.count(JobState::Dead),
        finished: queue.count(JobState::Succeeded) + queue.count(JobState::Cancelled),
        oldest_ready_at,
        version: queue.version,
        is_defined: queue.is_defined,
        is_deleted: queue.is_deleted,
        now: replica.clock.now(),
        flow: queue.flow,
        open: queue.open_by_priority,
        paused: queue.paused,
    }
}

//! Nodes, workers and queues.

use bravo_client::json::{JobListAnswer, QueueAnswer};
use bravo_client::proto::JobState;

use super::{jobs, span, tone, word};
use crate::output::or_dash;
use crate::queue::switched;
use crate::top::action::Action;
use crate::top::look::{Look, NODE_HEAD, Queue, WORKER_HEAD};
use crate::top::page::{Page, Row, Tone};
use crate::top::place::Place;

const QUEUE_HEAD: [&str; 10] =
    ["queue", "ready", "in/s", "done/s", "leased", "later", "blocked", "dead", "oldest", "state"];

/// Nodes, and so many of the busiest queues and workers.
pub(in crate::top) fn overview(look: &Look, rows: usize) -> Page {
    let left_out = |all: usize| (all > rows).then(|| Row::new([format!("and {} more", all - rows)]));
    let nodes = look.nodes().into_iter().map(|cells| Row { tone: tone(&cells[1]), ..Row::new(cells) });
    let queues = look.busiest_queues().into_iter().take(rows).map(row);
    let workers = look.busiest_workers().into_iter().take(rows).map(Row::new);
    Page::new(format!("{}: {}", look.cluster.name, look.summary()))
        .table(&NODE_HEAD, nodes)
        .table(&QUEUE_HEAD, queues.chain(left_out(look.queues.len())))
        .table(&WORKER_HEAD, workers.chain(left_out(look.workers.len())))
}

/// All queues by name, so that rows hold still.
pub(in crate::top) fn queues(look: &Look) -> Page {
    let mut rows: Vec<Row> = look.queues.iter().map(row).collect();
    rows.sort_by(|a, b| a.key.cmp(&b.key));
    Page::new(format!("Queues: {}", rows.len())).table(&QUEUE_HEAD, rows)
}

/// One queue, and a page of its jobs in one state.
pub(in crate::top) fn queue(of: &QueueAnswer, state: JobState, list: &JobListAnswer) -> Page {
    let QueueAnswer { name, ready, leased, scheduled, blocked, dead, .. } = of;
    let counts = format!("{ready} ready, {leased} leased, {scheduled} scheduled, {blocked} blocked, {dead} dead");
    let next = list.next_cursor.clone().map(|cursor| Place::Queue { name: name.clone(), state, cursor });
    let state = word(state.as_str_name());
    let none = list.jobs.is_empty().then(|| Row::new([format!("no {state} jobs")]));
    let rows = list.jobs.iter().map(|job| jobs::row(job, list.as_of)).chain(none).chain(Row::more(next));
    Page { actions: actions(of), ..Page::new(format!("Queue {name}, and its {state} jobs")) }
        .fields([
            ("state", Some(switched(of.paused, of.draining).into())),
            ("jobs", Some(counts)),
            ("oldest", of.oldest_ready_ms.map(|ms| format!("ready for {}", span(ms)))),
            ("breaker", Some(of.breaker.clone()).filter(|breaker| breaker != "closed")),
            ("config", serde_json::to_string(&of.config).ok()),
        ])
        .table(&jobs::HEAD, rows)
}

fn row(queue: &Queue) -> Row {
    let (of, mut cells) = (&queue.of, queue.cells());
    let [.., oldest, _] = &mut cells;
    *oldest = or_dash(of.oldest_ready_ms.map(span));
    let (tone, state) = match of.dead {
        0 if of.paused || of.draining => (Tone::Held, JobState::Ready),
        0 => (Tone::Plain, JobState::Ready),
        _ => (Tone::Bad, JobState::Dead),
    };
    let opens = Some(Place::Queue { name: of.name.clone(), state, cursor: String::new() });
    Row { tone, opens, actions: actions(of), ..Row::new(cells) }
}

fn actions(of: &QueueAnswer) -> Vec<Action> {
    let name = || of.name.clone();
    let all = [
        (!of.paused).then(|| Action::PauseQueue(name())),
        (of.paused || of.draining).then(|| Action::ResumeQueue(name())),
        (!of.draining).then(|| Action::DrainQueue(name())),
        (of.dead > 0).then(|| Action::RedriveQueue(name())),
        (of.ready + of.scheduled + of.blocked > 0).then(|| Action::PurgeQueue(name())),
    ];
    all.into_iter().flatten().collect()
}

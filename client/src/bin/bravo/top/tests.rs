//! Keys in, screens and actions out.

use std::time::{Duration, Instant};

use bravo_client::json::{JobListAnswer, WhyAnswer, WorkflowAnswer};
use bravo_client::{Code, Error, Refusal, Timestamp, proto};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::action::Action;
use super::app::{App, Effect};
use super::draw::draw;
use super::look::{Look, Queue};
use super::page::Page;
use super::place::Place;
use super::views::{cluster, jobs, scaling, workflows};

const NOW: Timestamp = Timestamp(600_000);

/// Queues with so many ready jobs, and seven dead ones each.
fn look<'a>(queues: impl IntoIterator<Item = (&'a str, u64)>) -> Look {
    let queue = |(name, ready): (&str, u64)| {
        let counts = Some(proto::QueueCounts { ready, dead: 7, ..Default::default() });
        let of = proto::Queue { name: name.into(), counts, ..Default::default() }.into();
        Queue { of, arrived_per_second: Some(12_345.6), succeeded_per_second: None }
    };
    let (cluster, queues) = (proto::ClusterView::default().into(), queues.into_iter().map(queue).collect());
    Look { cluster, queues, workers: Vec::new(), as_of: NOW }
}

fn showing(page: Page) -> App {
    let mut app = App::default();
    app.show(Ok(page), Instant::now());
    app
}

fn screen_at(app: &mut App, (width, height): (u16, u16), now: Instant) -> String {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    terminal.draw(|frame| draw(frame, app, now)).unwrap();
    let cells = terminal.backend().buffer().content.chunks(usize::from(width).max(1));
    let line = |cells: &[ratatui::buffer::Cell]| cells.iter().map(|cell| cell.symbol()).collect::<String>();
    cells.map(|cells| line(cells).trim_end().to_owned() + "\n").collect()
}

fn screen(app: &mut App) -> String {
    let now = app.visit.read_at.unwrap_or_else(Instant::now);
    screen_at(app, (80, 24), now)
}

#[track_caller]
fn shows(app: &mut App, text: &str) {
    let screen = screen(app);
    let words = screen.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(text), "no {text:?} in\n{screen}");
}

/// Presses keys, and answers what they lead to.
fn press(app: &mut App, keys: &str) -> Vec<Effect> {
    let code = |key| match key {
        '\n' => KeyCode::Enter,
        '\t' => KeyCode::Tab,
        '\x1b' => KeyCode::Esc,
        '\x08' => KeyCode::Backspace,
        letter => KeyCode::Char(letter),
    };
    keys.chars().filter_map(|key| app.press(code(key).into())).collect()
}

#[test]
fn in_eighty_columns_a_long_name_is_cut_and_numbers_stay_whole() {
    let mut app = showing(cluster::queues(&look([("a-queue-with-a-name-that-goes-on-and-on", 1_234_567)])));
    shows(&mut app, "1 Cluster 2 Queues 3 Workflows 4 Runs 5 Questions 6 Scaling");
    shows(&mut app, ">a-queue-with-a-n… 1234567 12345.6 - 0 0 0 7 - open");
    shows(&mut app, "Enter open p pause d drain R redrive X purge ? help q quit");
}

#[test]
fn what_destroys_is_asked_first_and_hits_the_row_that_was_chosen_then() {
    let mut app = showing(cluster::overview(&look([("mail", 9), ("video", 1)]), 12));
    assert_eq!(press(&mut app, "XnX\nX\x1b"), [], "only y is a yes");
    assert_eq!(press(&mut app, "X"), []);
    app.show(Ok(cluster::overview(&look([("video", 1)]), 12)), Instant::now());
    shows(&mut app, "Delete all waiting jobs of queue mail for good? y yes");
    assert_eq!(press(&mut app, "y"), [Effect::Act(Action::PurgeQueue("mail".into()))]);
    assert_eq!(press(&mut app, "p"), [], "one action at a time");
    assert_eq!(app.acted(Ok("Gone.".into())), Some(Effect::Read));
    shows(&mut app, "Gone.");
    assert_eq!((app.paste("Xy"), app.press(KeyEvent::new(KeyCode::Char('p'), KeyModifiers::ALT))), (None, None));
    assert_eq!(press(&mut app, "p"), [Effect::Act(Action::PauseQueue("video".into()))]);
}

#[test]
fn the_chosen_row_is_followed_when_it_moves_and_is_there_again_after_esc() {
    let mut app = showing(cluster::overview(&look([("mail", 9), ("video", 1)]), 12));
    press(&mut app, "j");
    app.show(Ok(cluster::overview(&look([("mail", 9), ("new", 5), ("video", 1)]), 12)), Instant::now());
    assert_eq!(press(&mut app, "\nf"), [Effect::Read, Effect::Read]);
    let ready = Place::Queue { name: "video".into(), state: proto::JobState::Ready, cursor: String::new() };
    assert_eq!(*app.place(), ready, "it opens with its dead jobs, and ready ones are next");
    assert_eq!(press(&mut app, "\x1b\x1b"), [Effect::Read]);
    shows(&mut app, ">video");
    assert_eq!((press(&mut app, "69").len(), app.place()), (1, &Place::Scaling));
    assert_eq!((press(&mut app, "\tq"), app.place()), (vec![Effect::Read, Effect::Quit], &Place::Cluster));
}

#[test]
fn a_long_list_scrolls_under_its_head_and_any_size_can_be_drawn() {
    let names: Vec<String> = (0..100).map(|n| format!("q{n:02}")).collect();
    let mut app = showing(cluster::queues(&look(names.iter().map(|name| (name.as_str(), 1)))));
    press(&mut app, "G");
    shows(&mut app, "OLDEST STATE q80");
    shows(&mut app, ">q99");
    assert!(screen_at(&mut app, (40, 8), Instant::now()).contains(">q99"));
    for keys in ["", "X", "n?"] {
        press(&mut app, keys);
        for size in [(0, 0), (1, 1), (2, 30), (7, 3), (300, 2), (300, 200)] {
            screen_at(&mut app, size, Instant::now());
        }
    }
    shows(&mut app, "What cannot be undone is asked first.");
}

#[test]
fn a_cluster_that_is_away_or_says_no_is_told_in_words_below_what_was_seen_last() {
    let mut app = showing(cluster::queues(&look([("mail", 9)])));
    let later = app.visit.read_at.unwrap() + Duration::from_secs(9);
    assert!(screen_at(&mut app, (80, 24), later).contains("This is 9s old: the cluster has not answered yet"));
    app.show(Err(Error::Unreachable("refused".into())), later);
    let away = screen_at(&mut app, (80, 24), later);
    assert!(away.contains("This is 9s old: no server can be reached: refused") && away.contains(">mail"), "{away}");
    app.show(Ok(cluster::queues(&look([]))), later);
    assert!(!screen(&mut app).contains("old:"));
    shows(&mut app, "There are none.");
    app.acted(Err(Error::Refused(Refusal::new(Code::PermissionDenied, "it takes the role admin"))));
    shows(&mut app, "Not done: this API key lacks the right (it takes the role admin)");
    app.acted(Err(Error::TimedOut("30 s".into())));
    shows(&mut app, "Perhaps not done: no answer in time");
}

#[test]
fn a_read_that_is_denied_is_not_repeated_each_second() {
    let pause = |error| App::default().show(Err(error), Instant::now()).as_secs();
    assert_eq!(pause(Error::Unreachable(String::new())), 1);
    assert_eq!(pause(Error::Refused(Refusal::new(Code::PermissionDenied, ""))), 600);
}

#[test]
fn text_of_users_says_nothing_to_the_terminal() {
    let text = "\x1b]0;x\x07\u{9b}2J\r\n漢字";
    let workflow = proto::Workflow { name: text.into(), error: Some(text.repeat(9_000)), ..Default::default() };
    let mut app = showing(workflows::one(&WorkflowAnswer::whole(workflow), NOW));
    app.acted(Err(Error::Invalid(text.into())));
    let screen = screen(&mut app);
    assert!(screen.chars().all(|letter| letter == '\n' || !letter.is_control()), "{screen:?}");
    for start in ["Workflow", " error", "Not done"] {
        let line = screen.lines().find(|line| line.starts_with(start)).unwrap();
        assert!(line.contains(r"\u{1b}]0;x\u{7}\u{9b}2J\r\n漢"), "{line}");
    }
}

#[test]
fn a_task_that_waits_for_approval_says_so_and_is_decided_after_asking() {
    let task = proto::Task { id: "ship".into(), blocked_on: vec!["approval".into()], ..Default::default() };
    let status = proto::WorkflowStatus::Paused.into();
    let workflow = proto::Workflow { id: "w0-1".into(), status, tasks: vec![task], ..Default::default() };
    let mut app = showing(workflows::one(&WorkflowAnswer::whole(workflow), NOW));
    assert_eq!(press(&mut app, "apG"), [], "a takes a task, and it is paused already");
    shows(&mut app, "waits for approval a approve x reject u resume c cancel");
    let reject = Action::Decide { id: "w0-1".into(), task: "ship".into(), is_approved: false };
    assert_eq!(press(&mut app, "xy"), [Effect::Act(reject)]);
}

#[test]
fn a_workflow_that_is_over_is_retried_whole_or_from_a_task() {
    let tasks = vec![proto::Task { id: "ship".into(), ..Default::default() }];
    let (id, status) = ("w0-1".to_owned(), proto::WorkflowStatus::Failed.into());
    let workflow = proto::Workflow { id: id.clone(), status, tasks, finished_at_ms: Some(1), ..Default::default() };
    let mut app = showing(workflows::one(&WorkflowAnswer::whole(workflow), NOW));
    assert_eq!(press(&mut app, "cGr"), [Effect::Act(Action::RetryWorkflow(id.clone()))]);
    app.acted(Ok(String::new()));
    assert_eq!(press(&mut app, "sy"), [Effect::Act(Action::RetryFromTask { id, task: "ship".into() })]);
}

#[test]
fn runs_say_what_they_wait_for_and_lead_to_the_next_page() {
    let job = |id: &str| proto::Job { id: id.into(), state: proto::JobState::Blocked.into(), ..Default::default() };
    let list = proto::ListJobsResponse { jobs: vec![job("j1"), job("j2")], next_cursor: "c".into(), as_of_ms: NOW.0 };
    let why = |reason: &str| {
        Some(WhyAnswer { reason: reason.into(), detail: "it sleeps".into(), until: Some(Timestamp(NOW.0 + 30_000)) })
    };
    let mut app = showing(jobs::waiting(&JobListAnswer::from(list), &[why("paused"), why("timer")]));
    shows(&mut app, "WHY >j2 10m ago in 30s it sleeps next page");
    assert_eq!(press(&mut app, "cyj\n"), [Effect::Act(Action::CancelJob("j2".into())), Effect::Read]);
    assert_eq!(*app.place(), Place::Runs { state: proto::JobState::Blocked, cursor: "c".into() });
}

#[test]
fn an_answer_is_typed_and_sent_once_it_is_json() {
    let asked = proto::OpenQuestion { job_id: "j1".into(), name: "go".into(), ..Default::default() };
    let list = proto::ListQuestionsResponse { questions: vec![asked], next_cursor: String::new() };
    let mut app = showing(jobs::questions(&list.into(), NOW));
    assert_eq!(press(&mut app, "aq1\x1baä\n"), [], "keys are text while an answer is typed");
    shows(&mut app, "That is no JSON. Text needs \"quotes\". Answer to go of j1, as JSON: ä_");
    press(&mut app, "\x08[");
    app.paste("1,\n2");
    let answer = Action::Answer { id: "j1".into(), question: "go".into(), json: "[1,\n2]".into() };
    assert_eq!(press(&mut app, "]\n"), [Effect::Act(answer)]);
}

#[test]
fn an_announced_event_stands_below_the_pools_and_can_be_withdrawn() {
    let (agent_type, name, state) = ("coder".to_owned(), "sale".to_owned(), "announced".to_owned());
    let (from_ms, until_ms) = (NOW.0 + 600_000, NOW.0 + 4_200_000);
    let event = proto::ScalingEvent { agent_type, name, from_ms, until_ms, factor: 2.5, state, score: None };
    let scaling = vec![proto::ScalingState { events: vec![event], ..Default::default() }];
    let mut app = showing(scaling::pools(&proto::ListScalingResponse { scaling, as_of_ms: NOW.0 }.into()));
    shows(&mut app, "sale coder in 10m 60m announced 2.5");
    let withdraw = Action::Withdraw { agent_type: "coder".into(), event: "sale".into() };
    assert_eq!(press(&mut app, "Gwy"), [Effect::Act(withdraw)]);
}

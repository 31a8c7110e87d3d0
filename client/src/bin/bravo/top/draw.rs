//! The screen: views, a title, the page, what is to be said or asked, and the keys that work.

use std::time::{Duration, Instant};

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Style;
use ratatui::text::Line;
use ratatui::widgets::{Paragraph, Tabs};

use super::action::Action;
use super::app::{App, Mode, Visit};
use super::layout::{self, fit, style, wrap};
use super::page::{Tone, one_line};
use super::place::Place;
use super::views::span;

/// How long a read may take before that is said.
const PATIENCE: Duration = Duration::from_secs(3);
/// Lines of one message.
const MESSAGE_LINES_MAX: usize = 4;

const HELP: &str = "\
1 to 6, Tab, Left, Right   another view
Up, Down, j, k             another row; also Page Up, Page Down, Home, End
Enter, Esc                 open the row, go back
f                          filter a list by another state
q, Ctrl-C                  quit

queue      p pause, u resume, d drain, R redrive dead jobs, X purge
workflow   p pause, u resume, c cancel, r retry
task       a approve, x reject, s retry from it
run, job   c cancel, r retry, s retry from a step, a answer a question
scaling    w withdraw an announced event

The last line has the keys that work on the chosen row.
What cannot be undone is asked first.";

pub(super) fn draw(frame: &mut Frame, app: &mut App, now: Instant) {
    let width = usize::from(frame.area().width);
    let messages = messages(app, now, width);
    let keys = wrap(&keys(app), width, 2);
    let high = |lines: usize| Constraint::Length(u16::try_from(lines).unwrap_or(u16::MAX));
    let parts = [high(1), high(1), Constraint::Fill(1), high(messages.len()), high(keys.len())];
    let [views, title, body, said, help] = Layout::vertical(parts).areas(frame.area());

    let names = Place::views().into_iter().zip(1..).map(|((name, _), key)| format!(" {key} {name} "));
    let tabs = Tabs::new(names).select(app.view).padding("", "").divider("");
    frame.render_widget(tabs.highlight_style(Style::new().reversed().bold()), views);
    frame.render_widget(Line::styled(fit(&one_line(&app.visit.page.title), width), Style::new().bold()), title);
    app.page_rows = usize::from(body.height).saturating_sub(2).max(1);
    match app.mode {
        Mode::Help => frame.render_widget(Paragraph::new(HELP), body),
        _ => page(frame, &mut app.visit, body),
    }
    frame.render_widget(Paragraph::new(messages), said);
    let keys: Vec<Line> = keys.into_iter().map(|line| Line::raw(line.replace('\u{a0}', " "))).collect();
    frame.render_widget(Paragraph::new(keys).style(Style::new().reversed()), help);
}

fn page(frame: &mut Frame, visit: &mut Visit, area: Rect) {
    if visit.page.sections.is_empty() {
        let text = match (&visit.problem, visit.read_at) {
            (Some(_), _) => "",
            (None, None) => " Reading…",
            (None, Some(_)) => " There are none.",
        };
        return frame.render_widget(Line::raw(text), area);
    }
    let (lines, height) = (layout::lines(&visit.page, visit.chosen, area.width.into()), usize::from(area.height));
    // The line above the chosen row stays in sight, since the head of its table may take that place.
    let latest = lines.chosen.start.saturating_sub(1).min(lines.all.len().saturating_sub(height));
    visit.scroll = visit.scroll.max(lines.chosen.end.saturating_sub(height)).min(latest);
    let mut shown: Vec<Line> = lines.all.iter().skip(visit.scroll).take(height).cloned().collect();
    if let (Some(first), Some(table)) = (shown.first_mut(), lines.tables.iter().find(|of| of.contains(&visit.scroll))) {
        *first = lines.all[table.start].clone();
    }
    frame.render_widget(Paragraph::new(shown), area);
}

/// What is wrong with the page, what came of an action, and what is asked.
fn messages(app: &App, now: Instant, width: usize) -> Vec<Line<'static>> {
    let age = app.visit.read_at.map(|at| now.saturating_duration_since(at));
    let told = |age: Duration| span(u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    let problem = match (&app.visit.problem, age) {
        (Some(problem), Some(age)) => Some(format!("This is {} old: {problem}", told(age))),
        (Some(problem), None) => Some(format!("Cannot read this: {problem}")),
        (None, Some(age)) if age > app.place().pause() + PATIENCE => {
            Some(format!("This is {} old: the cluster has not answered yet", told(age)))
        }
        (None, _) => None,
    };
    let asked = match &app.mode {
        Mode::Confirm(action) => action.question(),
        Mode::Type(Action::Answer { id, question, .. }) => Some(format!("Answer to {question} of {id}, as JSON:")),
        _ => app.is_acting.then(|| "Waiting for the cluster…".to_owned()),
    };
    let all = [problem.map(|text| (Tone::Bad, text)), app.notice.clone(), asked.map(|text| (Tone::Held, text))];
    let mut lines = Vec::new();
    for (tone, text) in all.into_iter().flatten() {
        let parts = wrap(&one_line(&text), width, MESSAGE_LINES_MAX);
        lines.extend(parts.into_iter().map(|part| Line::styled(part, style(tone).bold())));
    }
    if let Mode::Type(Action::Answer { json, .. }) = &app.mode {
        lines.push(Line::raw(typed(json, width)));
    }
    lines
}

/// The end of what is typed, with a cursor behind it.
fn typed(json: &str, width: usize) -> String {
    let start = json.char_indices().rev().nth(width).map_or(0, |(start, _)| start);
    let mut text = one_line(&json[start..]) + "_";
    while layout::width(&text) > width {
        text.remove(0);
    }
    text
}

/// A key and its word are joined by a space at which no line is broken.
fn keys(app: &App) -> String {
    let keys = match app.mode {
        Mode::Help => vec!["any key: back".to_owned()],
        Mode::Confirm(_) => vec!["y yes".to_owned(), "any other key: no".to_owned()],
        Mode::Type(_) => vec!["Enter send".to_owned(), "Esc give up".to_owned()],
        Mode::Browse => {
            let opens = app.row().is_some_and(|row| row.opens.is_some()).then_some("Enter open");
            let moves = [opens, app.can_go_back().then_some("Esc back"), app.place().filtered().map(|_| "f filter")];
            let actions = app.actions().map(Action::key).map(|(key, word)| format!("{key} {word}"));
            let always = ["? help", "q quit"].map(str::to_owned);
            moves.into_iter().flatten().map(str::to_owned).chain(actions).chain(always).collect()
        }
    };
    keys.iter().map(|key| key.replace(' ', "\u{a0}")).collect::<Vec<_>>().join("  ")
}

//! The state of `bravo top`, and what keys and answers do to it. No IO.

use std::time::{Duration, Instant};

use bravo_client::{Code, Error};
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use serde::de::IgnoredAny;

use super::action::{Action, in_words};
use super::page::{Page, Row, Tone};
use super::place::Place;

/// Places that Esc leads back to, besides the view itself.
const BACK_MAX: usize = 32;
/// The pause after a read that the API key may not make. Each such try is an entry of the audit log.
const DENIED_PAUSE: Duration = Duration::from_secs(600);
/// Bytes of an answer that is typed or pasted.
const TYPED_BYTES_MAX: usize = 64 << 10;

/// What is to be done outside.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Read the place at once, in place of any read that is under way.
    Read,
    Act(Action),
    Suspend,
    Quit,
}

/// Who gets the keys.
#[derive(Debug, Default)]
pub(super) enum Mode {
    #[default]
    Browse,
    Help,
    Confirm(Action),
    /// An answer is typed.
    Type(Action),
}

/// A place, and what was seen of it last.
#[derive(Default)]
pub(super) struct Visit {
    pub(super) place: Place,
    pub(super) page: Page,
    /// When the page came; none before the first one, and after coming back.
    pub(super) read_at: Option<Instant>,
    /// The number of the row that is chosen.
    pub(super) chosen: usize,
    /// The first line on the screen.
    pub(super) scroll: usize,
    /// Why the last read failed. The page stays, since the cluster may be back in a moment.
    pub(super) problem: Option<String>,
}

#[derive(Default)]
pub(super) struct App {
    /// Which of [`Place::views`].
    pub(super) view: usize,
    pub(super) visit: Visit,
    back: Vec<Visit>,
    pub(super) mode: Mode,
    /// What came of the last action, until the next key.
    pub(super) notice: Option<(Tone, String)>,
    pub(super) is_acting: bool,
    /// Rows that Page Down passes.
    pub(super) page_rows: usize,
}

impl App {
    pub(super) fn place(&self) -> &Place {
        &self.visit.place
    }

    pub(super) fn can_go_back(&self) -> bool {
        !self.back.is_empty()
    }

    pub(super) fn row(&self) -> Option<&Row> {
        self.visit.page.rows().nth(self.visit.chosen).map(|(_, row)| row)
    }

    /// What can be done with the chosen row, and with the page.
    pub(super) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.row().into_iter().flat_map(|row| &row.actions).chain(&self.visit.page.actions)
    }

    /// Takes what was read of the place, and answers with the pause before the next read.
    pub(super) fn show(&mut self, read: Result<Page, Error>, now: Instant) -> Duration {
        self.visit.problem = read.as_ref().err().map(in_words);
        match read {
            Ok(page) => self.turn_to(page, now),
            Err(error) if matches!(error.code(), Some(Code::PermissionDenied | Code::Unauthenticated)) => {
                return DENIED_PAUSE;
            }
            Err(_) => {}
        }
        self.place().pause()
    }

    /// The chosen row stays chosen wherever it has moved.
    fn turn_to(&mut self, page: Page, now: Instant) {
        let visit = &mut self.visit;
        let moved = visit.page.rows().nth(visit.chosen).and_then(|(section, chosen)| {
            let head = &visit.page.sections[section].head;
            page.rows().position(|(section, row)| row.key == chosen.key && page.sections[section].head == *head)
        });
        visit.chosen = moved.unwrap_or_else(|| visit.chosen.min(page.rows().count().saturating_sub(1)));
        (visit.page, visit.read_at) = (page, Some(now));
    }

    /// Takes the outcome of an action.
    pub(super) fn acted(&mut self, outcome: Result<String, Error>) -> Option<Effect> {
        self.is_acting = false;
        self.notice = Some(match outcome {
            Ok(done) => (Tone::Plain, done),
            Err(error) if error.outcome_unknown() => (Tone::Bad, format!("Perhaps not done: {}", in_words(&error))),
            Err(error) => (Tone::Bad, format!("Not done: {}", in_words(&error))),
        });
        Some(Effect::Read)
    }

    /// Pasted text goes into an answer, and nowhere else.
    pub(super) fn paste(&mut self, text: &str) -> Option<Effect> {
        if let Mode::Type(Action::Answer { json, .. }) = &mut self.mode {
            match json.len() + text.len() <= TYPED_BYTES_MAX {
                true => json.push_str(text),
                false => self.notice = Some((Tone::Bad, "That is too long here; use bravo run answer.".into())),
            }
        }
        None
    }

    pub(super) fn press(&mut self, key: KeyEvent) -> Option<Effect> {
        self.notice = None;
        match (key.code, key.modifiers - KeyModifiers::SHIFT) {
            (KeyCode::Char('c'), KeyModifiers::CONTROL) => return Some(Effect::Quit),
            (KeyCode::Char('z'), KeyModifiers::CONTROL) => return Some(Effect::Suspend),
            (_, KeyModifiers::NONE) => {}
            _ => return None,
        }
        match std::mem::take(&mut self.mode) {
            Mode::Browse => self.browse(key.code),
            Mode::Confirm(action) if key.code == KeyCode::Char('y') => self.act(action),
            Mode::Confirm(_) | Mode::Help => None,
            Mode::Type(action) => self.type_in(action, key.code),
        }
    }

    fn browse(&mut self, key: KeyCode) -> Option<Effect> {
        let (chosen, views) = (self.visit.chosen, Place::views().len());
        match key {
            KeyCode::Char('q') => return Some(Effect::Quit),
            KeyCode::Char('?') => self.mode = Mode::Help,
            KeyCode::Up | KeyCode::Char('k') => self.choose(chosen.saturating_sub(1)),
            KeyCode::Down | KeyCode::Char('j') => self.choose(chosen + 1),
            KeyCode::PageUp => self.choose(chosen.saturating_sub(self.page_rows)),
            KeyCode::PageDown => self.choose(chosen + self.page_rows),
            KeyCode::Home | KeyCode::Char('g') => self.choose(0),
            KeyCode::End | KeyCode::Char('G') => self.choose(usize::MAX),
            KeyCode::Tab | KeyCode::Right => return self.switch((self.view + 1) % views),
            KeyCode::BackTab | KeyCode::Left => return self.switch((self.view + views - 1) % views),
            KeyCode::Char(digit @ '1'..='9') => return self.switch(digit as usize - '1' as usize),
            KeyCode::Enter => return self.open(),
            KeyCode::Esc | KeyCode::Backspace => {
                self.visit = Visit { read_at: None, problem: None, ..self.back.pop()? };
                return Some(Effect::Read);
            }
            KeyCode::Char('f') => {
                self.visit = Visit { place: self.place().filtered()?, ..Visit::default() };
                return Some(Effect::Read);
            }
            KeyCode::Char(letter) if !self.is_acting => {
                let action = self.actions().find(|action| action.key().0 == letter)?.clone();
                match action {
                    Action::Answer { .. } => self.mode = Mode::Type(action),
                    _ if action.question().is_some() => self.mode = Mode::Confirm(action),
                    _ => return self.act(action),
                }
            }
            _ => {}
        }
        None
    }

    fn choose(&mut self, row: usize) {
        self.visit.chosen = row.min(self.visit.page.rows().count().saturating_sub(1));
    }

    fn switch(&mut self, view: usize) -> Option<Effect> {
        let (_, place) = Place::views().into_iter().nth(view)?;
        (self.view, self.visit) = (view, Visit { place, ..Visit::default() });
        self.back.clear();
        Some(Effect::Read)
    }

    fn open(&mut self) -> Option<Effect> {
        let opened = Visit { place: self.row()?.opens.clone()?, ..Visit::default() };
        if self.back.len() > BACK_MAX {
            self.back.remove(1);
        }
        self.back.push(std::mem::replace(&mut self.visit, opened));
        Some(Effect::Read)
    }

    fn type_in(&mut self, mut action: Action, key: KeyCode) -> Option<Effect> {
        let Action::Answer { json, .. } = &mut action else { return None };
        match key {
            KeyCode::Esc => return None,
            KeyCode::Enter if serde_json::from_str::<IgnoredAny>(json).is_ok() => return self.act(action),
            KeyCode::Enter => self.notice = Some((Tone::Bad, "That is no JSON. Text needs \"quotes\".".into())),
            KeyCode::Backspace => json.truncate(json.char_indices().next_back().map_or(0, |(last, _)| last)),
            KeyCode::Char(letter) if json.len() < TYPED_BYTES_MAX => json.push(letter),
            _ => {}
        }
        self.mode = Mode::Type(action);
        None
    }

    fn act(&mut self, action: Action) -> Option<Effect> {
        self.is_acting = true;
        Some(Effect::Act(action))
    }
}

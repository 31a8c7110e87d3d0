//! The terminal: taken for the time of `bravo top`, and given back as it was.

use std::io::{self, Stdout, stdout};
use std::mem::ManuallyDrop;

use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, DisableBracketedPaste, EnableBracketedPaste, Event};
use ratatui::crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use ratatui::crossterm::{cursor, execute};
use ratatui::{Frame, Terminal};
use rustix::process::{Signal, kill_current_process_group};
use tokio::sync::mpsc;

/// Keys that wait to be heard.
const EVENTS_MAX: usize = 64;

/// The terminal's other page, so that what was there comes back at the end.
pub(super) struct Screen {
    /// Its own drop writes to stderr where the terminal is closed, which panics.
    terminal: ManuallyDrop<Terminal<CrosstermBackend<Stdout>>>,
    events: mpsc::Receiver<Event>,
}

impl Screen {
    pub(super) fn open() -> io::Result<Self> {
        let terminal = ManuallyDrop::new(Terminal::new(CrosstermBackend::new(stdout()))?);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let screen = Self { terminal, events };
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            leave();
            report(panic);
        }));
        enter()?;
        // A thread of its own, since the runtime would wait at its end for a read that never returns.
        std::thread::Builder::new()
            .spawn(move || while event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {})?;
        Ok(screen)
    }

    pub(super) fn draw(&mut self, draw: impl FnOnce(&mut Frame)) -> io::Result<()> {
        self.terminal.draw(draw).map(drop)
    }

    /// The next key or change of size. Without a keyboard none comes, and the screen is only watched.
    pub(super) async fn event(&mut self) -> Event {
        match self.events.recv().await {
            Some(event) => event,
            None => std::future::pending().await,
        }
    }

    /// Gives the terminal to the shell until this program is continued.
    pub(super) fn suspend(&mut self) -> io::Result<()> {
        leave();
        kill_current_process_group(Signal::TSTP)?;
        // The screen is blank, so the next frame must not be compared with the last one.
        self.terminal.swap_buffers();
        enter()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        leave();
    }
}

fn enter() -> io::Result<()> {
    // It fails where there is no keyboard.
    drop(terminal::enable_raw_mode());
    // Text that is pasted by mistake must not be taken for keys that act.
    execute!(stdout(), EnterAlternateScreen, Clear(ClearType::All), EnableBracketedPaste)
}

fn leave() {
    // Nothing is left to restore of a terminal that is closed.
    drop(execute!(stdout(), DisableBracketedPaste, LeaveAlternateScreen, cursor::Show));
    drop(terminal::disable_raw_mode());
}

//! `bravo top`: the cluster at a glance, each second anew, with keys to act on it.
//!
//! ```text
//!  keys ─► App ─► Place ─► read ─► views ─► Page ─► App ─► layout ─► draw
//!           └───► Action ─► the cluster ─► a sentence ─► App
//! ```
//!
//! Only `read`, `action` and `terminal` do IO, so the rest is tested without a cluster or a terminal.

mod action;
mod app;
mod draw;
mod layout;
mod look;
mod page;
mod place;
mod read;
mod terminal;
#[cfg(test)]
mod tests;
mod views;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use bravo_client::{Client, Code};
use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture};
use ratatui::crossterm::event::Event;
use tokio::signal::unix::{SignalKind, signal};

use crate::exit::Failure;
use crate::global::{Format, Global};
use crate::output::show;
use crate::worker::Signals;
use app::{App, Effect};
use look::look;
use read::Reader;
use terminal::Screen;

const EVERY: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Show it once and end, as is done where standard output is no terminal
    #[arg(long)]
    once: bool,
    /// How many queues, and how many workers, are shown: the busiest
    #[arg(long, value_name = "N", default_value_t = 12)]
    rows: usize,
}

pub(crate) async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let client = global.client()?;
    // Rates take two looks.
    let first = look(&client, None).await;
    if args.once || global.output == Format::Json || !std::io::stdout().is_terminal() {
        let first = first?;
        tokio::time::sleep(EVERY).await;
        return show(global.output, &look(&client, Some(&first)).await?, |look| look.text(args.rows));
    }
    match first {
        // The key of one project sees no nodes, and still its workflows and runs.
        Err(error) if error.code() != Some(Code::PermissionDenied) => Err(error.into()),
        _ => watch(&client, args.rows).await,
    }
}

/// Keys are heard and the screen is drawn while calls are under way, however long these take.
async fn watch(client: &Client, rows: usize) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let mut quit = signal(SignalKind::quit()).map_err(|error| Failure::Usage(format!("signals: {error}")))?;
    let mut screen = Screen::open().map_err(|error| Failure::Usage(format!("terminal: {error}")))?;
    let (reader, mut app) = (Reader::new(client, rows), App::default());
    let mut reading = Box::pin(reader.read(app.place().clone(), Duration::ZERO));
    let mut acting = Box::pin(Fuse::terminated());
    // A terminal that cannot be written to is closed, and nobody is there to hear of it.
    while screen.draw(|frame| draw::draw(frame, &mut app, Instant::now())).is_ok() {
        let effect = tokio::select! {
            event = screen.event() => match event {
                Event::Key(key) => app.press(key),
                Event::Paste(text) => app.paste(&text),
                _ => None,
            },
            page = &mut reading => {
                let pause = app.show(page, Instant::now());
                reading.set(reader.read(app.place().clone(), pause));
                None
            }
            outcome = &mut acting, if !acting.is_terminated() => app.acted(outcome),
            () = tokio::time::sleep(EVERY) => None,
            () = signals.next() => break,
            _ = quit.recv() => break,
        };
        match effect {
            Some(Effect::Read) => reading.set(reader.read(app.place().clone(), Duration::ZERO)),
            Some(Effect::Act(action)) => acting.set(action.run(client).fuse()),
            Some(Effect::Suspend) => screen.suspend().map_err(|error| Failure::Usage(format!("terminal: {error}")))?,
            Some(Effect::Quit) => break,
            None => {}
        }
    }
    Ok(())
}

//! Copies of log lines, for whoever sends them elsewhere.

use std::fmt::Debug;
use std::sync::OnceLock;
use std::time::SystemTime;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The longest text of a field.
const TEXT_BYTES_MAX: usize = 4 << 10;
/// Libraries that sending goes through: a copy of their lines would cause more of them.
const SENDING: [&str; 6] = ["h2", "hyper", "hyper_util", "log", "mio", "rustls"];

static TAKER: OnceLock<Box<dyn Fn(Line) + Send + Sync>> = OnceLock::new();

/// A log line.
#[derive(Debug)]
pub struct Line {
    /// When it was written.
    pub at: SystemTime,
    /// How grave it is.
    pub level: Level,
    /// The module that wrote it.
    pub target: &'static str,
    /// What it says.
    pub message: String,
    /// Its other fields.
    pub fields: Vec<(&'static str, Value)>,
}

/// What a field says.
#[derive(Debug)]
#[allow(missing_docs)]
pub enum Value {
    Text(String),
    Whole(i64),
    Number(f64),
    Flag(bool),
}

/// Gives `take` each line that this process writes from now on. It must neither wait nor log. The first one stays.
pub fn hand_to(take: impl Fn(Line) + Send + Sync + 'static) {
    let _ = TAKER.set(Box::new(take));
}

/// Sees the lines that the filter lets through.
pub(super) struct Copies;

impl<S: Subscriber> Layer<S> for Copies {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let Some(take) = TAKER.get() else { return };
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if level > Level::WARN && target.split("::").next().is_some_and(|library| SENDING.contains(&library)) {
            return;
        }
        let mut line = Line { at: SystemTime::now(), level, target, message: String::new(), fields: Vec::new() };
        event.record(&mut line);
        take(line);
    }
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, text: &str) {
        let text = text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        match field.name() {
            "message" => self.message = text,
            name => self.fields.push((name, Value::Text(text))),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.fields.push((field.name(), Value::Whole(value)));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match i64::try_from(value) {
            Ok(value) => self.record_i64(field, value),
            Err(_) => self.record_debug(field, &value),
        }
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.fields.push((field.name(), Value::Number(value)));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.push((field.name(), Value::Flag(value)));
    }
}

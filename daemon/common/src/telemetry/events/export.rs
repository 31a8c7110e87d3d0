//! What goes to a receiver of OpenTelemetry.

use metrics::counter;
use tracing::{info, warn};

use crate::telemetry::metric;

/// Spans, data points or log lines have left this node's queue.
#[derive(Debug)]
pub struct Exported {
    /// `traces`, `metrics` or `logs`.
    pub signal: &'static str,
    /// How many they are.
    pub count: usize,
    /// Why they are lost, if they are; see the metric.
    pub lost: Option<&'static str>,
}

impl Exported {
    /// Counts them. No line is written: it would be one more to export.
    pub fn emit(&self) {
        match self.lost {
            None => counter!(metric::OTLP_SENT, "signal" => self.signal),
            Some(reason) => counter!(metric::OTLP_DROPPED, "signal" => self.signal, "reason" => reason),
        }
        .increment(self.count as u64);
    }
}

/// A receiver has begun to fail, or works again.
#[derive(Debug)]
pub struct ReceiverChanged<'a> {
    /// `traces`, `metrics` or `logs`.
    pub signal: &'static str,
    /// How it fails.
    pub error: Option<&'a str>,
}

impl ReceiverChanged<'_> {
    /// Writes the line.
    pub fn emit(&self) {
        match self.error {
            Some(error) => warn!(signal = self.signal, error, "the OpenTelemetry receiver does not take all"),
            None => info!(signal = self.signal, "the OpenTelemetry receiver takes all again"),
        }
    }
}

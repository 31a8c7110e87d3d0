//! Sends traces, metrics and logs to a receiver of OpenTelemetry, as the variables `OTEL_*` say.
//!
//! ```text
//!   entries that this node applies as leader ─► traces ─► spans ─► queue ──┐
//!   log lines ────────────────────────────────► logs ───► queue ───────────┼─► sender ─► connection: gRPC or HTTP
//!   what `/metrics` says, once an interval ───► metrics ───────────────────┘   (tries, counts)
//! ```
//!
//! Whoever makes a span or a line puts it into a queue, or drops it if that is full. Nobody waits for the receiver.

#[cfg(not(feature = "otlp"))]
mod absent;
#[cfg(feature = "otlp")]
mod answer;
#[cfg(feature = "otlp")]
mod connection;
#[cfg(feature = "otlp")]
mod export;
#[cfg(feature = "otlp")]
mod holds;
#[cfg(feature = "otlp")]
mod logs;
#[cfg(feature = "otlp")]
mod metrics;
#[cfg(feature = "otlp")]
mod queue;
#[cfg(feature = "otlp")]
mod requests;
#[cfg(feature = "otlp")]
mod resource;
#[cfg(feature = "otlp")]
mod sender;
#[cfg(feature = "otlp")]
mod settings;
#[cfg(feature = "otlp")]
mod spans;
#[cfg(feature = "otlp")]
mod target;
#[cfg(feature = "otlp")]
mod traces;
#[cfg(feature = "otlp")]
mod wire;

#[cfg(not(feature = "otlp"))]
pub use absent::Export;
#[cfg(feature = "otlp")]
pub use export::Export;

/// Gives the text of `/metrics`.
pub type Read = std::sync::Arc<dyn Fn() -> futures_util::future::BoxFuture<'static, String> + Send + Sync>;

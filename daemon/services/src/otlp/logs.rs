//! Log lines as records of OTLP.

use std::time::UNIX_EPOCH;

use bravo_common::telemetry::copies::{self, Line};
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs, SeverityNumber};
use prost::Message;
use tracing::Level;

use super::resource::{Origin, attribute};
use super::sender::{Request, split};

/// The requests that carry these lines.
pub(super) fn requests(origin: &Origin, lines: Vec<Line>) -> Vec<Request> {
    let request = |log_records: Vec<LogRecord>| {
        let count = log_records.len();
        let scope_logs = vec![ScopeLogs { scope: Some(origin.scope.clone()), log_records, ..Default::default() }];
        let logs = ResourceLogs { resource: Some(origin.resource.clone()), scope_logs, ..Default::default() };
        Request { bytes: ExportLogsServiceRequest { resource_logs: vec![logs] }.encode_to_vec().into(), count }
    };
    split(lines.into_iter().map(record)).into_iter().map(request).collect()
}

fn record(line: Line) -> LogRecord {
    let at = line.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
    let severity = match line.level {
        Level::ERROR => SeverityNumber::Error,
        Level::WARN => SeverityNumber::Warn,
        Level::INFO => SeverityNumber::Info,
        Level::DEBUG => SeverityNumber::Debug,
        Level::TRACE => SeverityNumber::Trace,
    };
    let field = |(name, value)| {
        let value = match value {
            copies::Value::Text(text) => Value::StringValue(text),
            copies::Value::Whole(number) => Value::IntValue(number),
            copies::Value::Number(number) => Value::DoubleValue(number),
            copies::Value::Flag(flag) => Value::BoolValue(flag),
        };
        attribute(name, value)
    };
    let module = attribute("bravo.module", Value::StringValue(line.target.into()));
    LogRecord {
        time_unix_nano: at,
        observed_time_unix_nano: at,
        severity_number: severity.into(),
        severity_text: line.level.as_str().into(),
        body: Some(AnyValue { value: Some(Value::StringValue(line.message)) }),
        attributes: line.fields.into_iter().map(field).chain([module]).collect(),
        ..LogRecord::default()
    }
}

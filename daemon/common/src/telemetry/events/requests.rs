//! What callers meet: requests, limits, certificates and the audit log.

use std::collections::BTreeMap;
use std::time::Duration;

use bravo_api::Timestamp;
use bravo_model::Time;
use http::{Method, StatusCode};
use metrics::{Histogram, counter, gauge, histogram};
use parking_lot::RwLock;
use tracing::{debug, error, info, trace, warn};

use crate::telemetry::metric;

/// A request of a client was answered.
#[derive(Debug)]
pub struct RequestDone<'a> {
    /// Its method.
    pub method: &'a Method,
    /// The pattern of its route (`/api/v1/jobs/{id}`), none where no route matched.
    pub endpoint: Option<&'a str>,
    /// The status of the answer.
    pub status: StatusCode,
    /// From its header lines to the end of the answer.
    pub took: Duration,
    /// Its `X-Request-Id`.
    pub request_id: &'a str,
}

/// The histograms of requests that were used so far, by endpoint. Finding one by its labels takes several allocations.
#[derive(Default)]
pub struct RequestTimes(RwLock<BTreeMap<String, BTreeMap<Outcome, Histogram>>>);

/// A status and a method.
type Outcome = (u16, &'static str);

impl RequestTimes {
    fn record(&self, endpoint: &str, outcome @ (status, method): Outcome, took: Duration) {
        if let Some(known) = self.0.read().get(endpoint).and_then(|all| all.get(&outcome)) {
            return known.record(took);
        }
        let (route, code) = (endpoint.to_owned(), status.to_string());
        let new = histogram!(metric::REQUEST_SECONDS, "method" => method, "endpoint" => route, "status" => code);
        new.record(took);
        self.0.write().entry(endpoint.to_owned()).or_default().insert(outcome, new);
    }
}

impl RequestDone<'_> {
    /// Counts it; a failure of the server is worth a line, the rest is for `debug`.
    pub fn emit(&self, times: &RequestTimes) {
        let method = method_label(self.method);
        let endpoint = self.endpoint.unwrap_or("unmatched");
        let status = self.status.as_u16();
        times.record(endpoint, (status, method), self.took);
        let (request_id, took_ms) = (self.request_id, self.took.as_millis() as u64);
        if self.status == StatusCode::INTERNAL_SERVER_ERROR {
            error!(method, endpoint, status, took_ms, request_id, "request failed");
        } else {
            debug!(method, endpoint, status, took_ms, request_id, "request done");
        }
    }
}

/// The methods that have a route; anything else that a client thinks of is `other`.
fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}

/// Entries of the audit log could not be written.
#[derive(Debug)]
pub struct AuditLost<'a> {
    /// How many.
    pub entries: u64,
    /// Why.
    pub detail: &'a str,
}

impl AuditLost<'_> {
    /// Counts them; what they tell of happened all the same.
    pub fn emit(&self) {
        counter!(metric::AUDIT_LOST).increment(self.entries);
        warn!(entries = self.entries, detail = self.detail, "entries of the audit log were not written");
    }
}

/// The cluster could not be told when keys were used.
#[derive(Debug)]
pub struct KeyUsesLost<'a> {
    /// Why.
    pub detail: &'a str,
}

impl KeyUsesLost<'_> {
    /// The next use is noted again.
    pub fn emit(&self) {
        debug!(detail = self.detail, "the cluster was not told when keys were used");
    }
}

/// A request was refused early, on purpose.
#[derive(Debug)]
pub struct RequestShed {
    /// The bound that was met: the name of its key in the configuration.
    pub reason: &'static str,
}

impl RequestShed {
    /// Counts it. No line: what is refused to survive a flood must not become a flood of lines.
    pub fn emit(&self) {
        counter!(metric::REQUESTS_SHED, "reason" => self.reason).increment(1);
        trace!(reason = self.reason, "request shed");
    }
}

/// A request was refused since its caller makes too many.
#[derive(Debug)]
pub struct RateLimited {
    /// Which limit it was: `address`, `key`, `global` or `quota`.
    pub limit: &'static str,
}

impl RateLimited {
    /// Counts it. No line, for the same reason.
    pub fn emit(&self) {
        counter!(metric::RATE_LIMITED, "limit" => self.limit).increment(1);
        trace!(limit = self.limit, "request over its limit");
    }
}

/// A peer kept its connection waiting for too long.
#[derive(Debug)]
pub struct Evicted {
    /// What it was waited for: to `connect`, to send what is to be `read`, to take what is to be `send`.
    pub reason: &'static str,
}

impl Evicted {
    /// Counts it.
    pub fn emit(&self) {
        counter!(metric::EVICTED, "reason" => self.reason).increment(1);
        debug!(reason = self.reason, "a slow peer was given up");
    }
}

/// Files of certificates were read again.
#[derive(Debug)]
pub struct CertificatesRead {
    /// Whose: of the `public` port, or for `peer`s.
    pub what: &'static str,
    /// When the node's own one ends; or why they are no good.
    pub outcome: anyhow::Result<Time>,
}

impl CertificatesRead {
    /// Counts it; an operator wants to know either way.
    pub fn emit(&self) {
        // Both are there from the start, so that the first refusal is a change.
        for (outcome, is_so) in [("taken", self.outcome.is_ok()), ("refused", self.outcome.is_err())] {
            counter!(metric::CERTIFICATES_READ, "what" => self.what, "outcome" => outcome).increment(is_so.into());
        }
        match &self.outcome {
            Ok(until) => {
                gauge!(metric::CERTIFICATE_EXPIRES, "what" => self.what).set((until / 1_000) as f64);
                info!(what = self.what, until = %Timestamp(*until), "certificates are in use");
            }
            Err(error) => {
                let error = format!("{error:#}");
                error!(what = self.what, error, "new certificates are no good; the old ones stay in use");
            }
        }
    }
}

/// A read that may be stale was answered.
#[derive(Debug)]
pub struct ReadServed {
    /// What it was for: a key of `[reads]`.
    pub kind: &'static str,
    /// `replica` or `leader`.
    pub served_by: &'static str,
}

impl ReadServed {
    /// Counts it.
    pub fn emit(&self) {
        counter!(metric::READS, "kind" => self.kind, "served_by" => self.served_by).increment(1);
    }
}

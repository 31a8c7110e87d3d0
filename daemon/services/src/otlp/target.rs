//! Where one signal goes, and how: the variables `OTEL_EXPORTER_OTLP_*`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

type Variables = BTreeMap<String, String>;

/// One of the three things that are sent.
#[derive(Clone, Copy)]
pub(super) enum Signal {
    Traces,
    Metrics,
    Logs,
}

impl Signal {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }

    /// The name and the value of the signal's own variable, else of the one for all.
    pub(super) fn variable<'a>(self, set: &'a Variables, what: &str) -> Option<(String, &'a str)> {
        let own = format!("OTEL_EXPORTER_OTLP_{}_{what}", self.name().to_uppercase());
        let found = |name: String| set.get(&name).map(|value| (name, value.as_str()));
        found(own).or_else(|| found(format!("OTEL_EXPORTER_OTLP_{what}")))
    }

    const fn grpc_path(self) -> &'static str {
        match self {
            Self::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
            Self::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
            Self::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
        }
    }
}

/// A receiver.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) signal: Signal,
    pub(super) is_grpc: bool,
    pub(super) authority: Authority,
    /// With the query.
    pub(super) path: String,
    /// None: plain text.
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) headers: HeaderMap,
    pub(super) is_gzip: bool,
    /// For one try.
    pub(super) timeout: Duration,
}

impl Target {
    /// The error names the variable and never its value, which may be a secret.
    pub(super) fn read(signal: Signal, set: &Variables, timeout: Duration) -> Result<Self, String> {
        let choice = |what, [no, yes]: [&str; 2]| match signal.variable(set, what) {
            Some((_, word)) if word.eq_ignore_ascii_case(yes) => Ok(true),
            Some((name, word)) if !word.eq_ignore_ascii_case(no) => Err(format!("{name}: {no} or {yes}")),
            _ => Ok(false),
        };
        let is_grpc = choice("PROTOCOL", ["http/protobuf", "grpc"])?;
        let usual = if is_grpc { "http://localhost:4317" } else { "http://localhost:4318" };
        let for_all = "OTEL_EXPORTER_OTLP_ENDPOINT";
        let (name, endpoint) = signal.variable(set, "ENDPOINT").unwrap_or((for_all.to_owned(), usual));
        let wrong = || format!("{name}: a URL such as {usual}, without a password");
        let uri: Uri = endpoint.parse().map_err(|_| wrong())?;
        let authority = uri.authority().filter(|host| !host.as_str().contains('@')).ok_or_else(wrong)?.clone();
        // A port that is no port would count as none, and all would go to 80 or 443.
        if authority.port_u16().is_none() && authority.as_str().trim_end_matches(':') != authority.host() {
            return Err(wrong());
        }
        let is_encrypted = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            None if is_grpc => !choice("INSECURE", ["false", "true"])?,
            _ => return Err(wrong()),
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let path = match (is_grpc, name == for_all) {
            (true, _) => signal.grpc_path().to_owned(),
            (false, true) => format!("{}/v1/{}{query}", uri.path().trim_end_matches('/'), signal.name()),
            (false, false) => format!("{}{query}", uri.path()),
        };
        let tls = is_encrypted.then(|| tls(signal, set, is_grpc)).transpose()?;
        let (headers, is_gzip) = (headers(signal, set)?, choice("COMPRESSION", ["none", "gzip"])?);
        Ok(Self { signal, is_grpc, authority, path, tls, headers, is_gzip, timeout })
    }
}

/// Reads `key=value,key=value`, with `%20` and the like in both.
pub(super) fn pairs(text: &str) -> Option<Vec<(String, String)>> {
    let plain = |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
    let pair = |pair: &str| {
        let (key, value) = pair.split_once('=')?;
        plain(key).filter(|key| !key.is_empty()).zip(plain(value))
    };
    text.split(',').filter(|pair| !pair.trim().is_empty()).map(pair).collect()
}

fn headers(signal: Signal, set: &Variables) -> Result<HeaderMap, String> {
    let Some((name, text)) = signal.variable(set, "HEADERS") else { return Ok(HeaderMap::new()) };
    let header = |(key, value): (String, String)| {
        let mut value = HeaderValue::try_from(value).ok()?;
        value.set_sensitive(true);
        Some((HeaderName::try_from(key).ok()?, value))
    };
    let headers = pairs(text).and_then(|pairs| pairs.into_iter().map(header).collect());
    headers.ok_or_else(|| format!("{name}: name=value, with commas between"))
}

/// Trusts the authority that is named, else those of the operating system.
fn tls(signal: Signal, set: &Variables, is_grpc: bool) -> Result<Arc<ClientConfig>, String> {
    let certificates = |(name, path): (String, &str)| match CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
    {
        Ok(found) if found.is_empty() => Err(format!("{name}: the file has no certificate")),
        found => found.map_err(|error| format!("{name}: {error}")),
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match signal.variable(set, "CERTIFICATE") {
        Some(named) => certificates(named)?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder = ClientConfig::builder_with_provider(Arc::new(bravo_common::tls::provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    let builder = builder.with_root_certificates(roots);
    let mut config = match (signal.variable(set, "CLIENT_CERTIFICATE"), signal.variable(set, "CLIENT_KEY")) {
        (None, None) => builder.with_no_client_auth(),
        (Some(chain), Some((name, path))) => {
            let key = PrivateKeyDer::from_pem_file(path).map_err(|error| format!("{name}: {error}"))?;
            builder.with_client_auth_cert(certificates(chain)?, key).map_err(|error| format!("{name}: {error}"))?
        }
        (Some((name, _)), None) | (None, Some((name, _))) => {
            return Err(format!("{name}: a client's certificate and its key go together"));
        }
    };
    config.alpn_protocols = vec![if is_grpc { b"h2".to_vec() } else { b"http/1.1".to_vec() }];
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_with_a_port_that_is_none_is_refused() {
        let port = |endpoint: &str| {
            let set = [("OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), endpoint.to_owned())].into();
            Target::read(Signal::Traces, &set, Duration::ZERO).ok().map(|target| target.authority.port_u16())
        };
        assert_eq!(
            ["http://a:4318", "http://a/", "http://[::1]"].map(port),
            [Some(Some(4318)), Some(None), Some(None)]
        );
        assert_eq!(["http://a:99999", "http://a:otlp"].map(port), [None, None]);
    }
}

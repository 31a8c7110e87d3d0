//! Whether a client certificate still counts: its authority may have expired, and a list may have revoked it, before a
//! connection begins or while it goes on. Its holder is told so in the answer to each request, since what TLS could
//! say at the handshake is lost on most.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use bravo_cluster::transport::tls::{end_of, read_certs, read_lists_of};
use bravo_model::{Code, Refusal, Time};
use parking_lot::{Mutex, RwLock};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, RootCertStore};

/// Whom the public port believes now. Each authority has a verifier of its own: they never ask when it ends itself.
pub(super) struct Trust(Vec<Authority>);

struct Authority {
    until: Time,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl Trust {
    /// The authorities of one file and the revocation lists of another.
    pub(super) fn read(ca: &Path, lists: Option<&Path>) -> anyhow::Result<Self> {
        let lists = lists.map(|lists| read_lists_of(lists, ca)).transpose().context("tls.client_crl")?;
        let lists = lists.unwrap_or_default();
        let provider = Arc::new(bravo_common::tls::provider());
        let authority = |cert: CertificateDer<'static>| {
            let until = end_of(&cert).context("tls.client_ca")?;
            let mut root = RootCertStore::empty();
            root.add(cert).with_context(|| format!("tls.client_ca: {} is no CA certificate", ca.display()))?;
            // An authority without a list has revoked nobody.
            let verifier = WebPkiClientVerifier::builder_with_provider(root.into(), provider.clone())
                .with_crls(lists.iter().cloned())
                .allow_unknown_revocation_status();
            anyhow::Ok(Authority { until, verifier: verifier.build().context("tls.client_crl")? })
        };
        let certs = read_certs(ca).context("tls.client_ca")?;
        certs.into_iter().map(authority).collect::<anyhow::Result<_>>().map(Self)
    }

    /// Until when the authority counts that signed these; or why they count no more.
    fn look(&self, chain: &[CertificateDer<'_>]) -> Result<Time, &'static str> {
        let (cert, between) = chain.split_first().ok_or("there is no client certificate")?;
        let mut until: Result<Time, _> = Err("the authority of this client certificate is not believed any more");
        for authority in &self.0 {
            match authority.verifier.verify_client_cert(cert, between, UnixTime::now()) {
                Ok(_) => until = Ok(until.unwrap_or_default().max(authority.until)),
                Err(rustls::Error::InvalidCertificate(CertificateError::Revoked)) => {
                    return Err("this client certificate was revoked");
                }
                Err(_) => {}
            }
        }
        until
    }
}

/// Whom the public port believes, as it changes with the files.
pub(super) type Trusted = Arc<RwLock<Arc<Trust>>>;

/// The certificate with which a connection began.
pub(crate) struct Shown {
    chain: Vec<CertificateDer<'static>>,
    until: Time,
    trusted: Trusted,
    judgement: Mutex<Judgement>,
}

/// What was found when it was looked at last, and by whose word.
struct Judgement {
    by: Arc<Trust>,
    found: Result<Time, &'static str>,
}

impl Shown {
    /// One that expires at `until`.
    pub(super) fn new(chain: Vec<CertificateDer<'static>>, until: Time, trusted: Trusted) -> Self {
        let by = trusted.read().clone();
        let found = by.look(&chain);
        Self { chain, until, trusted, judgement: Mutex::new(Judgement { by, found }) }
    }

    /// Refuses what came with it once it counts no more.
    pub(crate) fn holds(&self, now: Time) -> Result<(), Refusal> {
        let refuse = |why: &str| Err(Refusal::new(Code::Unauthenticated, why));
        if self.until < now {
            return refuse("this client certificate has expired");
        }
        let trust = self.trusted.read().clone();
        let mut judgement = self.judgement.lock();
        if !Arc::ptr_eq(&judgement.by, &trust) {
            *judgement = Judgement { found: trust.look(&self.chain), by: trust };
        }
        match judgement.found {
            Ok(until) if until < now => refuse("the authority of this client certificate has expired"),
            Ok(_) => Ok(()),
            Err(why) => refuse(why),
        }
    }
}

impl std::fmt::Debug for Shown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shown").field("until", &self.until).finish_non_exhaustive()
    }
}

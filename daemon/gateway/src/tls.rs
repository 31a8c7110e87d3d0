//! TLS of the public port, and who a client certificate says that its holder is.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use bravo_api::certs::ClientName;
use bravo_cluster::transport::tls::{end_of, end_of_file, must_be_of_a_server, read_certs, read_key};
use bravo_common::config::Tls;
use bravo_model::Time;
use parking_lot::RwLock;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::peer::ClientCertificate;
use super::trust::{Shown, Trust, Trusted};

/// The public port's certificate and whom it believes. Connections that are open keep what they began with, but those
/// that began with a client certificate are held to what is believed now.
pub(crate) struct PublicTls {
    files: Files,
    current: RwLock<Arc<ServerConfig>>,
    /// None where no client certificate is asked for.
    trusted: Option<Trusted>,
}

struct Files {
    cert: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
    client_crl: Option<PathBuf>,
}

impl PublicTls {
    /// None where the port speaks plain HTTP.
    pub(crate) fn load(tls: Option<&Tls>) -> anyhow::Result<Option<Arc<Self>>> {
        let Some((cert, key, tls)) = tls.and_then(|tls| Some((tls.public_cert.clone()?, tls.public_key.clone()?, tls)))
        else {
            return Ok(None);
        };
        let files = Files { cert, key, client_ca: tls.client_ca.clone(), client_crl: tls.client_crl.clone() };
        let current = RwLock::new(Arc::new(files.read()?));
        let trusted = files.trust()?.map(|trust| Arc::new(RwLock::new(Arc::new(trust))));
        Ok(Some(Arc::new(Self { files, current, trusted })))
    }

    /// The files that it is made of.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let Files { cert, key, client_ca, client_crl } = &self.files;
        [Some(cert), Some(key), client_ca.as_ref(), client_crl.as_ref()].into_iter().flatten().cloned().collect()
    }

    /// Reads the files again: all of them are taken, or none. Tells when the certificate ends.
    pub(crate) fn renew(&self) -> anyhow::Result<Time> {
        let (read, trust) = (Arc::new(self.files.read()?), self.files.trust()?);
        must_be_of_a_server(&self.files.cert).context("tls.public_cert")?;
        if let Some((trusted, trust)) = self.trusted.as_ref().zip(trust) {
            *trusted.write() = Arc::new(trust);
        }
        *self.current.write() = read;
        end_of_file(&self.files.cert)
    }

    /// Shakes hands: the stream, and who is at its other end if it has shown a certificate.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> anyhow::Result<(TlsStream<TcpStream>, Option<ClientCertificate>)> {
        let config = self.current.read().clone();
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let shown = stream.get_ref().1.peer_certificates().zip(self.trusted.as_ref());
        let certificate = shown.and_then(|(chain, trusted)| identity(chain, trusted));
        if shown.is_some() && certificate.is_none() {
            tracing::debug!(
                "a client certificate names no client (URI bravo://client/…); its holder counts as anybody"
            );
        }
        Ok((stream, certificate))
    }
}

impl Files {
    fn trust(&self) -> anyhow::Result<Option<Trust>> {
        self.client_ca.as_deref().map(|ca| Trust::read(ca, self.client_crl.as_deref())).transpose()
    }

    fn read(&self) -> anyhow::Result<ServerConfig> {
        let provider = Arc::new(bravo_common::tls::provider());
        let config = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions()?;
        let config = match &self.client_ca {
            None => config.with_no_client_auth(),
            Some(path) => {
                let roots = Arc::new(roots(path)?);
                // Whoever has none may still come with a key. What was revoked is told by `trust`.
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider).allow_unauthenticated();
                config.with_client_cert_verifier(verifier.build().context("tls.client_ca")?)
            }
        };
        let chain = read_certs(&self.cert).context("tls.public_cert")?;
        let key = read_key(&self.key).context("tls.public_key")?;
        let together = "tls.public_key: does not belong to tls.public_cert";
        let mut config = config.with_single_cert(chain, key).context(together)?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(config)
    }
}

fn roots(path: &Path) -> anyhow::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for root in read_certs(path).context("tls.client_ca")? {
        roots.add(root).with_context(|| format!("tls.client_ca: {} is no CA certificate", path.display()))?;
    }
    Ok(roots)
}

/// Who the first name of a client in the first certificate stands for.
fn identity(chain: &[CertificateDer<'static>], trusted: &Trusted) -> Option<ClientCertificate> {
    let cert = chain.first()?;
    let (_, parsed) = X509Certificate::from_der(cert).ok()?;
    let names = parsed.subject_alternative_name().ok()??;
    let client = names.value.general_names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => ClientName::parse(uri),
        _ => None,
    })?;
    let shown = Arc::new(Shown::new(chain.to_vec(), end_of(cert).ok()?, trusted.clone()));
    Some(ClientCertificate { project: client.project, roles: client.roles, name: client.name, shown })
}

#[cfg(test)]
mod tests {
    use bravo_api::certs;
    use bravo_common::time::wall_clock;

    use super::*;

    /// A port that believes the CA in a folder, and what a client of it shows.
    fn port(dir: &Path) -> (Arc<PublicTls>, ClientCertificate) {
        certs::init_client_ca(dir).unwrap();
        let server = certs::server_cert(dir, &["localhost".into()]).unwrap();
        let tls = Tls {
            public_cert: Some(server.cert),
            public_key: Some(server.key),
            client_ca: Some(dir.join("client-ca.pem")),
            client_crl: Some(dir.join("client-ca-crl.pem")),
            ..Tls::default()
        };
        let tls = PublicTls::load(Some(&tls)).unwrap().unwrap();
        let client = ClientName::parse("bravo://client/shop/read/ci").unwrap();
        let chain = read_certs(&certs::client_cert(dir, &client).unwrap().cert).unwrap();
        let certificate = identity(&chain, tls.trusted.as_ref().unwrap()).unwrap();
        (tls, certificate)
    }

    fn refused(certificate: &ClientCertificate, at: u64) -> String {
        certificate.shown.holds(at).unwrap_err().detail
    }

    #[test]
    fn a_certificate_says_who_its_holder_is_and_holds_until_it_expires() {
        let dir = tempfile::tempdir().unwrap();
        let (_, known) = port(dir.path());
        assert_eq!((known.name.as_str(), known.project.as_ref().map(|name| name.as_str())), ("ci", Some("shop")));
        let day = 86_400_000;
        assert!(known.shown.holds(wall_clock() + 30 * day).is_ok());
        assert_eq!(refused(&known, wall_clock() + 10_000 * day), "this client certificate has expired");
    }

    #[test]
    fn a_certificate_that_is_revoked_holds_no_more_on_connections_that_are_open() {
        let dir = tempfile::tempdir().unwrap();
        let (tls, known) = port(dir.path());
        let other = ClientName::parse("bravo://client/shop/read/other").unwrap();
        certs::revoke(dir.path(), &[certs::client_cert(dir.path(), &other).unwrap().cert]).unwrap();
        tls.renew().unwrap();
        assert!(known.shown.holds(wall_clock()).is_ok(), "another one was");
        certs::revoke(dir.path(), &[dir.path().join("client-ci.pem")]).unwrap();
        assert!(known.shown.holds(wall_clock()).is_ok(), "the node has not read it yet");
        tls.renew().unwrap();
        assert_eq!(refused(&known, wall_clock()), "this client certificate was revoked");
    }

    #[test]
    fn a_certificate_whose_authority_was_taken_out_holds_no_more() {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (tls, known) = port(dir.path());
        certs::init_client_ca(other.path()).unwrap();
        std::fs::copy(other.path().join("client-ca.pem"), dir.path().join("client-ca.pem")).unwrap();
        tls.renew().unwrap();
        assert!(refused(&known, wall_clock()).contains("is not believed any more"));
    }

    #[test]
    fn a_list_that_is_none_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (tls, known) = port(dir.path());
        std::fs::write(dir.path().join("client-ca-crl.pem"), "no list").unwrap();
        assert!(format!("{:#}", tls.renew().unwrap_err()).contains("tls.client_crl"));
        assert!(known.shown.holds(wall_clock()).is_ok());
    }
}

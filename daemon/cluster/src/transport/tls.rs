//! Mutual TLS with ring: who a node is stands in its certificate's URI name, `bravo://node/<id>`.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail};
use bravo_common::config::Tls;
use bravo_common::time::wall_clock;
use bravo_model::Time;
use quinn::Connection;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use ring::hmac;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_crl;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::protocol::version;

/// TLS for dialling and for listening.
pub struct PeerTls {
    /// For dialling.
    pub client: Arc<QuicClientConfig>,
    /// For listening.
    pub server: Arc<QuicServerConfig>,
    /// Known to this node alone, in each of its lives.
    pub secret: [u8; 32],
}

impl PeerTls {
    /// Reads the cluster's CA, this node's certificate and key, and whose certificates were revoked.
    pub fn load(tls: &Tls) -> anyhow::Result<Self> {
        let roots = Arc::new(roots(&tls.ca).context("tls.ca")?);
        let revoked = tls.crl.as_deref().map(|crl| read_lists_of(crl, &tls.ca));
        let revoked = revoked.transpose().context("tls.crl")?.unwrap_or_default();
        let chain = read_certs(&tls.cert).context("tls.cert")?;
        let key = || read_key(&tls.key).context("tls.key");
        let provider = Arc::new(bravo_common::tls::provider());

        // An authority without a list has revoked nobody.
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
            .with_crls(revoked.iter().cloned())
            .allow_unknown_revocation_status();
        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_webpki_verifier(servers.build().context("tls.crl")?)
            .with_client_auth_cert(chain.clone(), key()?)
            .context("tls.key: does not belong to tls.cert")?;
        client.alpn_protocols = version::names();

        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
            .with_crls(revoked)
            .allow_unknown_revocation_status();
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(clients.build().context("tls.crl")?)
            .with_single_cert(chain, key()?)
            .context("tls.key: does not belong to tls.cert")?;
        server.alpn_protocols = version::names();

        let secret = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key()?.secret_der()), b"bravo connections");
        Ok(Self {
            client: Arc::new(QuicClientConfig::try_from(client)?),
            server: Arc::new(QuicServerConfig::try_from(server)?),
            secret: secret.as_ref().try_into()?,
        })
    }
}

/// Refuses a certificate of this node that every peer would refuse. A start does not ask for it: by a clock that is wrong for a
/// moment no certificate is good.
pub fn must_be_believed(tls: &Tls) -> anyhow::Result<()> {
    let roots = Arc::new(roots(&tls.ca).context("tls.ca")?);
    let provider = Arc::new(bravo_common::tls::provider());
    let peers = WebPkiClientVerifier::builder_with_provider(roots, provider).build().context("tls.ca")?;
    let chain = read_certs(&tls.cert).context("tls.cert")?;
    let judged = chain.split_first().map(|(own, between)| peers.verify_client_cert(own, between, UnixTime::now()));
    judged.transpose().map(drop).context("tls.cert: no node that believes tls.ca takes it")
}

/// The authorities in a file. TLS never asks whether one has expired, so those that have are left out.
fn roots(ca: &Path) -> anyhow::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for root in read_certs(ca)? {
        if end_of(&root)? >= wall_clock() {
            roots.add(root).with_context(|| format!("{} is no CA certificate", ca.display()))?;
        }
    }
    anyhow::ensure!(!roots.is_empty(), "the certificate authority in {} has expired", ca.display());
    Ok(roots)
}

/// The node id in the peer's certificate.
pub fn peer_node(connection: &Connection) -> anyhow::Result<u64> {
    let identity = connection.peer_identity().context("the peer showed no certificate")?;
    let Ok(chain) = identity.downcast::<Vec<CertificateDer<'static>>>() else {
        bail!("the peer's identity is not a certificate");
    };
    node_of(chain.first().context("the peer showed no certificate")?)
}

/// The node id in a certificate file, to compare with the configured one.
pub fn node_in_file(cert: &Path) -> anyhow::Result<u64> {
    let chain = read_certs(cert)?;
    node_of(chain.first().with_context(|| format!("no certificate in {}", cert.display()))?)
}

fn node_of(cert: &CertificateDer<'_>) -> anyhow::Result<u64> {
    let (_, parsed) = X509Certificate::from_der(cert).context("the certificate cannot be read")?;
    let names = parsed.subject_alternative_name().context("the certificate's names cannot be read")?;
    names
        .iter()
        .flat_map(|names| &names.value.general_names)
        .find_map(|name| match name {
            GeneralName::URI(uri) => uri.strip_prefix("bravo://node/")?.parse().ok(),
            _ => None,
        })
        .context("the certificate names no node (URI bravo://node/<id>)")
}

/// The key in a PEM file.
pub fn read_key(path: &Path) -> anyhow::Result<PrivateKeyDer<'static>> {
    let pem = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    PrivateKeyDer::from_pem_slice(&pem).with_context(|| format!("no key in {}", path.display()))
}

/// The last millisecond of a certificate.
pub fn end_of(cert: &CertificateDer<'_>) -> anyhow::Result<Time> {
    let (_, parsed) = X509Certificate::from_der(cert).context("the certificate cannot be read")?;
    // Good to the end of the second that it names.
    let second = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or_default();
    Ok(second.saturating_mul(1_000).saturating_add(999))
}

/// Refuses a certificate that clients would not take for a server's. A start does not ask for it either.
pub fn must_be_of_a_server(path: &Path) -> anyhow::Result<()> {
    let certs = read_certs(path)?;
    let Some(cert) = certs.first() else { return Ok(()) };
    anyhow::ensure!(end_of(cert)? >= wall_clock(), "{} has expired", path.display());
    let (_, parsed) = X509Certificate::from_der(cert).context("the certificate cannot be read")?;
    let uses = parsed.extended_key_usage().context("the certificate's uses cannot be read")?;
    let is_servers = uses.is_none_or(|uses| uses.value.server_auth || uses.value.any);
    anyhow::ensure!(is_servers, "{} is no server's certificate", path.display());
    Ok(())
}

/// Refuses a certificate that does not name the host of `HOST:PORT`: nobody who connects there believes it.
pub fn must_name(path: &Path, address: &str) -> anyhow::Result<()> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let name = ServerName::try_from(host).with_context(|| format!("{host} is no name that a certificate can have"))?;
    let certs = read_certs(path)?;
    let Some(cert) = certs.first() else { return Ok(()) };
    let parsed = ParsedCertificate::try_from(cert).context("the certificate cannot be read")?;
    anyhow::ensure!(verify_server_name(&parsed, &name).is_ok(), "{} names no {host}", path.display());
    Ok(())
}

/// The last millisecond of the first certificate in a file.
pub fn end_of_file(path: &Path) -> anyhow::Result<Time> {
    read_certs(path)?.first().map_or(Ok(0), end_of)
}

/// The revocation lists in a PEM file, or the one in a DER file.
pub(crate) fn read_lists(path: &Path) -> anyhow::Result<Vec<CertificateRevocationListDer<'static>>> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let lists: Vec<_> = CertificateRevocationListDer::pem_slice_iter(&bytes)
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is not PEM", path.display()))?;
    Ok(if lists.is_empty() { vec![bytes.into()] } else { lists })
}

/// The revocation lists in a file, for the authorities in another one. Lists of others are said to be in vain: an authority
/// that was taken out may leave its own behind.
pub fn read_lists_of(path: &Path, ca: &Path) -> anyhow::Result<Vec<CertificateRevocationListDer<'static>>> {
    let lists = read_lists(path)?;
    if let Err(error) = must_be_lists_of(path, ca) {
        tracing::warn!(error = format!("{error:#}"), "a list of revoked certificates revokes nobody");
    }
    Ok(lists)
}

/// Refuses a file in which no list is of any authority in the other one.
pub fn must_be_lists_of(path: &Path, ca: &Path) -> anyhow::Result<()> {
    let (lists, authorities) = (read_lists(path)?, read_certs(ca)?);
    let is_of = |list: &CertificateRevocationListDer<'_>| {
        let (_, list) = parse_x509_crl(list).with_context(|| format!("{} holds no list", path.display()))?;
        let signed = |ca: &CertificateDer<'_>| {
            X509Certificate::from_der(ca).is_ok_and(|(_, ca)| ca.subject().as_raw() == list.issuer().as_raw())
        };
        anyhow::Ok(authorities.iter().any(signed))
    };
    let is_any = lists.iter().map(is_of).collect::<anyhow::Result<Vec<bool>>>()?.contains(&true);
    anyhow::ensure!(is_any, "{} is of none of the authorities in {}", path.display(), ca.display());
    Ok(())
}

/// The certificates in a PEM file, at least one.
pub fn read_certs(path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let pem = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let certs: Vec<_> = CertificateDer::pem_slice_iter(&pem)
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is not PEM", path.display()))?;
    if certs.is_empty() {
        bail!("{} holds no certificate", path.display());
    }
    Ok(certs)
}

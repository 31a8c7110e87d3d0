//! The cryptography under all TLS of a node.

use rustls::crypto::CryptoProvider;

/// That of ring, which the client library, QUIC and the signatures use too.
#[expect(deprecated, reason = "it has no post-quantum key exchange, as docs/security.md says")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

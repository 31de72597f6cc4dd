//! The cryptography that every TLS connection uses.

use std::sync::Arc;

use rustls::crypto::{
    CryptoProvider,
    ring::{
        self,
        kx_group::{SECP256R1, SECP384R1, X25519},
    },
};

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but it also signs tokens and certificates, so \
              another provider would add a second library of C code"
)]
fn provider() -> CryptoProvider {
    // A client sends a key share for its first group. In rustls 0.23.49, that would be P-384.
    CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..ring::default_provider() }
}

/// Returns the provider for a TLS client, and for reading keys.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(provider())
}

/// Returns the provider for a TLS listener. It has no key exchange on P-384, which triples the cost
/// of a handshake. Certificates on that curve still work.
///
/// Listing P-384 last would not do: a rustls server selects it whenever the client supports it.
/// Source: `NamedGroup::rank` in rustls 0.23.49.
pub fn listener_crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1], ..provider() })
}

/// Makes the provider the process-wide default, for libraries that build their own TLS
/// configuration. A default that is already installed is kept.
pub fn install_crypto_provider() {
    let _ = provider().install_default();
}

//! The cryptography that every TLS connection uses.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but it also signs tokens and certificates, so \
              another provider would add a second library of C code"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Returns the provider for a TLS configuration.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(provider())
}

/// Makes the provider the process-wide default, for libraries that build their own TLS
/// configuration. A default that is already installed is kept.
pub fn install_crypto_provider() {
    let _ = provider().install_default();
}

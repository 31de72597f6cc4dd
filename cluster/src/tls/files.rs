//! The paths of a replica's certificates and key.

use std::path::PathBuf;

/// PEM files for mutual TLS on the peer port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of the CA that signed every replica's certificate.
    pub ca: PathBuf,
    /// This replica's certificate.
    pub certificate: PathBuf,
    /// This replica's private key.
    pub key: PathBuf,
}

use std::{io, path::PathBuf};

use thiserror::Error;
use tokio_rustls::rustls;

/// An error from opening the API port.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The address cannot be resolved to a listen address.
    #[error(
        "server.address {address:?} is not a valid listen address: {source}; use host:port, or \
         :50051 for all interfaces"
    )]
    Address {
        /// The configured address.
        address: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// Another process is listening on the address.
    #[error(
        "cannot listen on {address}: another process has the port; stop that process (`ss -ltnp` \
         identifies it) or set server.address to a free port"
    )]
    InUse {
        /// The configured address.
        address: String,
    },
    /// The operating system refused to bind the address.
    #[error(
        "cannot listen on {address}: {source}; set server.address to an address of this machine and a port that \
         this user may open (above 1023)"
    )]
    Refused {
        /// The configured address.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
}

impl ListenError {
    pub(super) fn bind(address: &str, source: io::Error) -> Self {
        let address = address.to_owned();
        if source.kind() == io::ErrorKind::AddrInUse {
            Self::InUse { address }
        } else {
            Self::Refused { address, source }
        }
    }
}

/// An error from loading a TLS certificate or key.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read as PEM.
    #[error("cannot read {what} from {}: {source}; provide a PEM file", path.display())]
    File {
        /// The expected content: `certificates` or `a private key`.
        what: &'static str,
        /// The path of the file.
        path: PathBuf,
        /// The PEM parser's error.
        source: rustls::pki_types::pem::Error,
    },
    /// The file contains no certificate.
    #[error("there is no certificate in {}; provide the chain as a PEM file, leaf first", path.display())]
    Empty {
        /// The path of the file.
        path: PathBuf,
    },
    /// The certificate and key do not form a valid server configuration.
    #[error(
        "the certificate in {} is unusable: {source}; check that the private key matches the \
         certificate", path.display()
    )]
    Unusable {
        /// The path of the certificate file.
        path: PathBuf,
        /// The TLS library's error.
        source: rustls::Error,
    },
}

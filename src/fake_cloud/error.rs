use std::{io, path::PathBuf};

use navarch_client::ClientError;

/// An error that prevents a fake cloud from starting or forces it to stop.
#[derive(Debug, thiserror::Error)]
pub enum FakeCloudError {
    /// The listen address cannot be used.
    #[error("cannot listen on {address}: {source}; choose another address with --listen")]
    Listen {
        /// The requested listen address.
        address: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Another fake cloud has locked the audit log.
    #[error("ledger {} is in use by another fake cloud; stop it, or name another file", path.display())]
    LedgerInUse {
        /// Path of the audit log.
        path: PathBuf,
    },
    /// The audit log cannot be opened, read or written.
    #[error("ledger {}: {source}", path.display())]
    Ledger {
        /// Path of the audit log.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// An audit log line other than the last one is invalid.
    #[error(
        "ledger {}, line {line}: {reason}; the file is damaged: move it away to start with an empty cloud",
        path.display()
    )]
    LedgerDamaged {
        /// Path of the audit log.
        path: PathBuf,
        /// The 1-based number of the invalid line.
        line: u64,
        /// The reason that the line is invalid.
        reason: String,
    },
    /// The client for the simulated agents could not be created.
    #[error("simulated agents cannot call the replicas: {0}")]
    Agents(#[from] ClientError),
    /// The audit log's writer thread could not be started.
    #[error("cannot start the audit log's writer thread: {0}")]
    Thread(io::Error),
}

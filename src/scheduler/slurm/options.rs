//! The options of the Slurm client.

use std::time::Duration;

use navarch_host::{Clock, Environment};

use super::credential::SlurmCredential;

/// Options for connecting to a Slurm cluster.
pub struct SlurmOptions {
    /// The URL of slurmrestd, such as `https://slurm:6820`.
    pub url: String,
    /// The Slurm user for API calls, who must be allowed to update nodes.
    pub user: String,
    /// The credential that authenticates the user.
    pub credential: SlurmCredential,
    /// The prefixes of the drain reasons that health checks set.
    pub health_check_prefixes: Vec<String>,
    /// The timeout for one API request.
    pub timeout: Duration,
    /// The clock for timeouts and token lifetimes.
    pub clock: Clock,
    /// The environment from which a token variable is read.
    pub environment: Environment,
}

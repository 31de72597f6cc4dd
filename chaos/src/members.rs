use navarch_client::Client;

use crate::{error::ChaosError, proc::Group};

/// The replicas of a group, real or simulated, each individually reachable.
pub trait Members {
    /// Returns the number of replicas.
    fn count(&self) -> usize;

    /// Returns the name of the replica at `index`.
    fn name(&self, index: usize) -> &str;

    /// Returns a client that connects only to the replica at `index`.
    fn client_of(&self, index: usize) -> Client;

    /// Returns a client that balances calls across all replicas.
    ///
    /// # Errors
    ///
    /// Fails if an address is invalid.
    fn client(&self) -> Result<Client, ChaosError>;
}

impl Members for Group {
    fn count(&self) -> usize {
        self.len()
    }

    fn name(&self, index: usize) -> &str {
        Self::name(self, index)
    }

    fn client_of(&self, index: usize) -> Client {
        Self::client_of(self, index)
    }

    fn client(&self) -> Result<Client, ChaosError> {
        Self::client(self)
    }
}

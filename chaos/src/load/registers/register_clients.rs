use navarch_client::Client;

use crate::{error::ChaosError, proc::Group};

/// The API clients used to write and read registers.
#[derive(Clone)]
pub struct RegisterClients {
    /// A client that balances across all replicas, for writes.
    pub all: Client,
    /// One client per replica, for reads.
    pub each: Vec<Client>,
}

impl RegisterClients {
    /// Creates the clients for a group of replica processes.
    ///
    /// # Errors
    ///
    /// Fails if a replica address is invalid.
    pub fn of(group: &Group) -> Result<Self, ChaosError> {
        let each = (0..group.len()).map(|index| group.client_of(index)).collect();
        Ok(Self { all: group.client()?, each })
    }
}

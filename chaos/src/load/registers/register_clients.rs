use navarch_client::Client;

use crate::{error::ChaosError, proc::Group};

/// Through whom the registers are set and read.
#[derive(Clone)]
pub struct RegisterClients {
    /// A client of all replicas, for writes.
    pub all: Client,
    /// One of each replica alone, for reads.
    pub each: Vec<Client>,
}

impl RegisterClients {
    /// Of a group of processes.
    ///
    /// # Errors
    ///
    /// Never for a group of ours.
    pub fn of(group: &Group) -> Result<Self, ChaosError> {
        let each = (0..group.len()).map(|index| group.client_of(index)).collect();
        Ok(Self { all: group.client()?, each })
    }
}

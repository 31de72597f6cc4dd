use async_trait::async_trait;
use navarch_host::Mutex;
use navarch_provider::{
    InstanceType, Machine, Order, Provider, ProviderError, Termination, labels,
};

/// A provider that only supports listing machines. Each listing is prepared before the controller
/// runs, so that the provider's time is not measured.
pub(super) struct ListedCloud {
    machines: Vec<Machine>,
    next: Mutex<Vec<Machine>>,
}

impl ListedCloud {
    /// Creates a provider with the given machines, which are sorted by ID.
    pub(super) fn new(machines: Vec<Machine>) -> Self {
        Self { machines, next: Mutex::default() }
    }

    /// Prepares the listing that the next `list` call returns.
    pub(super) fn prepare(&self) {
        *self.next.lock() = self.machines.clone();
    }
}

fn refused<T>(what: &str) -> Result<T, ProviderError> {
    Err(ProviderError::Unreachable(format!(
        "the benchmark's fleet should be in a steady state, but the provider received an \
         unexpected {what}"
    )))
}

#[async_trait]
impl Provider for ListedCloud {
    async fn order(&self, _: &Order, _: u64) -> Result<Machine, ProviderError> {
        refused("launch request")
    }

    async fn get(&self, _: &str) -> Result<Option<Machine>, ProviderError> {
        refused("machine lookup")
    }

    async fn list(&self, (name, _): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        debug_assert_eq!(name, labels::CLUSTER);
        Ok(std::mem::take(&mut *self.next.lock()))
    }

    async fn terminate(&self, _: &str, _: u64) -> Result<Termination, ProviderError> {
        refused("termination")
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        refused("instance type listing")
    }
}

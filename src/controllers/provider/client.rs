use std::ops::Deref;

use navarch_analysis::Clearance;
use navarch_fleet::Permit;
use navarch_provider::{HostFault, Provider, ProviderError, Restart, Termination};

/// A wrapper of a provider's client whose disruptive methods, such as `terminate`, require a
/// `Permit` from the safety checks, and a `Clearance` for the work on the machine.
pub(crate) struct Client<'a>(pub(super) &'a (dyn Provider + 'static));

impl Client<'_> {
    pub(crate) async fn terminate(
        &self,
        _: (Permit, Clearance),
        machine: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        self.0.terminate(machine, session).await
    }

    pub(crate) async fn restart(
        &self,
        _: (Permit, Clearance),
        machine: &str,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        self.0.restart(machine, session).await
    }

    pub(crate) async fn repair_host(
        &self,
        _: (Permit, Clearance),
        machine: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        self.0.repair_host(machine, fault, session).await
    }
}

impl Deref for Client<'_> {
    type Target = dyn Provider;

    fn deref(&self) -> &Self::Target {
        self.0
    }
}

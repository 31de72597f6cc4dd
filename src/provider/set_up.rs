//! Determines which new machines the leader sets up over SSH.

use navarch_config::ProviderType;
use navarch_fleet::{FleetState, Instance};
use navarch_proto::fleet::{Bootstrap, PoolSpec};

/// Returns the SSH bootstrap settings for an instance, or `None` if it needs no setup.
pub fn set_up_of<'a>(fleet: &'a FleetState, instance: &Instance) -> Option<&'a Bootstrap> {
    let bootstrap = set_up(fleet.pool_spec(instance.pool.as_str())?)?;
    (!boots_agents(fleet, instance.provider.as_str())).then_some(bootstrap)
}

/// Returns the pool's bootstrap settings if they include setup commands.
pub fn set_up(pool: &PoolSpec) -> Option<&Bootstrap> {
    pool.bootstrap.as_ref().filter(|bootstrap| !bootstrap.setup_commands.is_empty())
}

/// Returns whether a provider's machines are simulated and start their agents without setup. Their
/// IP addresses are made up and may belong to real hosts, so they must not be contacted.
pub fn boots_agents(fleet: &FleetState, provider: &str) -> bool {
    fleet.provider_spec(provider).and_then(ProviderType::of) == Some(ProviderType::Fake)
}

//! Which new machines the leader sets up over SSH.

use navarch_fleet::{FleetState, Instance};
use navarch_proto::fleet::{Bootstrap, PoolSpec};

use super::catalogue::ProviderKind;

/// What a new machine of that order is to be set up with; none: nothing.
pub fn set_up_of<'a>(fleet: &'a FleetState, instance: &Instance) -> Option<&'a Bootstrap> {
    let bootstrap = set_up(fleet.pool_spec(instance.pool.as_str())?)?;
    (!boots_agents(fleet, instance.provider.as_str())).then_some(bootstrap)
}

/// What the machines of a pool are to be set up with, where they need it.
pub fn set_up(pool: &PoolSpec) -> Option<&Bootstrap> {
    pool.bootstrap.as_ref().filter(|bootstrap| !bootstrap.setup_commands.is_empty())
}

/// Whether a provider's machines are simulated, with agents that need no set-up. Their addresses are made up, and may be
/// somebody's.
pub fn boots_agents(fleet: &FleetState, provider: &str) -> bool {
    fleet.provider_spec(provider).is_some_and(|spec| spec.r#type.parse() == Ok(ProviderKind::Fake))
}

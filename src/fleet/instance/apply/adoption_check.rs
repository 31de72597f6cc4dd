//! Preconditions for an operator's adoption of a machine. Each check prevents an unintended launch
//! or termination.

use navarch_proto::fleet::{AdoptMachine, Rejection};

use crate::{
    health::apply::quarantined_gpus,
    node::scheduling_state::SchedulingState,
    outcome::Refusal,
    pool::{apply::set_pool_target::check_target, model::Pool},
    proposal::shared,
    replay::{self, feature::Feature},
    state::FleetState,
};

impl FleetState {
    /// Returns the pool's target after an operator's adoption. Only the pool, the provider and the
    /// provider's machine id are read from `proposal`.
    ///
    /// # Errors
    ///
    /// Returns the rejection that apply would give: the machine already has a record, its node is
    /// not fit for work, or the pool has no room.
    pub fn check_adoption(&self, proposal: &AdoptMachine) -> Result<u32, Rejection> {
        target(self, proposal).map_err(|refusal| refusal.rejection)
    }
}

/// Validates an operator's adoption of a machine, and returns the pool's new target size.
pub(super) fn target(state: &FleetState, proposal: &AdoptMachine) -> Result<u32, Refusal> {
    if !state.supports(Feature::Adoption) && state.adoption.is_none() {
        return Err(replay::instances::adoption_refusal(state));
    }
    if let Some(reason) = state.superseded() {
        return Err(Refusal::precondition(reason));
    }
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_resizable(state, &pool)?;
    check_unrecorded(state, &proposal.provider_ref)?;
    check_node(state, &proposal.provider_ref)?;
    target_with_one_more(state, &pool)
}

/// Rejects a machine that any provider already has a record for, because two providers can share a
/// cloud account.
fn check_unrecorded(state: &FleetState, machine: &str) -> Result<(), Refusal> {
    let providers = state.spec.as_deref().map_or(&[][..], |spec| &spec.providers);
    let by_ref = providers.iter().filter_map(|spec| state.instances.by_ref(&spec.name, machine));
    let joined = state.node(machine).and_then(|node| state.instance_of(node));
    match by_ref.chain(joined).find(|known| known.may_have_machine()) {
        None => Ok(()),
        Some(known) => Err(Refusal::already_exists(format!(
            "machine {machine} is already instance {} ({}) of provider {} in pool {}",
            known.id, known.state, known.provider, known.pool
        ))),
    }
}

/// Rejects a machine that the pool would terminate or replace, because its node is unregistered,
/// lost or unhealthy.
fn check_node(state: &FleetState, id: &str) -> Result<(), Refusal> {
    let refuse = |reason: String| Err(Refusal::precondition(reason));
    let Some(node) = state.node(id) else {
        return refuse(format!(
            "no agent of {id} has registered; start it first, with --node-id {id}"
        ));
    };
    if node.is_gone() || node.instance_id.is_some() {
        return refuse(format!(
            "node {id} belongs to a terminated instance; run `navarch node forget {id}` and restart its agent"
        ));
    }
    if node.is_lost() {
        return refuse(format!(
            "node {id} is lost, so the pool would replace its machine; start its agent first"
        ));
    }
    if let Some(uuid) = quarantined_gpus::quarantined(state, node, state.log_time()) {
        return refuse(format!(
            "GPU {uuid} of node {id} is in quarantine; if it is healthy, run `navarch gpu forgive {uuid}` first"
        ));
    }
    if node.health.latched {
        return refuse(format!(
            "node {id} is unhealthy, so the pool would replace its machine; repair it and run `navarch uncordon {id}` first"
        ));
    }
    if matches!(node.scheduling_state, SchedulingState::Draining(_)) {
        return refuse(format!("node {id} is draining; run `navarch uncordon {id}` first"));
    }
    Ok(())
}

/// Returns the target after adoption. It rises unless the machine fills a vacancy, so that no
/// machine becomes surplus or a spare.
fn target_with_one_more(state: &FleetState, pool: &Pool) -> Result<u32, Refusal> {
    let name = pool.name.as_str();
    let counts = state.pool_counts(name);
    let (max_nodes, spares) = state.pool_spec(name).map_or((0, 0), |it| (it.max_nodes, it.spares));
    if counts.occupancy() >= max_nodes {
        return Err(Refusal::precondition(format!(
            "pool {name} is full: it has {} machines and max_nodes is {max_nodes}; raise max_nodes and apply the file",
            counts.occupancy()
        )));
    }
    // Adoption is rejected during a scale-down: raising the target would cancel the scale-down, and
    // keeping it could terminate the adopted machine. Adopt mode (after a restore) is exempt,
    // because it suspends scale-downs.
    if counts.size() > state.wanted_size(pool) && state.adoption.is_none() {
        return Err(Refusal::precondition(format!(
            "pool {name} has {} machines, more than its target of {} needs; wait for the scale-down, or raise the target with \
             `navarch pool scale {name}`",
            counts.size(),
            pool.target
        )));
    }
    let in_service = pool.target + u32::from(state.vacancies(pool) == 0);
    let target = in_service.max((counts.size() + 1).saturating_sub(spares));
    check_target(state, pool, target)?;
    Ok(target)
}

//! Configuration changes that alter a pool's mode, or who owns its machines.

use std::sync::Arc;

use navarch_proto::fleet::{FleetSpec, Rejection};

use super::retirement;
use crate::{
    config::{queries::find_pool, settings::effective},
    event::Context,
    operation::apply::lifecycle,
    outcome::Refusal,
    pool::mode::Mode,
    state::FleetState,
};

/// Refuses a conversion that would abandon instances, or raise a pool's mode by a default.
pub(super) fn check(state: &FleetState, spec: &FleetSpec) -> Result<(), Refusal> {
    for after in &spec.pools {
        let name = &after.name;
        let Some(before) = state.pool_spec(name) else { continue };
        let (instances, mode) = (state.pool_counts(name).occupancy(), Mode::of(before));
        if after.external.is_some() && instances > 0 {
            return Err(Refusal::precondition(format!(
                "pool {name} cannot become external while it has machines that Navarch launched \
                 ({instances}); scale it to 0 first, or give the external pool another name"
            )));
        }
        let has_members = state.member_count(name).is_some_and(|count| count > 0);
        if has_members && after.mode.is_empty() && Mode::of(after) > mode {
            return Err(Refusal::precondition(format!(
                "pool {name} is in {mode} mode, but a pool with a provider repairs its nodes by \
                 default; set `mode: {mode}` to keep the mode, or `mode: repair` to raise it"
            )));
        }
    }
    Ok(())
}

/// Stores the costs of the external pools that `spec` omits.
pub(super) fn close_removed(state: &mut FleetState, before: &FleetSpec, spec: &FleetSpec) {
    for pool in before.pools.iter().filter(|pool| find_pool(spec, &pool.name).is_none()) {
        state.bill_members(&pool.name);
    }
}

/// Applies new modes and prices in the log entry that configures them.
pub(super) fn follow(state: &mut FleetState, context: &mut Context<'_>, before: &FleetSpec) {
    let after = state.spec.clone().unwrap_or_default();
    let mut pools = before.pools.iter().chain(&after.pools);
    if pools.all(|pool| pool.external.is_none() && pool.mode.is_empty()) {
        return;
    }
    for pool in &after.pools {
        state.bill_members(&pool.name);
    }
    for node in state.inactive_nodes().cloned().collect::<Vec<_>>() {
        if node.instance_id.is_none() && !state.is_member(&node) {
            state.end_spare(&node);
            state.nodes.update(node.id.as_str(), |record| record.awaits_preflight = false);
        }
        lifecycle::settle(state, context, node.id.as_str());
    }
}

impl FleetState {
    /// Returns a copy of the state in which queries for modes and repairs answer for `spec`.
    ///
    /// # Errors
    ///
    /// Returns the rejection that apply would give for a pool that changes its kind.
    #[doc(hidden)]
    pub fn with_modes_of(&self, spec: &FleetSpec) -> Result<Self, Rejection> {
        check(self, spec).map_err(|refusal| refusal.rejection)?;
        let complete = retirement::with_retiring(self, spec.clone(), true, self.log_time);
        let settings = spec.settings.as_ref().map(|settings| Arc::new(effective(settings)));
        Ok(Self {
            spec: Some(Arc::new(complete.unwrap_or_else(|_| spec.clone()))),
            settings: settings.unwrap_or_else(|| Arc::clone(&self.settings)),
            ..self.clone()
        })
    }
}

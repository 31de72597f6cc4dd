use std::sync::Arc;

use navarch_proto::fleet::{Accepted, Rejection, ScalePool};

use super::set_pool_target::check_target;
use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    state::FleetState,
    text::stored,
    time::{LogTime, ms_or_zero},
    wording::wording,
};

/// Sets a pool's target for an operator, optionally suspending the autoscaler until a given time.
pub(crate) fn apply(
    proposal: &ScalePool,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = check(state, &proposal.pool, proposal.target)?;
    let hold_until = LogTime::optional(proposal.hold_until_ms);
    let why = if proposal.reason.is_empty() { "" } else { ": " };
    let reason = wording!(state.level(), scaled_manually(context.actor, why, &proposal.reason));
    let wanted = proposal.target + state.wanted_spares(&proposal.pool, proposal.target);
    let shrinks = state.has_operations() && state.pool_counts(&proposal.pool).size() > wanted;
    let lowered_at = (proposal.target < pool.target).then_some(context.now);
    let after = Pool {
        scaled_down_at: lowered_at.or(pool.scaled_down_at).filter(|_| shrinks),
        target: proposal.target,
        reason: stored(&reason, MAX_REASON_BYTES),
        hold_until,
        revision: pool.revision.next(),
        ..(*pool).clone()
    };
    let event = Event::new(EventKind::PoolScaled, Subject::Pool(pool.name.as_str()))
        .reason(&after.reason)
        .change("target", pool.target, after.target)
        .change("hold_until_ms", ms_or_zero(pool.hold_until), ms_or_zero(hold_until));
    context.emit(event);
    state.pools.insert(pool.name.clone(), Arc::new(after));
    Ok(shared::accepted_pool(state, pool.name.as_str()))
}

impl FleetState {
    /// Checks whether an operator may set this target for the pool.
    ///
    /// # Errors
    ///
    /// Returns the rejection that apply would give: the pool does not exist, is being removed, or
    /// the target is outside its limits.
    pub fn check_scale(&self, pool: &str, target: u32) -> Result<(), Rejection> {
        check(self, pool, target).map(drop).map_err(|refusal| refusal.rejection)
    }
}

fn check(state: &FleetState, pool: &str, target: u32) -> Result<Arc<Pool>, Refusal> {
    let pool = shared::pool(state, pool)?;
    shared::check_resizable(state, &pool)?;
    check_target(state, &pool, target)?;
    Ok(pool)
}

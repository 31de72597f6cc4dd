use std::sync::Arc;

use navarch_proto::fleet::{Accepted, PausePool};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    state::FleetState,
    time::{LogTime, ms_or_zero},
    wording::wording,
};

/// Pauses or resumes a pool. Operations in progress finish, but no new ones start.
pub(crate) fn apply(
    proposal: &PausePool,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    let name = pool.name.as_str();
    shared::check_revision(&format!("pool {name}"), proposal.pool_revision, pool.revision)?;
    let until = LogTime::optional(proposal.until_ms).filter(|_| proposal.paused);
    if until.is_some_and(|until| until <= context.now) {
        return Err(Refusal::invalid(wording!(state.level(), pause_ends_in_past(name))));
    }
    if (pool.paused, pool.paused_until) != (proposal.paused, until) {
        let kind = if proposal.paused { EventKind::PoolPaused } else { EventKind::PoolResumed };
        let event = Event::new(kind, Subject::Pool(name))
            .reason(&proposal.reason)
            .change("paused", pool.paused, proposal.paused)
            .change("until_ms", ms_or_zero(pool.paused_until), ms_or_zero(until));
        context.emit(event);
        let (paused, paused_until, revision) = (proposal.paused, until, pool.revision.next());
        let after = Pool { paused, paused_until, revision, ..(*pool).clone() };
        state.pools.insert(pool.name.clone(), Arc::new(after));
    }
    Ok(shared::accepted_pool(state, name))
}

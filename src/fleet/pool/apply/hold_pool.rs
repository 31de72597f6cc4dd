use std::sync::Arc;

use navarch_proto::fleet::{Accepted, HoldPool};

use super::pool_holds::{Hold, record_hold};
use crate::{
    event::{Context, EventKind},
    limits::MAX_ID_BYTES,
    outcome::Refusal,
    state::FleetState,
    text::stored,
};

const HOLD: Hold = Hold {
    field: "held_reason",
    reason_of: |pool| &mut pool.held_reason,
    held: EventKind::PoolHeld,
    released: EventKind::PoolReleased,
};

/// Sets or clears the reason that a pool's launches are on hold.
pub(crate) fn apply(
    proposal: &HoldPool,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let accepted = record_hold(&HOLD, &proposal.pool, &proposal.reason, state, context)?;
    if let Some(pool) = state.pools.get_mut(proposal.pool.as_str()) {
        Arc::make_mut(pool).held_kind = stored(&proposal.kind, MAX_ID_BYTES);
    }
    Ok(accepted)
}

use navarch_proto::fleet::{Accepted, HoldPool};

use super::pool_holds::{Hold, record_hold};
use crate::{
    event::{Context, EventKind},
    outcome::Refusal,
    state::FleetState,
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
    record_hold(&HOLD, &proposal.pool, &proposal.reason, state, context)
}

use navarch_proto::fleet::{Accepted, HoldScaleDown};

use super::pool_holds::{Hold, record_hold};
use crate::{
    event::{Context, EventKind},
    outcome::Refusal,
    state::FleetState,
};

const HOLD: Hold = Hold {
    field: "scale_down_held",
    reason_of: |pool| &mut pool.scale_down_held,
    held: EventKind::ScaleDownHeld,
    released: EventKind::ScaleDownReleased,
};

/// Sets or clears the reason that a pool's scale-down is on hold. Requires level 1.
pub(crate) fn apply(
    proposal: &HoldScaleDown,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    record_hold(&HOLD, &proposal.pool, &proposal.reason, state, context)
}

use navarch_proto::fleet::{Accepted, HoldReplacement};

use super::pool_holds::{Hold, record_hold};
use crate::{
    event::{Context, EventKind},
    outcome::Refusal,
    state::FleetState,
};

const HOLD: Hold = Hold {
    field: "replacement_held",
    reason_of: |pool| &mut pool.replacement_held,
    held: EventKind::ReplacementHeld,
    released: EventKind::ReplacementReleased,
};

/// Sets or clears the reason that a pool's replacements are on hold.
pub(crate) fn apply(
    proposal: &HoldReplacement,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    record_hold(&HOLD, &proposal.pool, &proposal.reason, state, context)
}

use navarch_proto::fleet::{Accepted, SetLevel};

use super::{lifecycle, relaunches};
use crate::{
    event::{Context, Event, EventKind, Subject},
    feature::Feature,
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Raises the group's feature level for all later entries. The level never decreases, because the
/// log may contain entries that need it.
pub(super) fn apply(
    proposal: &SetLevel,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (level, next) = (proposal.level, state.level + 1);
    if level != next {
        return Err(Refusal::precondition(wording!(
            state.level(),
            level_is_not_next(state.level, next, level)
        )));
    }
    let event = Event::new(EventKind::LevelRaised, Subject::Fleet)
        .reason(wording!(level, level_raised()))
        .change("level", state.level, level);
    context.emit(event);
    state.level = level;
    if level == Feature::AuditLog.level() {
        state.audit.begin(&state.journal);
    }
    if level == Feature::RelaunchLimit.level() {
        let pools: Vec<_> = state.pools.keys().cloned().collect();
        for pool in pools {
            relaunches::count_known(state, pool.as_str());
        }
    }
    if let Some(adoption) = state.adoption {
        state.restored_ms = adoption.restored_ms;
    }
    if level == Feature::Operations.level() {
        lifecycle::convert::convert(state, context);
    }
    if level == Feature::TypedReasons.level() {
        lifecycle::messages::convert(state);
    }
    Ok(Accepted::default())
}

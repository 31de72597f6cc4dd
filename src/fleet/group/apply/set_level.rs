use navarch_proto::fleet::{Accepted, SetLevel};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    replay,
    state::FleetState,
    wording::wording,
};

/// Raises the group's feature level for all later entries. The level never decreases, because the
/// log may contain entries that need it.
pub(crate) fn apply(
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
    replay::upgrade::enter_level(state, context, level);
    Ok(Accepted::default())
}

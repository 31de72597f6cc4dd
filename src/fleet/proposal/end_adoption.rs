use navarch_proto::fleet::Accepted;

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::InstanceId,
    model::InstanceState,
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Ends adopt mode. Unregistered instances get a full registration timeout again, because timeouts
/// were suspended.
pub(super) fn apply(
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let Some(adoption) = state.adoption.take() else {
        return Err(Refusal::precondition("the fleet is not in adopt mode"));
    };
    let event = Event::new(EventKind::AdoptionEnded, Subject::Fleet)
        .reason(&wording!(state.level(), adopt_mode_ended(adoption.adopted)));
    context.emit(event);
    let waiting: Vec<InstanceId> = state
        .instances
        .in_state(InstanceState::PendingRegistration)
        .map(|instance| instance.id.clone())
        .collect();
    // These machines were launched before the restore, so they may be running jobs when their
    // agents register.
    let adopted = state.level() >= 2;
    for id in waiting {
        state.instances.update(id.as_str(), |instance| {
            instance.state_since = context.now;
            instance.booted_at = instance.booted_at.map(|_| context.now);
            instance.adopted = adopted;
        });
    }
    Ok(Accepted::default())
}

use navarch_proto::fleet::Accepted;

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::InstanceId,
    instance::state::InstanceState,
    machine::apply::{acts, confirmation},
    outcome::Refusal,
    replay::feature::Feature,
    state::FleetState,
    wording::wording,
};

/// Resumes normal operation after a restore. Instances whose agent has not registered get a full
/// registration timeout again, because timeouts were suspended.
pub(crate) fn apply(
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
    // Instances that await registration are marked as adopted, because they were launched before
    // the restore and may be running jobs when their agents register.
    let adopted = state.supports(Feature::Adoption);
    for id in waiting {
        state.instances.update(id.as_str(), |instance| {
            instance.state_since = context.now;
            instance.booted_at = instance.booted_at.map(|_| context.now);
            instance.adopted = adopted;
        });
    }
    if state.supports(Feature::Operations) {
        forget_outdated_cordons(state, adoption.restored_ms);
    }
    if state.records_machines() {
        // Nothing has checked them in adopt mode, so their time starts now.
        acts::doubt_terminations(state);
    }
    confirmation::resume(state, context);
    Ok(Accepted::default())
}

/// Clears `cordoned_by_us` on nodes that reported a condition since the restore. The old replica
/// group may have uncordoned them in the scheduler after the snapshot, which must not be taken for
/// an operator's override of the condition.
fn forget_outdated_cordons(state: &mut FleetState, restored_ms: u64) {
    let reported = state.tracked_nodes().filter(|node| {
        node.scheduler.is_some()
            && node.conditions().iter().any(|one| one.last_seen.as_ms() >= restored_ms)
    });
    for id in reported.map(|node| node.id.clone()).collect::<Vec<_>>() {
        state.nodes.update(id.as_str(), |node| {
            node.scheduler = node.scheduler.as_ref().and_then(|one| one.after_change(true));
        });
    }
}

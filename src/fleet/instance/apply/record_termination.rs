use navarch_proto::fleet::{Accepted, RecordTermination};

use super::instances;
use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::state::InstanceStep,
    limits::MAX_REASON_BYTES,
    node::apply::scheduling,
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Records the provider's confirmation that a machine is terminated, and terminates its node.
pub(crate) fn apply(
    proposal: &RecordTermination,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let wanted = wording!(state.level(), termination_verb());
    let after =
        instances::next_instance_state(state, &instance, InstanceStep::ConfirmGone, wanted)?;
    if after != instance.state {
        let reason = wording!(state.level(), termination_confirmed());
        let event =
            Event::new(EventKind::InstanceTerminated, Subject::Instance(instance.id.as_str()))
                .reason(reason)
                .change("state", instance.state, after);
        context.emit(event);
        state.record_final_cost(&instance, proposal.ended_ms);
        state.instances.update(instance.id.as_str(), |record| {
            record.enter(after, context.now);
            record.status_message = stored(reason, MAX_REASON_BYTES);
        });
        scheduling::terminate_node(state, context, &instance, &instance.status_message);
        if state.supports(Feature::LaunchLocations) {
            // Terminating a reserved machine frees capacity that no other customer can take, so the
            // capacity backoff is cleared.
            let key = instance.backoff_key();
            state.clear_backoffs(|closed, backoff| !backoff.bad_gpu && closed.key == key);
        }
    }
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

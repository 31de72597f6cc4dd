use navarch_proto::fleet::{Accepted, TerminateInstance};

use super::{relaunches, shared};
use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::MAX_REASON_BYTES,
    model::InstanceStep,
    outcome::Refusal,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Marks an instance for termination, before the provider is called.
pub(super) fn apply(
    proposal: &TerminateInstance,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let what = format!("instance {}", instance.id);
    shared::check_revision(&what, proposal.instance_revision, instance.revision)?;
    let after =
        shared::next_instance_state(state, &instance, InstanceStep::Terminate, "be terminated")?;
    if after != instance.state {
        let event =
            Event::new(EventKind::InstanceTerminating, Subject::Instance(instance.id.as_str()))
                .reason(&proposal.reason)
                .change("state", instance.state, after);
        context.emit(event);
        state.instances.update(instance.id.as_str(), |record| {
            record.enter(after, context.now);
            record.status_message = stored(&proposal.reason, MAX_REASON_BYTES);
        });
        relaunches::shrink(state, &instance);
        shared::release_replaced(
            state,
            context,
            &instance,
            wording!(state.level(), replacement_terminating()),
        );
    }
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

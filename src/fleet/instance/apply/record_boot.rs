use navarch_proto::fleet::{Accepted, RecordBoot};

use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::state::InstanceState,
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    text::stored,
};

/// Records that a machine booted, which starts its registration timeout. Needs feature level 2.
pub(crate) fn apply(
    proposal: &RecordBoot,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let id = instance.id.as_str();
    if instance.state == InstanceState::PendingRegistration && instance.booted_at.is_none() {
        let reason = "its provider reports it as running";
        context.emit(Event::new(EventKind::InstanceBooted, Subject::Instance(id)).reason(reason));
        state.instances.update(id, |record| {
            record.booted_at = Some(context.now);
            record.status_message = stored(reason, MAX_REASON_BYTES);
        });
    }
    Ok(shared::accepted_instance(state, id))
}

use navarch_proto::fleet::{Accepted, KeepInstance};

use super::{fail_instance, shared};
use crate::{event::Context, model::Instance, outcome::Refusal, state::FleetState};

/// Keeps an instance that recovered while it was being replaced. Its replacement becomes surplus.
pub(super) fn apply(
    proposal: &KeepInstance,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let what = format!("instance {}", instance.id);
    shared::check_revision(&what, proposal.instance_revision, instance.revision)?;
    cancel_replacement(state, context, &instance, &proposal.reason);
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

/// Cancels a recovered instance's pending replacement, if any. The replacement still counts against
/// the hourly limit, so that a flapping node cannot cause unlimited launches.
pub(super) fn cancel_replacement(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    if instance.is_being_replaced() {
        fail_instance::count_replacement(state, context, instance);
    }
    shared::keep_instance(state, context, instance.id.as_str(), reason);
}

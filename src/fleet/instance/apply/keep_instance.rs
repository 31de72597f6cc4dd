use navarch_proto::fleet::{Accepted, KeepInstance};

use super::{fail_instance, instances};
use crate::{
    event::Context, instance::model::Instance, outcome::Refusal, proposal::shared,
    state::FleetState,
};

/// Keeps an instance that recovered while it was being replaced. Its replacement becomes surplus.
pub(crate) fn apply(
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
pub(crate) fn cancel_replacement(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    if instance.is_being_replaced() {
        fail_instance::count_replacement(state, context, instance);
    }
    instances::keep_instance(state, context, instance.id.as_str(), reason);
}

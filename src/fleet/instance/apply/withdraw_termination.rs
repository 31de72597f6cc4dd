use navarch_proto::fleet::{Accepted, FailureKind, WithdrawTermination};

use crate::{
    compat::feature::Feature,
    event::{Context, Event, EventKind, Subject},
    instance::{model::Instance, state::InstanceState},
    limits::MAX_REASON_BYTES,
    node::model::Node,
    operation::{
        apply::{
            lifecycle::{edit, edit_operation},
            results,
        },
        model::Step,
    },
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    text::stored,
};

impl FleetState {
    /// Returns the instance's node, if an operation has requested the instance's termination.
    #[doc(hidden)]
    pub fn node_being_terminated(&self, instance: &Instance) -> Option<&std::sync::Arc<Node>> {
        self.node_of_instance(instance.id.as_str()).filter(|node| {
            instance.state == InstanceState::Terminating
                && !node.is_gone()
                && node
                    .operation()
                    .is_some_and(|one| one.step() == Some(Step::Terminate) && one.is_confirmed)
        })
    }
}

/// Notes whether the node's operation has requested the termination, and not an operator. Only such a
/// request can be withdrawn.
pub(crate) fn note_requester(state: &mut FleetState, node: &Node, is_operation: bool) {
    if state.supports(Feature::Effects) {
        edit_operation(state, node.id.as_str(), |one| {
            if one.step() == Some(Step::Terminate) {
                one.is_confirmed = is_operation;
            }
        });
    }
}

/// Returns an instance to the running state. Its operation then waits at the termination, as if that
/// had never started, so that pauses, cordons and deadlines apply again.
pub(crate) fn apply(
    proposal: &WithdrawTermination,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let (id, reason) = (instance.id.as_str(), stored(&proposal.reason, MAX_REASON_BYTES));
    shared::check_revision(
        &format!("instance {id}"),
        proposal.instance_revision,
        instance.revision,
    )?;
    let node = state.node_being_terminated(&instance).cloned();
    let node =
        node.ok_or_else(|| Refusal::stale(format!("no operation terminates instance {id}")))?;
    let event = Event::new(EventKind::InstanceRunning, Subject::Instance(id)).reason(&reason);
    context.emit(event.change("state", instance.state, InstanceState::Running));
    state.instances.update(id, |record| {
        record.enter(InstanceState::Running, context.now);
        (record.failure, record.status_message) = (FailureKind::Unspecified, reason.clone());
    });
    // A machine with quarantined GPUs would be terminated when its agent registers again.
    let own = state.given_up_gpus.iter().filter(|(_, one)| *one.gpu.instance_id == *id);
    for uuid in own.map(|(uuid, _)| uuid.clone()).collect::<Vec<_>>() {
        state.given_up_gpus.remove(&uuid);
    }
    edit(state, node.id.as_str(), |lifecycle| lifecycle.terminates_if_free = false);
    note_requester(state, &node, false);
    results::postpone(state, context, &node, &reason, 0);
    Ok(shared::accepted_instance(state, id))
}

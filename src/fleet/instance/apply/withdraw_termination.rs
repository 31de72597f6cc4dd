use navarch_proto::fleet::{Accepted, FailureKind, WithdrawTermination};

use super::matching;
use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::{model::Instance, state::InstanceState},
    limits::MAX_REASON_BYTES,
    node::model::Node,
    operation::{
        apply::{lifecycle::edit, results},
        model::{Cause, Step},
    },
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
};

impl FleetState {
    /// Returns the instance's node, if an operation has requested the instance's termination.
    #[doc(hidden)]
    pub fn node_being_terminated(&self, instance: &Instance) -> Option<&std::sync::Arc<Node>> {
        self.node_of_instance(instance.id.as_str()).filter(|node| {
            instance.state == InstanceState::Terminating
                && instance.is_revocable
                && !node.is_gone()
                && node.operation().is_some_and(|one| one.step() == Some(Step::Terminate))
        })
    }
}

/// Sets [`Instance::is_revocable`].
pub(crate) fn set_revocable(state: &mut FleetState, instance: &Instance, is_revocable: bool) {
    if state.supports(Feature::Effects) && instance.is_revocable != is_revocable {
        state.instances.update(instance.id.as_str(), |record| record.is_revocable = is_revocable);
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
    if instance.act().may_have_effect() {
        return Err(Refusal::stale(format!("the provider may be terminating instance {id}")));
    }
    if instance.is_revocable && instance.act().is_surplus {
        await_agent(state, context, &instance, reason);
        return Ok(shared::accepted_instance(state, id));
    }
    let node = state.node_being_terminated(&instance).cloned();
    let node =
        node.ok_or_else(|| Refusal::stale(format!("no operation terminates instance {id}")))?;
    let event = Event::new(EventKind::InstanceRunning, Subject::Instance(id)).reason(&reason);
    context.emit(event.change("state", instance.state, InstanceState::Running));
    state.instances.update(id, |record| {
        record.enter(InstanceState::Running, context.now);
        record.is_revocable = false;
        (record.failure, record.status_message) = (FailureKind::Unspecified, reason.clone());
    });
    // A machine with quarantined GPUs would be terminated when its agent registers again.
    let own = state.quarantined_gpus.iter().filter(|(_, one)| *one.gpu.instance_id == *id);
    for uuid in own.map(|(uuid, _)| uuid.clone()).collect::<Vec<_>>() {
        state.quarantined_gpus.remove(&uuid);
    }
    let cause = node.operation().map(|operation| operation.cause);
    if matches!(cause, Some(Cause::Fault | Cause::Unreachable)) && instance.replaced_by.is_none() {
        uncount_replacement(state, &instance);
    }
    edit(state, node.id.as_str(), |lifecycle| lifecycle.terminates_if_free = false);
    results::postpone(state, context, &node, &reason, 0);
    Ok(shared::accepted_instance(state, id))
}

/// Takes back the termination of a machine without a node. Its agent gets its full time again.
fn await_agent(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: std::sync::Arc<str>,
) {
    let (id, after) = (instance.id.as_str(), InstanceState::PendingRegistration);
    let event = Event::new(EventKind::InstanceBought, Subject::Instance(id)).reason(&reason);
    context.emit(event.change("state", instance.state, after));
    state.instances.update(id, |record| {
        record.enter(after, context.now);
        (record.is_revocable, record.status_message) = (false, reason);
        record.booted_at = record.booted_at.map(|_| context.now);
    });
    if let Some((node, instance)) =
        matching::waiting_node(state, instance).zip(state.instance(id).cloned())
    {
        matching::join(state, context, &node, &instance);
    }
}

/// Returns a replacement that has not happened to the pool's hourly budget.
fn uncount_replacement(state: &mut FleetState, instance: &Instance) {
    let Some(pool) = state.pools.get(instance.pool.as_str()) else { return };
    let Some(own) = pool.replaced_at.iter().rposition(|at| *at <= instance.state_since) else {
        return;
    };
    let mut pool = (**pool).clone();
    pool.replaced_at.remove(own);
    state.pools.insert(pool.name.clone(), std::sync::Arc::new(pool));
}

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, Act, TerminateInstance, Witness};

use super::{instances, relaunches, withdraw_termination};
use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::{
        model::Instance,
        state::{InstanceState, InstanceStep},
    },
    limits::MAX_REASON_BYTES,
    operation::gate::Permit,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    scheduler::apply::jobs,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Marks an instance for termination, before the provider is called.
pub(crate) fn apply(
    proposal: &TerminateInstance,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let what = format!("instance {}", instance.id);
    shared::check_revision(&what, proposal.instance_revision, instance.revision)?;
    let after =
        instances::next_instance_state(state, &instance, InstanceStep::Terminate, "be terminated")?;
    let by_operator = !context.is_by_controller();
    if after != instance.state {
        let permit =
            state.gate(context.now).check_instance(&instance, by_operator).map_err(|denial| {
                let message = denial.reason;
                if by_operator { Refusal::precondition(message) } else { Refusal::stale(message) }
            })?;
        terminate(state, context, &instance, &proposal.reason, &permit);
        let is_surplus = !by_operator && instance.state == InstanceState::PendingRegistration;
        if state.records_machines() {
            let act = Act { is_surplus, deadline_ms: proposal.deadline_ms, ..Act::default() };
            state.instances.update(instance.id.as_str(), |record| record.act = Some(Arc::new(act)));
        }
    }
    // Repeating a termination with `--force` stops its wait for work that has started since.
    let is_news = after != instance.state || proposal.witness() == Witness::Busy;
    if is_news {
        withdraw_termination::set_revocable(state, &instance, !by_operator);
    }
    if let Some(node) = state.node_of_instance(instance.id.as_str()).cloned()
        && by_operator
        && is_news
    {
        jobs::note_termination(state, &node, proposal.witness());
        jobs::put_at_stake(state, context, &node, &proposal.jobs, &proposal.reason);
    }
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

/// Moves an instance that has a machine to the terminating state.
pub(crate) fn terminate(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
    _: &Permit,
) {
    let event = Event::new(EventKind::InstanceTerminating, Subject::Instance(instance.id.as_str()))
        .reason(reason)
        .change("state", instance.state, InstanceState::Terminating);
    context.emit(event);
    state.instances.update(instance.id.as_str(), |record| {
        record.enter(InstanceState::Terminating, context.now);
        record.status_message = stored(reason, MAX_REASON_BYTES);
    });
    relaunches::shrink(state, instance);
    instances::release_replaced(
        state,
        context,
        instance,
        wording!(state.level(), replacement_terminating()),
    );
    let is_done = |pool: &&Arc<Pool>| {
        pool.scaled_down_at.is_some()
            && state.pool_counts(pool.name.as_str()).size() <= state.wanted_size(pool)
    };
    if let Some(pool) = state.pools.get(instance.pool.as_str()).filter(is_done) {
        let after = Pool { scaled_down_at: None, ..(**pool).clone() };
        state.pools.insert(after.name.clone(), Arc::new(after));
    }
}

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordOrphan, Witness};

use super::{instances, matching};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{InstanceId, PoolName, ProviderRef},
    instance::{model::Instance, state::InstanceState},
    limits::MAX_REASON_BYTES,
    node::model::Node,
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    scheduler::apply::jobs,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Records a labeled machine that matches no instance, as a terminating instance. It counts toward
/// its pool's occupancy until it is terminated, because it is still billed.
pub(crate) fn apply(
    proposal: &RecordOrphan,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    instances::check_provider(state, &proposal.provider)?;
    let id = InstanceId::new(&proposal.instance_id)?;
    let provider_ref = ProviderRef::new(&proposal.provider_ref)?;
    let pool = PoolName::shared(state.texts.share(&proposal.pool))?;
    let place = instances::checked_location(
        state,
        &proposal.provider,
        proposal.region.as_str(),
        proposal.zone.as_str(),
        &proposal.instance_type,
    )?;
    let provider = &place.provider;
    let explained = state.instances.by_ref(provider.as_str(), provider_ref.as_str());
    if let Some(instance) = explained.filter(|instance| instance.may_have_machine()) {
        return Err(Refusal::stale(format!(
            "machine {provider_ref} of provider {provider} belongs to instance {}",
            instance.id
        )));
    }
    if proposal.report_only {
        let event = Event::new(EventKind::OrphanFound, Subject::Provider(provider.as_str()))
            .reason(&proposal.reason)
            .change("provider_ref", "", &provider_ref);
        context.emit(event);
        return Ok(Accepted::default());
    }
    if state.instances.get(id.as_str()).is_some() {
        return Err(Refusal::already_exists(wording!(state.level(), duplicate_orphan_id(&id))));
    }
    let node = check_termination(proposal, state, context)?;
    let event = Event::new(EventKind::OrphanFound, Subject::Instance(id.as_str()))
        .reason(&proposal.reason)
        .change("state", "", InstanceState::Terminating)
        .change("pool", "", &pool)
        .change("provider", "", provider)
        .change("provider_ref", "", &provider_ref);
    context.emit(event);
    let begun = Instance::begin(id.clone(), pool, place, InstanceState::Terminating, context.now);
    state.instances.insert(Instance {
        provider_ref: Some(provider_ref),
        status_message: stored(&proposal.reason, MAX_REASON_BYTES),
        is_revocable: state.supports(Feature::Effects),
        ..begun
    });
    if let Some((node, instance)) = node.zip(state.instances.get(id.as_str()).cloned()) {
        matching::link(state, context, &node, &instance);
        if state.supports(Feature::Effects) {
            // Work that starts before the provider accepts the request delays it.
            jobs::note_termination(state, &node, Witness::Idle);
        }
    }
    Ok(shared::accepted_instance(state, id.as_str()))
}

/// Checks that the machine may be terminated, and returns its standalone node, which is terminated
/// with it. Below feature level 2, only the leader checks this, and the node is not terminated.
fn check_termination(
    proposal: &RecordOrphan,
    state: &FleetState,
    context: &Context<'_>,
) -> Result<Option<Arc<Node>>, Refusal> {
    if !state.has_operations() {
        return Ok(None);
    }
    let id = if proposal.node_id.is_empty() { &proposal.provider_ref } else { &proposal.node_id };
    let node = state.nodes.get(id).filter(|node| node.instance_id.is_none() && !node.is_gone());
    if node.is_none() && !proposal.node_id.is_empty() {
        return Err(Refusal::stale(format!("node {id} has changed; read it again")));
    }
    let mut gate = state.gate(context.now);
    let permit = gate.check_orphan(&proposal.provider, &proposal.pool, node.map(|node| &**node));
    permit.map(|_| node.cloned()).map_err(|denial| Refusal::stale(denial.reason))
}

/// Rechecks the safety rules for terminating a machine that appeared after its launch failed.
pub(super) fn check_late(
    state: &FleetState,
    context: &Context<'_>,
    instance: &Instance,
    machine: &ProviderRef,
) -> Result<(), Refusal> {
    let node = state.nodes.get(machine.as_str()).filter(|node| node.is_orphan_being_removed());
    let Some(node) = node else { return Ok(()) };
    let (provider, pool) = (instance.provider.as_str(), instance.pool.as_str());
    let permit = state.gate(context.now).check_orphan(provider, pool, Some(node));
    permit.map(drop).map_err(|denial| Refusal::stale(denial.reason))
}

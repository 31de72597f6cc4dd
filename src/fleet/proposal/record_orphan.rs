use navarch_proto::fleet::{Accepted, RecordOrphan};

use super::{matching, shared};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{InstanceId, PoolName, ProviderRef},
    limits::MAX_REASON_BYTES,
    model::{Instance, InstanceState},
    outcome::Refusal,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Records a labeled machine that matches no instance, as a terminating instance. It counts toward
/// its pool's occupancy until it is terminated, because it is still billed.
pub(super) fn apply(
    proposal: &RecordOrphan,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    shared::check_provider(state, &proposal.provider)?;
    let id = InstanceId::new(&proposal.instance_id)?;
    let provider_ref = ProviderRef::new(&proposal.provider_ref)?;
    let pool = PoolName::shared(state.texts.share(&proposal.pool))?;
    let place = shared::checked_location(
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
        ..begun
    });
    matching::join_for_termination(state, context, id.as_str());
    Ok(shared::accepted_instance(state, id.as_str()))
}

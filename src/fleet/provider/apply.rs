use std::sync::Arc;

use navarch_proto::fleet::{Accepted, FleetSpec, RemoveProvider};

use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::apply::instances,
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Deletes a provider that was removed from the configuration, once it has no machines left.
pub(crate) fn apply(
    proposal: &RemoveProvider,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let name = proposal.provider.as_str();
    instances::check_provider(state, name)?;
    if !state.provider_spec(name).is_some_and(|spec| spec.retiring) {
        return Err(Refusal::precondition(wording!(state.level(), provider_is_not_retiring(name))));
    }
    let machines = state.instances.occupying(name);
    if machines > 0 {
        return Err(Refusal::precondition(wording!(
            state.level(),
            retiring_provider_has_instances(name, machines)
        )));
    }
    let mut spec = state.spec.as_deref().map_or_else(FleetSpec::default, FleetSpec::clone);
    spec.providers.retain(|known| known.name != name);
    let event = Event::new(EventKind::ProviderRemoved, Subject::Provider(name))
        .reason(wording!(state.level(), retirement_finished()));
    context.emit(event);
    state.spec_revision += 1;
    state.spec = Some(Arc::new(spec));
    Ok(Accepted { revision: state.spec_revision, ..Accepted::default() })
}

//! Checks and changes that several proposals about instances share.

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{ProviderName, check_text},
    instance::{
        model::{Instance, InstanceLocation},
        state::{InstanceState, InstanceStep},
    },
    outcome::Refusal,
    state::FleetState,
};

/// Returns the instance's state after `step`. An invalid step is rejected and logged.
pub(super) fn next_instance_state(
    state: &FleetState,
    instance: &Instance,
    step: InstanceStep,
    wanted: &str,
) -> Result<InstanceState, Refusal> {
    instance.next(step).map_err(|why| refused_transition(instance, wanted, why.text(state.level())))
}

/// Builds the rejection and event for an invalid instance transition.
pub(super) fn refused_transition(instance: &Instance, wanted: &str, why: &str) -> Refusal {
    let message = format!("instance {} is {}, cannot {wanted}: {why}", instance.id, instance.state);
    let event =
        Event::new(EventKind::InstanceTransitionRefused, Subject::Instance(instance.id.as_str()))
            .reason(&message);
    Refusal::precondition(message).with_event(event)
}

/// Cancels the replacement that `instance` was launched for, so that the old instance counts toward
/// the size again.
pub(super) fn release_replaced(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    let Some(replaced) = &instance.replaces else { return };
    let marked = state.instances.get(replaced.as_str());
    if marked.is_some_and(|one| one.replaced_by.as_ref() == Some(&instance.id)) {
        keep_instance(state, context, replaced.as_str(), reason);
    }
}

/// Clears an instance's `replaced_by` link and emits an event.
pub(crate) fn keep_instance(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    let Some(by) = state.instances.get(id).and_then(|one| one.replaced_by.clone()) else { return };
    let event = Event::new(EventKind::ReplacementCancelled, Subject::Instance(id))
        .reason(reason)
        .change("replaced_by", by, "");
    context.emit(event);
    state.instances.update(id, |record| record.replaced_by = None);
}

/// Validates an instance's provider, location and type.
pub(super) fn checked_location(
    state: &mut FleetState,
    provider: &str,
    region: &str,
    zone: &str,
    instance_type: &str,
) -> Result<InstanceLocation, Refusal> {
    check_text("region", region)?;
    check_text("zone", zone)?;
    check_text("instance type", instance_type)?;
    Ok(InstanceLocation {
        provider: ProviderName::shared(state.texts.share(provider))?,
        region: state.texts.share(region),
        zone: state.texts.share(zone),
        instance_type: state.texts.share(instance_type),
    })
}

/// Checks that the provider is configured, because otherwise its machines could not be terminated.
pub(crate) fn check_provider(state: &FleetState, name: &str) -> Result<(), Refusal> {
    if state.provider_spec(name).is_some() {
        return Ok(());
    }
    Err(Refusal::precondition(format!(
        "provider {name:?} is not configured; add it and apply the file"
    )))
}

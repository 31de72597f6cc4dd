use std::sync::Arc;

use bytes::Bytes;
use navarch_proto::fleet::{Accepted, RecordPurchase};

use super::{instances, matching, record_orphan};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{ProviderRef, check_text},
    instance::{
        model::{Instance, OrderedLocation},
        state::{InstanceState, InstanceStep},
    },
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    time::LogTime,
    wording::wording,
};

/// Records the machine that a provider launched. If the instance has already failed or terminated,
/// the machine is late and is terminated.
pub(crate) fn apply(
    proposal: &RecordPurchase,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let provider_ref = ProviderRef::new(&proposal.provider_ref)?;
    check_text("region", &proposal.region)?;
    check_text("zone", &proposal.zone)?;
    check_price(proposal.price_per_hour, state.level())?;
    let wanted = wording!(state.level(), launch_verb());
    let after = instances::next_instance_state(state, &instance, InstanceStep::Launch, wanted)?;
    check_machine(state, &instance, &provider_ref)?;
    if after == instance.state {
        return Ok(shared::accepted_instance(state, instance.id.as_str()));
    }
    if after == InstanceState::Terminating {
        record_orphan::check_late(state, context, &instance, &provider_ref)?;
    }
    let offering = state.offering_of(&instance);
    state.clear_backoffs(|closed, backoff| !backoff.bad_gpu && closed.covers(&offering));
    record_launch(state, context, &instance, proposal, provider_ref, after);
    if after == InstanceState::PendingRegistration {
        settle_join(state, context, instance.id.as_str());
    } else {
        super::withdraw_termination::set_revocable(state, &instance, true);
        matching::join_for_termination(state, context, instance.id.as_str());
    }
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

pub(super) fn check_price(price_per_hour: f64, level: u32) -> Result<(), Refusal> {
    if price_per_hour.is_finite() && price_per_hour >= 0.0 {
        return Ok(());
    }
    Err(Refusal::invalid(wording!(level, invalid_price(price_per_hour))))
}

/// Checks that instances and machines map one to one.
fn check_machine(
    state: &FleetState,
    instance: &Instance,
    provider_ref: &ProviderRef,
) -> Result<(), Refusal> {
    let wanted = wording!(state.level(), launch_verb());
    if let Some(known) = &instance.provider_ref
        && instance.may_have_machine()
        && known != provider_ref
    {
        let why = format!("its machine is {known}, not {provider_ref}");
        return Err(instances::refused_transition(instance, wanted, &why));
    }
    let other = state.instances.by_ref(instance.provider.as_str(), provider_ref.as_str());
    if let Some(other) = other
        && other.id != instance.id
        && other.may_have_machine()
    {
        let why = wording!(state.level(), machine_of_other_instance(provider_ref, &other.id));
        return Err(instances::refused_transition(instance, wanted, &why));
    }
    Ok(())
}

fn record_launch(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    proposal: &RecordPurchase,
    provider_ref: ProviderRef,
    after: InstanceState,
) {
    let (kind, reason) = if after == InstanceState::Terminating {
        (EventKind::InstanceTerminating, wording!(state.level(), machine_launched_late()))
    } else {
        (EventKind::InstanceBought, wording!(state.level(), instance_launched()))
    };
    let before_ref = instance.provider_ref.as_ref().map_or("", ProviderRef::as_str);
    let event = Event::new(kind, Subject::Instance(instance.id.as_str()))
        .reason(reason)
        .change("state", instance.state, after)
        .change("provider_ref", before_ref, &provider_ref);
    context.emit(event);
    let region = state.texts.share(&proposal.region);
    let zone = state.texts.share(&proposal.zone);
    let chosen =
        |actual: &Arc<str>, requested: &Arc<str>| !actual.is_empty() && actual != requested;
    let elsewhere = chosen(&region, &instance.region) || chosen(&zone, &instance.zone);
    let ordered = (state.supports(Feature::LaunchLocations) && elsewhere).then(|| {
        let (region, zone) = (Arc::clone(&instance.region), Arc::clone(&instance.zone));
        Arc::new(OrderedLocation { region, zone })
    });
    let has_bills = state.supports(Feature::Costs);
    let was_gone = instance.provider_ref.is_some() && !instance.may_have_machine();
    let billed_until = was_gone.then_some(instance.state_since);
    state.instances.update(instance.id.as_str(), |record| {
        record.provider_ref = Some(provider_ref);
        if record.ordered.is_none() {
            record.ordered = ordered;
        }
        if !region.is_empty() {
            record.region = region;
        }
        if !zone.is_empty() {
            record.zone = zone;
        }
        record.price_per_hour = proposal.price_per_hour;
        // The machine was presumed terminated, and its cost up to that time is already recorded, so
        // cost accounting resumes from that time.
        let rented_at = LogTime::optional(proposal.created_ms).map(|at| at.min(context.now));
        if has_bills {
            record.rented_at = rented_at.max(billed_until);
        }
        record.gpu_count = proposal.gpu_count;
        // The launch request is never sent again, so its body can be freed.
        record.request_body = Bytes::new();
        record.enter(after, context.now);
        record.status_message = stored(reason, MAX_REASON_BYTES);
    });
}

/// Reconciles a node that registered before the provider's launch response arrived. A node that was
/// linked to the instance through its instance label stays linked only if the node ID matches the
/// machine ID. Otherwise a standalone node with the machine's ID is linked.
fn settle_join(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    let Some(instance) = state.instances.get(id).cloned() else {
        return;
    };
    if let Some(node_id) = &instance.node_id {
        let matches = instance
            .provider_ref
            .as_ref()
            .is_some_and(|provider_ref| provider_ref.as_str() == node_id.as_str());
        if matches {
            return matching::run(state, context, &instance);
        }
        matching::undo_join(
            state,
            context,
            node_id,
            wording!(state.level(), node_is_not_the_machine()),
        );
    }
    let Some(instance) = state.instances.get(id).map(Arc::clone) else {
        return;
    };
    if let Some(node_id) = matching::waiting_node(state, &instance) {
        matching::join(state, context, &node_id, &instance);
    }
}

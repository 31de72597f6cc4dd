//! Converts a provider's response to a launch request into proposals.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, InstanceState};
use navarch_proto::fleet::{FailInstance, FailureKind, RecordBoot, RecordPurchase, proposal::Kind};
use navarch_provider::{Machine, MachineState, ProviderError};

/// Returns the proposals that record `machine` as the result of the instance's launch request. If
/// the machine is already terminating or terminated, the instance is also failed.
pub(crate) fn record_launch(
    fleet: &FleetState,
    instance: &Instance,
    machine: Machine,
) -> Vec<Kind> {
    let mut steps = Vec::new();
    if instance.state == InstanceState::Provisioning
        && let Some(holder) = holder(fleet, instance, &machine.id)
    {
        let (id, other) = (&machine.id, &holder.id);
        if machine.idempotency_key != instance.id.as_str() {
            // Without a matching idempotency key, the provider may have returned the same machine
            // for two requests.
            let reason =
                format!("the launch returned machine {id}, which belongs to instance {other}");
            return vec![fail(instance, FailureKind::Invalid, reason)];
        }
        // Two live machines never share an ID, so the earlier machine with this ID must be gone.
        let reason = format!("the provider reused machine ID {id} for a new machine");
        steps.push(fail(holder, FailureKind::Vanished, reason));
    }
    let reason = format!("the provider's machine {} is {}", machine.id, machine.state);
    let state = machine.state;
    let record = Kind::RecordPurchase(RecordPurchase {
        instance_id: instance.id.as_str().to_owned(),
        provider_ref: machine.id,
        region: machine.region,
        zone: machine.zone,
        price_per_hour: known_price(machine.price_per_hour),
        gpu_count: machine.gpu_count,
        created_ms: machine.created_at_ms.unwrap_or_default(),
    });
    let next = match state {
        MachineState::Provisioning => None,
        MachineState::Running => Some(record_boot(instance)),
        // A machine that is already shutting down may still be billed, so its instance fails as
        // never ready (`Stale`) rather than as gone (`Vanished`).
        MachineState::Terminating => Some(fail(instance, FailureKind::Stale, reason)),
        MachineState::Terminated => Some(fail(instance, FailureKind::Vanished, reason)),
    };
    steps.push(record);
    steps.extend(next);
    steps
}

/// Returns the proposal that records that an instance's machine is running.
pub(super) fn record_boot(instance: &Instance) -> Kind {
    Kind::RecordBoot(RecordBoot { instance_id: instance.id.to_string() })
}

/// Returns another running or registering instance whose machine has the ID `id`, if any.
fn holder<'a>(fleet: &'a FleetState, instance: &Instance, id: &str) -> Option<&'a Arc<Instance>> {
    let holder = fleet.instance_by_ref(instance.provider.as_str(), id)?;
    let is_kept =
        matches!(holder.state, InstanceState::PendingRegistration | InstanceState::Running);
    (holder.id != instance.id && is_kept).then_some(holder)
}

/// Maps a negative or non-finite price to 0, meaning unknown. Otherwise the launch could not be
/// recorded, although its machine is billed.
fn known_price(price_per_hour: f64) -> f64 {
    if price_per_hour.is_finite() { price_per_hour.max(0.0) } else { 0.0 }
}

/// Builds a proposal that fails `instance` regardless of its revision, because the provider's
/// response is final.
pub(super) fn fail(instance: &Instance, kind: FailureKind, reason: String) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.as_str().to_owned(),
        kind: kind.into(),
        reason,
        ..FailInstance::default()
    })
}

/// Builds the proposal that fails an instance whose provider has ended its machine for `reason`.
pub(crate) fn ended(instance: &Instance, reason: &ProviderError) -> FailInstance {
    let (provider, machine) = (&instance.provider, instance.provider_ref.as_ref());
    let machine = machine.map_or("", |one| one.as_str());
    let text = match reason {
        ProviderError::Invalid(text) => text.clone(),
        other => other.to_string(),
    };
    FailInstance {
        instance_id: instance.id.to_string(),
        kind: FailureKind::Ended.into(),
        reason: format!(
            "provider {provider} reports that machine {machine} was terminated: {text}"
        ),
        instance_revision: instance.revision.0,
        ended_ms: 0,
        lacked_capacity: instance.state == InstanceState::PendingRegistration
            && matches!(reason, ProviderError::Capacity(_) | ProviderError::Quota(_)),
    }
}

/// Maps a launch error to a failure kind.
pub(super) fn failure_kind(error: &ProviderError) -> FailureKind {
    match error {
        ProviderError::Capacity(_) => FailureKind::Capacity,
        ProviderError::Quota(_) => FailureKind::Quota,
        ProviderError::Invalid(_) => FailureKind::Invalid,
        ProviderError::Unauthorized(_) | ProviderError::Unreachable(_) => FailureKind::Refused,
        ProviderError::RateLimited { .. }
        | ProviderError::Unanswered(_)
        | ProviderError::Ambiguous(_) => FailureKind::Unspecified,
    }
}

/// Returns whether the response proves that no machine was launched.
pub(super) fn had_no_effect(answer: &Result<Machine, ProviderError>) -> bool {
    match answer {
        Ok(_) | Err(ProviderError::Unanswered(_) | ProviderError::Ambiguous(_)) => false,
        Err(
            ProviderError::Capacity(_)
            | ProviderError::Quota(_)
            | ProviderError::Invalid(_)
            | ProviderError::RateLimited { .. }
            | ProviderError::Unauthorized(_)
            | ProviderError::Unreachable(_),
        ) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestFleet, machine, pool};

    #[test]
    fn negative_or_non_finite_machine_price_is_recorded_as_unknown() {
        let table = [(2.5, 2.5), (0.0, 0.0), (-1.0, 0.0), (f64::NAN, 0.0), (f64::INFINITY, 0.0)];
        for (reported, known) in table {
            assert!((known_price(reported) - known).abs() < f64::EPSILON, "{reported}");
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn one_of_two_instances_fails_if_the_provider_returns_the_same_machine_id_for_both() {
        for (key, expected) in
            [("", ["running", "failed"]), ("i2", ["failed", "pending_registration"])]
        {
            let world = TestFleet::new(vec![pool("a", 0, 5)]);
            world.running("i1", "a");
            world.order("i2", "a");
            let mut machine = machine("m-i1", MachineState::Running);
            machine.idempotency_key = key.to_owned();
            for step in record_launch(&world.fleet(), &world.instance("i2"), machine) {
                world.accept(step);
            }
            assert_eq!(["i1", "i2"].map(|id| world.instance(id).state.to_string()), expected);
        }
    }
}

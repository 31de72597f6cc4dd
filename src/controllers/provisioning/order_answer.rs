//! What a provider's answer to an order means for the order's record.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, InstanceState};
use navarch_proto::fleet::{FailInstance, FailureKind, RecordBoot, RecordPurchase, proposal::Kind};
use navarch_provider::{Machine, MachineState, ProviderError};

/// What a machine that the provider names for an order means for its record. One that is gone already was bought, and ended,
/// before we heard of it; one that is on its way out is seen to its end.
pub(crate) fn bought(fleet: &FleetState, instance: &Instance, machine: Machine) -> Vec<Kind> {
    let mut steps = Vec::new();
    if instance.state == InstanceState::Provisioning
        && let Some(holder) = holder(fleet, instance, &machine.id)
    {
        let (id, other) = (&machine.id, &holder.id);
        if machine.idempotency_key != instance.id.as_str() {
            // It does not say for which order it sold the machine, and may have given two orders the same one.
            let reason = format!("the provider sold {id}, the machine of instance {other}");
            return vec![fail(instance, FailureKind::Invalid, reason)];
        }
        // No two machines have one id, so the other one is gone.
        let reason = format!("the provider has sold its id {id} again");
        steps.push(fail(holder, FailureKind::Vanished, reason));
    }
    let reason = format!("the provider's machine {} is {}", machine.id, machine.state);
    let state = machine.state;
    let purchase = Kind::RecordPurchase(RecordPurchase {
        instance_id: instance.id.as_str().to_owned(),
        provider_ref: machine.id,
        region: machine.region,
        zone: machine.zone,
        price_per_hour: known_price(machine.price_per_hour),
        gpu_count: if fleet.level() > 0 { machine.gpu_count } else { 0 },
        created_ms: machine.created_at_ms.filter(|_| fleet.level() > 0).unwrap_or_default(),
    });
    let next = match state {
        MachineState::Provisioning => None,
        MachineState::Running => record_boot(fleet, instance),
        // It never served, and may cost money until it is gone.
        MachineState::Terminating => Some(fail(instance, FailureKind::Stale, reason)),
        MachineState::Terminated => Some(fail(instance, FailureKind::Vanished, reason)),
    };
    steps.push(purchase);
    steps.extend(next);
    steps
}

/// Records that an instance's machine is running. Below level 2 only the leader remembers that.
pub(super) fn record_boot(fleet: &FleetState, instance: &Instance) -> Option<Kind> {
    let instance_id = instance.id.to_string();
    (fleet.level() >= 2).then_some(Kind::RecordBoot(RecordBoot { instance_id }))
}

/// Another instance whose machine has that id, and that nobody gives back.
fn holder<'a>(fleet: &'a FleetState, instance: &Instance, id: &str) -> Option<&'a Arc<Instance>> {
    let holder = fleet.instance_by_ref(instance.provider.as_str(), id)?;
    let is_kept =
        matches!(holder.state, InstanceState::PendingRegistration | InstanceState::Running);
    (holder.id != instance.id && is_kept).then_some(holder)
}

/// What is no price is not known: refused for it, the purchase would stay an order without an answer, and its machine be paid for.
fn known_price(price_per_hour: f64) -> f64 {
    if price_per_hour.is_finite() { price_per_hour.max(0.0) } else { 0.0 }
}

/// Whatever its revision: the verdict is the provider's, and final.
pub(super) fn fail(instance: &Instance, kind: FailureKind, reason: String) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.as_str().to_owned(),
        kind: kind.into(),
        reason,
        ..FailInstance::default()
    })
}

/// Replicas of the first release have no word for a refusal that is of the attempt alone.
pub(super) fn failure_kind(error: &ProviderError, level: u32) -> FailureKind {
    match error {
        ProviderError::Capacity(_) => FailureKind::Capacity,
        ProviderError::Quota(_) => FailureKind::Quota,
        ProviderError::Invalid(_) => FailureKind::Invalid,
        ProviderError::Unauthorized(_) | ProviderError::Unreachable(_) if level > 0 => {
            FailureKind::Refused
        }
        ProviderError::Unauthorized(_) | ProviderError::Unreachable(_) => FailureKind::Invalid,
        ProviderError::RateLimited { .. }
        | ProviderError::Unanswered(_)
        | ProviderError::Ambiguous(_) => FailureKind::Unspecified,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestFleet, machine, pool};

    /// Without it an order whose machine has a price that is none would stay open for ever, and the machine be paid for.
    #[test]
    fn what_is_no_price_is_not_known() {
        let table = [(2.5, 2.5), (0.0, 0.0), (-1.0, 0.0), (f64::NAN, 0.0), (f64::INFINITY, 0.0)];
        for (told, known) in table {
            assert!((known_price(told) - known).abs() < f64::EPSILON, "{told}");
        }
    }

    /// Without it an order that a provider answers with the machine of another one would stay open, and its pool a machine short.
    #[tokio::test(flavor = "current_thread")]
    async fn one_id_for_two_orders_leaves_one_machine() {
        for (key, expected) in
            [("", ["running", "failed"]), ("i2", ["failed", "pending_registration"])]
        {
            let world = TestFleet::new(vec![pool("a", 0, 5)]);
            world.running("i1", "a");
            world.order("i2", "a");
            let mut machine = machine("m-i1", MachineState::Running);
            machine.idempotency_key = key.to_owned();
            for step in bought(&world.fleet(), &world.instance("i2"), machine) {
                world.accept(step);
            }
            assert_eq!(["i1", "i2"].map(|id| world.instance(id).state.to_string()), expected);
        }
    }
}

use std::sync::Arc;

use bytes::Bytes;
use navarch_proto::fleet::{Accepted, FailInstance, FailureKind};

use super::{instances, launch_failures, matching, relaunches};
use crate::{
    breaker::apply::breaker_changes,
    event::{Context, Event, EventKind, Subject},
    health::apply::quarantined_gpus,
    instance::{
        model::Instance,
        state::{InstanceState, InstanceStep},
    },
    limits::MAX_REASON_BYTES,
    node::apply::scheduling::terminate_node,
    outcome::Refusal,
    proposal::shared,
    provider::model::Backoff,
    replay::{self, feature::Feature},
    state::FleetState,
    text::stored,
    time::HOUR_MS,
    wording::wording,
};

/// Marks an instance as failed. Its machine, if any, is terminated later. Trying another provider
/// or region takes a separate launch request.
pub(crate) fn apply(
    proposal: &FailInstance,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let kind = failure_kind(proposal.kind, state.level())?;
    let what = format!("instance {}", instance.id);
    shared::check_revision(&what, proposal.instance_revision, instance.revision)?;
    let wanted = format!("fail ({})", word(kind));
    let after =
        instances::next_instance_state(state, &instance, InstanceStep::Fail(kind), &wanted)?;
    check_safeguards(state, context, &instance, kind)?;
    check_node(state, &instance, kind)?;
    fail(state, context, &instance, kind, after, &proposal.reason);
    if !state.supports(Feature::LaunchFailures) {
        instances::release_replaced(state, context, &instance, "its replacement failed");
    }
    match kind {
        // After a definite rejection, the provider will probably reject the next launch too.
        FailureKind::Capacity
        | FailureKind::Quota
        | FailureKind::Invalid
        | FailureKind::Refused => {
            open_backoff(state, context, &instance, kind);
        }
        FailureKind::Vanished | FailureKind::Ended => {
            state.record_final_cost(&instance, proposal.ended_ms);
            let node = state.node_of_instance(instance.id.as_str());
            let is_expected = node.is_some_and(|node| state.is_outage_expected(node, context.now));
            if proposal.lacked_capacity {
                open_backoff(state, context, &instance, FailureKind::Capacity);
            } else if launch_failures::is_new(state, &instance, context.now) && !is_expected {
                launch_failures::record_failure(state, context, &instance, &proposal.reason);
            }
            terminate_node(state, context, &instance, "the provider has no such machine");
        }
        FailureKind::NodeLost => count_replacement(state, context, &instance),
        FailureKind::NodeUnhealthy => {
            count_replacement(state, context, &instance);
            quarantined_gpus::remember(state, context, &instance, &proposal.reason);
        }
        FailureKind::Stale => {
            launch_failures::record_failure(state, context, &instance, &proposal.reason)
        }
        FailureKind::Preflight => {
            launch_failures::record_failure(state, context, &instance, &proposal.reason);
            quarantined_gpus::remember(state, context, &instance, &proposal.reason);
        }
        FailureKind::Unspecified
        | FailureKind::LaunchTimeout
        | FailureKind::Withdrawn
        | FailureKind::NotJoined
        | FailureKind::BadGpu => {}
    }
    if instance.state == InstanceState::Provisioning {
        relaunches::refund(state, &instance);
        // A failed launch request has no machine, so a node that was linked to the instance through
        // its instance label is unlinked.
        if let Some(node_id) = &instance.node_id {
            let reason = wording!(state.level(), launch_request_failed());
            matching::undo_join(state, context, node_id, reason);
        }
    }
    Ok(shared::accepted_instance(state, instance.id.as_str()))
}

fn check_safeguards(
    state: &FleetState,
    context: &Context<'_>,
    instance: &Instance,
    kind: FailureKind,
) -> Result<(), Refusal> {
    match kind {
        // An open circuit breaker blocks failing a lost, unhealthy or vanished instance, because
        // that diagnosis may be wrong during an outage.
        FailureKind::NodeLost | FailureKind::NodeUnhealthy | FailureKind::Vanished => {
            breaker_changes::check_instance(state, instance, context.now)
        }
        // Failing an instance that never registered terminates its machine, so safety rules apply.
        FailureKind::Stale => {
            let permit = state.gate(context.now).check_instance(instance, false);
            permit.map(drop).map_err(|denial| Refusal::stale(denial.reason))
        }
        _ => Ok(()),
    }
}

fn failure_kind(value: i32, level: u32) -> Result<FailureKind, Refusal> {
    match FailureKind::try_from(value) {
        Ok(FailureKind::Unspecified) | Err(_) => {
            Err(Refusal::invalid(wording!(level, invalid_failure_kind(value))))
        }
        Ok(kind) => Ok(kind),
    }
}

/// Refuses to mark the instance as failed if its node has since recovered or had its verdict
/// cleared. The instance's revision does not reflect those changes.
fn check_node(state: &FleetState, instance: &Instance, kind: FailureKind) -> Result<(), Refusal> {
    let node = instance.node_id.as_ref().and_then(|id| state.nodes.get(id.as_str()));
    let recovery = match (kind, node) {
        (FailureKind::NodeLost, Some(node)) if !node.is_lost() => "is sending heartbeats again",
        (FailureKind::NodeUnhealthy, Some(node)) if !node.health.latched => {
            "is no longer unhealthy"
        }
        _ => return Ok(()),
    };
    let node = node.map_or("", |node| node.id.as_str());
    Err(Refusal::stale(format!("node {node} of instance {} {recovery}", instance.id)))
}

pub(crate) fn fail(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    kind: FailureKind,
    after: InstanceState,
    reason: &str,
) {
    let event = Event::new(EventKind::InstanceFailed, Subject::Instance(instance.id.as_str()))
        .reason(reason)
        .change("state", instance.state, after)
        .change("failure", word(instance.failure), word(kind));
    context.emit(event);
    state.instances.update(instance.id.as_str(), |record| {
        record.enter(after, context.now);
        record.failure = kind;
        record.request_body = Bytes::new();
        record.status_message = stored(reason, MAX_REASON_BYTES);
    });
    // If the failed instance was replacing another, that replacement is canceled. At feature level
    // 0, only a `FailInstance` proposal cancels it.
    if state.supports(Feature::LaunchFailures) {
        instances::release_replaced(state, context, instance, "its replacement failed");
    }
}

/// Records a replacement in the pool's state, so that the hourly limit survives leader changes.
pub(crate) fn count_replacement(
    state: &mut FleetState,
    context: &Context<'_>,
    instance: &Instance,
) {
    count_in_pool(state, context, instance.pool.as_str());
}

pub(crate) fn count_in_pool(state: &mut FleetState, context: &Context<'_>, pool: &str) {
    let Some(pool) = state.pools.get(pool) else { return };
    let mut counted = (**pool).clone();
    counted.replaced_at.retain(|at| at.plus_ms(HOUR_MS) > context.now);
    counted.replaced_at.push(context.now);
    state.pools.insert(counted.name.clone(), Arc::new(counted));
}

pub(crate) fn open_backoff(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    kind: FailureKind,
) {
    let key = state.closed_by(instance, kind);
    let before = state.backoffs.get(&key).copied();
    // No launch starts during a backoff, so this failure belongs to the burst of failures that
    // started the backoff and must not extend it.
    if before.is_some_and(|backoff| backoff.until > context.now) {
        return;
    }
    let after = Backoff::after(before, kind == FailureKind::BadGpu, context.now);
    let offering = match state.supports(Feature::Markets) {
        true => key.to_string(),
        false => replay::instances::describe_offering(instance),
    };
    let event =
        Event::new(EventKind::CapacityBackoff, Subject::Provider(instance.provider.as_str()))
            .reason(&format!("no {offering} ({})", word(kind)))
            .change("failures", before.map_or(0, |backoff| backoff.failures), after.failures)
            .change("pause_ms", "", after.until.as_ms() - context.now.as_ms());
    context.emit(event);
    state.backoffs.insert(key, after);
}

/// Returns the failure kind's name for events and messages.
fn word(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Unspecified => "",
        FailureKind::Capacity => "capacity",
        FailureKind::Quota => "quota",
        FailureKind::Invalid => "invalid",
        FailureKind::Stale => "stale",
        FailureKind::LaunchTimeout => "launch-timeout",
        FailureKind::Vanished => "vanished",
        FailureKind::NodeLost => "node-lost",
        FailureKind::NodeUnhealthy => "node-unhealthy",
        FailureKind::BadGpu => "bad-gpu",
        FailureKind::Withdrawn => "withdrawn",
        FailureKind::Refused => "refused",
        FailureKind::Preflight => "preflight",
        FailureKind::Ended => "ended",
        FailureKind::NotJoined => "not-joined",
    }
}

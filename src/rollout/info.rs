//! Converts rollouts to API messages.

use navarch_analysis::operation_info;
use navarch_config::describe_window;
use navarch_fleet::{
    FleetState, LogTime, Member, MemberState, Now, Readiness, Rollout, RolloutState,
};
use navarch_proto::api::{RolloutInfo, RolloutNode};

use crate::{count, next::next, nodes};

/// Returns a rollout's API message, without its nodes.
pub fn info(fleet: &FleetState, rollout: &Rollout, now: Now) -> RolloutInfo {
    let (spec, of) = (&rollout.spec, |state| count(rollout.count(state)));
    RolloutInfo {
        id: rollout.id.to_string(),
        action: rollout.action(),
        selection: spec.selection.clone(),
        pools: rollout.pools().flatten().map(ToString::to_string).collect(),
        state: rollout.state.to_string(),
        message: message(fleet, rollout, now),
        actor: rollout.actor.to_string(),
        reason: spec.reason.clone(),
        pending: of(MemberState::Pending),
        in_progress: of(MemberState::InProgress),
        succeeded: of(MemberState::Succeeded),
        failed: of(MemberState::Failed),
        skipped: of(MemberState::Skipped),
        max_unavailable: spec.max_unavailable,
        unavailable: rollout.is_open().then(|| count(fleet.rollout_load(rollout).total())),
        max_surge: spec.max_surge,
        max_failures: spec.max_failures,
        drain_deadline_ms: spec.drain_deadline_ms,
        windows: spec.windows.iter().map(describe_window).collect(),
        created_at: Some(rollout.created_at.to_timestamp()),
        finished_at: rollout.finished_at.map(LogTime::to_timestamp),
        expected_driver: spec.expected_driver.clone(),
        nodes: Vec::new(),
    }
}

/// Returns the number of a rollout's nodes that succeeded, failed or were skipped, and the total.
pub fn progress(info: &RolloutInfo) -> (u32, u32) {
    let done = info.succeeded + info.failed + info.skipped;
    (done, done + info.pending + info.in_progress)
}

fn message(fleet: &FleetState, rollout: &Rollout, now: Now) -> String {
    let in_progress = rollout.count(MemberState::InProgress);
    if rollout.state != RolloutState::Running {
        return match (rollout.is_open(), in_progress) {
            (false, 1..) => format!("{}; still finishing {}", rollout.message, nodes(in_progress)),
            _ => rollout.message.to_string(),
        };
    }
    match next(fleet, rollout, now, &|_| None) {
        Err(wait) if !wait.is_empty() => format!("the next node waits: {wait}"),
        Ok(advance) if !advance.start.is_empty() => "about to update the next node".to_owned(),
        _ => format!("{} in progress", nodes(in_progress)),
    }
}

/// Returns the API messages of a rollout's nodes, sorted by id.
pub fn nodes_info(fleet: &FleetState, rollout: &Rollout, now: LogTime) -> Vec<RolloutNode> {
    let mut gate = fleet.gate(now);
    let all = rollout.members().map(|(id, member)| {
        let operation = fleet.node(id.as_str()).and_then(|node| node.operation());
        let operation = operation.filter(|one| one.rollout == Some(rollout.id));
        let message = match (member.state, operation) {
            (MemberState::InProgress, Some(operation)) => {
                let info = operation_info(fleet, operation, &mut gate);
                format!("{}: {}", info.step, info.message)
            }
            (MemberState::InProgress, None) => replacement_wait(fleet, member, now),
            (MemberState::Pending, _) if !rollout.is_open() => String::new(),
            (MemberState::Pending, _) => match fleet.readiness(rollout, id, member) {
                Readiness::Ready => String::new(),
                Readiness::Occupied(operation) => format!("waiting for {operation}"),
                Readiness::Held(reason) | Readiness::Lost(reason) => reason,
            },
            _ => member.message.to_string(),
        };
        RolloutNode {
            node_id: id.to_string(),
            pool: member.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
            state: member.state.to_string(),
            message,
            operation_id: operation.map(|one| one.id.to_string()).unwrap_or_default(),
            replacement: member.successor.as_ref().map(ToString::to_string).unwrap_or_default(),
            since: Some(member.since.to_timestamp()),
        }
    });
    all.collect()
}

fn replacement_wait(fleet: &FleetState, member: &Member, now: LogTime) -> String {
    let pool = member.pool.as_ref().and_then(|pool| fleet.pool(pool.as_str()));
    let successor = member.successor.as_ref().filter(|_| !fleet.lacks_successor(member, now));
    match (successor, pool.map_or("", |pool| &pool.held_reason)) {
        (Some(id), _)
            if let Some(unusable) =
                fleet.node_of_instance(id.as_str()).and_then(|new| new.unusable()) =>
        {
            format!(
                "machine terminated; its replacement {id} cannot run jobs yet: {}",
                unusable.reason
            )
        }
        (Some(id), _) => {
            format!("machine terminated; waiting for its replacement {id} to report its health")
        }
        (None, "") => "machine terminated; waiting for the pool to launch a replacement".to_owned(),
        (None, held) => {
            format!("machine terminated; the pool has not launched a replacement yet: {held}")
        }
    }
}

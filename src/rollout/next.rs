//! Decides what a rollout does next.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{
    FleetState, GateRule, LogTime, Member, MemberState, Node, NodeId, Now, PoolName, Readiness,
    Rollout, RolloutState, Step, limits::MAX_REFRESHED,
};
use navarch_proto::fleet::{AdvanceRollout, advance_rollout::Skip};
use navarch_provider::drift::Drift;

use crate::{IsBusy, windows::window_wait};

/// A rollout's pending nodes, grouped by whether the rollout can start on them.
#[derive(Default)]
pub(crate) struct Queue<'a> {
    /// The nodes that can be updated now, in the order in which to update them.
    pub(crate) ready: Vec<&'a Node>,
    pub(crate) occupied: Vec<(&'a NodeId, String)>,
    pub(crate) held: Vec<(&'a NodeId, String)>,
    lost: Vec<(&'a NodeId, String)>,
}

impl<'a> Queue<'a> {
    pub(crate) fn of(fleet: &'a FleetState, rollout: &'a Rollout, is_busy: IsBusy<'_>) -> Self {
        let (mut queue, mut drifts) = (Self::default(), BTreeMap::new());
        let mut is_needless = |id: &NodeId, member: &'a Member| {
            let Some(pool) = member.pool.as_ref().filter(|_| rollout.spec.only_drifted) else {
                return false;
            };
            let drift = drifts.entry(pool).or_insert_with(|| Drift::current(fleet, pool.as_str()));
            let instance = fleet.node(id.as_str()).and_then(|node| fleet.instance_of(node));
            drift.as_ref().zip(instance).is_some_and(|(drift, one)| drift.difference(one).is_none())
        };
        for (id, member) in rollout.members() {
            let operation = fleet.node(id.as_str()).and_then(|node| node.operation());
            let is_undoable = member.state == MemberState::Pending
                || (member.state == MemberState::InProgress
                    && !fleet.has_left(id)
                    && operation.is_some_and(|one| !one.has_acted()));
            if is_undoable && is_needless(id, member) {
                queue.lost.push((id, "the machine matches the configuration again".to_owned()));
            } else if member.state == MemberState::Pending {
                match fleet.readiness(rollout, id, member) {
                    Readiness::Ready => {
                        queue.ready.extend(fleet.node(id.as_str()).map(|one| &**one))
                    }
                    Readiness::Occupied(reason) => queue.occupied.push((id, reason)),
                    Readiness::Held(reason) => queue.held.push((id, reason)),
                    Readiness::Lost(reason) => queue.lost.push((id, reason)),
                }
            }
        }
        // Retried and unusable nodes go first, because they are already out of service. Idle nodes go before
        // busy ones, which occupy a rollout slot until their jobs end.
        let rank = |node: &Node| match is_busy(node) {
            Some(false) => 1,
            None => 2,
            Some(true) => 3,
        };
        // The rollout finishes one network domain before it starts the next, so that the other
        // domains stay fully available to jobs.
        let begun = rollout.members().filter(|(_, member)| member.state != MemberState::Pending);
        let begun: BTreeSet<_> =
            begun.filter_map(|(id, _)| fleet.node(id.as_str())?.nearest_domain()).collect();
        queue.ready.sort_by_cached_key(|node| {
            let domain = node.nearest_domain();
            let is_new = domain.is_some_and(|domain| !begun.contains(&domain));
            let is_retry = fleet.is_held_by_rollout(node, rollout);
            // A node that is about to be declared lost would fail as the canary.
            let is_late = fleet.has_missed_heartbeat(node);
            (is_late, !is_retry, node.unusable().is_none(), is_new, domain, rank(node))
        });
        queue
    }
}

/// Returns the rollout's next proposal, or else the reason why its pending nodes are waiting. The
/// reason is empty if they wait only for the nodes in progress.
pub(crate) fn next(
    fleet: &FleetState,
    rollout: &Rollout,
    now: Now,
    is_busy: IsBusy<'_>,
) -> Result<AdvanceRollout, String> {
    let advance = AdvanceRollout { rollout_id: rollout.id.0, ..AdvanceRollout::default() };
    if fleet.has_due_results(rollout, now.fleet) {
        return Ok(advance);
    }
    if !rollout.is_open() {
        return Err(String::new());
    }
    let queue = Queue::of(fleet, rollout, is_busy);
    let is_running = rollout.state == RolloutState::Running;
    let is_last = queue.ready.is_empty()
        && queue.occupied.is_empty()
        && rollout.count(MemberState::InProgress) == 0;
    let held = queue.held.iter().filter(|_| is_running && is_last);
    let skip =
        |(id, reason): &(&NodeId, String)| Skip { node_id: id.to_string(), reason: reason.clone() };
    let skip: Vec<_> = queue.lost.iter().chain(held).take(MAX_REFRESHED).map(skip).collect();
    if !skip.is_empty() {
        return Ok(AdvanceRollout { skip, ..advance });
    }
    match (queue.ready.is_empty(), queue.occupied.first()) {
        (false, _) if is_running => {
            Ok(AdvanceRollout { start: turns(fleet, rollout, now, &queue.ready)?, ..advance })
        }
        (true, Some((id, operation))) => Err(format!("node {id} has {operation}")),
        _ => Err(String::new()),
    }
}

/// Returns the nodes that the rollout can start updating now, or why the first one has to wait.
fn turns(
    fleet: &FleetState,
    rollout: &Rollout,
    now: Now,
    ready: &[&Node],
) -> Result<Vec<String>, String> {
    let (mut gate, mut waits) = (fleet.gate(now.fleet), BTreeMap::new());
    let (mut start, mut first_wait) = (Vec::new(), None);
    for node in ready {
        let pool = node.pool.as_ref();
        let wait = waits.entry(pool).or_insert_with(|| {
            window_wait(fleet, rollout, pool, now.calendar)
                .or_else(|| launch_wait(fleet, rollout, pool?, now.fleet))
        });
        if let Some(wait) = wait {
            first_wait.get_or_insert_with(|| wait.clone());
            continue;
        }
        match gate.plan_turn(rollout, node) {
            Ok(()) => start.push(node.id.to_string()),
            Err(denial) => {
                first_wait.get_or_insert(denial.reason);
                if denial.rule == GateRule::Rollout {
                    break;
                }
            }
        }
        if start.len() == MAX_REFRESHED {
            break;
        }
    }
    if start.is_empty() { Err(first_wait.unwrap_or_default()) } else { Ok(start) }
}

/// Returns why the rollout must wait before it terminates another machine: the pool cannot launch a
/// replacement now. Returns `None` if the rollout may continue.
fn launch_wait(
    fleet: &FleetState,
    rollout: &Rollout,
    name: &PoolName,
    now: LogTime,
) -> Option<String> {
    let (pool, spec) = (fleet.pool(name.as_str())?, fleet.pool_spec(name.as_str())?);
    if rollout.goal() != Step::Terminate || rollout.spec.max_surge > Some(0) {
        return None;
    }
    let own = rollout.in_progress().filter(|(_, member)| member.pool.as_ref() == Some(name));
    let unreplaced: Vec<_> = own.filter(|(_, member)| fleet.lacks_successor(member, now)).collect();
    if !pool.held_reason.is_empty() && unreplaced.iter().any(|(id, _)| fleet.has_left(id)) {
        return Some(format!(
            "pool {name} has not launched a replacement yet: {}",
            pool.held_reason
        ));
    }
    // The hourly launch limit does not apply to launches up to `min_nodes`.
    let is_limited = fleet.wanted_size(pool) > spec.min_nodes
        && fleet.orders_left(spec, now) as usize <= unreplaced.len();
    is_limited.then(|| format!("pool {name} has reached its `max_repurchases_per_hour`"))
}

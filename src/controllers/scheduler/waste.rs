//! Stops a pool that keeps launching machines for waiting work and releasing them unused.
//!
//! A round begins when waiting work needs new machines, and is wasted when one of them is released.
//! Work on any machine that was launched since the first round resets the count.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, LogTime, Node, Pool, SchedulingState, doubled_delay_ms};
use navarch_proto::fleet::{DemandBackoffs, FailureKind, WastedRounds};
use navarch_scheduler::Scheduler;

use super::view::SchedulerView;

/// The number of consecutive wasted rounds that pauses a pool. Fewer can be canceled jobs.
const MAX_ROUNDS: u32 = 3;
const FIRST_PAUSE_MS: u64 = 10 * 60_000;
/// How long after the last wasted round, or the pause that followed it, the count is reset.
const MEMORY_MS: u64 = 6 * 3_600_000;

/// Notes that waiting work needs new machines. `least_nodes` is the size of its smallest job, or 0 if
/// that is not known.
pub(super) fn begin_round(backoffs: &mut DemandBackoffs, least_nodes: u32, now_ms: u64) {
    let first = WastedRounds { first_ms: now_ms, ..WastedRounds::default() };
    let waste = backoffs.waste.get_or_insert(first);
    if waste.current_ms.is_none() {
        // A pause spares smaller jobs, until machines have been wasted on them too.
        (waste.current_ms, waste.next_nodes) = (Some(now_ms), least_nodes);
    }
}

/// Counts the current round if it was wasted, or resets the count if a new machine has run work.
pub(super) fn observe(
    backoffs: &mut DemandBackoffs,
    fleet: &FleetState,
    pool: &str,
    view: &SchedulerView,
) {
    let (Some(waste), now_ms) = (&mut backoffs.waste, view.at_ms) else { return };
    let has_worked = |node: &Arc<Node>| {
        view.node(node.id.as_str()).is_some_and(|seen| !seen.work.is_empty())
            || node.has_finished_jobs()
    };
    let is_old = waste.count > 0 && waste.until_ms.saturating_add(MEMORY_MS) < now_ms;
    if is_old || nodes_since(fleet, pool, waste.first_ms).any(has_worked) {
        backoffs.waste = None;
        return;
    }
    let Some(round_ms) = waste.current_ms else { return };
    let round = || launched_since(fleet, pool, round_ms);
    if fleet.pool(pool).is_some_and(|pool| round().any(|one| is_left_to_group(pool, one))) {
        waste.current_ms = None;
        return;
    }
    // Failed launches have a backoff of their own.
    let is_released = |one: &Arc<Instance>| {
        !one.is_live() && one.provider_ref.is_some() && one.failure == FailureKind::Unspecified
    };
    if !round().any(is_released) {
        return;
    }
    waste.current_ms = None;
    // One job that fails repeatedly must not stop the launches for all others.
    if !backoffs.jobs.values().any(|job| job.failures > 1 && job.since_ms >= round_ms) {
        let earlier = if waste.count > 0 { waste.least_nodes } else { u32::MAX };
        waste.least_nodes = waste.next_nodes.min(earlier);
        waste.count = waste.count.saturating_add(1);
        let pauses = waste.count.checked_sub(MAX_ROUNDS);
        let pause_ms = pauses.map_or(0, |earlier| doubled_delay_ms(FIRST_PAUSE_MS, earlier));
        (waste.last_ms, waste.until_ms) = (now_ms, now_ms.saturating_add(pause_ms));
    }
}

/// Resets the count if a machine that is being released has run a job between two polls.
pub(super) async fn find_short_jobs(
    backoffs: &mut DemandBackoffs,
    fleet: &FleetState,
    pool: &str,
    view: &SchedulerView,
    scheduler: &dyn Scheduler,
) {
    let Some(waste) = backoffs.waste.filter(|waste| waste.count > 0) else { return };
    let leaving: Vec<&String> = nodes_since(fleet, pool, waste.first_ms)
        .filter(|node| matches!(node.scheduling_state, SchedulingState::Draining(_)))
        .filter_map(|node| Some(&view.node(node.id.as_str())?.name))
        .collect();
    if !leaving.is_empty()
        && let Ok(finished) = scheduler.finished_work(waste.first_ms).await
        && finished.iter().flat_map(|job| &job.nodes).any(|name| leaving.contains(&name))
    {
        backoffs.waste = None;
    }
}

/// Returns whether a launch group has released the machine to try another zone, or is backing off
/// by itself. Its first timeout counts, because a job that is submitted again gets a new group.
fn is_left_to_group(pool: &Pool, instance: &Instance) -> bool {
    let id = instance.id.as_str();
    let first = pool.deferred_group().filter(|group| group.attempt <= 1);
    pool.has_released(id) && first.is_none_or(|group| group.members.iter().all(|one| one != id))
}

fn launched_since<'a>(
    fleet: &'a FleetState,
    pool: &'a str,
    since_ms: u64,
) -> impl Iterator<Item = &'a Arc<Instance>> {
    fleet.instances_in_pool(pool).filter(move |one| one.created_at >= LogTime::from_ms(since_ms))
}

fn nodes_since<'a>(
    fleet: &'a FleetState,
    pool: &'a str,
    since_ms: u64,
) -> impl Iterator<Item = &'a Arc<Node>> {
    launched_since(fleet, pool, since_ms).filter_map(|one| fleet.node_of_instance(one.id.as_str()))
}

//! The one rule for every action that can end work: the node is free, or the action's own deadline
//! has passed and evicted work has had its grace period.

use navarch_fleet::{
    FleetState, Instance, LogTime, Node, Observed, Occupancy, Step, limits::MAX_JOBS_PER_ENTRY,
};
use navarch_proto::{api::JobRecord, fleet::Witness};

use super::changes::awaits_plan;

/// Shows that an action ends no work without permission. Only this module can create one.
#[derive(Clone, Debug, PartialEq)]
pub struct Clearance {
    witness: Witness,
    observed_at: LogTime,
    jobs: Vec<JobRecord>,
}

impl Clearance {
    fn new(witness: Witness, seen: &Observed) -> Self {
        let jobs = seen.occupancy.jobs().iter().take(MAX_JOBS_PER_ENTRY).cloned().collect();
        Self { witness, observed_at: seen.at, jobs }
    }

    /// Returns `Idle` for a free node, `Busy` after a deadline, and `Dead` if only dead work is left.
    pub fn witness(&self) -> Witness {
        self.witness
    }

    /// Returns the time of the observation.
    pub fn observed_at(&self) -> LogTime {
        self.observed_at
    }

    /// Returns the jobs that the action ends.
    pub fn jobs(&self) -> &[JobRecord] {
        &self.jobs
    }
}

/// Decides whether the node's operation may reset, restart or terminate the machine.
///
/// # Errors
///
/// Fails with a sentence that names the work that the operation waits for.
pub fn clear_step(
    fleet: &FleetState,
    node: &Node,
    seen: &Observed,
    now: LogTime,
) -> Result<Clearance, String> {
    let waiting = || format!("waiting for {} to end", seen.occupancy.work());
    let witness = match seen.occupancy {
        Occupancy::Free => Witness::Idle,
        _ if awaits_plan(fleet, node, now) => return Err(waiting()),
        _ if seen.is_dead && fleet.permits(node, Witness::Dead, now) => Witness::Dead,
        _ if seen.has_had_grace(now) && fleet.permits(node, Witness::Busy, now) => Witness::Busy,
        _ => return Err(waiting()),
    };
    Ok(Clearance::new(witness, seen))
}

/// Decides whether an operator who drained a node may terminate its machine. With
/// `after_deadline`, that drain's deadline is the permission.
///
/// # Errors
///
/// Fails with the work that is still on the node.
pub fn clear_for_operator(
    node: &Node,
    seen: &Observed,
    after_deadline: bool,
    now: LogTime,
) -> Result<Clearance, String> {
    match seen.occupancy {
        Occupancy::Free => Ok(Clearance::new(Witness::Idle, seen)),
        _ if after_deadline && node.is_overdue(seen, now) => {
            Ok(Clearance::new(Witness::Busy, seen))
        }
        _ => Err(seen.occupancy.work()),
    }
}

/// Decides whether the provider may be called for a step that is already in the Raft log. The
/// call may be a retry, so work may have started since. A machine without a node was checked
/// against its scheduler when it was given up.
///
/// # Errors
///
/// Fails with a sentence that names the work that the call waits for.
pub fn clear_call(
    fleet: &FleetState,
    instance: &Instance,
    step: Step,
    observe: impl FnOnce(&Node) -> Observed,
    now: LogTime,
) -> Result<Clearance, String> {
    let node = fleet
        .node_of_instance(instance.id.as_str())
        .filter(|node| step != Step::Terminate || node.terminates_if_free());
    let seen = node.map(|node| (node, observe(node)));
    // An earlier request may have silenced the witnesses, so only work that they have seen stops
    // a termination.
    match seen.filter(|(node, seen)| {
        step != Step::Terminate || !seen.occupancy.jobs().is_empty() || node.delays_termination()
    }) {
        // The deadline of an operator's termination also applies to work that has started since.
        Some((node, seen)) if instance.act().deadline_ms > 0 && node.is_overdue(&seen, now) => {
            Ok(Clearance::new(Witness::Busy, &seen))
        }
        Some((node, seen)) => clear_step(fleet, node, &seen, now),
        None => Ok(Clearance { witness: Witness::Unspecified, observed_at: now, jobs: Vec::new() }),
    }
}

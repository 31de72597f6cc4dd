//! Turns a scheduler's last poll into its answer to whether a node has work.

use navarch_fleet::{
    FleetState, LogTime, Node, Occupancy, PoolName, RepairScope, SchedulingState, Testimony,
    describe_job,
};
use navarch_proto::api::JobRecord;
use navarch_scheduler::{SchedulerNode, Work};

use super::{
    evictions::Evicted,
    view::{PollResult, SchedulerView},
};

/// How long to wait for work to end on a node that does not respond to its scheduler. Slurm's
/// `SlurmdTimeout` and Kubernetes' default toleration of an unreachable node are 5 minutes, and
/// jobs end some time after that.
pub(super) const WORK_ENDS_WITHIN_MS: u64 = 900_000;

pub(super) fn of(
    fleet: &FleetState,
    node: &Node,
    scope: &RepairScope,
    poll: Option<PollResult>,
    now: LogTime,
) -> Testimony {
    // No deadline ends work that the scheduler could not be asked to evict.
    let unasked = |occupancy| Testimony { grace_ends: None, ..Testimony::new(occupancy, now) };
    let unknown = |why: &str| unasked(Occupancy::Unknown(why.to_owned()));
    let (answered_at, view) = match poll {
        None => return unknown("the workload scheduler has not been polled yet"),
        Some(PollResult { what: Err(why), .. }) => return unknown(&why),
        Some(poll) if !poll.is_recent(now.as_ms()) => {
            return unknown("the workload scheduler has not responded recently");
        }
        Some(PollResult { at_ms, what: Ok(view) }) => (LogTime::from_ms(at_ms), view),
    };
    let answer = if let Some(seen) = view.node(node.id.as_str()) {
        view.with_replicas(fleet, node, scope, of_listed(fleet, node, scope, &view, seen))
    } else if view.superseded.contains(node.id.as_str()) {
        unknown("a new scheduler node has the node's name, and may be the same machine")
    } else if let Some(other) = view.unmatched_busy_node(fleet, node) {
        let (scheduler, name) = (view.name, &other.name);
        let id = format!(
            "the work on an unidentified {scheduler} node that may be this machine ({name})"
        );
        unasked(Occupancy::Busy(vec![JobRecord { id, ..JobRecord::default() }]))
    } else {
        let doubt = view.doubt(node.pool.as_ref().map(PoolName::as_str));
        Testimony::new(doubt.map_or(Occupancy::Free, Occupancy::Unknown), now)
    };
    Testimony { asked_at: LogTime::from_ms(view.at_ms), answered_at, ..answer }
}

fn of_listed(
    fleet: &FleetState,
    node: &Node,
    scope: &RepairScope,
    view: &SchedulerView,
    seen: &SchedulerNode,
) -> Testimony {
    let id = node.id.as_str();
    let is_open = seen.cordoned_by_us.is_none() && seen.cordoned_by_others.is_none();
    let must_close = matches!(node.scheduling_state, SchedulingState::Draining(_))
        || (is_acted_on(fleet, node) && seen.is_responding);
    let mut work: Vec<&Work> = seen.work.iter().collect();
    if *scope != RepairScope::Node {
        let gpus = view.job_gpus(fleet, node, seen);
        work.retain(|job| gpus.is_inside(job, scope));
    }
    let occupancy = match work.is_empty() {
        false => Occupancy::Busy(work.iter().map(|job| job.to_record()).collect()),
        true if is_open && must_close => {
            Occupancy::Unknown(format!("{} may still start jobs on the node", view.name))
        }
        true => Occupancy::Free,
    };
    let nothing = Evicted::default();
    let evicted = view.evicted.get(id).unwrap_or(&nothing);
    let is_abandoned = |since_ms: &u64| since_ms.saturating_add(WORK_ENDS_WITHIN_MS) <= view.at_ms;
    let returned = work.iter().find(|job| job.has_returned);
    let returned = returned
        .map(|job| describe_job(&job.to_record()) + " returned to the node after an eviction");
    let open = work.iter().find(|job| job.takes_jobs).map(|job| {
        format!(
            "{} still takes Slurm jobs, so no deadline ends it; drain its node in Slurm, and delete \
             the Pod once that is idle",
            job.id
        )
    });
    Testimony {
        grace_ends: evicted.grace_ends(&work).map(LogTime::from_ms),
        is_dead: match node.is_lost() {
            true => view.unresponsive_since_ms.get(id).is_some_and(is_abandoned),
            false => evicted.is_all_dead(&work, view.at_ms),
        },
        obstacle: open
            .or(returned)
            .or_else(|| evicted.refusal.clone())
            .or_else(|| view.room_obstacle(fleet, node)),
        replicas: work
            .iter()
            .filter(|job| job.is_movable)
            .map(|job| (job.id.clone(), job.doubt.clone()))
            .collect(),
        ..Testimony::new(occupancy, LogTime::from_ms(view.at_ms))
    }
}

/// Returns whether `node` is lost and Navarch would restart or replace its machine. Such a node
/// must get no new jobs.
pub(super) fn is_acted_on(fleet: &FleetState, node: &Node) -> bool {
    let Some(instance) = fleet.instance_of(node).filter(|_| node.is_lost()) else { return false };
    let pool = instance.pool.as_str();
    !fleet.is_paused(pool)
        && fleet.pool_spec(pool).is_some_and(|spec| spec.auto_replace || !spec.repair.is_empty())
}

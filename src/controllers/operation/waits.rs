//! Raises an alert for every drain, operation or scale-down that has no end in sight, and for
//! every lost agent whose jobs only an operator can save.

use std::{cell::OnceCell, collections::BTreeMap, time::Duration};

use navarch_analysis::{
    Decision, Problem, ProblemKind, clear_call, clear_step, deadline_advice, decide,
    operation_info, permissions,
};
use navarch_fleet::{
    Cause, FleetState, Gate, GateRule, JobRule, LogTime, Node, Observed, Occupancy, Operation,
    OperationState, Pool, SchedulingState, Step, shell_command,
};
use navarch_scaling::{ScaleDownPlan, surplus};

use crate::{alert::sources::ProblemSource, scheduler::schedulers::Schedulers};

/// How long a wait without a deadline lasts before it raises an alert: one hour.
const LONG_MS: u64 = 3_600_000;
/// How long an eviction must keep failing, or a node's work stay unknown, to raise an alert.
const STUCK_FOR: Duration = Duration::from_mins(1);
/// How long an eviction must keep failing before its deadline. A disruption budget also refuses while
/// the previous replica's successor starts.
const REFUSED_FOR: Duration = Duration::from_mins(10);
/// The time for a drain to start, so that the alert for a lost agent can name its deadline.
const DRAIN_START: Duration = Duration::from_secs(2);

/// The source of the `waiting` alerts, and of `agent-lost` if no workload system reports jobs.
pub(crate) struct Waits(pub(crate) Schedulers);

impl ProblemSource for Waits {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let now = LogTime::from_ms(now_ms);
        let (mut gate, earlier) = (fleet.gate(now), OnceCell::new());
        let waits = fleet.tracked_nodes().filter_map(|node| {
            if let Some(problem) = self.for_agent(fleet, node, now) {
                return Some(problem);
            }
            let (text, lasting) = self
                .for_work(fleet, &mut gate, &earlier, node, now)
                .or_else(|| Some((for_step(fleet, &mut gate, node, now)?, Duration::ZERO)))?;
            Some(Problem::of_node(ProblemKind::Waiting, node, text).confirm_after(lasting))
        });
        let scale_downs = fleet.pools().filter_map(|pool| self.for_scale_down(fleet, pool, now));
        waits.chain(scale_downs).filter(|_| JobRule::Alert.is_enforced()).collect()
    }
}

impl Waits {
    /// Reports a lost node whose jobs may still run, and that no workload system can be asked about.
    fn for_agent(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
        let operation = node.operation().filter(|one| one.cause != Cause::Interruption)?;
        // Neither maintenance nor the agent's return stops a manual repair.
        let is_manual = operation.cause == Cause::Operator;
        let is_at_risk = node.is_lost()
            && matches!(operation.step(), Some(Step::LaunchReplacement | Step::Drain))
            && !fleet.has_system_witness(node)
            && (is_manual || node.maintenance_since().is_none())
            && fleet.stop_reason(node, now).is_none()
            && self.0.observe(fleet, node, now).occupancy != Occupancy::Free;
        let id = is_at_risk.then_some(node.id.as_str())?;
        let (finding, what) = match fleet.recorded_silence(id).map(|one| &*one.confirmation) {
            None | Some("") => ("its jobs may still be running", "agent"),
            Some(confirmation) => (confirmation, "machine"),
        };
        let deadline = permissions(fleet, node, now).map(|one| one.deadline()).min();
        let gets_deadline = node.faults().next().is_some()
            || (is_manual && fleet.request_wait_ms(node, now).is_some());
        let when = deadline.map(|at| format!("at {}", at.to_timestamp()));
        let when = when.or(gets_deadline.then(|| "after its drain".to_owned()));
        let remedy = match is_manual {
            true => format!("cordon the node and run `navarch operation cancel {}`", operation.id),
            false => format!("start the {what}, or cordon the node"),
        };
        let outlook = match (when, fleet.instance_of(node)) {
            (Some(when), _) => format!(
                "operation {} restarts or terminates the machine {when}; {remedy} to keep it",
                operation.id
            ),
            (None, Some(instance)) => format!(
                "the machine is kept; start the {what}, or end its jobs with `{} --force` or \
                 `--deadline DURATION`",
                shell_command("instance terminate", instance.id.as_str())
            ),
            (None, None) => format!("the machine is kept; start the {what}"),
        };
        let text = format!("node {id} is lost: {finding}; {outlook}");
        Some(Problem::of_node(ProblemKind::AgentLost, node, text).alert_after(DRAIN_START))
    }

    /// Reports a pool that keeps paying for machines above its target.
    fn for_scale_down(&self, fleet: &FleetState, pool: &Pool, now: LogTime) -> Option<Problem> {
        let (name, why) = (pool.name.as_str(), &pool.scale_down_held);
        if why.is_empty() || fleet.is_paused(name) || surplus(fleet, name, pool.target) == 0 {
            return None;
        }
        let text = format!("pool {name} cannot scale down: {why}");
        let (id, next) = (format!("pool/{name}"), shell_command("explain pool", name));
        let problem = Problem::new(ProblemKind::Waiting, &id, text, next).about("pool", name);
        // Machines that keep serving are listed at once, because nothing else shows their cost.
        let lasting = Duration::from_millis(LONG_MS);
        Some(match ScaleDownPlan::of(fleet, &self.0.liveness, pool, now).why_kept(fleet) {
            Some(_) => problem.alert_after(lasting),
            None => problem.confirm_after(lasting),
        })
    }

    /// Describes a wait for a node's work that needs a person, and how long it must last for that.
    fn for_work<'a>(
        &self,
        fleet: &'a FleetState,
        gate: &mut Gate<'_>,
        earlier: &OnceCell<EarlierDrains<'a>>,
        node: &Node,
        now: LogTime,
    ) -> Option<(String, Duration)> {
        let operation = node.operation();
        let next = operation.filter(|one| one.command.is_none()).and_then(Operation::step);
        let terminating = fleet.instance_of(node).filter(|one| !one.is_live());
        let is_draining = matches!(node.scheduling_state, SchedulingState::Draining(_));
        // The finished drain of such a node is not reopened.
        let has_work_again = || {
            fleet.is_judged_by_utilization(node)
                && !self.0.observe(fleet, node, now).occupancy.jobs().is_empty()
        };
        let waits = node.scheduling_state.unfinished_drain().is_some()
            || (is_draining && (terminating.is_some() || has_work_again()))
            || next.is_some_and(Step::ends_work);
        // A lost node that its scheduler protects has an alert of its own.
        if !waits || self.0.protection(fleet, node, now.as_ms()).is_some() {
            return None;
        }
        let seen = self.0.observe_within(fleet, node, &fleet.drain_scope(node), now);
        let is_clear = match terminating {
            Some(one) => clear_call(fleet, one, Step::Terminate, |_| seen.clone(), now).is_ok(),
            // Only an operation acts on a clearance. An operator's drain waits until the node is free.
            None if node.operator_hold().is_some() && !seen.is_free() => {
                matches!(decide(gate, node, Some(&seen)), Decision::Act { clearance: Some(_), .. })
            }
            None => clear_step(fleet, node, &seen, now).is_ok() && seen.obstacle.is_none(),
        };
        let deadline = permissions(fleet, node, now).map(|one| one.deadline()).min();
        let is_in_time = ends_in_time(deadline, &seen, now);
        if is_clear || (is_in_time && seen.obstacle.is_none()) {
            return None;
        }
        let earlier = earlier.get_or_init(|| EarlierDrains::of(fleet, now));
        let since = earlier.began_at(node).or(node.drain_requested_at());
        let since = since.or(operation.map(|one| one.created_at));
        let is_long = since.or(node.maintenance_since())?.plus_ms(LONG_MS) <= now;
        let is_stuck = seen.obstacle.is_some() || matches!(seen.occupancy, Occupancy::Unknown(_));
        let lasting = match deadline {
            _ if is_in_time => REFUSED_FOR,
            _ if is_stuck => STUCK_FOR,
            _ if node.is_overdue(&seen, now) => Duration::ZERO,
            // The eviction follows at the scheduler's next poll.
            Some(_) => STUCK_FOR,
            None if is_long => Duration::ZERO,
            // The drain may have been requested again since the wait began.
            None => Duration::from_millis(LONG_MS),
        };
        let text = describe(node, &seen, deadline, now);
        let Some(instance) = terminating else {
            let advice = deadline_advice(fleet, node).filter(|_| deadline.is_none());
            return Some((
                advice.map_or(text.clone(), |advice| format!("{text}; {advice}")),
                lasting,
            ));
        };
        let force = format!("navarch instance terminate {} --force", instance.id);
        Some((format!("{text}; to end the work, run `{force}`"), lasting))
    }
}

/// The operations that have ended during their drain within the last hour, by node and time of the end.
struct EarlierDrains<'a>(BTreeMap<(&'a str, LogTime), &'a Operation>);

impl<'a> EarlierDrains<'a> {
    fn of(fleet: &'a FleetState, now: LogTime) -> Self {
        let drains = fleet.finished_operations().filter_map(|one| {
            let ended_at = one.finished_at.filter(|at| now < at.plus_ms(LONG_MS))?;
            let was_draining = one.drain.is_some() && !one.has_done(Step::Drain);
            was_draining.then_some(((one.node_id.as_str(), ended_at), &**one))
        });
        Self(drains.collect())
    }

    /// Returns the start of the first drain that the node's operation has taken over.
    fn began_at(&self, node: &Node) -> Option<LogTime> {
        let before = |one: &Operation| {
            let earlier = self.0.get(&(node.id.as_str(), one.created_at))?;
            (earlier.id < one.id).then_some(*earlier)
        };
        let first = std::iter::successors(before(node.operation()?), |one| before(one)).last()?;
        first.started_at.or(Some(first.created_at))
    }
}

/// Returns whether a deadline is still to come, or evicted work is within a moderate grace period.
fn ends_in_time(deadline: Option<LogTime>, seen: &Observed, now: LogTime) -> bool {
    deadline.is_some_and(|at| {
        now < at || seen.grace_ends.is_some_and(|end| now < end && now < at.plus_ms(LONG_MS))
    })
}

fn describe(node: &Node, seen: &Observed, deadline: Option<LogTime>, now: LogTime) -> String {
    let id = &node.id;
    let who = node
        .operation()
        .map_or("the drain".to_owned(), |one| format!("operation {} ({})", one.id, one.cause));
    let work = Some(seen.occupancy.work()).filter(|work| !work.is_empty());
    let work = work.unwrap_or_else(|| "an eviction".to_owned());
    let limit = match deadline {
        Some(at) if now < at => &format!("until its deadline at {}", at.to_timestamp()),
        Some(_) => "after its deadline",
        None => "without a running deadline",
    };
    let obstacle = seen.obstacle.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    format!("{who} of node {id} is waiting {limit} for {work}{obstacle}")
}

/// Describes an operation that has made no progress for an hour, unless it waits for a time or for
/// an operator who has stopped it. Stopped and blocked operations are problems of their own.
fn for_step(fleet: &FleetState, gate: &mut Gate<'_>, node: &Node, now: LogTime) -> Option<String> {
    let operation = node.operation().filter(|one| one.state == OperationState::Running)?;
    // These steps have timeouts or problems of their own.
    let is_watched = |step: &Step| matches!(step, Step::Verify | Step::AwaitOwner | Step::Check);
    let step = operation.step().filter(|step| !is_watched(step))?;
    let since = operation.done.last().map_or(operation.created_at, |one| one.at);
    if now < since.max(operation.started_at.unwrap_or(since)).plus_ms(LONG_MS) {
        return None;
    }
    let rule =
        decide(gate, node, None).wait().and_then(|wait| wait.denial().map(|denial| denial.rule));
    let is_deliberate = match rule {
        Some(GateRule::Budget | GateRule::Needed | GateRule::NotDrained) => false,
        Some(GateRule::Rollout) => fleet.rollout_of(operation).is_some_and(|one| !one.is_at_work()),
        Some(_) => true,
        // A rollout waits for its maintenance window before it drains a node.
        None => operation.cause == Cause::Planned && step == Step::Drain,
    };
    let info = operation_info(fleet, operation, gate);
    (!is_deliberate && info.deadline.is_none()).then(|| {
        let (id, cause, message) = (operation.id, operation.cause, info.message);
        format!(
            "operation {id} ({cause}) of node {} has been at step {step} for an hour: {message}",
            node.id
        )
    })
}

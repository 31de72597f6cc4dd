//! The safety rules that can block a step. `docs/repairs.md` shows them as a table.

use navarch_proto::fleet::Witness;

use super::{Denial, GateRule, Request};
use crate::{
    breaker::model::BreakerKey,
    health::condition::Condition,
    operation::model::{Cause, Step},
    pause::model::Pause,
    pool::mode::{Mode, Restriction},
    replay::{self, feature::Feature},
    time::LogTime,
};

/// This many faulty nodes or fewer never count as a mass failure.
const MAX_ISOLATED_FAULTS: usize = 2;

/// The reason that a rule denies a step, and the time at which the denial ends, if known.
type Objection = (String, Option<LogTime>);

pub(super) fn check(rule: GateRule, request: &Request<'_>) -> Option<Denial> {
    let (reason, until) = match rule {
        GateRule::Suspended => request.suspended(),
        GateRule::Observe => request.observe(),
        GateRule::Pause => request.pause(),
        GateRule::Maintenance => request.maintenance(),
        GateRule::Breaker => request.breaker(),
        GateRule::Backoff => request.backoff(),
        GateRule::NotNear => request.not_near(),
        GateRule::Rollout => request.rollout_objection().map(|reason| (reason, None)),
        GateRule::Budget => request.hand_over_budget().or_else(|| request.budget()),
        GateRule::Needed => request.needed(),
        GateRule::NotDrained => request.not_drained(),
        GateRule::Witness => request.witness(),
        GateRule::Evidence => request.evidence(),
    }?;
    rule.deny(reason, until)
}

/// Like [`check`], as the leader plans and explains it.
pub(super) fn check_plan(rule: GateRule, request: &Request<'_>) -> Option<Denial> {
    match rule {
        GateRule::Maintenance if let Some((reason, until)) = request.kept() => {
            rule.deny(reason, until)
        }
        // The state machine stores the text about a mass fault, so that cannot name the flag.
        GateRule::Breaker if request.fleet.stopped_by(request.node, request.now).is_none() => {
            let denial = check(rule, request)?;
            Some(Denial { reason: denial.reason + " with --clear-faults", ..denial })
        }
        _ => check(rule, request),
    }
}

pub(super) fn restricted(restriction: Option<Restriction<'_>>) -> Option<Denial> {
    let reason = match restriction? {
        provider @ Restriction::Provider(_) => {
            format!("{provider}, in which Navarch launches, repairs and terminates nothing")
        }
        other => other.with_remedy(Mode::Repair),
    };
    GateRule::Observe.deny(reason, None)
}

pub(super) fn paused(pause: Pause<'_>) -> Option<Denial> {
    // Older feature levels store the text for a paused pool, so that one cannot gain a remedy.
    let reason = if pause.is_fleet_wide { pause.refusal() } else { pause.to_string() };
    GateRule::Pause.deny(reason, pause.until)
}

fn objection(applies: bool, reason: &str) -> Option<Objection> {
    applies.then(|| (reason.to_owned(), None))
}

impl Request<'_> {
    fn cause(&self) -> Cause {
        self.operation.cause
    }

    fn notice(&self) -> Option<&Condition> {
        let notice = self.node.interruption(self.fleet.settings(), self.now);
        notice.filter(|_| self.cause() == Cause::Interruption)
    }

    fn is_near(&self) -> bool {
        self.notice().and_then(Condition::near_at).is_some_and(|at| at <= self.now)
    }

    /// Returns whether the step is a drain for an imminent interruption. Only a pool's observe mode
    /// blocks that.
    fn is_urgent_drain(&self) -> bool {
        self.step == Step::Drain && self.is_near()
    }

    fn suspended(&self) -> Option<Objection> {
        let reason = "the fleet was restored from a snapshot and is paused in adopt mode";
        let reason = self.fleet.superseded().or(self.fleet.adoption().map(|_| reason.to_owned()));
        let rests_on_record = matches!(
            self.cause(),
            Cause::Fault | Cause::Planned | Cause::Check | Cause::Preflight | Cause::NotJoined
        );
        let unconfirmed = (rests_on_record && self.node.is_unconfirmed()).then(|| {
            "the node's agent has not reported since the fleet was restored from a snapshot"
                .to_owned()
        });
        reason.or(unconfirmed).filter(|_| !self.is_urgent_drain()).map(|reason| (reason, None))
    }

    fn observe(&self) -> Option<Objection> {
        let Self { fleet, node, .. } = *self;
        // If the node's provider is unknown, any observe-only provider of its pool blocks repairs.
        let restriction = fleet.restriction(node).or_else(|| {
            let applies = self.cause() == Cause::Fault && fleet.instance_of(node).is_none();
            let pool = fleet.spec_of(node).filter(|_| applies)?;
            pool.providers.iter().find_map(|one| fleet.machine_restriction(&pool.name, &one.name))
        });
        let is_exempt = restriction?.mode() == Mode::Cordon
            && (self.step == Step::Preflight
                || (self.step == Step::Check && node.awaits_test())
                || self.is_urgent_drain());
        Some((restricted(restriction.filter(|_| !is_exempt))?.reason, None))
    }

    fn pause(&self) -> Option<Objection> {
        let denial = paused(self.fleet.pause_of_node(self.node)?)?;
        let is_exempt = self.step == Step::Preflight
            || (self.is_near() && self.step != Step::LaunchReplacement);
        (!is_exempt).then_some((denial.reason, denial.until))
    }

    fn maintenance(&self) -> Option<Objection> {
        let Self { fleet, node, now, .. } = *self;
        let until = match self.cause() {
            Cause::Operator => return None,
            Cause::Check if fleet.is_checked_despite_maintenance(node) => return None,
            // If the cloud is about to reclaim a node that is in maintenance, the node is still
            // drained, but is not terminated before the announced interruption time.
            Cause::Interruption if self.step != Step::Terminate => return None,
            Cause::Interruption => Some(self.notice()?.interrupts_at().filter(|at| now < *at)?),
            Cause::ScaleDown if !fleet.refuses_scale_down(node, now) => return None,
            _ => fleet.protection_ends(node),
        };
        if fleet.is_protected(node, now) {
            return Some((self.maintenance_reason(), until));
        }
        // A machine that was rebooted at the end of its maintenance gets time to come back.
        let grace_ends =
            node.lifecycle().released_at?.plus_ms(fleet.settings().heartbeat_timeout_ms);
        let reason = "the node's maintenance has just ended, so it gets time to send a heartbeat";
        (self.cause() == Cause::Unreachable && now < grace_ends)
            .then(|| (reason.to_owned(), Some(grace_ends)))
    }

    /// Denies what would disrupt a node in maintenance, however long that has lasted.
    fn kept(&self) -> Option<Objection> {
        let Self { fleet, node, now, .. } = *self;
        let hold = node.operator_hold().filter(|_| node.lifecycle().scheduler_hold_since.is_none());
        let until = match self.cause() {
            _ if !fleet.supports(Feature::LeaderPlans) || !fleet.is_kept(node, now) => return None,
            _ if self.step == Step::LaunchReplacement => return None,
            Cause::Check if fleet.is_checked_despite_maintenance(node) => return None,
            Cause::Operator => return None,
            Cause::Interruption if self.step != Step::Terminate => return None,
            Cause::Interruption => Some(self.notice()?.interrupts_at().filter(|at| now < *at)?),
            Cause::ScaleDown if !fleet.is_protected_from_scale_down(node, now) => return None,
            _ => hold.and_then(|hold| hold.until),
        };
        Some((self.maintenance_reason(), until))
    }

    fn maintenance_reason(&self) -> String {
        let id = &self.node.id;
        let release = match self.node.operator_hold() {
            Some(_) => format!("run `navarch uncordon {id}` to end the maintenance"),
            None => "the node is cordoned in its workload scheduler".to_owned(),
        };
        format!("node {id} is in maintenance; {release}")
    }

    fn breaker(&self) -> Option<Objection> {
        if !matches!(
            self.cause(),
            Cause::Fault | Cause::Unreachable | Cause::Orphan | Cause::Planned | Cause::Check
        ) {
            return None;
        }
        match self.fleet.stopped_by(self.node, self.now) {
            Some((key, breaker)) => {
                let reason = breaker.reason(self.now);
                Some((format!("stopped by the circuit breaker of {key}: {reason}"), None))
            }
            None => self.mass_fault(),
        }
    }

    /// Denies a step if too much of the pool is faulty. A bad job or health rule can spread faults
    /// too slowly to open a circuit breaker.
    pub(super) fn mass_fault(&self) -> Option<Objection> {
        let (usage, percent) = (self.usage?, self.fleet.settings().breaker_open_percent);
        let keys = [BreakerKey::pool(self.node.pool.as_ref()?.as_str()), BreakerKey::fleet()];
        let mut breakers = keys.iter().filter_map(|key| self.fleet.breaker(key));
        let is_mass = usage.faulty > MAX_ISOLATED_FAULTS
            && usage.faulty * 100 > usage.nodes * percent as usize
            && !self.fleet.has_begun(self.node, self.operation)
            && !breakers.any(|breaker| breaker.is_forced_closed(self.now));
        let reason = format!(
            "more than {percent} % of the pool's nodes are unhealthy, which new machines are \
             unlikely to fix: investigate, and uncordon the healthy nodes"
        );
        is_mass.then_some((reason, None))
    }

    fn backoff(&self) -> Option<Objection> {
        let until = self.operation.retry_at.filter(|at| self.now < *at)?;
        let reason = match &*self.operation.message {
            "" => "waiting for the node's next heartbeat".to_owned(),
            error => format!("the last attempt could not run: {error}"),
        };
        (self.operation.step() == Some(self.step)).then_some((reason, Some(until)))
    }

    fn not_near(&self) -> Option<Objection> {
        let near_at = self.notice()?.near_at().filter(|at| self.now < *at)?;
        let is_unused =
            self.witness == Witness::Idle && self.operation.has_done(Step::LaunchReplacement);
        let reason = match self.fleet.supports(Feature::Effects) {
            true => "the drain starts 65 minutes before the interruption",
            false => "the node's work may continue until 65 minutes before the interruption",
        };
        (self.step == Step::Drain && !is_unused).then(|| (reason.to_owned(), Some(near_at)))
    }

    /// Limits automatic hand-overs, even if the operation began as a repair.
    fn hand_over_budget(&self) -> Option<Objection> {
        let is_limited = self.operation.goal == Step::HandOver
            && self.operation.hand_over.is_none()
            && matches!(self.cause(), Cause::Fault | Cause::Unreachable);
        let usage = self.usage.filter(|_| is_limited)?;
        let waiting = "disruption budget reached: too many machines are waiting for their owner; \
                       see `health.replace_at_once_percent`";
        let recent = "disruption budget reached: too many hand-overs in the last hour; see \
                      `health.replace_per_hour_percent`";
        objection(usage.with_owner == 0, waiting)
            .or_else(|| objection(usage.hand_overs == 0, recent))
    }

    fn budget(&self) -> Option<Objection> {
        let usage = self.usage.filter(|_| !self.fleet.has_begun(self.node, self.operation))?;
        let at_once = match self.cause() {
            // Rollouts ignore the hourly replacement limit: at its default, they would take 10 h.
            Cause::Planned => {
                let is_turn = self.planned?.ahead.is_some();
                let reason = "the pool's disruption budget is used up by machines that are out of \
                    service or missing from its target; see `health.replace_at_once_percent`";
                return objection(is_turn && usage.planned >= usage.at_once, reason);
            }
            Cause::Unreachable => usage.lost_at_once,
            Cause::Fault => usage.at_once,
            Cause::Interruption if !self.is_near() => usage.at_once,
            _ => return None,
        };
        let mut hourly =
            "disruption budget reached: too many replacements in the last hour".to_owned();
        if self.fleet.supports(Feature::Problems) {
            hourly +=
                ", counting each repair in progress as one; see `health.replace_per_hour_percent`";
        }
        objection(at_once == 0, "disruption budget reached: too many machines are unavailable")
            .or((usage.per_hour == 0).then_some((hourly, None)))
    }

    fn needed(&self) -> Option<Objection> {
        let is_needed = self.cause() == Cause::ScaleDown && self.usage?.surplus <= 0;
        objection(is_needed, "the pool needs the machine, because other machines are being removed")
    }

    fn not_drained(&self) -> Option<Objection> {
        let is_drained = match self.fleet.supports(Feature::Occupancy) {
            true => self.operation.drain.is_some() && !self.operation.plan.contains(&Step::Drain),
            false => replay::gate::is_drained(self.node),
        };
        let may_work = !is_drained && !self.node.is_lost() && !self.fleet.is_unused(self.node);
        objection(self.step.ends_work() && may_work, "the node is not drained")
    }

    fn evidence(&self) -> Option<Objection> {
        let Self { fleet, node, now, .. } = *self;
        let can_wait = self.step.ends_work()
            && !self.operation.has_acted()
            && !node.is_lost()
            && !node.is_interruption_near(fleet.settings(), now);
        let left_ms = can_wait.then(|| fleet.wanted_evidence(node, now))??.time_left_ms;
        let reason = "waiting for the agent to collect the evidence of the fault";
        (left_ms > 0).then(|| (reason.to_owned(), Some(now.plus_ms(left_ms))))
    }

    fn witness(&self) -> Option<Objection> {
        match self.cause() {
            _ if self.step.ends_work() && self.fleet.supports(Feature::Occupancy) => objection(
                !self.fleet.permits(self.node, self.witness, self.now),
                "the node may have work, and the operation's deadline has not passed",
            ),
            Cause::Unreachable => objection(
                self.witness == Witness::Busy
                    || (self.witness != Witness::Idle && self.fleet.has_scheduler(self.node)),
                "the scheduler has not confirmed that the node has no work",
            ),
            _ if self.step.ends_work() => objection(
                replay::gate::waits_for_work(self.node, self.operation, self.witness, self.now),
                "the scheduler reports work on the node",
            ),
            _ => None,
        }
    }
}

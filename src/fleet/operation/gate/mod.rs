//! The gate: the safety rules that decide whether a replacement launch, a drain, a repair or a
//! termination may start now. They are checked when a step is planned and again when it is applied.

mod orphans;
mod planned;
mod removal;
mod rules;
pub(crate) mod usage;

use std::{collections::BTreeMap, fmt};

use navarch_proto::fleet::Witness;

use self::usage::Usage;
use super::{
    model::{Cause, Operation, Step},
    need::Need,
};
use crate::{
    ids::{NodeId, PoolName},
    instance::{model::Instance, state::InstanceState},
    node::model::Node,
    replay::feature::Feature,
    rollout::{
        id::RolloutId,
        load::RolloutLoad,
        model::{Rollout, RolloutState},
    },
    state::FleetState,
    time::LogTime,
};

named_enum! {
    /// A safety rule that can block a step of an operation, such as a drain or a reboot.
    GateRule {
        /// The fleet or the node awaits review after a restore, or another group has taken the fleet over.
        Suspended = "suspended",
        /// The mode of the node's pool or provider does not allow the step.
        Observe = "observe",
        /// The pool or the whole fleet is paused.
        Pause = "pause",
        /// An operator has the node in maintenance, or ended the maintenance very recently.
        Maintenance = "maintenance",
        /// A breaker is open, or most of the pool is faulty.
        Breaker = "breaker",
        /// The step could not run, and its retry delay has not passed.
        Backoff = "backoff",
        /// The cloud's interruption is not imminent, and the machine may be running jobs.
        NotNear = "not-near",
        /// The rollout is paused, is waiting for its canary node, or is at its concurrency limit.
        Rollout = "rollout",
        /// The pool's disruption budget is used up.
        Budget = "budget",
        /// The pool needs the machine to stay at its target size.
        Needed = "needed",
        /// The node is reachable and has not been drained, so it may be running jobs.
        NotDrained = "not-drained",
        /// The node may have work, which the operation may not end yet.
        Witness = "witness",
        /// The agent is collecting the evidence of a fault, which the step would destroy.
        Evidence = "evidence",
    }
}

/// Shows that the safety rules allowed a step. Only `Gate` can create a permit, and every function
/// that resets, reboots, restarts or terminates a machine requires one.
#[derive(Debug)]
pub struct Permit(());

/// Why a step may not start now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The rule that denies the step.
    pub rule: GateRule,
    /// A human-readable reason. The text does not depend on the current time.
    pub reason: String,
    /// The time at which the rule stops applying, if that is known.
    pub until: Option<LogTime>,
}

impl GateRule {
    fn deny(self, reason: String, until: Option<LogTime>) -> Option<Denial> {
        self.is_enforced().then_some(Denial { rule: self, reason, until })
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.reason)
    }
}

/// Evaluates the safety rules against the fleet state at one point in time. It caches each pool's
/// remaining disruption budget, so that checking many nodes scans each pool only once.
pub struct Gate<'a> {
    fleet: &'a FleetState,
    now: LogTime,
    usage: BTreeMap<PoolName, Usage>,
    loads: BTreeMap<RolloutId, RolloutLoad>,
    /// The silent nodes that only the leader adds to each rollout's load.
    silent: BTreeMap<RolloutId, Vec<NodeId>>,
    /// How many nodes this `Gate` has allowed a rollout to start on so far.
    turns: usize,
}

/// Which version of the rules a check uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    /// What the state machine enforces. Replicas of different releases must agree on it.
    Enforced,
    /// What the leader proposes, which is less. The node's work is checked separately.
    Planned,
}

/// A request to start one step of a node's operation.
struct Request<'a> {
    fleet: &'a FleetState,
    now: LogTime,
    node: &'a Node,
    operation: &'a Operation,
    step: Step,
    witness: Witness,
    /// The remaining disruption budget of the node's pool, or `None` without a configured pool.
    usage: Option<Usage>,
    planned: Option<Planned<'a>>,
}

/// The rollout that a requested step belongs to.
#[derive(Clone, Copy)]
struct Planned<'a> {
    rollout: &'a Rollout,
    load: &'a RolloutLoad,
    /// How many of the rollout's nodes are in progress. Set only when starting on another node.
    ahead: Option<usize>,
}

impl FleetState {
    /// Returns an evaluator of the safety rules for this state at `now`.
    pub fn gate(&self, now: LogTime) -> Gate<'_> {
        let (usage, loads, silent) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        Gate { fleet: self, now, usage, loads, silent, turns: 0 }
    }

    /// Returns the reason if observe mode, a pause or an open circuit breaker stops the
    /// node's operation. Even a step that has already started must then not kill jobs.
    #[doc(hidden)]
    pub fn stop_reason(&self, node: &Node, now: LogTime) -> Option<String> {
        let (operation, step, witness) = (node.operation()?, Step::Drain, Witness::Unspecified);
        let (usage, planned) = (None, None);
        let request = Request { fleet: self, now, node, operation, step, witness, usage, planned };
        let stops = [GateRule::Observe, GateRule::Pause, GateRule::Breaker];
        Some(stops.into_iter().find_map(|rule| rules::check(rule, &request))?.reason)
    }

    /// Returns the safeguard that has come up since the node's operation requested its termination.
    #[doc(hidden)]
    pub fn objection_to_termination(&self, node: &Node, now: LogTime) -> Option<String> {
        let (operation, step, witness) = (node.operation()?, Step::Terminate, Witness::Idle);
        let (usage, planned) = (None, None);
        let request = Request { fleet: self, now, node, operation, step, witness, usage, planned };
        let stops = [GateRule::Observe, GateRule::Pause, GateRule::Maintenance, GateRule::Breaker];
        let applies = |rule: &GateRule| {
            *rule != GateRule::Maintenance || !self.is_removed_despite_maintenance(node)
        };
        let denial =
            stops.into_iter().filter(applies).find_map(|rule| rules::check_plan(rule, &request));
        let rollout = self.rollout_of(operation).filter(|one| one.state != RolloutState::Running);
        let of_rollout = || rollout.map(|one| format!("rollout {} is {}", one.id, one.state));
        match denial {
            Some(Denial { rule: GateRule::Maintenance, .. }) => {
                Some("the node is in maintenance".to_owned())
            }
            Some(denial) => Some(denial.reason),
            None => of_rollout(),
        }
    }

    /// Returns whether a repair of the node's fault could run, apart from the disruption budget.
    #[doc(hidden)]
    pub fn may_repair_now(&self, node: &Node, now: LogTime) -> bool {
        self.repair_obstacle(node, now).is_none()
    }

    /// Returns the safeguard that keeps a repair of the node's fault from running, if one does.
    #[doc(hidden)]
    pub fn repair_obstacle(&self, node: &Node, now: LogTime) -> Option<String> {
        let stops = [
            GateRule::Suspended,
            GateRule::Observe,
            GateRule::Pause,
            GateRule::Maintenance,
            GateRule::Breaker,
        ];
        self.with_repair(node, None, now, |request| {
            Some(stops.into_iter().find_map(|rule| rules::check_plan(rule, request))?.reason)
        })
    }

    /// Evaluates a request to drain the node for a fault, whatever operation the node has.
    fn with_repair<T>(
        &self,
        node: &Node,
        usage: Option<Usage>,
        now: LogTime,
        evaluate: impl FnOnce(&Request<'_>) -> T,
    ) -> T {
        let (step, witness, planned) = (Step::Drain, Witness::Unspecified, None);
        let operation = &Need::new(Cause::Fault, step, String::new()).to_operation(node, now);
        evaluate(&Request { fleet: self, now, node, operation, step, witness, usage, planned })
    }

    /// Returns whether the mode of the instance's pool or provider forbids changing its machine.
    pub fn is_observed(&self, instance: &Instance) -> bool {
        self.instance_restriction(instance).is_some()
    }
}

impl<'a> Gate<'a> {
    /// Returns the state that the gate evaluates.
    pub fn fleet(&self) -> &'a FleetState {
        self.fleet
    }

    /// Returns the time at which the gate evaluates the rules.
    pub fn now(&self) -> LogTime {
        self.now
    }

    /// Returns whether so much of the node's pool is faulty that a common cause is likely.
    pub fn is_part_of_mass_fault(&mut self, node: &Node) -> bool {
        let usage = self.usage_of(node).copied();
        self.fleet.with_repair(node, usage, self.now, |request| request.mass_fault().is_some())
    }

    /// Decides whether `step` of the node's operation may start now.
    ///
    /// # Errors
    ///
    /// Fails with the first rule that denies the step.
    pub fn check(&mut self, node: &Node, step: Step, witness: Witness) -> Result<Permit, Denial> {
        self.check_rules(node, step, witness, Strictness::Enforced).map(|()| Permit(()))
    }

    /// Checks the leader's version of all rules, except the one about the node's work.
    pub fn check_apart_from_work(
        &mut self,
        node: &Node,
        step: Step,
        witness: Witness,
    ) -> Result<(), Denial> {
        self.check_rules(node, step, witness, Strictness::Planned)
    }

    fn check_rules(
        &mut self,
        node: &Node,
        step: Step,
        witness: Witness,
        strictness: Strictness,
    ) -> Result<(), Denial> {
        let Some(operation) = node.operation() else {
            let reason = format!("node {} has no operation", node.id);
            return Err(Denial { rule: GateRule::Needed, reason, until: None });
        };
        let (fleet, now) = (self.fleet, self.now);
        let usage = self.usage_of(node).copied();
        let load = fleet.rollout_of(operation).map(|one| (one, self.load_for(one, strictness)));
        let planned = load.as_ref().map(|(rollout, load)| Planned { rollout, load, ahead: None });
        let request = Request { fleet, now, node, operation, step, witness, usage, planned };
        let check = |rule: &GateRule| match strictness {
            Strictness::Enforced => rules::check(*rule, &request),
            Strictness::Planned if *rule == GateRule::Witness => None,
            Strictness::Planned => rules::check_plan(*rule, &request),
        };
        GateRule::ALL.iter().find_map(check).map_or(Ok(()), Err)
    }

    /// Decides whether an instance may be marked for termination outside an operation. That is for
    /// machines that have no node or have failed already, and for an operator's explicit request.
    ///
    /// # Errors
    ///
    /// Fails with the rule that denies the termination.
    pub fn check_instance(&self, instance: &Instance, by_operator: bool) -> Result<Permit, Denial> {
        if !self.fleet.supports(Feature::Operations) || !instance.is_live() {
            return Ok(Permit(()));
        }
        rules::restricted(self.fleet.instance_restriction(instance)).map_or(Ok(()), Err)?;
        let pause = self.fleet.pause_of(instance.pool.as_str()).filter(|_| !by_operator);
        pause.and_then(rules::paused).map_or(Ok(()), Err)?;
        let node = self.fleet.node_of_instance(instance.id.as_str());
        let denial = node.filter(|node| !by_operator && !node.is_gone()).and_then(|node| {
            let reason = format!("node {} is on the machine and may be running jobs", node.id);
            GateRule::NotDrained.deny(reason, None)
        });
        denial.map_or(Ok(Permit(())), Err)
    }

    /// Decides whether the provider may be called now for a step that is already in the Raft log.
    ///
    /// # Errors
    ///
    /// Fails with the rule that denies the provider call.
    pub fn check_call(&mut self, instance: &Instance, step: Step) -> Result<Permit, Denial> {
        rules::restricted(self.fleet.instance_restriction(instance)).map_or(Ok(()), Err)?;
        match self.fleet.node_of_instance(instance.id.as_str()) {
            _ if step == Step::Terminate && instance.state != InstanceState::Terminating => {
                let reason = format!("instance {} is {}", instance.id, instance.state);
                Err(Denial { rule: GateRule::Needed, reason, until: None })
            }
            // The node's work is not checked here: the call also needs a `Clearance`.
            Some(node) if step != Step::Terminate => self.check(node, step, Witness::Idle),
            _ => Ok(Permit(())),
        }
    }

    /// Counts a step that is about to be proposed against its pool's disruption budget.
    pub fn charge(&mut self, node: &Node) {
        let fleet = self.fleet;
        if let Some(operation) = node.operation().filter(|one| one.cause == Cause::Planned) {
            return self.charge_drain(operation);
        }
        let operation = node.operation().filter(|one| !fleet.has_begun(node, one));
        if let Some((operation, usage)) = operation.zip(self.usage_of(node))
            && !matches!(
                operation.cause,
                Cause::ScaleDown | Cause::Orphan | Cause::Preflight | Cause::NotJoined
            )
        {
            usage.charge(operation.cause);
        }
    }

    /// Returns how many nodes rollouts may have in progress within the disruption budget of the
    /// node's pool, or `None` if the node has no configured pool.
    pub fn planned_budget(&mut self, node: &Node) -> Option<usize> {
        self.usage_of(node).map(|usage| usage.at_once)
    }

    /// Returns by how many machines the node's pool exceeds its target, not counting those that are
    /// leaving without a replacement. The result is negative if the pool will be short.
    pub fn surplus(&mut self, node: &Node) -> i64 {
        self.usage_of(node).map_or(0, |usage| usage.surplus)
    }

    /// Returns how many machines a scale-down may remove from a pool: `surplus`, minus the machines
    /// that other operations will terminate and that have no replacement yet.
    pub fn removable(&self, pool: &str, surplus: usize) -> usize {
        let in_pool = |node: &Node| node.pool.as_ref().is_some_and(|name| name.as_str() == pool);
        let leaving = self.fleet.tracked_nodes().filter(|node| {
            GateRule::Needed.is_enforced() && in_pool(node) && self.fleet.leaves_unreplaced(node)
        });
        surplus.saturating_sub(leaving.count())
    }

    /// Adjusts the pool's cached count of surplus machines for a step that is about to be proposed.
    pub fn add_surplus(&mut self, node: &Node, machines: i64) {
        if let Some(usage) = self.usage_of(node) {
            usage.surplus += machines;
        }
    }

    fn usage_of(&mut self, node: &Node) -> Option<&mut Usage> {
        let (fleet, now) = (self.fleet, self.now);
        let pool = fleet.pool(node.pool.as_ref()?.as_str())?;
        Some(self.usage.entry(pool.name.clone()).or_insert_with(|| Usage::of(fleet, pool, now)))
    }
}

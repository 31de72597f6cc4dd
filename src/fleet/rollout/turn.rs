use navarch_proto::{api::HealthStatus, fleet::FailureKind};

use super::model::{Member, MemberState, Rollout};
use crate::{
    ids::NodeId,
    instance::state::InstanceState,
    node::model::Node,
    operation::restarts::NO_POWER_SWITCH,
    operation::{
        hand_over::ReplaceMethod,
        model::{Cause, Operation, OperationState, Step},
        need::Need,
        repair_action::RepairAction,
    },
    replay::{self, feature::Feature},
    state::FleetState,
    time::LogTime,
};

/// The label in which an agent newer than 0.2.0 reports its version.
pub const AGENT_LABEL: &str = "navarch.agent";
/// The label in which an agent lists its diagnostics other than repairs, separated by commas.
pub const PROGRAMS_LABEL: &str = "navarch.programs";
/// The name of the agent's built-in command that waits until no process uses the GPUs.
pub const AWAIT_IDLE: &str = "await-idle";

/// Whether a rollout can start on a pending node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Nothing about the node itself prevents the rollout from starting on it.
    Ready,
    /// Another operation on the node must end before the rollout can start on it.
    Occupied(String),
    /// The node is unavailable. It is skipped unless it recovers before all other nodes are done.
    Held(String),
    /// The rollout can never start on the node.
    Lost(String),
}

impl Node {
    /// Returns whether the node's agent is new enough to support rollout commands.
    pub fn has_current_agent(&self) -> bool {
        self.metadata().labels.contains_key(AGENT_LABEL)
    }
}

impl FleetState {
    /// Returns why the rollout's action is not possible on a node, and the remedy.
    pub fn unsuitability(&self, rollout: &Rollout, node: &Node) -> Option<String> {
        let not_allowed = |name: &str| {
            format!("the agent does not allow {name}; start it with --diagnostic {name}=/PROGRAM")
        };
        let lacks = |action| (!node.allows_repair(action)).then(|| not_allowed(action.name()));
        let (program, goal) = (&rollout.spec.program, rollout.goal());
        match goal {
            Step::Terminate
                if !rollout.spec.expected_driver.is_empty()
                    && self
                        .external_pool_of(node)
                        .is_some_and(|pool| pool.replace == ReplaceMethod::Karpenter.name()) =>
            {
                Some(
                    "Karpenter may launch no replacement to verify; omit --expect-driver"
                        .to_owned(),
                )
            }
            Step::Terminate if self.external_pool_of(node).is_some() => {
                let reason = "an external pool cannot launch a machine first; omit --max-surge";
                (rollout.spec.max_surge > Some(0)).then(|| reason.to_owned())
            }
            Step::Terminate | Step::RepairHost if self.instance_of(node).is_none() => Some(
                "Navarch did not launch the machine; adopt it with `navarch instance adopt`, or \
                 narrow the selection"
                    .to_owned(),
            ),
            Step::Terminate => None,
            Step::Restart if self.instance_of(node).is_none() && !self.has_power_switch(node) => {
                Some(NO_POWER_SWITCH.to_owned())
            }
            Step::Restart | Step::RepairHost if node.boot_id().is_empty() => Some(
                "the agent reports no boot id, which is needed to detect the end of a \
                 repair; upgrade the agent"
                    .to_owned(),
            ),
            Step::Restart | Step::RepairHost => None,
            Step::Run if !node.has_current_agent() => Some(
                "the agent is from release 0.2.0 or earlier, and cannot run programs for a \
                 rollout; upgrade the agent, or replace the machine"
                    .to_owned(),
            ),
            Step::Run => {
                let programs = node.metadata().labels.remove(PROGRAMS_LABEL).unwrap_or_default();
                match programs.split(',').any(|one| one == program) {
                    true => lacks(RepairAction::Reboot).filter(|_| rollout.spec.then_reboot),
                    false => Some(not_allowed(program)),
                }
            }
            _ => goal.repair().and_then(lacks),
        }
    }

    /// Returns whether the rollout can start on a pending node.
    pub fn readiness(&self, rollout: &Rollout, id: &NodeId, member: &Member) -> Readiness {
        let Some(node) = self.node(id.as_str()).filter(|node| !self.is_leaving(node)) else {
            return Readiness::Lost("the node was removed outside the rollout".to_owned());
        };
        if node.pool != member.pool {
            return Readiness::Lost("the node has moved to another pool".to_owned());
        }
        if node.pool.as_ref().is_some_and(|pool| self.is_retiring(pool.as_str())) {
            return Readiness::Lost("the node's pool is being removed".to_owned());
        }
        let is_retry = self.is_held_by_rollout(node, rollout)
            && node.lifecycle().scheduler_hold_since.is_none();
        let is_set_aside = node.scheduler.as_ref().is_some_and(|status| status.is_automatic);
        // The owner of a lost machine may never act, or may have removed it without a word.
        let awaits_owner = |one: &Operation| self.tracks_parts() && one.goal == Step::HandOver;
        let held = match node.operation() {
            one if node.is_lost() && one.is_none_or(awaits_owner) => "the node sends no heartbeats",
            // A pending repair does not block the rollout's retry of a failed node, because the
            // repair is itself waiting for the node's maintenance to end.
            Some(one) if is_retry && one.cause == Cause::Fault && !self.has_begun(node, one) => "",
            _ if !is_retry && node.maintenance_since().is_some() => "the node is in maintenance",
            Some(one) if one.state == OperationState::Blocked => {
                "an operation on the node is blocked"
            }
            Some(one) => {
                return Readiness::Occupied(format!("operation {} ({})", one.id, one.cause));
            }
            None if !is_retry && node.health.latched => "the node is unhealthy",
            None if !is_retry && is_set_aside && self.tracks_parts() => {
                "the scheduler or a health check has taken the node out of service"
            }
            None => "",
        };
        match held {
            "" => self.unsuitability(rollout, node).map_or(Readiness::Ready, Readiness::Held),
            held => Readiness::Held(held.to_owned()),
        }
    }

    /// Returns the operation that performs the rollout's action.
    pub(crate) fn planned_need(rollout: &Rollout) -> Need {
        let detail = if rollout.spec.reason.is_empty() { "" } else { ": " };
        let (id, action) = (rollout.id, rollout.action());
        let reason = format!("rollout {id} ({action}){detail}{}", rollout.spec.reason);
        Need { rollout: Some(id), ..Need::new(Cause::Planned, rollout.goal(), reason) }
    }

    /// Returns the steps that perform the rollout's action on a node.
    pub(crate) fn planned_steps(rollout: &Rollout, node: &Node) -> Vec<Step> {
        let (goal, spec) = (rollout.goal(), &rollout.spec);
        let steps = [
            (Step::LaunchReplacement, goal == Step::Terminate && spec.max_surge != Some(0)),
            (Step::Drain, true),
            (Step::AwaitIdle, node.has_current_agent()),
            (goal, true),
            (Step::Reboot, spec.then_reboot),
            (Step::Verify, goal != Step::Terminate),
        ];
        steps.into_iter().filter_map(|(step, is_used)| is_used.then_some(step)).collect()
    }

    /// Returns whether the replacement of a node's machine works, or `None` if that is not known
    /// yet. A launch that failed for lack of capacity yields `None`.
    pub(crate) fn successor_result(
        &self,
        member: &Member,
        now: LogTime,
    ) -> Option<Result<String, String>> {
        let instance = self.instance(member.successor.as_ref()?.as_str())?;
        let failed = |why: &str| Some(Err(format!("replacement {} failed: {why}", instance.id)));
        match instance.failure {
            FailureKind::Invalid => {
                let cause = &instance.status_message;
                let separator = if cause.is_empty() { "" } else { ": " };
                return failed(&format!(
                    "the provider rejected the launch request{separator}{cause}"
                ));
            }
            FailureKind::Stale => return failed("it did not become ready in time"),
            FailureKind::Preflight => return failed("it did not pass its preflight check"),
            // The confirmation of a termination replaces the message that had the reason.
            FailureKind::NotJoined
                if self.supports(Feature::Serving)
                    && instance.state == InstanceState::Terminated =>
            {
                return failed("it did not join its scheduler; see `navarch events`");
            }
            FailureKind::NotJoined => {
                return failed(instance.status_message.trim_start_matches("failed: "));
            }
            FailureKind::NodeLost => return failed("its node sent no heartbeats"),
            FailureKind::NodeUnhealthy => return failed("its node was unhealthy"),
            _ => {}
        }
        let node = self.node_of_instance(instance.id.as_str());
        let node = node.filter(|_| instance.state == InstanceState::Running)?;
        if let Some(fault) = node.faults().find(|fault| self.is_confirmed(node, fault, now)) {
            return failed(&fault.description());
        }
        let has_report = node.health.verdict != HealthStatus::Unknown
            || self.settings.enabled_health_checks.is_empty();
        let is_in_doubt = node.conditions().iter().any(|one| one.may_be_fault());
        let is_serving = match self.supports(Feature::Serving) {
            true => self.is_serving(node),
            false => replay::nodes::is_serving(self, node),
        };
        (has_report && !is_in_doubt && is_serving && !node.awaits_preflight)
            .then(|| Ok(format!("replaced by instance {}", instance.id)))
    }

    /// Returns whether a node in a rollout still needs a replacement to be launched.
    pub fn lacks_successor(&self, member: &Member, now: LogTime) -> bool {
        let instance = member.successor.as_ref().and_then(|id| self.instance(id.as_str()));
        instance.is_none_or(|one| !one.is_live() || Some(&one.pool) != member.pool.as_ref())
            && self.successor_result(member, now).is_none()
    }

    /// Returns the rollout's result for a terminated node, or `None` while its operation or its
    /// replacement is still pending.
    pub(crate) fn member_result(
        &self,
        rollout: &Rollout,
        id: &NodeId,
        member: &Member,
        now: LogTime,
    ) -> Option<(MemberState, String)> {
        if self.node(id.as_str()).is_some_and(|node| node.operation().is_some()) {
            return None;
        }
        if let Some(operation) = self.removal_by_owner(id, member) {
            return self.owner_result(operation, now);
        }
        match self.replacement_result(rollout, member, now) {
            Some(Ok(message)) => Some((MemberState::Succeeded, message)),
            Some(Err(message)) => Some((MemberState::Failed, message)),
            None => {
                let pool = member.pool.as_ref().and_then(|pool| self.pool(pool.as_str()));
                let is_full = pool.is_none_or(|pool| {
                    self.pool_counts(pool.name.as_str()).size() >= self.wanted_size(pool)
                        && !(self.supports(Feature::Serving) && self.has_joining_node(&pool.name))
                });
                let message = "the machine was terminated, and its pool needs no replacement";
                (is_full && self.lacks_successor(member, now))
                    .then(|| (MemberState::Succeeded, message.to_owned()))
            }
        }
    }

    /// Returns whether an `AdvanceRollout` proposal would record a result.
    pub fn has_due_results(&self, rollout: &Rollout, now: LogTime) -> bool {
        rollout
            .in_progress()
            .any(|(id, member)| self.member_result(rollout, id, member, now).is_some())
    }
}

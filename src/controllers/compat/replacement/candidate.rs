use navarch_agent_protocol::driver_report::DRIVER_GRACE;
use navarch_fleet::{
    CommandState, Drain, FleetState, Instance, InstanceState, Liveness, Loss, Node, Repair,
    RepairAction, RepairStep, SchedulingState,
};
use navarch_proto::fleet::{
    FailInstance, FailureKind, PoolSpec, TerminateInstance, proposal::Kind,
};
use navarch_provider::timestamp::millis;

use super::repairs;
use crate::{operation::drain::drain_backoff::DrainBackoff, scheduler::lost_nodes::Protection};

/// How long after an event (such as an XID error) marks a node unhealthy the node is replaced,
/// regardless of how many health reports it sent: 10 minutes.
const EVENT_GRACE_MS: u64 = 600_000;

/// A machine that its provider will reclaim within this time is drained immediately. The 65 minutes
/// cover Google Cloud's advance notice.
const SOON_MS: u64 = 3_900_000;

/// A machine that should be repaired or replaced, and why.
pub(crate) struct ReplacementCandidate<'a> {
    pub(crate) instance: &'a Instance,
    pub(crate) node: &'a Node,
    kind: FailureKind,
    pub(crate) reason: String,
    /// The repair to try first, or a `Replace` action that skips waiting for more health reports.
    /// `None` if neither applies.
    pub(crate) repair: Option<Repair>,
    /// The progress of a lost machine's restart, or `None` if no restart is planned.
    pub(crate) restart: Option<RepairStep>,
    /// Why a lost machine must not be disrupted yet. The replacer sets this from the scheduler's
    /// last poll.
    pub(crate) protection: Option<Protection>,
}

/// Returns a replacement candidate for the node, unless it is lost but still running jobs. The jobs
/// may take weeks, and the pool's other replacements must not wait for them.
pub(crate) fn candidate<'a>(
    fleet: &'a FleetState,
    node: &'a Node,
    now_ms: u64,
) -> Option<ReplacementCandidate<'a>> {
    let has_work = node.scheduler.as_ref().is_some_and(|status| !status.waits_for.is_empty());
    assess(fleet, node, now_ms).filter(|case| !(case.is_lost() && has_work))
}

/// Returns a candidate if `node`'s machine should be repaired or replaced. Standalone nodes and
/// retiring pools are excluded.
pub(super) fn assess<'a>(
    fleet: &'a FleetState,
    node: &'a Node,
    now_ms: u64,
) -> Option<ReplacementCandidate<'a>> {
    let instance = fleet.instance_of(node)?;
    if instance.state != InstanceState::Running || instance.node_id.as_ref() != Some(&node.id) {
        return None;
    }
    let spec = fleet.pool_spec(instance.pool.as_str()).filter(|spec| !spec.retiring)?;
    let repair = repairs::due(fleet, node);
    let stays = repair.is_some_and(|repair| repair.action != RepairAction::Replace);
    // A machine that its agent is rebooting is expected to be silent, so no provider restart is
    // planned.
    let restart = if stays { None } else { fleet.restart(node) };
    let is_repaired = stays || restart.is_some() || repairs::may_report_host(fleet, node);
    if !spec.auto_replace && !is_repaired && !node.health.is_repair_requested() {
        return None;
    }
    let case = |kind, reason| {
        Some(ReplacementCandidate {
            instance,
            node,
            kind,
            reason,
            repair,
            restart,
            protection: None,
        })
    };
    if let Liveness::Lost(loss) = &node.liveness
        && !stays
    {
        if just_repaired(fleet, node, loss, now_ms) {
            return None;
        }
        return case(FailureKind::NodeLost, format!("node {} is lost", node.id));
    }
    if is_unhealthy(spec, node, instance, repair, now_ms) {
        let reason = node.replacement_reason().to_string();
        return case(FailureKind::NodeUnhealthy, reason);
    }
    None
}

/// Returns whether a lost node's agent has just reported a finished repair. After a reboot, that
/// report may arrive before the first heartbeat.
fn just_repaired(fleet: &FleetState, node: &Node, loss: &Loss, now_ms: u64) -> bool {
    let commands = fleet.commands_of(node.id.as_str());
    let repaired = commands
        .iter()
        .filter(|one| one.state == CommandState::Succeeded && one.repair().is_some());
    let timeout_ms = fleet.settings().heartbeat_timeout_ms;
    repaired
        .filter_map(|one| one.finished_at)
        .any(|at| at >= loss.at && now_ms < at.plus_ms(timeout_ms).as_ms())
}

/// Returns whether a node that is marked unhealthy should be repaired or replaced: after enough
/// unhealthy reports, when a verdict caused by an event has lasted long enough, or when a repair
/// for the fault is known.
///
/// Remediation that has started also continues. Otherwise one healthy report would leave a drained
/// machine idle or terminate its replacement. An event with a known repair needs no confirmation,
/// because the GPU is idle until it is repaired.
fn is_unhealthy(
    spec: &PoolSpec,
    node: &Node,
    instance: &Instance,
    repair: Option<Repair>,
    now_ms: u64,
) -> bool {
    let health = &node.health;
    let driver_may_start = health.is_only_gpu_driver()
        && health.latched_at.is_some_and(|at| now_ms < at.plus_ms(millis(DRIVER_GRACE)).as_ms());
    let often = health.unhealthy_reports >= spec.unhealthy_after.max(1) && !driver_may_start;
    let since = health.unhealthy_event_at;
    let long = since.is_some_and(|at| at.plus_ms(EVENT_GRACE_MS).as_ms() <= now_ms);
    let is_known =
        repair.is_some_and(|repair| repair.step != RepairStep::Due || health.event.is_some());
    let leaves =
        matches!(node.administrative, SchedulingState::Draining(Drain { for_verdict: true, .. }));
    health.latched && (often || long || is_known || leaves || instance.is_being_replaced())
}

impl ReplacementCandidate<'_> {
    /// Returns whether the disruption budget is bypassed, because an operator requested the repair
    /// or the provider is about to reclaim the machine.
    pub(crate) fn is_requested(&self, now_ms: u64) -> bool {
        let asked = self.repair.is_some() && self.node.health.is_repair_requested();
        asked || self.leaves_soon(now_ms)
    }

    /// Returns whether the provider will reclaim the machine in about an hour or less, so that the
    /// drain cannot wait for a replacement.
    pub(crate) fn leaves_soon(&self, now_ms: u64) -> bool {
        let leaves_at = self.node.health.leaves_at();
        leaves_at.is_some_and(|at| at.as_ms() <= now_ms.saturating_add(SOON_MS))
    }

    /// Returns whether the workload system recently refused to drain this node, so that the pool's
    /// next candidate goes first.
    pub(crate) fn is_held(&self, drain_backoff: &DrainBackoff, now_ms: u64) -> bool {
        let begun = self.is_lost() || self.instance.is_being_replaced();
        match self.node.administrative {
            SchedulingState::Draining(_) | SchedulingState::Terminated => false,
            SchedulingState::Active | SchedulingState::Cordoned => {
                !begun && drain_backoff.hold(self.node.id.as_str(), now_ms)
            }
        }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.kind == FailureKind::NodeLost
    }

    /// Returns the candidate's sort key. Lost nodes come first, then draining nodes, then the rest,
    /// each by instance age.
    pub(crate) fn urgency(&self) -> (u8, navarch_fleet::LogTime) {
        let rank = match (self.kind, self.node.administrative) {
            (FailureKind::NodeLost, _) => 0,
            (_, SchedulingState::Draining(_)) => 1,
            _ => 2,
        };
        (rank, self.instance.created_at)
    }
}

/// Returns the next step for removing a candidate: drain a reachable node, then fail its instance
/// once the node is drained or lost.
pub(crate) fn retire(case: &ReplacementCandidate<'_>, now_ms: u64) -> Option<Kind> {
    let ReplacementCandidate { instance, node, kind, reason, .. } = case;
    let drained = match node.administrative {
        SchedulingState::Draining(Drain { drained, .. }) => drained,
        SchedulingState::Terminated => true,
        SchedulingState::Active | SchedulingState::Cordoned if *kind != FailureKind::NodeLost => {
            return Some(repairs::drain(node, now_ms));
        }
        SchedulingState::Active | SchedulingState::Cordoned => false,
    };
    if drained && *kind != FailureKind::NodeLost && node.health.leaves_at().is_some() {
        // A machine that the cloud is reclaiming is terminated without being marked as failed, so
        // that its GPUs are not quarantined and no circuit breaker counts it.
        return Some(Kind::TerminateInstance(TerminateInstance {
            instance_id: instance.id.as_str().to_owned(),
            reason: reason.clone(),
            instance_revision: instance.revision.0,
            ..TerminateInstance::default()
        }));
    }
    (drained || *kind == FailureKind::NodeLost).then(|| {
        Kind::FailInstance(FailInstance {
            instance_id: instance.id.as_str().to_owned(),
            kind: (*kind).into(),
            reason: reason.clone(),
            instance_revision: instance.revision.0,
            ended_ms: 0,
            lacked_capacity: false,
        })
    })
}

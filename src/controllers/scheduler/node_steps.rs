use navarch_analysis::Permission;
use navarch_fleet::{FleetState, Mode, Node, Observed, SchedulingState, shell_command};
use navarch_proto::fleet::{SchedulerNodeRecord, proposal::Kind};
use navarch_scheduler::{DriverUpgrade, SchedulerNode};
use navarch_util::one_line;

use super::{occupation::describe_work, testimony::is_acted_on, view::SchedulerView};
use crate::operation::drain::drains::{accept, conclude};

/// What follows the reason of a cordon that Navarch has written again.
const SET_AGAIN: &str = " (set again; ";
/// Why Navarch's cordon outlasts an uncordon: a resume would cancel the request.
const REQUEST: &str = "it waits for the reboot or shutdown that was requested there";

/// A request to the scheduler about one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Hold(String),
    /// Updates the reason of a cordon that Navarch has already set.
    UpdateReason(String),
    Release,
    /// Evicts the work that restarts elsewhere or, with a permission, all work.
    Evict(Option<Permission>),
}

/// The actions that bring one fleet node and its scheduler node in sync.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodePlan {
    pub(super) call: Option<Call>,
    /// The proposal to submit if the scheduler call succeeds or none is needed.
    pub(super) step: Option<Kind>,
    /// The scheduler status to record for the node.
    pub(super) record: SchedulerNodeRecord,
}

/// What is known about a draining node's work.
pub(super) struct Draining {
    pub(super) observed: Observed,
    /// The work that the drain has to clear.
    pub(super) waits_for: String,
    /// Whether Pods stay that are no work, so that the node is not drained even without work.
    pub(super) keeps_services: bool,
    /// Set if a deadline has passed.
    pub(super) overdue: Option<Permission>,
}

/// Compares a fleet node with its scheduler node. A cordon that was set outside Navarch is recorded
/// but never changed. Nothing in the scheduler ends one of Navarch's.
pub(super) fn plan(
    fleet: &FleetState,
    node: &Node,
    seen: &SchedulerNode,
    view: &SchedulerView,
    draining: Option<Draining>,
) -> NodePlan {
    let (ours, others) = (seen.cordoned_by_us.is_some(), seen.cordoned_by_others.as_deref());
    let is_held = ours || others.is_some();
    let is_opened = view.opened.contains(node.id.as_str());
    let is_out = match node.scheduling_state {
        _ if is_opened => false,
        SchedulingState::Cordoned | SchedulingState::Draining(_) => true,
        // An unhealthy node is cordoned immediately, because its drain may wait for a replacement
        // or the disruption budget and new jobs would fail meanwhile.
        SchedulingState::Active => node.health.latched && fleet.mode_of(node) > Mode::Observe,
        SchedulingState::Terminated => false,
    };
    let drain = node.scheduling_state.unfinished_drain();
    let waits_for = match &draining {
        Some(one) if drain.is_some() && is_held => one.waits_for.clone(),
        _ if drain.is_some() || node.is_lost() => describe_work(&seen.work),
        _ => String::new(),
    };
    let mut record = record_of(node, seen, is_out, waits_for);
    let was_cordoned = node.scheduler.as_ref().is_some_and(|record| record.cordoned_by_us);
    let (call, step) = match (is_out, is_held) {
        _ if fleet.mode_of(node) == Mode::Observe => {
            ((ours && !seen.has_request).then_some(Call::Release), None)
        }
        // The taint would keep the new driver's Pods out. The upgrade's own cordon keeps jobs out.
        (true, true) if seen.ownership.driver_upgrade == Some(DriverUpgrade::StartingDaemons) => {
            (ours.then_some(Call::Release), None)
        }
        (true, true) if seen.ownership.driver_upgrade.is_some() && !ours => {
            (Some(Call::Hold(node.reason().to_owned())), None)
        }
        // The scheduler may be more up to date than a restored record.
        (true, false) if was_cordoned && node.is_unconfirmed() && !is_acted_on(fleet, node) => {
            record.cordoned_by_us = true;
            (None, None)
        }
        (false, _) if node.is_unconfirmed() && !is_acted_on(fleet, node) => (None, None),
        // A missing mark is no order: the scheduler may have lost it.
        (true, false) if was_cordoned => (Some(Call::Hold(with_advice(node))), None),
        (true, false) => (Some(Call::Hold(node.reason().to_owned())), None),
        // A lost node is restarted or replaced once it is idle, so it is cordoned in the scheduler
        // to keep new jobs away. If an operator resumes it there, it is cordoned again.
        (false, _) if is_acted_on(fleet, node) => {
            ((!is_held).then(|| Call::Hold(node.reason().to_owned())), None)
        }
        (false, _) if seen.has_request => (None, None),
        (false, _) if ours => ((!may_be_next_spare(fleet, node)).then_some(Call::Release), None),
        (false, _) => (seen.has_stale_mark.then_some(Call::Release), None),
        (true, true) if is_outdated(node, seen) => {
            let unaccepted = drain.filter(|drain| !drain.accepted);
            let has_advice =
                seen.cordoned_by_us.as_ref().is_some_and(|one| one.contains(SET_AGAIN));
            let reason = if has_advice { with_advice(node) } else { node.reason().to_owned() };
            (Some(Call::UpdateReason(reason)), unaccepted.map(|_| accept(node)))
        }
        (true, true) => draining.map_or((None, None), |one| drain_step(fleet, node, seen, one)),
    };
    NodePlan { call, step, record }
}

/// Returns whether Navarch's cordon has to be written again. An accepted drain keeps its reason.
fn is_outdated(node: &Node, seen: &SchedulerNode) -> bool {
    let reason = seen.cordoned_by_us.as_deref().and_then(|text| text.split(SET_AGAIN).next());
    let has_old_reason = reason.is_some_and(|reason| one_line(reason) != one_line(node.reason()));
    seen.ownership.has_outdated_cordon
        || (has_old_reason
            && node.scheduling_state.unfinished_drain().is_none_or(|drain| !drain.accepted))
}

/// Plans the next drain step for a node that is already cordoned in the scheduler, so the snapshot
/// includes all of its work.
fn drain_step(
    fleet: &FleetState,
    node: &Node,
    seen: &SchedulerNode,
    Draining { observed, keeps_services, overdue, .. }: Draining,
) -> (Option<Call>, Option<Kind>) {
    let unfinished = node.scheduling_state.unfinished_drain();
    let step = conclude(fleet, node, &observed, "no work is left on the node")
        .filter(|_| !keeps_services || unfinished.is_none())
        .or_else(|| unfinished.filter(|drain| !drain.accepted).map(|_| accept(node)));
    ((unfinished.is_some() || !seen.work.is_empty()).then_some(Call::Evict(overdue)), step)
}

/// Returns what the fleet stores of a node's cordons in its scheduler.
fn record_of(
    node: &Node,
    seen: &SchedulerNode,
    is_out: bool,
    waits_for: String,
) -> SchedulerNodeRecord {
    let (ours, others) = (seen.cordoned_by_us.is_some(), seen.cordoned_by_others.as_deref());
    let manual = others.filter(|_| !seen.is_cordoned_automatically).or(seen.maintenance.as_deref());
    let reason = manual.or(others).unwrap_or_default();
    let is_requested = ours && seen.has_request && reason.is_empty();
    SchedulerNodeRecord {
        node_id: node.id.as_str().to_owned(),
        cordoned_by_us: ours && is_out,
        cordoned_by_others: if is_requested { REQUEST } else { reason }.to_owned(),
        waits_for,
        is_automatic: is_requested || (seen.is_cordoned_automatically && manual.is_none()),
        ..SchedulerNodeRecord::default()
    }
}

/// Returns the reason of a cordon that is written again, with what ends it.
fn with_advice(node: &Node) -> String {
    let uncordon = shell_command("uncordon", node.id.as_str());
    let advice = match node.operator_hold() {
        _ if node.health.latched => {
            format!("only a repair or `{uncordon} --clear-faults` ends this")
        }
        Some(_) => format!("only `{uncordon}` ends this"),
        None => {
            format!("`{}` says what ends this", shell_command("explain node", node.id.as_str()))
        }
    };
    format!("{}{SET_AGAIN}{advice})", node.reason())
}

/// Returns whether `node` may become a spare when its join is recorded. A job could start on it if
/// it were uncordoned before that.
fn may_be_next_spare(fleet: &FleetState, node: &Node) -> bool {
    let spec = node.pool.as_ref().and_then(|name| fleet.pool_spec(name.as_str()));
    spec.is_some_and(|spec| spec.spares > 0) && node.is_joining()
}

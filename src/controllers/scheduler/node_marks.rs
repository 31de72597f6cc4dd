//! Keeps Navarch's conditions and annotations on scheduler nodes current. They are compared with
//! the last poll, so an unchanged node causes no request, even after a leader change.

use futures::future::join_all;
use navarch_fleet::{Cause, FleetState, Mode, Node, ReplaceMethod, Step};
use navarch_scheduler::{Scheduler, SchedulerError, SchedulerNode};
use navarch_store::leader::Report;

use super::view::SchedulerView;

/// Maximum number of changes per poll, so that they do not delay drains.
const CHANGES_PER_PASS: usize = 32;

enum Change<'a> {
    Health(Option<&'a str>),
    Replacement(&'a str),
    Protection(bool),
    EndHandOver,
    /// Removes the annotations of a taint that an operator has removed.
    Release,
}

/// Returns whether autoscalers must keep the node: it is a spare, or Navarch is working on it. A
/// node that Navarch will not repair is left to its owner.
pub(super) fn protects(fleet: &FleetState, node: &Node, seen: &SchedulerNode) -> bool {
    let is_kept = match node.operation() {
        Some(one) if one.hand_over.is_some() => one.step() == Some(Step::Verify),
        Some(one) => {
            one.holds_node()
                && !matches!(one.cause, Cause::Interruption | Cause::ScaleDown | Cause::Orphan)
        }
        None if node.faults().any(|one| !fleet.is_confirmed(node, one, fleet.log_time())) => {
            fleet.offers(node, Step::ResetGpu) || fleet.offers(node, Step::Reboot)
        }
        None => node.spare_since.is_some(),
    };
    is_kept && fleet.mode_of(node) == Mode::Repair && !seen.ownership.is_being_removed
}

fn changes<'a>(fleet: &FleetState, node: &'a Node, seen: &SchedulerNode) -> Vec<Change<'a>> {
    let (mut changes, marks) = (Vec::new(), &seen.ownership);
    let is_shown = fleet.mode_of(node) > Mode::Observe;
    let why = match (node.health.latched, node.is_lost()) {
        (true, _) if node.health.reason.is_empty() => "a health check failed",
        (true, _) => &node.health.reason,
        (false, true) => "the node's agent is not sending heartbeats",
        (false, false) => "",
    };
    // A healthy node that another system owns has no mark of Navarch.
    let is_foreign = || fleet.external_pool_of(node).is_some() || fleet.is_selectable(node);
    let unhealthy = Some(why).filter(|why| is_shown && !(why.is_empty() && is_foreign()));
    let manual = node.operation().filter(|one| {
        one.replace_method() == Some(ReplaceMethod::Manual) && one.step() == Some(Step::AwaitOwner)
    });
    let replacement = manual.filter(|_| is_shown).map_or("", |one| &one.reason);
    if let Some(written) = &marks.conditions {
        changes.extend(
            (written.unhealthy.as_deref() != unhealthy).then_some(Change::Health(unhealthy)),
        );
        changes.extend(
            (written.needs_replacement != replacement).then_some(Change::Replacement(replacement)),
        );
    }
    let wanted = protects(fleet, node, seen);
    if marks.is_protected_by_us == Some(!wanted) {
        let is_resumed = !node.wants_attention() && seen.cordoned_by_us.is_none();
        changes.push(if is_resumed { Change::Release } else { Change::Protection(wanted) });
    }
    if marks.hand_over_key.is_some() && node.hand_over().is_none() {
        changes.push(Change::EndHandOver);
    }
    changes
}

async fn apply(
    scheduler: &dyn Scheduler,
    name: &str,
    change: &Change<'_>,
) -> Result<(), SchedulerError> {
    match *change {
        Change::Health(why) => scheduler.report_health(name, why).await,
        Change::Replacement(why) => scheduler.report_replacement(name, why).await,
        Change::Protection(protects) => scheduler.set_protection(name, protects).await,
        Change::EndHandOver => scheduler.end_hand_over(name).await,
        Change::Release => scheduler.release(name).await,
    }
}

/// Writes the marks that differ from the fleet state.
pub(super) async fn update(
    fleet: &FleetState,
    view: &SchedulerView,
    scheduler: &dyn Scheduler,
    report: &mut Report,
) {
    let mut due = Vec::new();
    for (node, seen) in view.matched(fleet) {
        for change in changes(fleet, node, seen) {
            due.push((seen.name.as_str(), change));
        }
    }
    // Conditions need another permission, whose absence must not hold up the other changes.
    due.sort_by_key(|(_, change)| match change {
        Change::Health(Some("") | None) => 2,
        Change::Health(_) | Change::Replacement(_) => 1,
        _ => 0,
    });
    due.truncate(CHANGES_PER_PASS);
    let calls: Vec<_> = due.iter().map(|(name, change)| apply(scheduler, name, change)).collect();
    let answers = join_all(calls).await;
    for ((name, _), answer) in due.iter().zip(answers) {
        if let Err(error) = answer {
            report.fail(format!("cannot update {} node {name}: {error}", view.name));
        }
    }
}

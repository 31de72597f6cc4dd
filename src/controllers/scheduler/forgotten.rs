//! Removes Navarch's marks from the scheduler nodes whose records an operator has deleted.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{EventKind, FleetState};
use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};
use navarch_scheduler::{Scheduler, SchedulerError, SchedulerNode};
use navarch_store::leader::Report;

use super::view::SchedulerView;

/// How long a running agent takes to register again, after the heartbeat that finds its node forgotten.
const REGISTER_MS: u64 = 10_000;

/// The event log is the record of such nodes, so a new leader reads it from its start.
#[derive(Default)]
pub(super) struct Forgotten {
    event_index: u64,
    previous: Option<Arc<SchedulerView>>,
    /// When each node was forgotten, by its name in the scheduler, until its marks are seen to be gone.
    open: BTreeMap<String, u64>,
}

/// Returns the ID of the node that an event shows to be forgotten. The cordon of a terminated one keeps
/// jobs off a machine that is gone, and has to stay.
fn forgotten_id(event: &FleetEvent) -> Option<&str> {
    let was_live = event.changes.iter().all(|change| change.before != "terminated");
    let is_forgotten =
        event.kind == EventKind::NodeForgotten.as_str() && event.reason == "forgotten";
    event.subject.strip_prefix("node/").filter(|_| is_forgotten && was_live)
}

fn has_conditions(seen: &SchedulerNode) -> bool {
    seen.ownership.conditions.as_ref().is_some_and(|written| *written != Default::default())
}

fn has_cordon(seen: &SchedulerNode) -> bool {
    seen.cordoned_by_us.is_some() || seen.has_stale_mark
}

async fn remove(scheduler: &dyn Scheduler, seen: &SchedulerNode) -> Result<(), SchedulerError> {
    if has_cordon(seen) {
        scheduler.release(&seen.name).await?;
    }
    if has_conditions(seen) {
        scheduler.report_health(&seen.name, None).await?;
        scheduler.report_replacement(&seen.name, "").await?;
    }
    if seen.ownership.hand_over_key.is_some() {
        scheduler.end_hand_over(&seen.name).await?;
    }
    Ok(())
}

impl Forgotten {
    pub(super) async fn unmark(
        &mut self,
        fleet: &FleetState,
        view: &Arc<SchedulerView>,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        for seen in self.due(fleet, view) {
            if let Err(why) = remove(scheduler, seen).await {
                let (scheduler, name) = (view.name, &seen.name);
                report.fail(format!("cannot unmark the forgotten {scheduler} node {name}: {why}"));
            }
        }
    }

    fn due<'a>(
        &mut self,
        fleet: &FleetState,
        view: &'a Arc<SchedulerView>,
    ) -> Vec<&'a SchedulerNode> {
        let previous = self.previous.replace(Arc::clone(view));
        let since = std::mem::replace(&mut self.event_index, fleet.last_event_index());
        for event in fleet.events_since(since, usize::MAX) {
            let Some(id) = forgotten_id(event) else { continue };
            let known = view.node(id).or_else(|| previous.as_ref()?.node(id));
            let is_named = |seen: &&SchedulerNode| {
                seen.hosts.iter().chain(&seen.machine_ids).chain([&seen.name]).any(|one| one == id)
            };
            if let Some(seen) = known.or_else(|| view.snapshot.nodes.iter().find(is_named)) {
                self.open.insert(seen.name.clone(), event.time.as_ref().map_or(0, to_unix_ms));
            }
        }
        if self.open.is_empty() {
            return Vec::new();
        }
        let mut open = std::mem::take(&mut self.open);
        // A node that has registered again has its marks reconciled like any other.
        for id in view.indexes.keys().filter(|id| fleet.node(id).is_some()) {
            view.node(id).and_then(|seen| open.remove(&seen.name));
        }
        let wait_ms = 2 * fleet.settings().heartbeat_interval_ms + REGISTER_MS;
        let mut due = Vec::new();
        for seen in &view.snapshot.nodes {
            let Some(at_ms) = open.remove(&seen.name) else { continue };
            let is_marked =
                has_cordon(seen) || has_conditions(seen) || seen.ownership.hand_over_key.is_some();
            // A later machine of the same name may have joined with Navarch's taint.
            if is_marked && seen.joined_ms.is_none_or(|joined_ms| joined_ms <= at_ms) {
                self.open.insert(seen.name.clone(), at_ms);
                due.extend((at_ms.saturating_add(wait_ms) <= view.at_ms).then_some(seen));
            }
        }
        due
    }
}

//! Keeps jobs off the scheduler nodes whose machines have been terminated.

use std::{collections::BTreeSet, sync::Arc};

use navarch_fleet::{FleetState, Mode};
use navarch_scheduler::{Scheduler, SchedulerError, SchedulerNode};
use navarch_store::leader::{LeaderSession, Report};

use super::view::SchedulerView;

/// Removes such nodes, and cordons those that must stay: nodes from the scheduler's configuration
/// file, and nodes that only a host name identified. The next machine of such a node releases it.
///
/// A node is cordoned only once, because it may get a machine that is not the fleet's.
#[derive(Default)]
pub(super) struct Vacated {
    previous: Option<Arc<SchedulerView>>,
    /// The names of the nodes whose cordon the scheduler has not accepted yet.
    open: BTreeSet<String>,
}

impl Vacated {
    pub(super) async fn close(
        &mut self,
        leader: &LeaderSession,
        fleet: &FleetState,
        view: &Arc<SchedulerView>,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        for (seen, removes) in self.plan(fleet, view) {
            let node = &seen.name;
            let result = match leader.check_lease() {
                Ok(()) if removes => scheduler.remove(node).await,
                Ok(()) => scheduler.hold(node, "its machine is gone").await,
                Err(doubt) => Err(SchedulerError::Failed(doubt.to_string())),
            };
            match result {
                Ok(()) => report.steps += 1,
                Err(why) => {
                    self.open.extend((!removes).then(|| node.clone()));
                    let (verb, name) = (if removes { "remove" } else { "cordon" }, view.name);
                    report.fail(format!(
                        "cannot {verb} {name} node {node}, whose machine is gone: {why}"
                    ));
                }
            }
        }
    }

    /// Returns the nodes to close, each with whether it can be removed.
    fn plan<'a>(
        &mut self,
        fleet: &FleetState,
        view: &'a Arc<SchedulerView>,
    ) -> Vec<(&'a SchedulerNode, bool)> {
        let mut open = std::mem::take(&mut self.open);
        if let Some(previous) = self.previous.replace(Arc::clone(view)) {
            let left = previous.indexes.keys().filter(|id| !view.indexes.contains_key(*id));
            let ended = left.filter_map(|id| fleet.node(id)).filter(|node| {
                fleet.instance_of(node).is_some_and(|instance| instance.is_finished())
                    && fleet.mode_of(node) != Mode::Observe
            });
            let listed = ended.filter_map(|node| previous.node(node.id.as_str()));
            open.extend(listed.map(|seen| seen.name.clone()));
        }
        let nodes = &view.snapshot.nodes;
        let gone = view.gone.iter().filter_map(|index| nodes.get(*index));
        let removable: Vec<_> = gone.filter(|seen| seen.is_dynamic).collect();
        let matched = view.indexes.values().filter_map(|index| nodes.get(*index));
        for seen in matched.chain(removable.iter().copied()) {
            open.remove(&seen.name);
        }
        let staying = nodes.iter().filter(|seen| {
            open.contains(&seen.name)
                && seen.is_there
                && seen.cordoned_by_us.is_none()
                && seen.cordoned_by_others.is_none()
        });
        let removals = removable.into_iter().map(|seen| (seen, true));
        removals.chain(staying.map(|seen| (seen, false))).collect()
    }
}

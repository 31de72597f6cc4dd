use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_fleet::{FleetState, LocationSource, Mode};
use navarch_provider::{MachineLocation, location_queries::location_records};
use navarch_scheduler::kubernetes::{labeled_location, needs_labels, topology_labels};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::schedulers::Schedulers;
use crate::{
    notify::notifiers::{Notifiers, schedulers},
    periods::IDLE_PERIOD,
};

/// Maximum nodes labeled per Kubernetes cluster and controller run, so that drains are not delayed.
const NODES_PER_PASS: usize = 64;

/// The controller that reads each node's network location from its Kubernetes labels, and publishes
/// node locations as Navarch's own Kubernetes labels.
pub(crate) struct NodeLabels(pub(crate) Arc<Notifiers>, pub(crate) Schedulers);

#[async_trait]
impl Controller for NodeLabels {
    fn name(&self) -> &'static str {
        "node-labels"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        IDLE_PERIOD
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        for spec in schedulers(&fleet) {
            let view = self.1.matched(spec, leader.now_ms());
            let Some(view) = view.filter(|_| spec.kubernetes.is_some()) else { continue };
            let Ok(scheduler) = self.0.scheduler(&fleet, spec) else { continue };
            let (mut reported, mut changes) = (Vec::new(), Vec::new());
            for (node, seen) in view.matched(&fleet) {
                let (switches, nvlink_domain) = labeled_location(seen);
                let location = MachineLocation::new(node.id.as_str(), switches, nvlink_domain);
                reported.push((node, location.path, location.nvlink_domain));
                let pool = node.pool.as_ref().and_then(|pool| fleet.pool_spec(pool.as_str()));
                let topology = pool.and_then(|pool| pool.topology.as_ref());
                let topology = topology.filter(|_| fleet.mode_of(node) > Mode::Observe);
                let prefix = topology.map_or("", |topology| &topology.label_prefix);
                let wanted = topology_labels(prefix, node.path(), node.nvlink_domain());
                if changes.len() < NODES_PER_PASS && needs_labels(seen, &wanted) {
                    changes.push((&seen.name, wanted));
                }
            }
            let steps = location_records(LocationSource::Kubernetes, reported);
            if leader.apply_steps(steps, &mut report).await.is_break()
                || leader.check_lease().is_err()
            {
                break;
            }
            let calls: Vec<_> =
                changes.iter().map(|(name, wanted)| scheduler.set_labels(name, wanted)).collect();
            for (answer, (name, _)) in join_all(calls).await.into_iter().zip(&changes) {
                if let Err(error) = answer {
                    report.fail(format!("cannot label Kubernetes node {name}: {error}"));
                }
            }
        }
        report
    }
}

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_fleet::{FleetState, LocationSource, Mode, Node};
use navarch_proto::fleet::{RecordSchedulerLabels, proposal::Kind, record_scheduler_labels::Entry};
use navarch_provider::{MachineLocation, location_queries::location_records};
use navarch_scheduler::{
    SchedulerNode,
    kubernetes::{description, labeled_location, needs_labels, topology_labels},
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::schedulers::Schedulers;
use crate::{
    notify::notifiers::{Notifiers, schedulers},
    periods::IDLE_PERIOD,
};

/// Maximum nodes labeled per Kubernetes cluster and controller run, so that drains are not delayed.
const NODES_PER_PASS: usize = 64;

/// The most labels that are copied from one node.
const MAX_LABELS: usize = 128;

/// The controller that copies each node's labels and location from Kubernetes, and publishes node
/// locations as Navarch's own Kubernetes labels.
pub(crate) struct NodeLabels(pub(crate) Arc<Notifiers>, pub(crate) Schedulers);

/// Returns a node's labels in Kubernetes, with its region, zone and type, if the fleet has other ones. What
/// its agent or its instance says comes first. A node does not leave a zone whose breaker is open.
fn copy(fleet: &FleetState, node: &Node, seen: &SchedulerNode) -> Option<Entry> {
    let (labeled, labels) = description(seen.labels.iter().map(|(key, value)| (&**key, &**value)));
    let labels = || labels.iter().map(|(key, value)| (*key, *value)).take(MAX_LABELS);
    let (earlier, _) = description(node.scheduler_labels());
    let mut wanted = node.region_zone_and_type();
    for ((value, earlier), labeled) in wanted.iter_mut().zip(earlier).zip(labeled) {
        if node.instance_id.is_none() && (value.is_empty() || *value == earlier) {
            *value = labeled;
        }
    }
    let is_moved = wanted != node.region_zone_and_type();
    let is_current = !is_moved && labels().eq(node.scheduler_labels());
    if is_current || (is_moved && fleet.stopped_by(node, fleet.log_time()).is_some()) {
        return None;
    }
    let [region, zone, instance_type] = wanted.map(str::to_owned);
    Some(Entry {
        node_id: node.id.to_string(),
        incarnation: node.incarnation,
        labels: labels().flat_map(|(key, value)| [key, "=", value, "\n"]).collect(),
        region,
        zone,
        instance_type,
    })
}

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
            let (mut reported, mut copies, mut changes) = (Vec::new(), Vec::new(), Vec::new());
            for (node, seen) in view.matched(&fleet) {
                if fleet.records_machines() {
                    copies.extend(copy(&fleet, node, seen));
                }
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
            let mut steps = location_records(LocationSource::Kubernetes, reported);
            let record = |nodes: &[Entry]| RecordSchedulerLabels { nodes: nodes.to_vec() };
            steps
                .extend(copies.chunks(NODES_PER_PASS).map(record).map(Kind::RecordSchedulerLabels));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduler::shared_nodes_test::Cluster;

    #[tokio::test(flavor = "current_thread")]
    async fn node_follows_its_labels_in_kubernetes_unless_it_has_an_instance() {
        let cluster = Cluster::running(Vec::new()).await;
        cluster.fleet.register_in("", "s1", "boot-1");
        let label = |id: &str, zone: &str, kind: &str| {
            let labels = [
                ("topology.kubernetes.io/zone", zone),
                ("node.kubernetes.io/instance-type", kind),
                ("nvidia.com/gfd.timestamp", zone),
            ];
            let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            let seen = SchedulerNode { labels, ..SchedulerNode::default() };
            let fleet = cluster.fleet.world.fleet();
            copy(&fleet, fleet.node(id).unwrap(), &seen)
        };
        for (zone, kind, expected) in [("a", "k3s", ""), ("b", "p5", "p5")] {
            let entry = label("s1", zone, kind).unwrap();
            assert_eq!((&*entry.zone, &*entry.instance_type), (zone, expected));
            assert_eq!(entry.labels.lines().count(), 2);
            let record = RecordSchedulerLabels { nodes: vec![entry] };
            cluster.fleet.world.accept(Kind::RecordSchedulerLabels(record));
            assert_eq!(label("s1", zone, kind), None);
        }
        assert_ne!(label("m-i1", "b", "p5").unwrap().zone, "b");
        let wanted = ("topology.kubernetes.io/zone".to_owned(), "b".to_owned());
        assert!(
            cluster.fleet.world.fleet().node("s1").unwrap().has_labels([(&wanted.0, &wanted.1)])
        );
    }
}

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, INSTANCE_LABEL, Node, NodeId, SchedulingState};
use navarch_proto::fleet::{DrainNode, RecordOrphan, proposal::Kind};
use navarch_provider::{Machine, labels};

use super::ownership::label;
use crate::scheduling::schedulers::Schedulers;

/// The pool name recorded for an orphan that has no pool label.
const NO_POOL: &str = "orphans";

/// Decides what must happen before a machine without an active instance record can be terminated.
pub(super) struct Disposal<'a> {
    fleet: &'a FleetState,
    schedulers: &'a Schedulers,
    now_ms: u64,
    /// Standalone nodes, keyed by the instance label that their agent reports.
    by_instance: BTreeMap<String, &'a Arc<Node>>,
}

/// The reason an orphaned machine cannot be terminated yet.
pub(super) enum Obstacle {
    /// The machine's node must be drained first. Contains the proposal that starts the drain, or
    /// `None` if it has already started.
    Drain(NodeId, Option<Box<Kind>>),
    /// The machine is kept, for the given reason.
    Kept(String),
}

impl<'a> Disposal<'a> {
    /// Indexes the standalone nodes, which scans the whole fleet.
    pub(super) fn new(fleet: &'a FleetState, schedulers: &'a Schedulers, now_ms: u64) -> Self {
        let named = |node: &'a Arc<Node>| Some((node.label(INSTANCE_LABEL)?, node));
        let by_instance = fleet.nodes().filter(is_standalone).filter_map(named).collect();
        Self { fleet, schedulers, now_ms, by_instance }
    }

    /// Returns what blocks terminating `machine`, or `None` if it can be terminated now.
    pub(super) fn obstacle(&self, machine: &Machine) -> Option<Obstacle> {
        let pool = label(machine, labels::POOL).unwrap_or(NO_POOL);
        if self.fleet.pool(pool).is_some_and(|pool| pool.paused) {
            return Some(Obstacle::Kept(format!("pool {pool} is paused")));
        }
        let instance = label(machine, labels::INSTANCE).unwrap_or_default();
        let names = [machine.id.as_str(), machine.name.as_str()];
        let by_name = names.iter().filter_map(|name| self.fleet.node(name)).find(is_standalone);
        let Some(node) = by_name.or_else(|| self.by_instance.get(instance).copied()) else {
            let names = [names[0], names[1], instance];
            let work = self.schedulers.work_without_node(self.fleet, pool, &names, self.now_ms);
            return work.map(Obstacle::Kept);
        };
        match node.administrative {
            SchedulingState::Active => {
                Some(Obstacle::Drain(node.id.clone(), Some(Box::new(drain(node, machine)))))
            }
            SchedulingState::Cordoned => Some(Obstacle::Kept(format!(
                "its node {} is cordoned; drain or uncordon it to have the machine terminated",
                node.id
            ))),
            SchedulingState::Draining(drain) if !drain.drained => {
                Some(Obstacle::Drain(node.id.clone(), None))
            }
            SchedulingState::Draining(_) | SchedulingState::Terminated => None,
        }
    }
}

/// Returns whether `node` is live and has no instance. A node with an instance runs on that
/// instance's machine, even if another cloud has a machine with the same ID.
fn is_standalone(node: &&Arc<Node>) -> bool {
    node.instance_id.is_none() && !node.is_gone()
}

/// Builds the proposal that drains an orphan's node. The drain has no deadline, because the machine
/// is healthy.
fn drain(node: &Node, machine: &Machine) -> Kind {
    Kind::DrainNode(DrainNode {
        node_id: node.id.to_string(),
        reason: format!(
            "machine {} has this cluster's label but no active instance record; it will be \
             terminated after the drain",
            machine.id
        ),
        ..DrainNode::default()
    })
}

/// Builds the proposal that records an orphan for termination, or only reports it if `report_only`
/// is set.
pub(super) fn record(
    provider: &str,
    machine: &Machine,
    instance_id: String,
    report_only: bool,
) -> Kind {
    let named = label(machine, labels::INSTANCE).unwrap_or("none");
    Kind::RecordOrphan(RecordOrphan {
        instance_id,
        pool: label(machine, labels::POOL).unwrap_or(NO_POOL).to_owned(),
        provider: provider.to_owned(),
        provider_ref: machine.id.clone(),
        region: machine.region.clone(),
        zone: machine.zone.clone(),
        instance_type: machine.instance_type.clone(),
        reason: format!(
            "machine {} of {provider} has this cluster's label, but no instance record matches it (its instance label: {named})",
            machine.id
        ),
        report_only,
    })
}

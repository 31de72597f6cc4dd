use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_analysis::clear_step;
use navarch_fleet::{
    Cause, EventKind, FleetState, Gate, INSTANCE_LABEL, LogTime, Node, NodeId, PoolName, Step,
};
use navarch_proto::fleet::{CreateOperation, RecordOrphan, proposal::Kind};
use navarch_provider::{Machine, labels};
use navarch_store::liveness::Liveness;

use crate::{
    instance::ownership::label, notify::event_mapping::node_of, scheduler::schedulers::Schedulers,
};

/// The pool name recorded for an orphan that has no pool label.
const NO_POOL: &str = "orphans";

/// Decides what must happen before a machine without an active instance record can be terminated.
pub(super) struct Disposal<'a> {
    fleet: &'a FleetState,
    schedulers: &'a Schedulers,
    liveness: &'a Liveness,
    now: LogTime,
    gate: Gate<'a>,
    /// Standalone nodes, keyed by the instance label that their agent reports.
    by_instance: BTreeMap<String, &'a Arc<Node>>,
    /// The lost nodes whose records have expired, according to the event log.
    expired: OnceCell<BTreeSet<&'a str>>,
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
    pub(super) fn new(
        fleet: &'a FleetState,
        schedulers: &'a Schedulers,
        liveness: &'a Liveness,
        now: LogTime,
    ) -> Self {
        let named = |node: &'a Arc<Node>| Some((node.label(INSTANCE_LABEL)?, node));
        let by_instance = fleet.nodes().filter(is_standalone).filter_map(named).collect();
        Self {
            fleet,
            schedulers,
            liveness,
            now,
            gate: fleet.gate(now),
            by_instance,
            expired: OnceCell::new(),
        }
    }

    /// Returns the standalone node that runs on `machine`, if any.
    pub(super) fn node_of(&self, machine: &Machine) -> Option<&'a Node> {
        let fleet = self.fleet;
        let names = [machine.id.as_str(), machine.name.as_str()];
        let by_name = names.iter().filter_map(|name| fleet.node(name)).find(is_standalone);
        let by_label = || self.by_instance.get(label(machine, labels::INSTANCE)?).copied();
        by_name.or_else(by_label).map(|node| &**node)
    }

    /// Returns what blocks terminating `machine`, or `None` if it can be terminated now. `note` is
    /// appended to the reason of a drain.
    pub(super) fn obstacle(
        &mut self,
        provider: &str,
        machine: &Machine,
        note: &str,
    ) -> Option<Obstacle> {
        let (fleet, node) = (self.fleet, self.node_of(machine));
        let pool = label(machine, labels::POOL).unwrap_or(NO_POOL);
        if let Some(denial) = self.gate.orphan_denial(provider, pool, node) {
            return Some(Obstacle::Kept(denial.reason));
        }
        if let Some(why) = self.shared_node(machine) {
            return Some(Obstacle::Kept(why));
        }
        let Some(node) = node else {
            let instance = label(machine, labels::INSTANCE).unwrap_or_default();
            let names = [machine.id.as_str(), machine.name.as_str(), instance];
            let work = self.schedulers.work_without_node(fleet, pool, &names, self.now.as_ms());
            return work.or_else(|| self.expired_node(pool, &names)).map(Obstacle::Kept);
        };
        if let Some(why) = self.hold(node).or_else(|| self.possible_work(node)) {
            return Some(Obstacle::Kept(why));
        }
        if !node.is_orphan_being_removed() {
            return Some(match node.operation() {
                Some(other) if !fleet.may_take_over(node, Cause::Orphan, self.now) => {
                    Obstacle::Kept(format!(
                        "the machine's node {} has operation {} in progress",
                        node.id, other.id
                    ))
                }
                _ => Obstacle::Drain(node.id.clone(), Some(Box::new(drain(node, machine, note)))),
            });
        }
        if !is_drained(node) {
            return Some(Obstacle::Drain(node.id.clone(), None));
        }
        let denial = self.gate.check_orphan(provider, pool, Some(node)).err();
        let work = || {
            let seen = self.schedulers.observe(fleet, node, self.now);
            clear_step(fleet, node, &seen, self.now).err()
        };
        denial.map(|denial| denial.reason).or_else(work).map(Obstacle::Kept)
    }

    /// Returns a message if the machine's node was lost until its record expired, and no scheduler
    /// knows its jobs. That the record is gone does not show that they are.
    fn expired_node(&self, pool: &str, names: &[&str]) -> Option<String> {
        let fleet = self.fleet;
        let notifier = fleet.notifier_of(PoolName::new(pool).ok().as_ref());
        if notifier.is_some_and(|spec| spec.is_scheduler()) {
            return None;
        }
        let expired = self.expired.get_or_init(|| {
            let events = fleet.events_since(0, usize::MAX).filter(|event| {
                event.kind == EventKind::NodeForgotten.as_str()
                    && event.actor == "controller:retention"
                    && event.changes.iter().all(|change| change.before != "terminated")
            });
            events.filter_map(|event| node_of(event)).collect()
        });
        let id = names.iter().find(|name| expired.contains(**name))?;
        Some(format!(
            "the machine's node {id} was lost, and may still run jobs; start its agent, or \
             terminate the machine at its provider"
        ))
    }

    /// Returns a message if `machine` is a duplicate that may run its instance's node. If the node
    /// ID is the instance ID, the agents of both machines use it, and either may have registered.
    fn shared_node(&self, machine: &Machine) -> Option<String> {
        let id = label(machine, labels::INSTANCE)?;
        let node = self.fleet.node_of_instance(id)?;
        let is_open = self.fleet.instance(id)?.may_have_machine();
        (is_open && node.id.as_str() == id && !node.is_gone()).then(|| {
            format!(
                "instance {id} has two machines, and its node may be running on either; drain the \
                 node and terminate the instance to have both machines terminated"
            )
        })
    }

    /// Returns a message if maintenance blocks terminating the node's machine.
    fn hold(&self, node: &Node) -> Option<String> {
        self.fleet.is_kept(node, self.now).then(|| {
            format!(
                "the machine's node {} is in maintenance; uncordon the node to have the machine \
                 terminated",
                node.id
            )
        })
    }

    /// Returns a message if the node may be running work that its drain would not wait for.
    fn possible_work(&self, node: &Node) -> Option<String> {
        let fleet = self.fleet;
        if node.is_lost() {
            let protection = self.schedulers.protection(fleet, node, self.now.as_ms());
            return protection.map(|protection| protection.to_string());
        }
        if fleet.notifier_of(node.pool.as_ref()).is_some_and(|spec| spec.r#type != "noop") {
            return None;
        }
        let sign =
            match self.liveness.last_seen(fleet, node.number).and_then(|seen| seen.utilization) {
                Some(0) => return None,
                Some(_) => "reports that its GPUs are in use",
                None => "reports no GPU utilization",
            };
        Some(format!(
            "the machine's node {} {sign}, and there is no workload system to drain it; adopt the \
             machine with `navarch instance adopt`, or terminate it at its provider",
            node.id
        ))
    }
}

/// Returns whether the drain before the termination of an orphan's node has finished.
pub(super) fn is_drained(node: &Node) -> bool {
    node.is_orphan_being_removed()
        && node.operation().is_some_and(|one| one.step() == Some(Step::Terminate))
}

/// Returns whether `node` is live and has no instance. A node with an instance runs on a machine
/// launched for that instance, even if another cloud has a machine with the same ID.
fn is_standalone(node: &&Arc<Node>) -> bool {
    node.instance_id.is_none() && !node.is_gone()
}

/// Builds the proposal that drains an orphan's node. The drain has no deadline, because the machine
/// is healthy.
fn drain(node: &Node, machine: &Machine, note: &str) -> Kind {
    let node_id = node.id.to_string();
    let reason = format!(
        "machine {} has this cluster's label but no active instance record; it will be \
         terminated after the drain{note}",
        machine.id
    );

    let cause = Cause::Orphan.name().to_owned();
    Kind::CreateOperation(CreateOperation { node_id, cause, action: String::new(), reason })
}

/// Builds the proposal that records an orphan for termination. `note` is appended to its reason.
pub(super) fn record(
    provider: &str,
    machine: &Machine,
    instance_id: String,
    note: &str,
) -> RecordOrphan {
    let named = label(machine, labels::INSTANCE).unwrap_or("none");
    RecordOrphan {
        instance_id,
        pool: label(machine, labels::POOL).unwrap_or(NO_POOL).to_owned(),
        provider: provider.to_owned(),
        provider_ref: machine.id.clone(),
        region: machine.region.clone(),
        zone: machine.zone.clone(),
        instance_type: machine.instance_type.clone(),
        reason: format!(
            "machine {} of {provider} has this cluster's label, but no instance record matches it (its instance label: {named}){note}",
            machine.id
        ),
        ..RecordOrphan::default()
    }
}

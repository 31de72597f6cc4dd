//! The record that holds a node's conditions, its operator's hold and its operation.

use std::sync::Arc;

use navarch_proto::api::JobRecord;

use super::{
    clocks::Clocks,
    hold::{DrainRequest, OperatorHold},
    model::Operation,
};
use crate::{
    health::condition::{Condition, ConditionClass},
    node::model::Node,
    time::LogTime,
};

/// A node's reported problems, its cordons, and the operation (such as a repair) running on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lifecycle {
    /// The node's conditions, oldest first.
    pub conditions: Vec<Condition>,
    pub(crate) hold: Option<OperatorHold>,
    pub(crate) operation: Option<Operation>,
    /// The time at which the scheduler's administrator cordoned the node, if it still is cordoned.
    pub scheduler_hold_since: Option<LogTime>,
    /// When the node's last maintenance ended.
    pub released_at: Option<LogTime>,
    /// When the GPU Operator's last driver upgrade ended.
    pub(crate) driver_upgraded_at: Option<LogTime>,
    /// When the provider was last asked to restart the machine.
    pub restarted_at: Option<LogTime>,
    /// When the last host repair ended.
    pub host_reported_at: Option<LogTime>,
    /// When the node's drain was last requested. Earlier answers of its witnesses do not count.
    pub(crate) drain_requested_at: Option<LogTime>,
    /// When the jobs that a fault has stopped may be evicted.
    pub(crate) dead_work: DrainRequest,
    /// When the node last registered with a new boot ID.
    pub rebooted_at: Option<LogTime>,
    /// Whether the machine is being terminated because it was free, and not at a deadline.
    pub(crate) terminates_if_free: bool,
    /// The time that the node's jobs have left for each reason. Needs feature level 4.
    pub clocks: Clocks,
    /// The jobs that the running step ends if it takes effect. Needs feature level 4.
    pub(crate) jobs_at_stake: Vec<JobRecord>,
}

/// The default lifecycle, used for nodes that have none stored.
static EMPTY: Lifecycle = Lifecycle {
    conditions: Vec::new(),
    hold: None,
    operation: None,
    scheduler_hold_since: None,
    released_at: None,
    driver_upgraded_at: None,
    restarted_at: None,
    host_reported_at: None,
    drain_requested_at: None,
    dead_work: DrainRequest::until(None),
    rebooted_at: None,
    terminates_if_free: false,
    clocks: Clocks::NONE,
    jobs_at_stake: Vec::new(),
};

impl Node {
    /// Returns the node's conditions, its operator's hold and its operation.
    pub fn lifecycle(&self) -> &Lifecycle {
        self.lifecycle.as_deref().unwrap_or(&EMPTY)
    }

    /// Stores the node's lifecycle record, without allocating if the record is empty.
    pub(crate) fn set_lifecycle(&mut self, lifecycle: Lifecycle) {
        self.lifecycle = (lifecycle != EMPTY).then(|| Arc::new(lifecycle));
    }

    /// Returns the problems recorded for the node, oldest first.
    pub fn conditions(&self) -> &[Condition] {
        &self.lifecycle().conditions
    }

    /// Returns the node's current operation.
    pub fn operation(&self) -> Option<&Operation> {
        self.lifecycle().operation.as_ref()
    }

    /// Returns the node's faults, except those that are inconclusive or overridden by an operator.
    pub fn faults(&self) -> impl Iterator<Item = &Condition> {
        self.conditions().iter().filter(|one| one.is_fault())
    }

    /// Returns whether the node belongs in the index of nodes to re-evaluate: it has an operation,
    /// or it is not terminated and is lost, cordoned, disputed or unconfirmed, or has a condition
    /// that is not advisory.
    pub(crate) fn is_tracked(&self) -> bool {
        let Lifecycle { conditions, hold, operation, .. } = self.lifecycle();
        let has_condition = conditions.iter().any(|one| one.class != ConditionClass::Advisory);
        let is_held = hold.is_some() || self.is_cordoned_by_others();
        operation.is_some()
            || (!self.is_gone() && (has_condition || is_held || self.is_disputed || self.is_lost()))
            || self.is_unconfirmed()
    }
}

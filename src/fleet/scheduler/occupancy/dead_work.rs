//! A job on a GPU that has stopped makes no progress, so it may be evicted long before a working job
//! would be.

use navarch_proto::{api::HealthEventType, timestamp::to_unix_ms};

use super::permission::Permission;
use crate::{
    compat::feature::Feature,
    health::condition::Condition,
    node::model::Node,
    operation::{gate::Gate, hold::DrainRequest, model::Step, repair_action::RepairAction},
    state::FleetState,
    time::LogTime,
};

/// The default of `workload.fatal_deadline`: 30 seconds.
const FATAL_DEADLINE_MS: u64 = 30_000;
/// The XIDs after which no process can use the GPU: it has fallen off the bus (79), or has an
/// uncontained memory error (95). Source: NVIDIA's XID catalog. A repair does not imply this: a
/// pending row remap needs a reset, but stops nothing.
const STOPPING_XIDS: [u32; 2] = [79, 95];
/// The built-in health rule for a GPU that the driver has lost without an XID.
pub(crate) const LOST_GPU_RULE: &str = "driver-lost-gpu";

impl Node {
    /// Returns the first fault of the current boot that certainly stops the work on a GPU.
    #[doc(hidden)]
    pub fn stopping_fault(&self) -> Option<&Condition> {
        let rebooted_at = self.lifecycle().rebooted_at.unwrap_or_default();
        self.faults().find(|fault| {
            let Some(event) = &fault.event else { return false };
            let stops = match event.event_type() {
                HealthEventType::Xid => STOPPING_XIDS.contains(&event.code),
                _ => *fault.rule == *LOST_GPU_RULE,
            };
            // An agent can deliver an event of the previous boot after it has registered again.
            let happened_at = event.timestamp.map(|at| LogTime::from_ms(to_unix_ms(&at)));
            stops && rebooted_at <= fault.first_seen.min(happened_at.unwrap_or(fault.first_seen))
        })
    }
}

impl FleetState {
    /// Returns the countdown for dead work that the node should have now.
    pub(crate) fn counted_dead_work(&self, node: &Node, now: LogTime) -> DrainRequest {
        match self.fatal_limit_ms(node) {
            None => DrainRequest::until(None),
            limit_ms => {
                let limit_ms = limit_ms.filter(|_| self.may_repair_now(node, now));
                node.lifecycle().dead_work.counted(limit_ms, now)
            }
        }
    }

    /// Returns when the node's dead work may be ended.
    pub(crate) fn dead_work_deadline(&self, node: &Node, now: LogTime) -> Option<LogTime> {
        let stored = node.lifecycle().dead_work;
        stored.running_deadline().filter(|_| stored == self.counted_dead_work(node, now))
    }

    /// Returns how long dead work stays on the node, or `None` if it is not evicted early.
    fn fatal_limit_ms(&self, node: &Node) -> Option<u64> {
        let fault = node.stopping_fault()?;
        let mut repairs = RepairAction::ALL.into_iter().filter(|one| *one >= fault.least_repair());
        let applies = self.supports(Feature::Occupancy)
            && self.has_scheduler(node)
            && repairs
                .any(|repair| self.offers(node, self.goal_for(node, Step::of_repair(repair))));
        let limit_ms = match self.spec_of(node).and_then(|spec| spec.workload.as_ref()) {
            Some(one) if one.fatal_deadline_ms > 0 => one.fatal_deadline_ms,
            Some(one) if one.keeps_dead_jobs || one.drain_deadline_ms > 0 => return None,
            _ => FATAL_DEADLINE_MS,
        };
        applies.then_some(limit_ms)
    }
}

impl Gate<'_> {
    /// Returns the permission to evict the jobs that a fault of the node has stopped. A used-up
    /// disruption budget does not withhold it, because the node is out of service already.
    #[doc(hidden)]
    pub fn dead_work_permission(&mut self, node: &Node) -> Option<Permission> {
        let deadline = self.fleet().dead_work_deadline(node, self.now())?;
        let reason = format!("a fault has stopped its GPU: {}", node.stopping_fault()?.message);
        (!self.is_part_of_mass_fault(node)).then(|| Permission::new(deadline, reason))
    }
}

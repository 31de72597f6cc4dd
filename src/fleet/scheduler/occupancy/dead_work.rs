//! A job on a GPU that has stopped makes no progress, so it may be evicted long before a working job
//! would be.

use std::ops::RangeInclusive;

use navarch_proto::{
    api::{DecidingEvent, HealthEventType},
    timestamp::to_unix_ms,
};

use crate::{
    health::condition::Condition, node::model::Node, operation::hold::DrainRequest,
    replay::feature::Feature, state::FleetState, time::LogTime,
};

/// The default of `workload.fatal_deadline`: 30 seconds.
const FATAL_DEADLINE_MS: u64 = 30_000;
/// The XIDs after which no process can use the GPU: it has fallen off the bus (79), or has an
/// uncontained memory error (95). Source of all XIDs here: NVIDIA's XID catalog. A repair does not
/// imply this: a pending row remap needs a reset, but stops nothing.
const STOPPING_XIDS: [u32; 2] = [79, 95];
/// From feature level 4 on, these count too: the GPU has stopped processing (46), its system
/// processor has timed out or failed (119, 120), or it has not recovered from a memory error (140).
const FURTHER_XIDS: [u32; 4] = [46, 119, 120, 140];
/// An uncorrectable memory error, which the driver passes to the application.
const DOUBLE_BIT_XID: u32 = 48;
/// If one of these accompanies it, the error was contained, and other applications keep running.
/// Source: "Error Recovery and Response Flags" in NVIDIA's GPU Memory Error Management.
const CONTAINING_XIDS: [u32; 2] = [63, 94];
/// How long before the error such an XID may have been reported.
const ACCOMPANIES_MS: u64 = 60_000;
/// The errors of fifth-generation NVLink, whose messages say whether they are fatal.
const LINK_XIDS: RangeInclusive<u32> = 144..=150;
/// The other errors of NVLink.
const OTHER_LINK_XIDS: [u32; 3] = [74, 136, 155];
/// The built-in health rule for a GPU that the driver has lost without an XID.
pub(crate) const LOST_GPU_RULE: &str = "driver-lost-gpu";

/// A GPU on which work makes no progress.
#[derive(Clone, Debug, PartialEq)]
pub struct StoppedGpu {
    /// The GPU's UUID, if the fault shows which GPU it is.
    pub uuid: Option<String>,
    /// Whether only its links have stopped, which work on a single GPU does not need.
    pub is_link: bool,
    /// The fault that has stopped it.
    pub fault: Condition,
}

fn xid(fault: &Condition) -> Option<u32> {
    let event = fault.event.as_ref().filter(|one| one.event_type() == HealthEventType::Xid);
    event.map(|one| one.code)
}

pub(super) fn is_link_fault(fault: &Condition) -> bool {
    xid(fault).is_some_and(|code| LINK_XIDS.contains(&code) || OTHER_LINK_XIDS.contains(&code))
}

impl FleetState {
    /// Returns the faults of the current boot that certainly stop the work on a GPU.
    #[doc(hidden)]
    pub fn stopping_faults<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Condition> {
        let rebooted_at = node.lifecycle().rebooted_at.unwrap_or_default();
        node.faults().filter(move |fault| {
            let Some(event) = fault.event.as_ref().filter(|one| !one.is_earlier) else {
                return false;
            };
            let stops = match xid(fault) {
                Some(code) => {
                    STOPPING_XIDS.contains(&code) || self.is_further_stop(node, fault, event)
                }
                None => *fault.rule == *LOST_GPU_RULE,
            };
            // An agent can deliver an event of the previous boot after it has registered again.
            let happened_at = event.timestamp.map(|at| LogTime::from_ms(to_unix_ms(&at)));
            stops && rebooted_at <= fault.first_seen.min(happened_at.unwrap_or(fault.first_seen))
        })
    }

    /// Returns whether another XID says that a memory error was contained. Such an XID is no fault, so
    /// only the node's history keeps it.
    fn is_contained(&self, node: &Node, fault: &Condition, gpu_index: i32) -> bool {
        let mut events = self.history(node.id.as_str()).into_iter().flat_map(|one| one.events());
        events.any(|one| {
            (one.kind, one.gpu_index) == (HealthEventType::Xid, gpu_index)
                && CONTAINING_XIDS.contains(&one.code)
                && fault.first_seen <= one.at.plus_ms(ACCOMPANIES_MS)
        })
    }

    fn is_further_stop(&self, node: &Node, fault: &Condition, xid_event: &DecidingEvent) -> bool {
        self.supports(Feature::LeaderPlans)
            && match xid_event.code {
                DOUBLE_BIT_XID => !self.is_contained(node, fault, xid_event.gpu_index),
                code if LINK_XIDS.contains(&code) => {
                    xid_event.message.split_whitespace().any(|word| word == "Fatal")
                }
                code => FURTHER_XIDS.contains(&code),
            }
    }

    /// Returns the GPU of each of the node's stopping faults.
    #[doc(hidden)]
    pub fn stopped_gpus(&self, node: &Node) -> Vec<StoppedGpu> {
        let gpu = |fault| StoppedGpu {
            uuid: self.faulty_gpu(node, fault),
            is_link: is_link_fault(fault),
            fault: Condition::clone(fault),
        };
        self.stopping_faults(node).map(gpu).collect()
    }

    /// Returns the UUID of a fault's GPU. Indexes can shift once the driver has lost a GPU.
    pub(super) fn faulty_gpu(&self, node: &Node, fault: &Condition) -> Option<String> {
        let event = fault.event.as_ref()?;
        let by_index = || {
            let mut gpus = node.inventory().gpus.into_iter().filter(|_| self.has_all_gpus(node));
            gpus.find(|gpu| gpu.index == event.gpu_index).map(|gpu| gpu.uuid)
        };
        let is_known = |uuid: &String| !uuid.is_empty();
        Some(event.gpu_uuid.clone()).filter(is_known).or_else(by_index).filter(is_known)
    }

    /// Returns whether the node's registration lists as many GPUs as the machine is known to have.
    #[doc(hidden)]
    pub fn has_all_gpus(&self, node: &Node) -> bool {
        node.gpu_count >= self.expected_gpus(node).max(node.last_known_gpus())
    }

    /// Returns when the node's dead work is evicted at the earliest, if nothing prevents that now.
    #[doc(hidden)]
    pub fn evicts_dead_work_at(&self, node: &Node, now: LogTime) -> Option<LogTime> {
        self.counted_dead_work(node, now).running_deadline()
    }

    /// Returns the countdown for dead work that the node should have now.
    pub fn counted_dead_work(&self, node: &Node, now: LogTime) -> DrainRequest {
        match self.fatal_limit_ms(node) {
            None => DrainRequest::until(None),
            limit_ms => {
                let limit_ms = limit_ms.filter(|_| self.may_repair_now(node, now));
                node.lifecycle().dead_work.counted(limit_ms, now)
            }
        }
    }

    /// Returns when the node's dead work may be ended.
    pub fn dead_work_deadline(&self, node: &Node, now: LogTime) -> Option<LogTime> {
        let stored = node.lifecycle().dead_work;
        stored.running_deadline().filter(|_| stored == self.counted_dead_work(node, now))
    }

    /// Returns whether `fatal_deadline: off` leaves the node's jobs alone.
    #[doc(hidden)]
    pub fn keeps_dead_jobs(&self, node: &Node) -> bool {
        let workload = self.spec_of(node).and_then(|spec| spec.workload.as_ref());
        workload.is_some_and(|one| one.keeps_dead_jobs && one.fatal_deadline_ms == 0)
    }

    /// Returns how long dead work stays on the node, or `None` if it is not evicted early.
    fn fatal_limit_ms(&self, node: &Node) -> Option<u64> {
        let fault = self.stopping_faults(node).next()?;
        let applies = self.supports(Feature::Occupancy)
            && self.has_scheduler(node)
            && self.next_repair(node, fault).is_some();
        let limit_ms = match self.spec_of(node).and_then(|spec| spec.workload.as_ref()) {
            Some(one) if one.fatal_deadline_ms > 0 => one.fatal_deadline_ms,
            _ if self.keeps_dead_jobs(node) => return None,
            Some(one) if one.drain_deadline_ms > 0 && !self.supports(Feature::LeaderPlans) => {
                return None;
            }
            _ => FATAL_DEADLINE_MS,
        };
        applies.then_some(limit_ms)
    }
}

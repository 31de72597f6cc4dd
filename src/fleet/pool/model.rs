use std::sync::Arc;

use navarch_proto::fleet::{
    DemandBackoffs, ExternalStatus, LastDecision, LaunchGroups, LearnedShapes, PoolDemand,
    SpareTotals,
};

use super::cooldown::Cooldown;
use crate::{
    ids::{PoolName, Revision},
    instance::{launch_failures::LaunchFailures, model::Instance, state::InstanceState},
    time::LogTime,
};

/// A pool's runtime state, as opposed to its configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Pool {
    /// The pool's name in the configuration.
    pub name: PoolName,
    /// The desired number of instances.
    pub target: u32,
    /// The version of this record, for detecting concurrent changes. It is incremented when the
    /// pool's configuration, its target size, or the reason that its actions are blocked changes.
    pub revision: Revision,
    /// The reason for the current target.
    pub reason: Arc<str>,
    /// The reason that launches are on hold, or empty if they are not.
    pub held_reason: Arc<str>,
    /// The `kind` label of `held_reason` in metrics. Empty below feature level 5.
    pub held_kind: Arc<str>,
    /// The reason that replacements are on hold, or empty if they are not.
    pub replacement_held: Arc<str>,
    /// The reason that scale-down is on hold, or empty if it is not.
    pub scale_down_held: Arc<str>,
    /// The node demand that the pool's scheduler reports. Not recorded below feature level 2.
    pub demand: Option<Arc<PoolDemand>>,
    /// The resources, labels and taints of the pool's nodes. Not recorded below feature level 2.
    pub shapes: Option<Arc<LearnedShapes>>,
    /// The attempts that did not start the waiting work. Not recorded below feature level 3.
    pub backoffs: Arc<DemandBackoffs>,
    /// Whether an operator paused this pool. `FleetState::pause_of` also covers the fleet's pause.
    pub paused: bool,
    /// The pause's expiry time, or `None` if an operator must resume the pool.
    pub paused_until: Option<LogTime>,
    /// The autoscaler's last decision and its inputs.
    pub decision: Option<Arc<LastDecision>>,
    /// The autoscaling cooldowns.
    pub cooldown: Cooldown,
    /// The time until which the autoscaler must not change the target.
    pub hold_until: Option<LogTime>,
    /// The time at which an operator scaled the pool down, until the surplus is gone. Not recorded
    /// below level 2.
    pub scaled_down_at: Option<LogTime>,
    /// The total number of launch requests, used to choose providers in round-robin order.
    pub choices: u64,
    /// The times of the last hour's replacements of failed machines, oldest first.
    pub replaced_at: Vec<LogTime>,
    /// The locations where the pool's instances never became ready.
    pub launch_failures: Vec<LaunchFailures>,
    /// The size that the pool has reached by scaling up. Launches that only bring the pool back to
    /// this size count against its hourly limit on replacing lost machines.
    pub grown_to: u32,
    /// The times of the last hour's launches that replaced lost machines, oldest first.
    pub relaunched_at: Vec<LogTime>,
    /// Cost and usage totals of the pool's spares, or `None` if it never had one.
    pub spare_totals: Option<SpareTotals>,
    /// The machines that the pool collects for multi-node jobs. Not recorded below feature level 3.
    pub launch_groups: Option<Arc<LaunchGroups>>,
    /// The GPU time that active checks have used, in milliseconds.
    pub check_gpu_ms: u64,
    /// The selection and cost of an external pool.
    pub external: Option<ExternalStatus>,
    /// Jobs that ended up to this time (Unix milliseconds) are included in per-node job statistics.
    pub jobs_counted_ms: u64,
}

impl Pool {
    /// Counts consecutive instances that never became ready, across all locations.
    pub fn failed_launches(&self) -> u32 {
        let machines = self.launch_failures.iter().map(|failures| failures.machines);
        machines.fold(0, u32::saturating_add)
    }
}

/// A pool's instance counts by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolCounts {
    /// Launch requests without a response.
    pub provisioning: u32,
    /// Launched instances whose agent has not registered.
    pub pending_registration: u32,
    /// Instances whose agent has registered.
    pub running: u32,
    /// Instances being terminated.
    pub terminating: u32,
    /// Terminated instances whose records are retained.
    pub terminated: u32,
    /// Failed instances, with or without a machine.
    pub failed: u32,
    /// Failed instances whose machine may still exist.
    pub failed_with_machine: u32,
    /// Running instances with a pending replacement. Old and new count as one in the pool's size.
    pub being_replaced: u32,
}

impl PoolCounts {
    /// Returns the size to compare with the target: running, pending and provisioning instances,
    /// with each replacement pair counted once.
    pub fn size(&self) -> u32 {
        self.live().saturating_sub(self.being_replaced)
    }

    fn live(&self) -> u32 {
        self.provisioning.saturating_add(self.pending_registration).saturating_add(self.running)
    }

    /// Counts the instances that may have a machine. `max_nodes` limits this number.
    pub fn occupancy(&self) -> u32 {
        self.live().saturating_add(self.terminating).saturating_add(self.failed_with_machine)
    }

    /// Counts all of the pool's instance records.
    pub fn records(&self) -> u32 {
        self.live()
            .saturating_add(self.terminating)
            .saturating_add(self.terminated)
            .saturating_add(self.failed)
    }

    pub(crate) fn add(&mut self, instance: &Instance) {
        let count = self.of(instance.state);
        *count = count.saturating_add(1);
        if instance.state == InstanceState::Failed && instance.may_have_machine() {
            self.failed_with_machine = self.failed_with_machine.saturating_add(1);
        }
        if instance.is_being_replaced() {
            self.being_replaced = self.being_replaced.saturating_add(1);
        }
    }

    pub(crate) fn subtract(&mut self, instance: &Instance) {
        let count = self.of(instance.state);
        *count = count.saturating_sub(1);
        if instance.state == InstanceState::Failed && instance.may_have_machine() {
            self.failed_with_machine = self.failed_with_machine.saturating_sub(1);
        }
        if instance.is_being_replaced() {
            self.being_replaced = self.being_replaced.saturating_sub(1);
        }
    }

    fn of(&mut self, state: InstanceState) -> &mut u32 {
        match state {
            InstanceState::Provisioning => &mut self.provisioning,
            InstanceState::PendingRegistration => &mut self.pending_registration,
            InstanceState::Running => &mut self.running,
            InstanceState::Terminating => &mut self.terminating,
            InstanceState::Terminated => &mut self.terminated,
            InstanceState::Failed => &mut self.failed,
        }
    }
}

//! The last answers of each node's witnesses: its workload system and its agent. They exist only in
//! the leader's memory, so jobs that start and end write nothing to the log.

use std::{collections::BTreeMap, fmt, sync::Arc};

use async_trait::async_trait;
use navarch_fleet::{
    AgentTestimony, Cause, FleetState, IDLE_AFTER_SECONDS, KnownJob, LogTime, Node, NodeNumber,
    Observed, Occupancy, RepairScope, SchedulingState, Testimony,
};
use navarch_host::Mutex;
use navarch_proto::api::{GpuMetrics, GpuProcesses};

use crate::liveness::Liveness;

/// The most idle time that two consecutive heartbeats can show. The GPUs may have worked in a longer gap.
const MAX_GAP_SECONDS: u64 = 120;

/// A function that returns what a node's scheduler last said about it.
type SchedulerQuery =
    Arc<dyn Fn(&FleetState, &Node, &RepairScope, LogTime) -> Testimony + Send + Sync>;

/// Finds jobs in the schedulers that the leader polls.
#[async_trait]
pub trait JobFinder: Send + Sync {
    /// Returns the jobs with this name, or why a scheduler could not be asked.
    async fn find(
        &self,
        fleet: &FleetState,
        name: &str,
        now: LogTime,
    ) -> Result<Vec<KnownJob>, String>;
}

/// The witnesses' answers in the current leader session.
#[derive(Default)]
pub struct Witnesses {
    scheduler: Mutex<Option<SchedulerQuery>>,
    job_finder: Mutex<Option<Arc<dyn JobFinder>>>,
    webhooks: Mutex<BTreeMap<NodeNumber, Testimony>>,
    agents: Mutex<BTreeMap<NodeNumber, (GpuProcesses, LogTime)>>,
    /// When the provider last answered that a lost node's machine is powered off.
    powered_off: Mutex<BTreeMap<NodeNumber, LogTime>>,
}

impl Witnesses {
    /// Sets the source of the schedulers' answers.
    pub fn set_scheduler(&self, query: SchedulerQuery) {
        *self.scheduler.lock() = Some(query);
    }

    /// Sets the source of the schedulers' jobs.
    pub fn set_job_finder(&self, finder: Arc<dyn JobFinder>) {
        *self.job_finder.lock() = Some(finder);
    }

    /// Returns the source of the schedulers' jobs, unless this replica has never led.
    pub fn job_finder(&self) -> Option<Arc<dyn JobFinder>> {
        self.job_finder.lock().clone()
    }

    /// Records a webhook's answer.
    pub fn record_webhook(&self, node: NodeNumber, answer: Testimony) {
        self.webhooks.lock().insert(node, answer);
    }

    /// Drops the webhooks' answers about all nodes except those that `keep` selects.
    pub fn retain_webhooks(&self, keep: impl Fn(NodeNumber) -> bool) {
        self.webhooks.lock().retain(|node, _| keep(*node));
    }

    /// Records the GPU processes in a heartbeat.
    pub fn record_processes(&self, node: NodeNumber, processes: GpuProcesses, at: LogTime) {
        self.agents.lock().insert(node, (processes, at));
    }

    /// Derives a report from the GPU utilization in a heartbeat that lists no processes. The GPUs are
    /// in use until they have been seen idle for ten minutes. `is_new` is whether these are the
    /// node's first metrics.
    fn record_utilization(&self, node: NodeNumber, gpus: &[GpuMetrics], is_new: bool, at: LogTime) {
        let is_idle = |gpu: &GpuMetrics| gpu.known_utilization().is_some_and(|one| one <= 0.0);
        let mut agents = self.agents.lock();
        let idle_seconds = match agents.get(&node) {
            _ if gpus.is_empty() || !gpus.iter().all(is_idle) => 0,
            None if is_new => IDLE_AFTER_SECONDS,
            None => 0,
            Some((before, before_at)) => {
                let gap = (at.as_ms() / 1_000).saturating_sub(before_at.as_ms() / 1_000);
                before.idle_seconds + gap.min(MAX_GAP_SECONDS)
            }
        };
        let in_use = idle_seconds < IDLE_AFTER_SECONDS;
        agents.insert(node, (GpuProcesses { in_use, idle_seconds, ..GpuProcesses::default() }, at));
    }

    /// Replaces the providers' answers about machines that are powered off.
    pub fn record_powered_off(&self, answers: BTreeMap<NodeNumber, LogTime>) {
        *self.powered_off.lock() = answers;
    }

    /// Returns when the provider last answered that the node's machine is powered off.
    fn powered_off_at(&self, node: NodeNumber) -> Option<LogTime> {
        self.powered_off.lock().get(&node).copied()
    }

    /// Returns whether the provider has just said that the node's machine is powered off.
    pub fn is_powered_off(&self, node: &Node, now: LogTime) -> bool {
        self.powered_off_at(node.number).is_some_and(|at| node.is_powered_off(at, now))
    }

    /// Returns when a provider last answered that any machine is powered off.
    pub fn last_powered_off(&self) -> Option<LogTime> {
        self.powered_off.lock().values().max().copied()
    }

    pub(crate) fn forget(&self, node: NodeNumber) {
        self.agents.lock().remove(&node);
    }

    pub(crate) fn clear(&self) {
        self.webhooks.lock().clear();
        self.agents.lock().clear();
        self.powered_off.lock().clear();
    }

    /// Returns the GPU processes in the node's last heartbeat.
    pub fn processes(&self, node: NodeNumber) -> Option<(GpuProcesses, LogTime)> {
        self.agents.lock().get(&node).cloned()
    }

    /// Returns the answer of the node's workload system, if it has one.
    fn of_system(
        &self,
        fleet: &FleetState,
        node: &Node,
        scope: &RepairScope,
        now: LogTime,
    ) -> Option<Testimony> {
        let unknown = |why: &str| Testimony::new(Occupancy::Unknown(why.to_owned()), now);
        if fleet.has_scheduler(node) {
            let query = self.scheduler.lock().clone();
            let unpolled = || Testimony {
                grace_ends: None,
                ..unknown("the workload scheduler has not been polled yet")
            };
            return Some(query.map_or_else(unpolled, |query| query(fleet, node, scope, now)));
        }
        // A webhook is asked only during a drain. Below feature level 4, a machine that fails its
        // preflight check gets none.
        let is_unasked = node.operation().is_some_and(|one| one.cause == Cause::Preflight)
            && !matches!(node.scheduling_state, SchedulingState::Draining(_));
        (fleet.has_workload_system(node) && !is_unasked).then(|| {
            let answer = self.webhooks.lock().get(&node.number).cloned();
            answer.unwrap_or_else(|| unknown("the workload system has not been asked yet"))
        })
    }
}

impl Liveness {
    /// Notes the GPU metrics of a heartbeat that lists no processes, if they decide whether the node
    /// has work.
    #[doc(hidden)]
    pub fn record_utilization(
        &self,
        fleet: &FleetState,
        node: &Node,
        gpus: &[GpuMetrics],
        at: LogTime,
    ) {
        if !fleet.is_judged_by_utilization(node) {
            return;
        }
        let has_history =
            fleet.has_logged_utilization(node) || self.witnesses().processes(node.number).is_some();
        // A node that has never had metrics has no GPUs that could show its work.
        if has_history || !gpus.is_empty() {
            self.witnesses().record_utilization(node.number, gpus, !has_history, at);
        }
    }

    /// Returns the node's last report of its GPUs' use, with its time.
    #[doc(hidden)]
    pub fn gpu_use(&self, fleet: &FleetState, node: &Node) -> Option<(GpuProcesses, LogTime)> {
        self.witnesses().processes(node.number).or_else(|| {
            // One sample in the log does not show that the GPUs are idle.
            let in_use = GpuProcesses { in_use: true, ..GpuProcesses::default() };
            fleet.has_logged_utilization(node).then(|| (in_use, LogTime::default()))
        })
    }

    /// Returns whether a node has work, according to all of its witnesses.
    #[doc(hidden)]
    pub fn observe(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Observed {
        self.observe_within(fleet, node, &RepairScope::Node, now)
    }

    /// Returns whether a part of a node has work.
    #[doc(hidden)]
    pub fn observe_within(
        &self,
        fleet: &FleetState,
        node: &Node,
        scope: &RepairScope,
        now: LogTime,
    ) -> Observed {
        let report = self.gpu_use(fleet, node);
        let agent = AgentTestimony {
            report: report.map(|(processes, at)| (scope.narrow(processes), at)),
            utilization: self.last_seen(fleet, node.number).and_then(|seen| seen.utilization),
            is_silent: self.is_silent(fleet, node, now),
            powered_off_at: self.witnesses().powered_off_at(node.number),
        };
        fleet.observe(node, self.witnesses().of_system(fleet, node, scope, now), &agent, now)
    }

    /// Returns whether a node is likely to be busy, to choose the order of nodes. Its scheduler
    /// decides, or else the GPU utilization in its last heartbeat, unless the node is silent.
    #[doc(hidden)]
    pub fn is_busy(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Option<bool> {
        let now = LogTime::from_ms(now_ms);
        match self
            .witnesses()
            .of_system(fleet, node, &RepairScope::Node, now)
            .filter(|_| fleet.has_system_witness(node))
            .map(|one| one.occupancy)
        {
            Some(Occupancy::Free) => Some(false),
            Some(Occupancy::Busy(_)) => Some(true),
            answer @ (Some(Occupancy::Unknown(_)) | None) => {
                let is_busy = self.last_seen(fleet, node.number)?.utilization? > 0;
                // Idle GPUs do not show that a workload system has no job on the node.
                (!self.is_silent(fleet, node, now) && (is_busy || answer.is_none()))
                    .then_some(is_busy)
            }
        }
    }
}

impl fmt::Debug for Witnesses {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Witnesses")
    }
}

//! Combines what a node's scheduler and its agent know about the GPUs of each job. A job whose GPUs
//! are unknown is in the way of every repair, and is never taken for dead. They are also unknown if
//! the two disagree.

use std::collections::BTreeSet;

use navarch_fleet::{Condition, FleetState, GPU_ORDER_LABEL, Node, RepairScope, StoppedGpu};
use navarch_proto::{
    api::{GpuInfo, GpuProcesses, GpuUse},
    timestamp::to_unix_ms,
};
use navarch_scheduler::{GpuName, GpuSet, SchedulerNode, Work};

/// How long before a fault the agent must have seen a job on a GPU. The driver lists no processes on a
/// GPU that has stopped.
const SEEN_WITHIN_MS: u64 = 90_000;

/// Returns when a fault happened, which is before it was reported.
pub(super) fn failed_at_ms(fault: &Condition) -> u64 {
    let happened = fault.event.as_ref().and_then(|event| event.timestamp);
    happened.map_or(u64::MAX, |at| to_unix_ms(&at)).min(fault.first_seen.as_ms())
}

/// The GPUs of one job.
#[derive(Default)]
struct Held {
    uuids: BTreeSet<String>,
    is_all: bool,
    /// Whether the job has no further GPU.
    is_complete: bool,
    /// Whether the agent contradicts the scheduler, so that nothing is known.
    is_disputed: bool,
}

/// The jobs and GPUs of one node.
pub(super) struct JobGpus<'a> {
    seen: &'a SchedulerNode,
    gpus: Vec<GpuInfo>,
    stopped: Vec<StoppedGpu>,
    /// Whether a scheduler's number for a GPU is the GPU's index.
    has_numbers: bool,
    /// The number of GPUs with which a job has all of them, if that is known.
    all: Option<u32>,
    /// The agent's last report, or `None` if it sends none.
    report: Option<GpuProcesses>,
}

impl<'a> JobGpus<'a> {
    pub(super) fn new(
        fleet: &FleetState,
        node: &Node,
        seen: &'a SchedulerNode,
        report: Option<&GpuProcesses>,
    ) -> Self {
        // After a fault, the scheduler and the agent may count fewer GPUs than the machine has.
        let known = fleet.expected_gpus(node).max(node.last_known_gpus());
        let offered = seen.gpu_capacity.or(seen.gpus);
        // A report that is yet to come may show any process.
        let pending = || {
            node.reports_gpu_processes()
                .then(|| GpuProcesses { in_use: true, ..GpuProcesses::default() })
        };
        let mut report = report.cloned().or_else(pending);
        let since_ms = node.faults().map(failed_at_ms).min().unwrap_or(u64::MAX);
        if let Some(report) = &mut report {
            report.uses.retain(|one| {
                one.is_current || since_ms <= one.seen_ms.saturating_add(SEEN_WITHIN_MS)
            });
        }
        Self {
            seen,
            gpus: node.inventory().gpus,
            stopped: fleet.stopped_gpus(node),
            // The parts of partitioned GPUs have numbers of their own.
            has_numbers: node
                .inventory()
                .metadata
                .is_some_and(|one| one.labels.contains_key(GPU_ORDER_LABEL))
                && fleet.has_all_gpus(node)
                && offered.is_none_or(|count| count <= node.gpu_count)
                && (offered == Some(node.gpu_count) || seen.gpu_clients.uses_claims),
            all: offered.map(|count| count.max(known).max(1)),
            report,
        }
    }

    fn uses(&self) -> impl Iterator<Item = &GpuUse> {
        self.report.iter().flat_map(|report| &report.uses)
    }

    fn uuid(&self, name: &GpuName) -> Option<String> {
        match name {
            GpuName::Id(id) => {
                let stopped = self.stopped.iter().filter_map(|gpu| gpu.uuid.as_ref());
                self.gpus
                    .iter()
                    .map(|gpu| &gpu.uuid)
                    .chain(stopped)
                    .find(|uuid| *uuid == id)
                    .cloned()
            }
            GpuName::Number(number) => {
                let gpu = self.gpus.iter().find(|gpu| u32::try_from(gpu.index) == Ok(*number));
                gpu.filter(|gpu| self.has_numbers && !gpu.uuid.is_empty())
                    .map(|gpu| gpu.uuid.clone())
            }
        }
    }

    fn held(&self, job: &Work) -> Held {
        let named: Option<BTreeSet<_>> = match &job.gpu_set {
            GpuSet::Unknown => None,
            GpuSet::These(names) => names.iter().map(|name| self.uuid(name)).collect(),
        };
        // The scheduler's answer is the current one, so it overrules what the agent saw earlier. A
        // requeued job has the same cgroup, but may have had other GPUs.
        let is_own = |one: &&GpuUse| {
            job.cgroups().any(|name| *name == one.job)
                && (one.is_current || named.is_none())
                && job.started_ms <= one.seen_ms
        };
        let used: BTreeSet<_> =
            self.uses().filter(is_own).map(|one| one.gpu_uuid.clone()).collect();
        let (is_all, count) = (self.holds_all(job), job.gpus as usize);
        let (is_complete, is_disputed) = match &named {
            Some(named) => (true, !used.is_subset(named)),
            None => (count > 0 && used.len() == count, count > 0 && used.len() > count),
        };
        if is_disputed {
            return Held { is_disputed, ..Held::default() };
        }
        Held { uuids: named.unwrap_or(used), is_all, is_complete, is_disputed }
    }

    pub(super) fn holds_all(&self, job: &Work) -> bool {
        self.all.is_some_and(|all| job.gpus >= all)
    }

    /// Returns whether a job may use the part of the node that `scope` names.
    pub(super) fn is_inside(&self, job: &Work, scope: &RepairScope) -> bool {
        let may_use = |held: Held| {
            held.is_all || !held.is_complete || held.uuids.iter().any(|uuid| scope.includes(uuid))
        };
        match scope {
            RepairScope::Nothing => false,
            RepairScope::Gpu(_) | RepairScope::Gpus => may_use(self.held(job)),
            RepairScope::Node => true,
        }
    }

    /// Returns whether the job's GPUs are unknown, and the agent has not said which job uses which.
    pub(super) fn lacks_uses_of(&self, job: &Work) -> bool {
        let held = self.held(job);
        !(held.is_all || held.is_complete)
            && self.report.as_ref().is_some_and(|report| report.in_use && !report.has_uses)
    }

    /// Returns whether a job certainly depends on a GPU that has stopped.
    pub(super) fn is_stopped(&self, job: &Work) -> bool {
        self.stopping_fault(job).is_some()
    }

    /// Returns the first fault that has certainly stopped a GPU on which a job depends.
    pub(super) fn stopping_fault(&self, job: &Work) -> Option<&Condition> {
        let held = self.held(job);
        let depends_on = |gpu: &StoppedGpu| {
            let has_it = gpu.uuid.as_ref().is_some_and(|uuid| held.uuids.contains(uuid));
            held.is_all || (has_it && (!gpu.is_link || held.uuids.len() > 1))
        };
        // Some device plugins have IDs of their own. If a plugin withholds only as many GPUs as have
        // stopped, an unhealthy one is one of those.
        let stopped: BTreeSet<_> = self
            .stopped
            .iter()
            .filter(|gpu| !gpu.is_link)
            .filter_map(|gpu| gpu.uuid.as_ref())
            .collect();
        let is_marked = job.has_unhealthy_gpu
            && !(held.is_complete || held.is_disputed)
            && (1..=stopped.len() as u64).contains(&self.seen.gpu_clients.withheld);
        let own = self.stopped.iter().filter(|gpu| is_marked || depends_on(gpu));
        own.map(|gpu| &gpu.fault).min_by_key(|fault| fault.first_seen)
    }

    /// Returns the indexes of a job's GPUs, if they are known.
    pub(super) fn indexes(&self, job: &Work) -> Option<Vec<i32>> {
        let held = self.held(job);
        let own = self.gpus.iter().filter(|gpu| held.is_all || held.uuids.contains(&gpu.uuid));
        (held.is_all || held.is_complete).then(|| own.map(|gpu| gpu.index).collect())
    }

    /// Returns whether the agent may see a process inside `scope` that `is_known` does not accept.
    fn has_process(&self, scope: &RepairScope, is_known: impl Fn(&GpuUse) -> bool) -> bool {
        let mut inside = self.uses().filter(|one| one.is_current && scope.includes(&one.gpu_uuid));
        self.report.as_ref().is_some_and(|report| {
            report.in_use
                && *scope != RepairScope::Nothing
                && (!report.has_uses || inside.any(|one| !is_known(one)))
        })
    }

    /// Returns whether a process inside `scope` belongs to none of the scheduler's jobs.
    pub(super) fn has_unlisted_process(&self, scope: &RepairScope) -> bool {
        let has_uses = self.report.as_ref().is_some_and(|report| report.has_uses);
        let has_job = || self.seen.work.iter().any(|job| self.is_inside(job, scope));
        let is_listed = |one: &GpuUse| {
            self.seen.work.iter().flat_map(Work::cgroups).any(|name| *name == one.job)
        };
        self.has_process(scope, is_listed) && (has_uses || !has_job())
    }

    /// Returns whether a process inside `scope` may be working, although the jobs with these cgroups
    /// are dead.
    pub(super) fn has_working_process(&self, scope: &RepairScope, dead: &BTreeSet<String>) -> bool {
        self.has_process(scope, |one| {
            let is_its_gpu =
                |gpu: &StoppedGpu| !gpu.is_link && gpu.uuid.as_ref() == Some(&one.gpu_uuid);
            (!one.job.is_empty() && dead.contains(&one.job)) || self.stopped.iter().any(is_its_gpu)
        })
    }
}

//! The part of a node that a repair disturbs. Only work inside it delays the repair, or is evicted.

use navarch_proto::{api::GpuProcesses, fleet::NarrowScope};

use super::dead_work::is_link_fault;
use crate::{
    health::condition::{Condition, ConditionSource},
    node::model::Node,
    operation::model::{Cause, Operation, Step},
    replay::feature::Feature,
    state::FleetState,
};

/// The node label with which an agent says that it can reset one GPU.
pub const SINGLE_RESET_LABEL: &str = "navarch.reset-one-gpu";
/// The node label with which an agent says that each GPU's index is also its minor device number.
/// Slurm and NVIDIA's DRA driver number GPUs by one or the other.
pub const GPU_ORDER_LABEL: &str = "navarch.gpu-order";
/// The parameter of a reset that names its only GPU.
pub const GPU_PARAMETER: &str = "gpu";
/// How often the reset of one GPU is tried before all GPUs are reset.
const SINGLE_ATTEMPTS: u32 = 2;

/// The part of a node that a step disturbs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairScope {
    /// A reset has run, and only its verification is left.
    Nothing,
    /// The GPU with this UUID.
    Gpu(String),
    /// All GPUs.
    Gpus,
    /// The whole machine.
    Node,
}

impl RepairScope {
    /// Returns the value that the leader records if the node has jobs outside the scope.
    pub fn to_record(&self) -> NarrowScope {
        match self {
            Self::Nothing | Self::Gpu(_) => NarrowScope::OneGpu,
            Self::Gpus => NarrowScope::AllGpus,
            Self::Node => NarrowScope::Unspecified,
        }
    }

    /// Returns whether the scope includes the GPU with this UUID.
    pub fn includes(&self, uuid: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Gpu(own) => own == uuid,
            Self::Gpus | Self::Node => true,
        }
    }

    /// Returns an agent's report without its processes if all of them are outside the scope.
    pub fn narrow(&self, report: GpuProcesses) -> GpuProcesses {
        let mut current = report.uses.iter().filter(|one| one.is_current);
        let is_outside = *self == Self::Nothing
            || (report.has_uses
                && matches!(self, Self::Gpu(_))
                && !current.any(|one| self.includes(&one.gpu_uuid)));
        match is_outside {
            true => GpuProcesses { in_use: false, processes: Vec::new(), ..report },
            false => report,
        }
    }
}

impl FleetState {
    /// Returns what the node's operation disturbs. Only a scheduler knows which jobs use no GPU.
    #[doc(hidden)]
    pub fn scope(&self, node: &Node) -> RepairScope {
        let reset = node.operation().filter(|one| {
            one.goal == Step::ResetGpu
                && matches!(one.cause, Cause::Fault | Cause::Operator)
                && self.supports(Feature::LeaderPlans)
                && self.has_scheduler(node)
        });
        match reset {
            None => RepairScope::Node,
            Some(one) if !one.plan.contains(&Step::ResetGpu) => RepairScope::Nothing,
            Some(one) => self.single_gpu(node, one).map_or(RepairScope::Gpus, RepairScope::Gpu),
        }
    }

    /// Returns what the node's drain has to clear. An operator's drain is for the whole node.
    #[doc(hidden)]
    pub fn drain_scope(&self, node: &Node) -> RepairScope {
        match node.operator_hold().is_some_and(|hold| hold.drain.is_some()) {
            true => RepairScope::Node,
            false => self.scope(node),
        }
    }

    /// Returns the GPU that the operation resets alone, if it does.
    fn single_gpu(&self, node: &Node, operation: &Operation) -> Option<String> {
        if let Some(command) = operation.command.as_ref().and_then(|id| self.command(id.as_str())) {
            return command.parameters.get(GPU_PARAMETER).cloned();
        }
        let is_possible = operation.cause == Cause::Fault
            && operation.attempts < SINGLE_ATTEMPTS
            && self.spec_of(node)?.workload.as_ref()?.resets_single_gpus
            && node.metadata().labels.contains_key(SINGLE_RESET_LABEL);
        // A broken NVLink also concerns the GPU at its other end.
        let gpu =
            |fault: &Condition| self.faulty_gpu(node, fault).filter(|_| !is_link_fault(fault));
        let mut gpus =
            node.faults().filter(|one| one.source != ConditionSource::Scheduler).map(gpu);
        let first = gpus.next().filter(|_| is_possible)??;
        gpus.all(|other| other.as_ref() == Some(&first)).then_some(first)
    }

    /// Returns whether the scope has grown since the leader saw jobs outside it. Those jobs have not
    /// been in the way yet, so their time has to start anew.
    #[doc(hidden)]
    pub fn has_outgrown_scope(&self, node: &Node) -> bool {
        let recorded = node.scheduler.as_ref().map(|status| status.spares_jobs_outside);
        match recorded.filter(|one| *one != NarrowScope::Unspecified && self.has_scheduler(node)) {
            None => false,
            Some(recorded) => match self.scope(node) {
                RepairScope::Node => true,
                scope => recorded < scope.to_record(),
            },
        }
    }
}

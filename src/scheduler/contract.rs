use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use async_trait::async_trait;
use navarch_proto::fleet::{HandOver, NodeShape};

use super::{
    EndedWork, FinishedWork, GpuClients, Mark, NodeEvent, OwnerRequest, Ownership, Resources,
    SchedulerError, WaitingWork, Work,
};

/// The prefix of the cordon reasons that Navarch sets. Navarch never changes a reason that an
/// administrator has set.
pub const OWN_REASON: &str = "navarch: ";

/// A workload scheduler, such as Slurm or Kubernetes. Every method must be idempotent.
#[async_trait]
pub trait Scheduler: Send + Sync {
    /// Returns the scheduler's display name, such as `Slurm`.
    fn name(&self) -> &'static str;

    /// Returns the interval between polls of the scheduler's state. A change propagates between
    /// Navarch and the scheduler, in either direction, within two polls.
    fn poll_interval(&self) -> Duration {
        Duration::from_secs(4)
    }

    /// Returns how long the scheduler may take to start pending work on an idle node. Slurm's
    /// default `sched_interval` is 60 seconds (slurm.conf(5)).
    fn placement_time(&self) -> Duration {
        Duration::from_secs(90)
    }

    /// Returns the scheduler's nodes, running work and pending work. Nodes are read before work, so
    /// the result includes any work that started before a node was cordoned.
    ///
    /// # Errors
    ///
    /// Returns an error if any part cannot be read, because a partial result would show busy nodes
    /// as idle.
    async fn snapshot(&self) -> Result<Snapshot, SchedulerError>;

    /// Returns the nodes without their work. That is enough to cordon them if no snapshot can be read.
    ///
    /// # Errors
    ///
    /// Returns an error if the nodes cannot be read either.
    async fn nodes_only(&self) -> Result<Vec<SchedulerNode>, SchedulerError> {
        Ok(Vec::new())
    }

    /// Cordons a node with a human-readable reason. If another party already cordoned it, the call
    /// succeeds and keeps that party's reason.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may still accept work.
    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError>;

    /// Removes Navarch's cordon from a node. If another party cordoned it, the call succeeds and
    /// the node stays cordoned.
    ///
    /// # Errors
    ///
    /// Returns an error if Navarch's cordon may still be in place.
    async fn release(&self, node: &str) -> Result<(), SchedulerError>;

    /// Turns a [liftable](SchedulerNode::liftable) cordon into Navarch's own, with `reason`. The
    /// node is read again first, and any other cordon is kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the cordon may not be Navarch's.
    async fn take_over_cordon(&self, _node: &str, _reason: &str) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Pauses a node's [`GpuClients`] for the fleet with the alphanumeric `tag`, or resumes them if
    /// it is `None`. Daemons that another party has stopped stay stopped.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may be unchanged.
    async fn pause_gpu_clients(
        &self,
        _node: &str,
        _tag: Option<&str>,
    ) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Restarts a device plugin. Running jobs keep their GPUs.
    ///
    /// # Errors
    ///
    /// Returns an error if the plugin may keep running.
    async fn restart_device_plugin(&self, _pod: &Work) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Cordons a node like [`Self::hold`], and protects it from autoscalers in the same write.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may still accept work.
    async fn hold_protected(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.hold(node, reason).await
    }

    /// Sets or removes Navarch's protection from autoscalers. [`Self::release`] also removes it.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may be unchanged.
    async fn set_protection(&self, _node: &str, _protects: bool) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Asks a machine's owner to replace it, unless the request with this key was made before.
    ///
    /// # Errors
    ///
    /// Returns [`SchedulerError::Refused`] only if the call had no effect.
    async fn hand_over(
        &self,
        _target: &HandOver,
        _request: &OwnerRequest,
    ) -> Result<(), SchedulerError> {
        Err(SchedulerError::Refused(format!("{} cannot replace machines", self.name())))
    }

    /// Removes what [`Self::hand_over`] has left on a node.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may be unchanged.
    async fn end_hand_over(&self, _node: &str) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Reports why a node's machine needs a replacement. An empty `why` withdraws the report.
    ///
    /// # Errors
    ///
    /// Returns an error if the scheduler may not have received the report.
    async fn report_replacement(&self, _node: &str, _why: &str) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Adds an event about a node to the scheduler's event log, if it has one.
    ///
    /// # Errors
    ///
    /// Returns an error if the scheduler may not have stored the event.
    async fn record_event(
        &self,
        _node: &SchedulerNode,
        _event: &NodeEvent,
    ) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Evicts work from a cordoned node, except what is `spared`. A scheduler that does not
    /// [end single jobs](Self::ends_single_jobs) spares nothing.
    ///
    /// # Errors
    ///
    /// Returns an error if the eviction is blocked or the request fails.
    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        spared: &Spared,
    ) -> Result<(), SchedulerError>;

    /// Has a job that has failed run again, unless it has done so already.
    ///
    /// # Errors
    ///
    /// Returns an error if the job may stay failed.
    async fn requeue(&self, _job: &Work) -> Result<Requeue, SchedulerError> {
        Ok(Requeue::Declined(format!("{} leaves that to the job's owner", self.name())))
    }

    /// Returns the waiting and ended jobs with this name that no snapshot lists.
    ///
    /// # Errors
    ///
    /// Returns an error if they cannot be read.
    async fn unlisted_jobs(&self, _name: &str) -> Result<Snapshot, SchedulerError> {
        Ok(Snapshot::default())
    }

    /// Keeps nodes for jobs that are about to start again, and hands them over once a job can start.
    /// `kept` names the nodes that are [kept](SchedulerNode::kept_for) and that the call may change.
    ///
    /// # Errors
    ///
    /// Returns an error if other jobs may start on the `wanted` nodes.
    async fn keep_for_jobs(
        &self,
        _wanted: &[KeptNodes],
        _kept: &[String],
    ) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Declares that a node's machine is off, so that its work and volumes are released by force, or
    /// withdraws Navarch's declaration.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may be unchanged.
    async fn set_out_of_service(&self, _node: &str, _is_off: bool) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Returns whether [`Self::end`] ends only the given job, and not all jobs of its node.
    fn ends_single_jobs(&self) -> bool {
        false
    }

    /// Ends one job on a cordoned node.
    ///
    /// # Errors
    ///
    /// Returns an error if the eviction is blocked or the request fails.
    async fn end(&self, node: &str, _job: &Work, _ending: Ending) -> Result<(), SchedulerError> {
        self.evict(node, Eviction::Everything, &Spared::default()).await
    }

    /// Sends a job the signal that it has asked for, if any. Unlike other calls, this one must not
    /// be repeated.
    ///
    /// # Errors
    ///
    /// Returns an error if the job may not have received the signal.
    async fn signal(&self, _job: &Work) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Leaves a message where the job's owner looks for one. `topic` is one word in camel case.
    ///
    /// # Errors
    ///
    /// Returns an error if the scheduler may not have stored the message.
    async fn notify_owner(
        &self,
        _job: &Work,
        _topic: &str,
        _text: &str,
    ) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Removes a node whose machine no longer exists. Removing an unknown node succeeds.
    ///
    /// # Errors
    ///
    /// Returns an error if the scheduler may still list the node.
    async fn remove(&self, node: &str) -> Result<(), SchedulerError>;

    /// Reports Navarch's health verdict for a node to the scheduler. `why` is empty for a healthy
    /// node, and `None` withdraws the verdict.
    ///
    /// # Errors
    ///
    /// Returns an error if the scheduler may not have received the report.
    async fn report_health(&self, _node: &str, _why: Option<&str>) -> Result<(), SchedulerError> {
        Ok(())
    }

    /// Returns the work that ended after `after_ms`, as far as the scheduler still lists it. The
    /// result is at least as recent as the last snapshot.
    ///
    /// # Errors
    ///
    /// Returns an error if the finished work cannot be read.
    async fn finished_work(&self, _after_ms: u64) -> Result<Vec<FinishedWork>, SchedulerError> {
        Ok(Vec::new())
    }

    /// Replaces the labels that Navarch has set on a node. Labels that another party set are never
    /// changed.
    ///
    /// # Errors
    ///
    /// Returns an error if the node may still have its old labels.
    async fn set_labels(
        &self,
        _node: &str,
        _labels: &BTreeMap<String, String>,
    ) -> Result<(), SchedulerError> {
        Ok(())
    }
}

/// Selects which work is evicted from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// Evicts only work that restarts elsewhere automatically. Other work may finish.
    Graceful,
    /// Evicts all work, because the drain deadline has passed. Work that has
    /// [returned](Work::has_returned) stays.
    Everything,
}

/// The work that an eviction leaves on its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spared {
    /// The [IDs](Work::id) of the jobs that stay.
    pub jobs: BTreeSet<String>,
    /// Whether the Pods stay that are no work and use no GPU.
    pub services: bool,
}

/// The answer to a request for a requeue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requeue {
    /// The job is waiting again, or soon will be.
    Requested,
    /// The job must not run again, for this reason.
    Declined(String),
}

/// The nodes that a job needs to start again. Without any, only its wait is shortened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptNodes {
    /// The job that is losing a node.
    pub job: Work,
    /// The names of the spares, which Navarch has cordoned, and of the job's other nodes.
    pub nodes: Vec<String>,
}

/// Why one job is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The job's time on the node is over. It gets its grace period, and nothing can veto that.
    Overdue,
    /// A fault has stopped the job. It gets a short grace period. The scheduler may refuse while the job is ready.
    Dead,
}

impl Ending {
    /// The grace period of a dead job, in milliseconds. It cannot save the state of its GPUs.
    pub const DEAD_GRACE_MS: u64 = 10_000;
}

/// A scheduler's state at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The scheduler's nodes.
    pub nodes: Vec<SchedulerNode>,
    /// Pending work that has not been assigned a node.
    pub waiting: Vec<WaitingWork>,
    /// Pods that will ask for a node soon. They keep present machines, but launch none.
    pub arriving: Vec<WaitingWork>,
    /// The work that has ended, as far as the same requests list it.
    pub ended: Vec<EndedWork>,
    /// A warning that the description of the pending work may be inaccurate, with the reason.
    pub warning: Option<String>,
}

/// An automatic cordon that Navarch may end after a repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiftableCordon {
    /// Whether a health check, prolog or epilog caused the cordon.
    pub is_from_check: bool,
    /// Whether the cordon's reason is the text of a health check, which says what it has found.
    pub names_cause: bool,
    /// When the problem was last found, in milliseconds since the Unix epoch, if known. The time of
    /// an outage is omitted, because the scheduler notices one late.
    pub since_ms: Option<u64>,
}

/// A node as reported by the scheduler.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchedulerNode {
    /// The node's name in the scheduler, which identifies it in calls.
    pub name: String,
    /// IDs that identify the node's machine: those that the machine set when it joined the
    /// scheduler, and the cloud provider's ID.
    pub machine_ids: Vec<String>,
    /// The node's host names and addresses, which may not be unique.
    pub hosts: Vec<String>,
    /// The partitions that the node belongs to.
    pub partitions: Vec<String>,
    /// The node's labels.
    pub labels: BTreeMap<String, String>,
    /// The keys of the labels that Navarch has set.
    pub own_labels: Vec<String>,
    /// The node's identity, and what other controllers are doing with it.
    pub ownership: Ownership,
    /// Whether a machine exists for this node. If false, the node is a placeholder for a future
    /// machine.
    pub is_there: bool,
    /// Whether the scheduler's daemon on the machine (kubelet or slurmd) responds, which shows that
    /// the machine is alive.
    pub is_responding: bool,
    /// Whether the scheduler has stopped waiting for the node to respond, and has ended its jobs.
    pub is_given_up: bool,
    /// Whether the machine registered itself, so that the node can be removed with it. If false,
    /// the node is defined in the scheduler's configuration file.
    pub is_dynamic: bool,
    /// Navarch's reason for cordoning the node, or `None` if Navarch has not cordoned it.
    pub cordoned_by_us: Option<String>,
    /// Another party's reason for cordoning the node, or `None` if no other party has.
    pub cordoned_by_others: Option<String>,
    /// Whether the scheduler or its health check set `cordoned_by_others` because of a problem. If
    /// false, an administrator or another controller did.
    pub is_cordoned_automatically: bool,
    /// Whether the automatic cordon is of a kind that overwrites an administrator's reason.
    pub may_hide_manual_cordon: bool,
    /// Set if the cordon is automatic, and the scheduler would use the node without it.
    pub liftable: Option<LiftableCordon>,
    /// The daemons that keep the node's GPUs open.
    pub gpu_clients: GpuClients,
    /// Describes maintenance that an operator has announced without cordoning the node. Jobs may
    /// still start on the node.
    pub maintenance: Option<String>,
    /// The strongest mark that another controller has put on the node.
    pub mark: Option<&'static Mark>,
    /// The keys of the node's other taints that keep out all Pods with devices that were ever seen.
    pub untolerated_taints: Vec<String>,
    /// Whether an administrator has requested a reboot or shutdown that an uncordon would cancel.
    pub has_request: bool,
    /// Whether a part of Navarch's cordon is left, although someone else has ended the cordon.
    pub has_stale_mark: bool,
    /// The reason why a scale-down must keep the machine even if it is idle, or `None`.
    pub protection: Option<String>,
    /// The scheduler's reason for not using the node, or `None`. Cordons by operators and by Navarch
    /// do not count.
    pub not_ready: Option<String>,
    /// The number of whole GPUs that the scheduler offers on the node, or `None` if the GPUs are
    /// partitioned or their number is unknown.
    pub gpus: Option<u32>,
    /// The number of whole GPUs that work can hold at most, if it may differ from `gpus`: the node
    /// withholds some, or has other devices that are not parts of GPUs.
    pub gpu_capacity: Option<u32>,
    /// The [`Work::cgroup`] of the job for which the node is kept. Other jobs do not start there.
    pub kept_for: Option<String>,
    /// The IDs of deleted work that something waits for, and whose end the node cannot confirm.
    pub stranded: Vec<String>,
    /// When the node joined, in milliseconds since the Unix epoch, if known.
    pub joined_ms: Option<u64>,
    /// The resources, labels and taints that the node offers to work, excluding the resources of
    /// its per-node daemons, if known.
    pub shape: Option<NodeShape>,
    /// The resource requests of Pods that are not per-node daemons and do not keep the node busy,
    /// such as `CoreDNS`.
    pub used_by_services: Resources,
    /// What all Pods but the daemons take from the node, including their [places](WaitingWork::spread) in groups.
    pub used: Resources,
    /// The name and the [ID](Work::id) of each Pod whose name outlasts it, as a replica's does.
    pub named_pods: Vec<(String, String)>,
    /// The work that is running or terminating on the node, excluding per-node daemons.
    pub work: Vec<Work>,
}

impl SchedulerNode {
    /// Restores an administrator's cordon whose reason the scheduler has overwritten. `earlier` is
    /// the manual cordon or the maintenance that the node had at the previous poll.
    pub fn keep_manual_cordon(&mut self, earlier: &str) {
        let manual = earlier.split(" : ").next().unwrap_or_default();
        if let Some(reason) = &mut self.cordoned_by_others
            && self.may_hide_manual_cordon
            && !Mark::has_text(manual)
            && !reason.starts_with(manual)
        {
            *reason = format!("{manual} : {reason}");
            self.is_cordoned_automatically = false;
            if self.liftable.take().is_some() {
                self.not_ready = None;
            }
        }
    }
}

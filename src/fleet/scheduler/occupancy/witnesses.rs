use navarch_proto::api::{GpuProcess, GpuProcesses, JobRecord};

use std::collections::BTreeMap;

use super::{jobs::describe_jobs, removal::JobRule};
use crate::{
    node::{model::Node, scheduling_state::SchedulingState},
    operation::model::{Cause, Operation, Step},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

/// The node label with which an agent says that its heartbeats list GPU processes.
pub const GPU_PROCESSES_LABEL: &str = "navarch.gpu-processes";
/// How long a witness's answer shows that a node is free, in milliseconds.
pub const FRESH_MS: u64 = 10_000;
/// After this time without GPU utilization, a machine counts as idle. A job's GPUs are also unused
/// for a while when it loads or saves.
pub const IDLE_AFTER_SECONDS: u64 = 600;

/// Whether a node has work.
#[derive(Clone, Debug, PartialEq)]
pub enum Occupancy {
    /// The node has no work.
    Free,
    /// The node has this work.
    Busy(Vec<JobRecord>),
    /// The node may have work. The text says why that is not known.
    Unknown(String),
}

impl Occupancy {
    /// Returns `free`, `busy` or `unknown`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Free => "free",
            Self::Busy(_) => "busy",
            Self::Unknown(_) => "unknown",
        }
    }

    /// Names the work that a drain waits for. The text is empty for a free node.
    pub fn work(&self) -> String {
        match self {
            Self::Free => String::new(),
            Self::Busy(jobs) => describe_jobs(jobs),
            Self::Unknown(why) => format!("any work on the node ({why})"),
        }
    }

    /// Returns the known jobs.
    pub fn jobs(&self) -> &[JobRecord] {
        if let Self::Busy(jobs) = self { jobs } else { &[] }
    }
}

/// A workload system's answer about a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Testimony {
    /// The answer.
    pub occupancy: Occupancy,
    /// When the request was sent.
    pub asked_at: LogTime,
    /// When the response arrived.
    pub answered_at: LogTime,
    /// When all evicted work has had its grace period, or `None` if work may have to be evicted
    /// first.
    pub grace_ends: Option<LogTime>,
    /// Whether all the work is dead: it was evicted after a fault that stops work, or nothing has
    /// been able to reach its machine for a long time.
    pub is_dead: bool,
    /// Why the work does not leave, such as a refused eviction.
    pub obstacle: Option<String>,
    /// The IDs of the jobs that a drain evicts, instead of waiting for them, each with why its room elsewhere
    /// is unknown, if it is.
    pub replicas: BTreeMap<String, Option<String>>,
}

impl Testimony {
    /// Returns an answer at `at` from a workload system that has nothing to evict.
    pub fn new(occupancy: Occupancy, at: LogTime) -> Self {
        let grace_ends = Some(LogTime::default());
        Self {
            occupancy,
            asked_at: at,
            answered_at: at,
            grace_ends,
            is_dead: false,
            obstacle: None,
            replicas: BTreeMap::new(),
        }
    }
}

/// What the leader knows from a node's heartbeats.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AgentTestimony {
    /// The processes in the last heartbeat that this leader received, with its time.
    pub report: Option<(GpuProcesses, LogTime)>,
    /// The GPU utilization in the last heartbeat that any leader received.
    pub utilization: Option<u8>,
    /// Whether the next heartbeat is overdue.
    pub is_silent: bool,
    /// When the provider last answered that the machine is powered off.
    pub powered_off_at: Option<LogTime>,
}

/// The combined answer of a node's witnesses.
#[derive(Clone, Debug, PartialEq)]
pub struct Observed {
    /// Whether the node has work.
    pub occupancy: Occupancy,
    /// For a free node, the time of the oldest answer. Otherwise, the time of the observation.
    pub at: LogTime,
    /// See [`Testimony::grace_ends`].
    pub grace_ends: Option<LogTime>,
    /// See [`Testimony::is_dead`].
    pub is_dead: bool,
    /// See [`Testimony::obstacle`].
    pub obstacle: Option<String>,
    /// See [`Testimony::replicas`].
    pub replicas: BTreeMap<String, Option<String>>,
}

impl Observed {
    /// Returns whether the node has no work.
    pub fn is_free(&self) -> bool {
        self.occupancy == Occupancy::Free
    }

    /// Returns whether the scheduler has been asked to end the work, if it can, and the work has had
    /// its grace period.
    pub fn has_had_grace(&self, now: LogTime) -> bool {
        self.grace_ends.is_some_and(|at| at <= now)
    }
}

impl FleetState {
    /// Combines the answers of a node's witnesses. One busy answer makes the node busy, and it is
    /// free only if all answers are recent. `system` is `None` without a workload system.
    #[doc(hidden)]
    pub fn observe(
        &self,
        node: &Node,
        system: Option<Testimony>,
        agent: &AgentTestimony,
        now: LogTime,
    ) -> Observed {
        if let Some(at) = agent.powered_off_at.filter(|at| node.is_powered_off(*at, now)) {
            let grace_ends = Some(LogTime::default());
            let occupancy = Occupancy::Free;
            return Observed {
                occupancy,
                at,
                grace_ends,
                is_dead: false,
                obstacle: None,
                replicas: BTreeMap::new(),
            };
        }
        let has_system = system.is_some() && self.has_system_witness(node);
        let by_agent = self.agent_answer(node, agent, has_system, now);
        let system = system.unwrap_or_else(|| Testimony::new(Occupancy::Free, now));
        let by_system = match system.occupancy {
            Occupancy::Free if !node.is_fresh(system.asked_at, system.answered_at, now) => {
                Occupancy::Unknown("the workload system's next answer is pending".to_owned())
            }
            answer => answer,
        };
        let (by_agent, reported_at) = by_agent.unwrap_or((Occupancy::Free, now));
        let (occupancy, at) = match (by_system, by_agent) {
            (Occupancy::Free, Occupancy::Free) => {
                (Occupancy::Free, system.answered_at.min(reported_at))
            }
            // The agent's processes normally belong to the jobs that the workload system names.
            (busy @ Occupancy::Busy(_), _) | (_, busy @ Occupancy::Busy(_)) => (busy, now),
            (Occupancy::Free, unknown) | (unknown, _) => (unknown, now),
        };
        let Testimony { grace_ends, is_dead, obstacle, replicas, .. } = system;
        Observed { occupancy, at, grace_ends, is_dead, obstacle, replicas }
    }

    /// Returns whether the node is free only if its agent says so.
    #[doc(hidden)]
    pub fn has_agent_witness(&self, node: &Node) -> bool {
        self.counts_gpu_processes(node) && !self.is_unused(node)
    }

    /// Returns whether the node has an agent as a witness, and the feature level uses witnesses.
    pub(crate) fn is_watched(&self, node: &Node) -> bool {
        self.supports(Feature::Occupancy) && self.has_agent_witness(node)
    }

    /// Returns whether the node's agent reports GPU processes, and they count as work. Only a
    /// workload system keeps jobs off a node that has not passed its preflight check.
    #[doc(hidden)]
    pub fn counts_gpu_processes(&self, node: &Node) -> bool {
        self.has_operations()
            && !self.ignores_gpu_processes(node)
            && (!self.is_unused(node) || !self.has_workload_system(node))
            && node.reports_gpu_processes()
    }

    fn ignores_gpu_processes(&self, node: &Node) -> bool {
        let workload = self.spec_of(node).and_then(|spec| spec.workload.as_ref());
        workload.is_some_and(|one| one.ignores_gpu_processes)
    }

    /// Returns whether only the utilization of its GPUs can show that the node has work, as with the
    /// Go daemon. An agent of Navarch lists the processes, unless its GPUs are simulated.
    #[doc(hidden)]
    pub fn is_judged_by_utilization(&self, node: &Node) -> bool {
        !node.has_current_agent()
            && !node.reports_gpu_processes()
            && self.supports(Feature::LeaderPlans)
            && !self.has_system_witness(node)
            && !self.ignores_gpu_processes(node)
    }

    /// Returns whether the node is judged by its utilization, and the log has a value of it.
    #[doc(hidden)]
    pub fn has_logged_utilization(&self, node: &Node) -> bool {
        self.is_judged_by_utilization(node)
            && self.last_seen(node.number).is_some_and(|seen| seen.utilization.is_some())
    }

    /// Returns whether the agent is a witness now. Even if the pool ignores GPU processes, it runs no
    /// program beside them. A machine that has not passed its preflight check is not drained, so its
    /// agent is asked only before a step that would end a job.
    fn is_agent_asked(&self, node: &Node) -> bool {
        let next = node.operation().and_then(Operation::step);
        self.has_agent_witness(node)
            || (next.is_some_and(Step::needs_idle_gpus) && node.reports_gpu_processes())
            || (next.is_some_and(Step::ends_work)
                && self.counts_gpu_processes(node)
                && !node.is_lost())
    }

    /// Returns whether a scale-down may end the node's GPU processes because they have long been idle.
    #[doc(hidden)]
    pub fn are_processes_idle(&self, node: &Node, report: &GpuProcesses) -> bool {
        report.idle_seconds >= IDLE_AFTER_SECONDS && !self.has_system_witness(node)
    }

    /// Returns whether the leader needs recent reports of the node's GPU processes.
    #[doc(hidden)]
    pub fn asks_agent(&self, node: &Node) -> bool {
        let next = node.operation().and_then(Operation::step);
        (matches!(node.scheduling_state, SchedulingState::Draining(_))
            || (self.has_scheduler(node) && self.stopping_faults(node).next().is_some())
            || node.awaits_preflight
            || next.is_some_and(Step::ends_work))
            && self.is_agent_asked(node)
    }

    /// Returns whether an agent that cannot list GPU processes is no reason to wait: Navarch's own
    /// work may have unloaded the driver, or the machine has never had GPUs that can run work.
    pub fn expects_blind_agent(&self, node: &Node) -> bool {
        let is_changed = node.operation().is_some_and(|operation| {
            let member = self.rollout_of(operation).and_then(|one| one.member(node.id.as_str()));
            operation.has_tried_repair() || member.is_some_and(|member| member.is_retry)
        });
        let is_new = self.instance_of(node).is_some_and(|instance| !instance.adopted);
        is_changed || (is_new && node.last_known_gpus() == 0 && !node.has_unread_gpus())
    }

    /// Returns the agent's answer and its time, or `None` if the agent is no witness. A workload
    /// system answers for an agent that is silent or cannot see the processes.
    fn agent_answer(
        &self,
        node: &Node,
        agent: &AgentTestimony,
        has_system: bool,
        now: LogTime,
    ) -> Option<(Occupancy, LogTime)> {
        let is_silent = node.is_lost() || agent.is_silent;
        let sees_work = !is_silent
            && agent.report.as_ref().is_some_and(|(report, _)| report.in_use)
            && self.counts_gpu_processes(node);
        let is_metered = agent.report.is_some() && self.is_judged_by_utilization(node);
        let is_witness = sees_work || is_metered || self.is_agent_asked(node);
        if !is_witness || (is_silent && has_system) {
            return None;
        }
        let unknown = |why: &str| Some((Occupancy::Unknown(why.to_owned()), now));
        if is_silent {
            let was_free = match &agent.report {
                Some((report, _)) => !report.in_use && report.error.is_empty(),
                // An earlier leader had the report. A job's GPUs are idle while it loads or saves,
                // so only a finished drain shows that there was no process.
                None => {
                    matches!(node.scheduling_state, SchedulingState::Draining(one) if one.drained)
                        && agent.utilization == Some(0)
                        && !node.has_unread_gpus()
                }
            };
            return match was_free {
                true if node.is_lost() => None,
                true => unknown("the agent sends no heartbeats"),
                false => {
                    unknown("the agent sends no heartbeats, and its GPUs are not known to be free")
                }
            };
        }
        let pending = "the agent's next report is pending";
        let Some((report, at)) = &agent.report else { return unknown(pending) };
        let is_removal = node.operation().is_some_and(|one| one.cause == Cause::ScaleDown)
            && node.operator_hold().is_none_or(|hold| hold.drain.is_none());
        let is_idle = is_removal && self.are_processes_idle(node, report);
        if report.in_use && is_metered {
            let [id, name] =
                ["possible work", "GPUs not seen idle for 10 minutes"].map(str::to_owned);
            Some((Occupancy::Busy(vec![JobRecord { id, name, ..JobRecord::default() }]), *at))
        } else if report.in_use && !is_idle {
            Some((Occupancy::Busy(process_jobs(&report.processes)), *at))
        } else if !node.is_fresh(*at, *at, now) {
            unknown(pending)
        } else if report.error.is_empty()
            || has_system
            || self.is_unused(node)
            || self.expects_blind_agent(node)
        {
            Some((Occupancy::Free, *at))
        } else {
            unknown(&format!("the agent cannot list the GPU processes: {}", report.error))
        }
    }
}

impl Node {
    /// Returns whether the agent's heartbeats list the processes that use the GPUs.
    #[doc(hidden)]
    pub fn reports_gpu_processes(&self) -> bool {
        self.metadata().labels.contains_key(GPU_PROCESSES_LABEL)
    }

    /// Returns whether the provider's answer at `at` shows that the machine is off now. Someone may
    /// start it at any time, so the answer must be recent, and the node lost.
    #[doc(hidden)]
    pub fn is_powered_off(&self, at: LogTime, now: LogTime) -> bool {
        self.is_lost() && now <= at.plus_ms(FRESH_MS)
    }

    /// Returns whether an answer is recent, and follows both the last request for a drain and the
    /// last step that changed the machine.
    fn is_fresh(&self, asked_at: LogTime, answered_at: LogTime, now: LogTime) -> bool {
        let done = self.operation().into_iter().flat_map(|operation| &operation.done);
        let changed_at = done.filter(|one| one.step.ends_work()).map(|one| one.at).max();
        let is_later = self.drain_requested_at().max(changed_at).is_none_or(|at| at <= asked_at);
        (is_later && now <= answered_at.plus_ms(FRESH_MS)) || !JobRule::Freshness.is_enforced()
    }

    /// Returns when an operator or an operation last requested the node's drain.
    #[doc(hidden)]
    pub fn drain_requested_at(&self) -> Option<LogTime> {
        let operation = self.operation().filter(|one| one.step() == Some(Step::Drain));
        self.lifecycle().drain_requested_at.max(operation.and_then(|one| one.started_at))
    }
}

/// Describes the processes in a report that says that the GPUs are in use.
pub fn process_jobs(processes: &[GpuProcess]) -> Vec<JobRecord> {
    let job = |id: String, name: String| JobRecord { id, name, ..JobRecord::default() };
    match processes {
        [] => vec![job("the GPU processes".to_owned(), String::new())],
        _ => processes
            .iter()
            .map(|one| job(format!("process {}", one.pid), one.name.clone()))
            .collect(),
    }
}

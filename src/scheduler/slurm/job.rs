use std::collections::HashMap;

use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    host_list::{count_tasks, expand},
    resources::{GPU, constraint, count, generic},
};
use crate::{
    EndedWork, Gang, GpuSet, Rank, Resources, Signal, WaitingWork, Work,
    waiting::{CPU, MEMORY, raise},
};

/// The default time between SIGTERM and SIGKILL. Source: `KillWait` in slurm.conf(5).
const KILL_WAIT_MS: u64 = 30_000;

/// The states of jobs that have left their nodes. Any additional state, such as `COMPLETING`, means
/// that the job still occupies them. Source: "Job State Codes", Slurm documentation.
const ENDED: [&str; 13] = [
    "BOOT_FAIL",
    "CANCELLED",
    "COMPLETED",
    "DEADLINE",
    "FAILED",
    "LAUNCH_FAILED",
    "NODE_FAIL",
    "OUT_OF_MEMORY",
    "PREEMPTED",
    "RECONFIG_FAIL",
    "REVOKED",
    "SPECIAL_EXIT",
    "TIMEOUT",
];

/// The pending reasons that more machines would resolve. An empty partition yields
/// `PartitionConfig`, `ReqNodeNotAvail` or `Resources`. Source: "Job Reason Codes", Slurm
/// documentation.
const CAPACITY_REASONS: [&str; 7] = [
    "Constraints",
    "NodeDown",
    "PartitionConfig",
    "PartitionNodeLimit",
    "Priority",
    "ReqNodeNotAvail",
    "Resources",
];

/// The fields of a Slurm job that Navarch reads. Source: `v0.0.42_job_info` in Slurm's OpenAPI
/// specification.
#[derive(Deserialize)]
pub(super) struct Job {
    pub(super) job_id: u64,
    pub(super) job_state: Vec<String>,
    /// The host list of the nodes on which the job runs or ran.
    #[serde(default)]
    pub(super) nodes: String,
    /// The node whose failure ended the job.
    #[serde(default)]
    pub(super) failed_node: String,
    #[serde(default)]
    pub(super) array_job_id: Number,
    #[serde(default)]
    pub(super) array_task_id: Number,
    /// The array's pending tasks, which share this record.
    #[serde(default)]
    array_task_string: String,
    /// The maximum number of array tasks that may run concurrently.
    #[serde(default)]
    array_max_tasks: Number,
    #[serde(default)]
    pub(super) state_reason: String,
    /// The dependencies that are not fulfilled, such as `afterok:17(failed),singleton(unfulfilled)`.
    #[serde(default)]
    pub(super) dependency: String,
    #[serde(default)]
    restart_cnt: Number,
    #[serde(default)]
    pub(super) priority: Number,
    #[serde(default)]
    pub(super) nice: i64,
    #[serde(default)]
    requeue: bool,
    #[serde(default)]
    batch_flag: bool,
    #[serde(default)]
    pub(super) partition: String,
    #[serde(default)]
    user_name: String,
    #[serde(default)]
    user_id: Number,
    #[serde(default)]
    pub(super) account: String,
    #[serde(default)]
    pub(super) qos: String,
    /// The trackable resources that the job requests, such as `cpu=1,gres/gpu=8`.
    #[serde(default)]
    tres_req_str: String,
    /// The trackable resources that are allocated to the job once it runs.
    #[serde(default)]
    tres_alloc_str: String,
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    node_count: Number,
    #[serde(default)]
    required_nodes: String,
    /// The job's node sharing mode, up to API v0.0.44. `none` means that the job needs exclusive
    /// nodes.
    #[serde(default)]
    shared: Value,
    /// The job's node exclusivity mode, which is announced to replace `shared`. Slurm 26.05.3 does
    /// not send it yet. Source of the values: `job_exclusive_display_string`.
    #[serde(default)]
    exclusive: Value,
    #[serde(default)]
    max_nodes: Number,
    #[serde(default)]
    cpus: Number,
    #[serde(default)]
    minimum_cpus_per_node: Number,
    #[serde(default)]
    memory_per_node: Number,
    #[serde(default)]
    memory_per_cpu: Number,
    #[serde(default)]
    cpus_per_tres: String,
    #[serde(default)]
    features: String,
    #[serde(default)]
    pub(super) licenses: String,
    #[serde(default)]
    pub(super) resv_name: String,
    #[serde(default)]
    het_job_id: Number,
    #[serde(default)]
    time_minimum: Number,
    #[serde(default)]
    tasks_per_node: Number,
    #[serde(default)]
    tasks: Number,
    #[serde(default)]
    sockets_per_node: Number,
    #[serde(default)]
    tres_per_job: String,
    #[serde(default)]
    tres_per_node: String,
    #[serde(default)]
    tres_per_socket: String,
    #[serde(default)]
    tres_per_task: String,
    #[serde(default)]
    time_limit: Number,
    #[serde(default)]
    start_time: Number,
    #[serde(default)]
    pub(super) end_time: Number,
    #[serde(default)]
    comment: String,
    #[serde(default)]
    pub(super) admin_comment: String,
    /// The generic resources that the job holds on each of its nodes, such as `gpu:h100:2(IDX:0-1)`.
    #[serde(default)]
    gres_detail: Vec<String>,
    /// Has the field `sluid` from API v0.0.44 on.
    #[serde(default)]
    step_id: Value,
}

/// An optional number, which Slurm encodes either plainly or with `set` and `infinite` flags.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(from = "Written")]
pub(super) struct Number(pub(super) Option<u64>);

#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Plain(u64),
    Flagged { set: bool, infinite: bool, number: u64 },
    Other(IgnoredAny),
}

impl From<Written> for Number {
    fn from(written: Written) -> Self {
        match written {
            Written::Plain(number) | Written::Flagged { set: true, infinite: false, number } => {
                Self(Some(number))
            }
            Written::Flagged { .. } | Written::Other(IgnoredAny) => Self(None),
        }
    }
}

impl Number {
    /// Returns the value, saturated to `u32`, or 0 if it is unset.
    fn count(self) -> u32 {
        u32::try_from(self.0.unwrap_or(0)).unwrap_or(u32::MAX)
    }
}

/// Whether a job has finished, is running on a host list, or is pending.
pub(super) enum Placement<'a> {
    Ended,
    On(&'a str),
    Waits,
}

/// Returns the number of running tasks of each job array.
pub(super) fn running_tasks(jobs: &[Job]) -> HashMap<u64, u32> {
    let mut arrays = HashMap::new();
    let running = jobs.iter().filter(|job| matches!(job.placement(), Placement::On(_)));
    for array in running.filter_map(|job| job.array_job_id.0) {
        *arrays.entry(array).or_default() += 1;
    }
    arrays
}

/// Makes the pending components of each heterogeneous job one gang. They start together, so what
/// holds one of them holds all. Source: "Heterogeneous Job Support", Slurm documentation.
pub(super) fn join_components(waiting: &mut [WaitingWork]) {
    let mut jobs = HashMap::<String, Vec<&mut WaitingWork>>::new();
    for work in waiting.iter_mut().filter(|work| work.gang.is_some()) {
        jobs.entry(work.id.clone()).or_default().push(work);
    }
    for components in jobs.into_values() {
        let size = u32::try_from(components.len()).ok();
        let obstacle = components.iter().find_map(|one| one.not_for_machines.clone());
        for component in components {
            component.gang = Some(Gang { size });
            component.not_for_machines.clone_from(&obstacle);
        }
    }
}

impl Job {
    pub(super) fn placement(&self) -> Placement<'_> {
        if self.job_state.iter().all(|state| ENDED.contains(&state.as_str())) {
            return Placement::Ended;
        }
        if self.nodes.is_empty() { Placement::Waits } else { Placement::On(&self.nodes) }
    }

    /// Returns the job's name with the ID that `squeue` and `scancel` use, such as `job 17` or
    /// `job 17_3`.
    pub(super) fn name(&self) -> String {
        match (self.array_job_id.0, self.array_task_id.0) {
            (Some(array), Some(task)) if array > 0 => format!("job {array}_{task}"),
            _ => format!("job {}", self.first_component().unwrap_or(self.job_id)),
        }
    }

    /// Returns the ID that stands for the whole job, if the job is heterogeneous.
    pub(super) fn first_component(&self) -> Option<u64> {
        self.het_job_id.0.filter(|id| *id > 0)
    }

    /// Returns the ID with which a signal reaches all of this job and no other. One task of an array
    /// has the array's number, which alone would address every task. The others use their own
    /// numbers, because older releases ignore the suffix (`_handle_job_delete` in slurmrestd).
    fn handle(&self) -> String {
        match (self.array_job_id.0, self.array_task_id.0) {
            (Some(array), Some(task)) if array == self.job_id => format!("{array}_{task}"),
            _ => self.first_component().unwrap_or(self.job_id).to_string(),
        }
    }

    pub(super) fn is(&self, state: &str) -> bool {
        self.job_state.iter().any(|one| one == state)
    }

    /// Returns an empty set for a job without a GPU. Slurm does not say which GPUs another job has: `IDX`
    /// is a position in a list of slurmd, whose order follows `slurm.conf` and `gres.conf`. Source:
    /// `gres_p_node_config_load` in `gres_gpu.c`.
    fn gpu_set(&self) -> GpuSet {
        let requests = [
            &self.tres_alloc_str,
            &self.tres_req_str,
            &self.tres_per_job,
            &self.tres_per_node,
            &self.tres_per_socket,
            &self.tres_per_task,
        ];
        let mut texts = requests.into_iter().chain(&self.gres_detail);
        let may_be_gpu =
            |text: &String| ["gpu", "shard", "mps"].iter().any(|name| text.contains(name));
        if !self.tres_alloc_str.is_empty() && !texts.any(may_be_gpu) {
            return GpuSet::These(Vec::new());
        }
        GpuSet::Unknown
    }

    /// Returns the job's GPUs on all nodes. Slurm lists them only until the job begins to exit, and the
    /// request counts after that.
    pub(super) fn total_gpus(&self) -> u32 {
        let held: u64 = self.gres_detail.iter().filter_map(|text| generic(text).remove(GPU)).sum();
        let gpus = if held > 0 { held } else { self.requested_gpus() };
        u32::try_from(gpus).unwrap_or(u32::MAX)
    }

    fn requested_gpus(&self) -> u64 {
        let (per_node, total) = self.resources();
        let of = |resources: &Resources| resources.get(GPU).copied().unwrap_or(0);
        of(&per_node).saturating_mul(self.allocated_nodes()).max(of(&total))
    }

    /// Returns the number of the job's nodes. `node_count` omits those that a job has left.
    fn allocated_nodes(&self) -> u64 {
        let mut entries = self.tres_alloc_str.split(',');
        let allocated = entries.find_map(|entry| count(entry.strip_prefix("node=")?));
        allocated.max(self.node_count.0).unwrap_or(1).max(1)
    }

    /// Returns the job if it has run and ended. The first component stands for a heterogeneous job.
    pub(super) fn ended(&self) -> Option<EndedWork> {
        let state = self.job_state.iter().find(|state| ENDED.contains(&state.as_str()))?;
        self.first_component().is_none_or(|first| first == self.job_id).then_some(())?;
        Some(EndedWork {
            work: self.work(0, self.total_gpus()),
            nodes: expand(&self.nodes).unwrap_or_default(),
            ended_ms: self.end_time.0?.saturating_mul(1_000),
            state: state.clone(),
            has_failed: state == "FAILED",
        })
    }

    /// Returns the job as work on the node at `position` in its host list. `job_gpus` is
    /// [`Self::total_gpus`].
    pub(super) fn work(&self, position: usize, job_gpus: u32) -> Work {
        let held = match self.is("RUNNING") || self.is("SUSPENDED") {
            true => self.gres_detail.get(position).and_then(|text| generic(text).remove(GPU)),
            false => Some(u64::from(job_gpus) / self.allocated_nodes()),
        };
        // A requeue is counted at once, while the run that it has ended is still exiting.
        let is_requeued = self.is("PENDING") && self.is("COMPLETING");
        let can_restart = self.requeue && self.batch_flag;
        // The end time is ignored without a time limit, because Slurm then sets it a year ahead.
        let ends = self.time_limit.0.and(self.end_time.0);
        Work {
            id: self.name(),
            user: self.user_name.clone(),
            name: self.name.clone(),
            ends_by_ms: ends.map(|at| at.saturating_mul(1_000)),
            handle: self.handle(),
            attempt: self.restart_cnt.count().saturating_sub(is_requeued.into()).to_string(),
            job_gpus,
            gpus: held.and_then(|gpus| u32::try_from(gpus).ok()).unwrap_or(0),
            gpu_set: self.gpu_set(),
            cgroup: self.job_id.to_string(),
            sluid: self.step_id["sluid"].as_str().unwrap_or_default().to_owned(),
            started_ms: self.start_time.0.unwrap_or(0).saturating_mul(1_000),
            stuck_at_ms: self.is("COMPLETING").then(|| {
                self.end_time.0.unwrap_or(0).saturating_mul(1_000).saturating_add(KILL_WAIT_MS)
            }),
            can_restart,
            can_use_spare: can_restart
                && self.resv_name.is_empty()
                && self.required_nodes.is_empty()
                && self.first_component().is_none(),
            grace_ms: KILL_WAIT_MS,
            signal: Signal::requested_by(&self.comment),
            ..Work::default()
        }
    }

    /// Returns the requirements of a pending job. `waited` is whether it was waiting for machines
    /// in the last snapshot.
    pub(super) fn waits(&self, running: &HashMap<u64, u32>, waited: bool) -> WaitingWork {
        let (count, not_for_machines) = match self.count(running) {
            0 => (count_tasks(&self.array_task_string), Some("JobArrayTaskLimit".to_owned())),
            count => (count, self.other_reason(waited)),
        };
        let (per_node, total) = self.resources();
        let is_component = self.first_component().is_some();
        WaitingWork {
            id: self.name(),
            count: count.max(1),
            partitions: self.partition.split(',').map(str::to_owned).collect(),
            nodes: self.node_count.count().max(1),
            max_nodes: Some(self.max_nodes.count()).filter(|nodes| *nodes > 0),
            per_node,
            total,
            // The backfill scheduler plans each component of a heterogeneous job on its own nodes.
            is_exclusive: is_component
                || self.shared == json!(["none"])
                || self.exclusive == "NODE",
            gang: is_component.then(Gang::default),
            node_selector: constraint(&self.features),
            named_nodes: match CAPACITY_REASONS.contains(&self.state_reason.as_str()) {
                true => expand(&self.required_nodes).unwrap_or_default(),
                false => Vec::new(),
            },
            rank: Rank::new(self.priority.count().into(), self.job_id),
            is_validated: true,
            // A component of a heterogeneous job may stay pending despite idle nodes, because it
            // waits for the other components.
            is_delayed: self.state_reason == "BeginTime" || is_component,
            reason: self.state_reason.clone(),
            not_for_machines,
            ..WaitingWork::default()
        }
    }

    /// Returns how many more of the job's tasks could run concurrently, given its array's running
    /// tasks.
    fn count(&self, running: &HashMap<u64, u32>) -> u32 {
        if self.array_task_string.is_empty() {
            return 1;
        }
        let tasks = count_tasks(&self.array_task_string).max(1);
        match self.array_max_tasks.count() {
            0 => tasks,
            limit => {
                let running = self.array_job_id.0.and_then(|id| running.get(&id));
                tasks.min(limit.saturating_sub(running.copied().unwrap_or(0)))
            }
        }
    }

    /// Returns Slurm's pending reason if more machines would not help the job.
    fn other_reason(&self, waited: bool) -> Option<String> {
        let is_for_machines = match self.state_reason.as_str() {
            // A job that was requeued after losing its node has the pending reason `BeginTime` for
            // a few minutes.
            "BeginTime" => self.restart_cnt.count() > 0,
            // Slurm has not evaluated the job yet, or is about to evaluate it again.
            "None" => waited || self.restart_cnt.count() > 0,
            reason => CAPACITY_REASONS.contains(&reason),
        };
        match is_for_machines {
            // New machines cannot help a job that requires specific node names.
            true if !self.required_nodes.is_empty() => {
                Some(format!("nodes {}", self.required_nodes))
            }
            true => None,
            false if self.state_reason == "None" => {
                Some("Slurm's next scheduling cycle".to_owned())
            }
            false => Some(self.state_reason.clone()),
        }
    }

    /// Returns the user's name, or the ID if slurmctld does not know the name.
    pub(super) fn user(&self) -> String {
        match self.user_name.as_str() {
            "" => self.user_id.count().to_string(),
            name => name.to_owned(),
        }
    }

    /// Returns the amount of a trackable resource (TRES) that is allocated to the job if it is
    /// running, or else the minimum that it requests.
    pub(super) fn trackable(&self, resource: &str) -> Option<u64> {
        let all = match self.placement() {
            Placement::On(_) => &self.tres_alloc_str,
            Placement::Waits | Placement::Ended => &self.tres_req_str,
        };
        all.split(',').find_map(|entry| count(entry.strip_prefix(resource)?.strip_prefix('=')?))
    }

    /// Returns the shortest time limit with which the job may start, in minutes.
    pub(super) fn least_minutes(&self) -> Option<u64> {
        self.time_minimum.0.filter(|minutes| *minutes > 0).or(self.time_limit.0)
    }

    /// Returns the job's resource needs per node and in total. Slurm reports memory in MiB.
    /// `--mem-per-gpu` is ignored, because Slurm enforces it only if memory is a consumable
    /// resource. `IdleCheck` detects a job that then does not fit a launched node.
    fn resources(&self) -> (Resources, Resources) {
        let times = |resources: Resources, factor: Number| -> Resources {
            let factor = factor.0.unwrap_or(1).max(1);
            resources.into_iter().map(|(name, one)| (name, one.saturating_mul(factor))).collect()
        };
        let mut per_node = generic(&self.tres_per_node);
        raise(&mut per_node, &times(generic(&self.tres_per_socket), self.sockets_per_node));
        raise(&mut per_node, &times(generic(&self.tres_per_task), self.tasks_per_node));
        let mut total = generic(&self.tres_per_job);
        raise(&mut total, &times(generic(&self.tres_per_task), self.tasks));
        let cpus_per_gpu = generic(&self.cpus_per_tres).get(GPU).copied().unwrap_or(0);
        let number = |number: Number| number.0.unwrap_or(0);
        for (resources, cpus, memory) in [
            (&mut per_node, number(self.minimum_cpus_per_node), number(self.memory_per_node)),
            (&mut total, number(self.cpus), 0),
        ] {
            let gpus = resources.get(GPU).copied().unwrap_or(0);
            let cpus = cpus.max(gpus.saturating_mul(cpus_per_gpu));
            let memory = memory.max(cpus.saturating_mul(number(self.memory_per_cpu)));
            resources.insert(CPU.to_owned(), cpus.saturating_mul(1_000));
            resources.insert(MEMORY.to_owned(), memory.saturating_mul(1 << 20));
            resources.retain(|_, amount| *amount > 0);
        }
        (per_node, total)
    }
}

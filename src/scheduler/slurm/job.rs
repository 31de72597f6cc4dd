use std::collections::HashMap;

use serde::{Deserialize, de::IgnoredAny};

use super::host_list::count_tasks;
use crate::{WaitingWork, Work};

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
const FOR_MACHINES: [&str; 7] = [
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
    job_state: Vec<String>,
    /// The host list of the nodes on which the job runs or ran.
    #[serde(default)]
    nodes: String,
    #[serde(default)]
    array_job_id: Number,
    #[serde(default)]
    array_task_id: Number,
    /// The array's pending tasks, which share this record.
    #[serde(default)]
    array_task_string: String,
    /// The maximum number of array tasks that may run concurrently.
    #[serde(default)]
    array_max_tasks: Number,
    #[serde(default)]
    state_reason: String,
    #[serde(default)]
    restart_cnt: Number,
    #[serde(default)]
    partition: String,
    #[serde(default)]
    user_name: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    node_count: Number,
    #[serde(default)]
    required_nodes: String,
    /// The job's node sharing mode. `none` means that it needs exclusive nodes.
    #[serde(default)]
    shared: Vec<String>,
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
    end_time: Number,
}

/// An optional number, which Slurm encodes either plainly or with `set` and `infinite` flags.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(from = "Written")]
struct Number(Option<u64>);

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
            _ => format!("job {}", self.job_id),
        }
    }

    pub(super) fn work(&self) -> Work {
        // The end time is ignored without a time limit, because Slurm then sets it a year ahead.
        let ends = self.time_limit.0.and(self.end_time.0);
        Work {
            id: self.name(),
            user: self.user_name.clone(),
            name: self.name.clone(),
            ends_by_ms: ends.map(|at| at.saturating_mul(1_000)),
        }
    }

    /// Returns the requirements of a pending job. `waited` is whether it was waiting for machines
    /// in the last snapshot.
    pub(super) fn waits(&self, running: &HashMap<u64, u32>, waited: bool) -> WaitingWork {
        let (count, not_for_machines) = match self.count(running) {
            0 => (count_tasks(&self.array_task_string), Some("JobArrayTaskLimit".to_owned())),
            count => (count, self.other_reason(waited)),
        };
        // For a job with several partitions, Slurm uses the first with capacity, so the demand goes
        // to the first.
        let partition = self.partition.split(',').next().unwrap_or_default();
        WaitingWork {
            id: self.name(),
            partition: partition.to_owned(),
            count: count.max(1),
            nodes: self.node_count.count().max(1),
            gpus: self.gpus_per_node(),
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
            reason => FOR_MACHINES.contains(&reason),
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

    /// Returns the job's GPUs per node, or 0 if it needs whole nodes. A job without GPUs counts as
    /// one GPU, because it can share a node.
    fn gpus_per_node(&self) -> u32 {
        if self.shared.iter().any(|with| with == "none") {
            return 0;
        }
        let nodes = self.node_count.count().max(1);
        let of_job = gpus(&self.tres_per_job);
        let of_tasks = gpus(&self.tres_per_task).saturating_mul(self.tasks.count().max(1));
        let of_sockets =
            gpus(&self.tres_per_socket).saturating_mul(self.sockets_per_node.count().max(1));
        let of_node = gpus(&self.tres_per_node).max(of_sockets);
        of_node.max(of_job.div_ceil(nodes)).max(of_tasks.div_ceil(nodes)).max(1)
    }
}

/// Returns the number of GPUs in a TRES request such as `gres/gpu:h100:8` or
/// `gres/gpu=1,license/x=2`.
fn gpus(resources: &str) -> u32 {
    let of_one = |resource: &str| {
        let resource = resource.trim().strip_prefix("gres/").unwrap_or(resource);
        let mut parts = resource.split([':', '=']);
        if parts.next() != Some("gpu") {
            return 0;
        }
        // A request without a count means one GPU.
        parts.next_back().map_or(1, |count| count.parse().unwrap_or(1))
    };
    resources.split(',').map(of_one).fold(0, u32::saturating_add)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn job(fields: Value) -> Job {
        let mut job = json!({
            "job_id": 17, "job_state": ["PENDING"], "state_reason": "Resources", "partition": "train",
            "node_count": { "set": true, "infinite": false, "number": 1 },
        });
        let Value::Object(fields) = fields else { panic!("the job fields must be a JSON object") };
        job.as_object_mut().unwrap().extend(fields);
        serde_json::from_value(job).unwrap()
    }

    fn waits(fields: Value) -> WaitingWork {
        job(fields).waits(&HashMap::new(), false)
    }

    #[test]
    fn job_occupies_its_nodes_until_all_its_states_are_final() {
        let is_there = |states: Value| {
            let job = job(json!({ "job_state": states, "nodes": "n1" }));
            matches!(job.placement(), Placement::On("n1"))
        };
        assert!(is_there(json!(["RUNNING"])) && is_there(json!(["SUSPENDED"])));
        assert!(is_there(json!(["COMPLETED", "COMPLETING"])) && is_there(json!(["NEW_STATE"])));
        assert!(!is_there(json!(["COMPLETED"])) && !is_there(json!(["NODE_FAIL"])));
    }

    #[test]
    fn only_slurm_jobs_pending_for_lack_of_nodes_count_as_autoscaling_demand() {
        let why = |fields: Value| waits(fields).not_for_machines;
        for reason in ["Resources", "Priority", "ReqNodeNotAvail", "PartitionConfig"] {
            assert_eq!(why(json!({ "state_reason": reason })), None, "{reason}");
        }
        for reason in ["Dependency", "JobHeldUser", "AssocGrpGRES", "BeginTime", "Licenses"] {
            assert_eq!(why(json!({ "state_reason": reason })).as_deref(), Some(reason));
        }
        assert_eq!(why(json!({ "state_reason": "BeginTime", "restart_cnt": 1 })), None, "requeued");
        assert_eq!(why(json!({ "required_nodes": "n7" })).as_deref(), Some("nodes n7"));
        let new = job(json!({ "state_reason": "None" }));
        assert!(new.waits(&HashMap::new(), false).not_for_machines.is_some());
        assert!(
            new.waits(&HashMap::new(), true).not_for_machines.is_none(),
            "a job that was already waiting for machines must still count"
        );
    }

    #[test]
    fn job_array_demand_is_capped_by_its_task_limit() {
        let array = |limit: u64| json!({ "array_job_id": 17, "array_task_string": "3-20%4", "array_max_tasks": limit });
        assert_eq!(waits(array(0)).count, 18);
        assert_eq!(waits(array(4)).count, 4);
        let running = |count| job(array(4)).waits(&HashMap::from([(17, count)]), false);
        assert_eq!((running(3).count, running(3).not_for_machines), (1, None));
        assert_eq!(running(4).not_for_machines.as_deref(), Some("JobArrayTaskLimit"));
    }

    #[test]
    fn gpus_per_node_are_derived_from_the_jobs_tres_request() {
        let nodes = |count: u64| json!({ "set": true, "infinite": false, "number": count });
        for (fields, gpus) in [
            (json!({ "tres_per_job": "gres/gpu:8" }), 8),
            (json!({ "tres_per_job": "gres/gpu:24", "node_count": nodes(3) }), 8),
            (json!({ "tres_per_node": "gres/gpu:h100:4" }), 4),
            (json!({ "tres_per_task": "gres/gpu=1", "tasks": 16, "node_count": nodes(2) }), 8),
            (json!({ "tres_per_node": "gres/shard:2,gres/gpu" }), 1),
            (json!({ "tres_per_job": "license/x=9" }), 1),
            (json!({ "tres_per_job": "gres/gpu:2", "shared": ["none"] }), 0),
        ] {
            assert_eq!(waits(fields.clone()).gpus, gpus, "{fields}");
        }
    }

    #[test]
    fn slurm_job_is_identified_by_its_squeue_id_and_has_no_end_time_without_a_time_limit() {
        let number = |number: u64| json!({ "set": true, "infinite": false, "number": number });
        let unlimited = json!({ "set": false, "infinite": true, "number": 0 });
        let task = job(json!({
            "array_job_id": number(5), "array_task_id": number(3), "user_name": "ann", "name": "train.sh",
            "time_limit": unlimited, "end_time": number(1_829_684_224),
        }));
        assert_eq!(task.work().to_string(), "job 5_3 (ann, train.sh)");
        assert_eq!(task.work().ends_by_ms, None);
        let limited = job(json!({ "time_limit": number(5), "end_time": number(300) }));
        assert_eq!(limited.work().ends_by_ms, Some(300_000));
    }
}

use std::sync::Arc;

use navarch_proto::api::JobRecord;

use crate::WaitingWork;

/// A Slurm job or Kubernetes Pod that runs on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// The kind and ID of the work, such as `job 17`.
    pub id: String,
    /// The owner of the work. It may be empty.
    pub user: String,
    /// The name of the work. It may be empty.
    pub name: String,
    /// The latest time at which the work will finish, in milliseconds since the Unix epoch, if
    /// known.
    pub ends_by_ms: Option<u64>,
    /// Identifies the work in calls: Slurm's job ID, or a Pod's `namespace/name`.
    pub handle: String,
    /// Distinguishes runs with the same ID: Slurm's restart count, or a Pod's UID.
    pub attempt: String,
    /// The controller that created the Pod.
    pub owner: Option<Owner>,
    /// The number of the node's whole GPUs that the work holds, or 0 if that is not known.
    pub gpus: u32,
    /// The GPUs of the whole job, or of a Pod's gang, on all nodes.
    pub job_gpus: u32,
    /// Which of the node's GPUs the work holds.
    pub gpu_set: GpuSet,
    /// Whether the scheduler reports one of the work's GPUs as unhealthy.
    pub has_unhealthy_gpu: bool,
    /// Identifies the work in the cgroups of its processes: a Pod's UID, or a Slurm job's own number.
    pub cgroup: String,
    /// The unique ID of a Slurm job's run, which names its cgroup from Slurm 26.05 on. It may be empty.
    pub sluid: String,
    /// When this run began, in milliseconds since the Unix epoch, or 0 if that is not known.
    pub started_ms: u64,
    /// From when the work counts as unable to finish exiting, if it is exiting.
    pub stuck_at_ms: Option<u64>,
    /// Whether the work's owner lets it start again after a failure.
    pub can_restart: bool,
    /// Whether it could then use a spare.
    pub can_use_spare: bool,
    /// What the Pod that replaces movable work will need, if that is known.
    pub successor: Option<Arc<WaitingWork>>,
    /// Why no `successor` is known, in words that follow the ID, such as `has the local volume pv-1`.
    pub doubt: Option<String>,
    /// Whether movable work has room on another node, or needs none. With a `successor`, only a
    /// [`Room`](crate::Room) can answer that.
    pub fits_elsewhere: bool,
    /// How long the work may take to exit after it is asked to, in milliseconds.
    pub grace_ms: u64,
    /// When the grace period ends, if the scheduler shows that the work has been asked to exit.
    pub stops_by_ms: Option<u64>,
    /// When the work last crashed, if it keeps crashing.
    pub crashed_ms: Option<u64>,
    /// Whether a [graceful](crate::Eviction::Graceful) eviction moves the work.
    pub is_movable: bool,
    /// Whether the work or its node asks not to be disrupted.
    pub is_protected: bool,
    /// Whether the work is a Slurm worker that starts new jobs although its node is cordoned.
    pub takes_jobs: bool,
    /// Whether the work took the place of work that was evicted from the same node. Evicting it
    /// would only repeat that.
    pub has_returned: bool,
    /// The signal with which the work wants to be warned.
    pub signal: Option<Signal>,
}

/// A job that has ended, and that its scheduler still lists. It may still be exiting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndedWork {
    /// The job, with the fewest GPUs that it has held on each node.
    pub work: Work,
    /// The scheduler's names of its nodes.
    pub nodes: Vec<String>,
    /// When it ended, in milliseconds since the Unix epoch.
    pub ended_ms: u64,
    /// The scheduler's word for how it ended.
    pub state: String,
    /// Whether it ended by itself with an error, and not at a limit or by a request.
    pub has_failed: bool,
}

/// The GPUs that a job holds on one node, as far as its scheduler knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum GpuSet {
    /// The job may use any GPU.
    #[default]
    Unknown,
    /// The job holds exactly these GPUs, or parts of them. The list is empty for a job without a GPU.
    These(Vec<GpuName>),
}

/// A scheduler's name for a GPU.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GpuName {
    /// The driver's UUID, or another ID that only the device plugin knows.
    Id(String),
    /// The GPU's index or its minor device number, depending on the release of the DRA driver.
    Number(u32),
}

/// A Kubernetes object that creates Pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// The object's API version, such as `batch/v1`.
    pub api_version: String,
    /// The object's kind, such as `Job`.
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// The object's UID.
    pub uid: String,
}

/// A job's request to be warned before its node's drain ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    /// The name of the signal, without `SIG`. It is never empty, because Slurm cancels a job if the
    /// request names no signal.
    name: &'static str,
    /// Whether the batch script gets the signal, instead of the job's steps.
    pub is_for_script: bool,
    /// How long before the deadline the signal is sent, in milliseconds.
    pub lead_ms: u64,
}

impl Signal {
    const NAMES: [&str; 8] = ["USR1", "USR2", "TERM", "INT", "HUP", "QUIT", "URG", "XCPU"];
    const DEFAULT_LEAD_SECONDS: u32 = 300;

    /// Finds `navarch:signal=[B:]NAME[@SECONDS]` in a job's comment. The value is written like that
    /// of `--signal` in sbatch(1).
    pub fn requested_by(comment: &str) -> Option<Self> {
        let is_separator = |letter: char| letter.is_whitespace() || ",;\"'".contains(letter);
        let value =
            comment.split(is_separator).find_map(|one| one.strip_prefix("navarch:signal="))?;
        let value = value.to_ascii_uppercase();
        let (is_for_script, value) =
            value.strip_prefix("B:").map_or((false, &*value), |rest| (true, rest));
        let (name, seconds) = match value.split_once('@') {
            Some((name, seconds)) => (name, seconds.parse().ok()?),
            None => (value, Self::DEFAULT_LEAD_SECONDS),
        };
        let name = name.trim_prefix("SIG");
        let name = Self::NAMES.into_iter().find(|known| *known == name)?;
        Some(Self { name, is_for_script, lead_ms: u64::from(seconds) * 1_000 })
    }

    /// Returns the signal's name, such as `USR2`.
    pub fn name(self) -> &'static str {
        self.name
    }
}

impl Work {
    /// Returns the names by which an agent can identify the work's processes.
    pub fn cgroups(&self) -> impl Iterator<Item = &String> {
        [&self.cgroup, &self.sluid].into_iter().filter(|name| !name.is_empty())
    }

    /// Returns whether the work is a replica that stops serving if it is evicted without a place to go.
    pub fn needs_place(&self) -> bool {
        self.is_movable
            && !self.has_returned
            && self.stops_by_ms.is_none()
            && self.crashed_ms.is_none()
    }

    /// Returns whether the work should long have exited.
    pub fn is_stuck(&self, now_ms: u64) -> bool {
        self.stuck_at_ms.is_some_and(|at| at <= now_ms)
    }

    /// Returns the fields that identify the work in the fleet's records.
    pub fn to_record(&self) -> JobRecord {
        let Self { id, attempt, user, name, gpus, .. } = self.clone();
        JobRecord { id, attempt, user, name, gpus, ..JobRecord::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_gets_a_signal_only_if_its_comment_names_a_known_one() {
        let read = |comment| {
            Signal::requested_by(comment).map(|one| (one.name(), one.is_for_script, one.lead_ms))
        };
        assert_eq!(read("navarch:signal=USR2"), Some(("USR2", false, 300_000)));
        assert_eq!(read("run 7; navarch:signal=B:SIGusr1@60, x"), Some(("USR1", true, 60_000)));
        for comment in [
            "",
            "signal=USR2",
            "navarch:signal=",
            "navarch:signal=B:",
            "navarch:signal=KILL",
            "navarch:signal=USR2@soon",
            "navarch:signal=USR2&flags=x",
        ] {
            assert_eq!(read(comment), None, "{comment}");
        }
    }
}

use navarch_proto::api::{JobOutcome, JobRecord};

use crate::{operation::model::OperationId, state::FleetState, text::some_of, time::LogTime};

/// Maximum number of jobs that a description lists by name.
const NAMED: usize = 3;

/// Formats a job like `job 17 (ann, train.sh)`.
pub fn describe_job(job: &JobRecord) -> String {
    match (job.user.as_str(), job.name.as_str()) {
        ("", "") => job.id.clone(),
        ("", one) | (one, "") => format!("{} ({one})", job.id),
        (user, name) => format!("{} ({user}, {name})", job.id),
    }
}

/// Formats jobs like `job 17 (ann, train.sh), job 18, job 19 and 2 more`.
pub fn describe_jobs(jobs: &[JobRecord]) -> String {
    some_of(jobs.iter().map(describe_job), NAMED)
}

/// Returns a sentence that says what happened to a job, and why.
pub fn describe_outcome(job: &JobRecord) -> String {
    let (name, node, reason) = (describe_job(job), &job.node_id, &job.reason);
    match job.outcome() {
        JobOutcome::Hit | JobOutcome::Unspecified => {
            format!("{name} was on node {node} when it failed: {reason}")
        }
        JobOutcome::Signaled => format!("Navarch warned {name} on node {node}: {reason}"),
        JobOutcome::Evicted => {
            format!("Navarch requested the eviction of {name} from node {node}: {reason}")
        }
        JobOutcome::Ended => format!("Navarch decided to end {name} on node {node}: {reason}"),
        JobOutcome::Restarted => {
            format!(
                "Navarch requested the requeue of {name}, which crashed on node {node}: {reason}"
            )
        }
        JobOutcome::RanAgain => format!("{name} ran again {reason}"),
        JobOutcome::NotRestarted => format!("{name} was not restarted: {reason}"),
    }
}

/// Returns whether `name` is the job `id` with or without its kind, or a Pod without its namespace. The
/// ID of a job array also names its tasks.
pub fn is_job_named(id: &str, name: &str) -> bool {
    let bare = id.split_once(' ').map_or("", |(_, bare)| bare);
    let shorter =
        bare.split_once('/').map(|(_, name)| name).or(bare.split_once('_').map(|(array, _)| array));
    !name.is_empty() && (id == name || bare == name || shorter == Some(name))
}

/// A job that its scheduler still knows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KnownJob {
    /// The job's ID, attempt, user and name.
    pub record: JobRecord,
    /// What the job does, or how it has ended, such as `is running`.
    pub state: String,
    /// When the job's last run began, or `None` if the job is waiting.
    pub started_at: Option<LogTime>,
    /// When that run ended.
    pub ended_at: Option<LogTime>,
    /// Whether the job has ended with an error, and its owner does not let the scheduler requeue it.
    pub has_failed_for_good: bool,
    /// The IDs of the run's nodes, each with the indexes of the job's GPUs if they are known.
    pub nodes: Vec<(String, Option<Vec<i32>>)>,
    /// The number of its other nodes, which the fleet does not have.
    pub other_nodes: usize,
}

impl FleetState {
    /// Returns the retained job records, oldest first.
    #[doc(hidden)]
    pub fn job_records(&self) -> impl DoubleEndedIterator<Item = &JobRecord> {
        self.jobs.all()
    }

    /// Returns whether `job`'s outcome is recorded for the same attempt and node. A signal reaches
    /// the whole job, so its node does not matter.
    #[doc(hidden)]
    pub fn has_job_record(&self, job: &JobRecord) -> bool {
        self.jobs.of_job(&job.id).any(|one| {
            (&one.attempt, one.outcome) == (&job.attempt, job.outcome)
                && (one.node_id == job.node_id || job.outcome() == JobOutcome::Signaled)
        })
    }

    /// Returns the records of all attempts of a job.
    #[doc(hidden)]
    pub fn records_of_job(&self, id: &str) -> impl Iterator<Item = &JobRecord> {
        self.jobs.of_job(id)
    }

    /// Returns the records of the jobs that an operation has affected.
    pub fn jobs_of(&self, id: OperationId) -> Vec<JobRecord> {
        self.jobs.of_operation(&id.to_string()).cloned().collect()
    }
}

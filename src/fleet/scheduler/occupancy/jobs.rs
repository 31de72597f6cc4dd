use navarch_proto::api::{JobOutcome, JobRecord};

use crate::{operation::model::OperationId, state::FleetState, text::some_of};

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
    }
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

    /// Returns the records of the jobs that an operation has affected.
    pub fn jobs_of(&self, id: OperationId) -> Vec<JobRecord> {
        self.jobs.of_operation(&id.to_string()).cloned().collect()
    }
}

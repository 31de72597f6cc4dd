//! The delays during which waiting work launches no machines, after attempts that did not start it.

use std::sync::Arc;

use navarch_proto::fleet::DemandBackoff;

use super::model::Pool;
use crate::{
    limits::MAX_REASON_BYTES,
    problem::model::{Problem, ProblemKind},
    state::FleetState,
    text::cut,
    time::LogTime,
};

/// How often a delay may double.
const MAX_DOUBLINGS: u32 = 5;

/// Returns `first_ms`, doubled for each earlier failure up to a limit.
pub fn doubled_delay_ms(first_ms: u64, earlier_failures: u32) -> u64 {
    first_ms.saturating_mul(1 << earlier_failures.min(MAX_DOUBLINGS))
}

/// Counts a failed attempt, and starts the next delay.
pub fn back_off(backoff: &mut DemandBackoff, reason: &str, first_delay_ms: u64, now: LogTime) {
    *backoff = DemandBackoff {
        since_ms: now.as_ms(),
        until_ms: now.plus_ms(doubled_delay_ms(first_delay_ms, backoff.failures)).as_ms(),
        failures: backoff.failures.saturating_add(1),
        reason: cut(reason, MAX_REASON_BYTES).to_owned(),
    };
}

impl Pool {
    /// Returns the last backoff of a job that is still waiting. It may have ended.
    #[doc(hidden)]
    pub fn job_backoff(&self, job: &str) -> Option<&DemandBackoff> {
        self.backoffs.jobs.get(job)
    }

    /// Stops counting a job as demand for a while. `waits_for` completes "JOB is waiting for".
    #[doc(hidden)]
    pub fn back_off_job(&mut self, job: &str, waits_for: &str, first_delay_ms: u64, now: LogTime) {
        let jobs = &mut Arc::make_mut(&mut self.backoffs).jobs;
        back_off(jobs.entry(job.to_owned()).or_default(), waits_for, first_delay_ms, now);
        // This rejects a record of the backoffs that was computed without this one.
        self.revision = self.revision.next();
    }
}

/// Reports a pool that launches nothing for any waiting work.
pub(crate) fn pool_problem(pool: &Pool, now: LogTime) -> Option<Problem> {
    let backoff = pool.backoffs.pool.as_ref().filter(|one| now.as_ms() < one.until_ms)?;
    let (name, reason) = (pool.name.as_str(), &backoff.reason);
    let text = format!("pool {name} has paused its launches for waiting jobs, because {reason}");
    let problem = Problem::of_pool(ProblemKind::UnusedMachines, name, text);
    Some(problem.since(LogTime::from_ms(backoff.since_ms)))
}

/// Reports the job that has failed to start most often. Once its alert has fired, the problem also
/// lasts through the next attempt.
pub(crate) fn job_problem(fleet: &FleetState, pool: &Pool, now: LogTime) -> Option<Problem> {
    let name = pool.name.as_str();
    let problem = Problem::of_pool(ProblemKind::JobNotStarting, name, "");
    let is_firing = fleet.firing_since(&problem.key).is_some();
    let jobs = pool.backoffs.jobs.iter().filter(|(_, one)| is_firing || now.as_ms() < one.until_ms);
    let (job, backoff) = jobs.max_by_key(|(_, one)| one.failures)?;
    let text =
        format!("pool {name} could not start {job}, which is waiting for {}", backoff.reason);
    Some(Problem { text, ..problem }.since(LogTime::from_ms(backoff.since_ms)))
}

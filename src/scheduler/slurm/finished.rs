//! The results of finished jobs that Slurm still lists.

use std::collections::HashMap;

use super::{host_list, job::Job};
use crate::{FinishedWork, WorkResult};

/// A `NODE_FAIL` within this time of Navarch setting the node down counts as an eviction, not as a
/// job failure.
const EVICTION_MS: u64 = 60_000;
/// How long Navarch remembers that it set a node down, in milliseconds.
const REMEMBERED_MS: u64 = 7_200_000;

/// The jobs of the last snapshot that succeeded or failed.
#[derive(Default)]
pub(super) struct Finished {
    /// Each job and its host list, which is expanded only when the job is returned to a caller.
    jobs: Vec<(FinishedWork, String)>,
    /// When Navarch last set each node down, in milliseconds since the Unix epoch.
    set_down_ms: HashMap<String, u64>,
}

impl Finished {
    /// Components of a heterogeneous job that end together count as one job, because Slurm names a
    /// failed node in each of them.
    pub(super) fn update(&mut self, jobs: &[Job]) {
        self.jobs.clear();
        let mut positions = HashMap::new();
        for job in jobs {
            let Some((work, list)) = finished(job) else { continue };
            let next = self.jobs.len();
            let at = job.first_component().map_or(next, |id| *positions.entry(id).or_insert(next));
            match self.jobs.get_mut(at).filter(|(first, _)| *first == work) {
                Some((_, lists)) => *lists = format!("{lists},{list}"),
                None => self.jobs.push((work, list)),
            }
        }
    }

    pub(super) fn record_set_down(&mut self, node: &str, now_ms: u64) {
        self.set_down_ms.retain(|_, at| now_ms.saturating_sub(*at) < REMEMBERED_MS);
        self.set_down_ms.insert(node.to_owned(), now_ms);
    }

    /// Returns the jobs that ended after `after_ms`, except those that Navarch ended.
    pub(super) fn after(&self, after_ms: u64) -> Vec<FinishedWork> {
        let was_evicted = |work: &FinishedWork| {
            let WorkResult::NodeFailed(node) = &work.result else { return false };
            self.set_down_ms.get(node).is_some_and(|at| at.abs_diff(work.ended_ms) <= EVICTION_MS)
        };
        let jobs =
            self.jobs.iter().filter(|(work, _)| work.ended_ms > after_ms && !was_evicted(work));
        let expanded = |(work, list): &(FinishedWork, String)| {
            Some(FinishedWork { nodes: host_list::expand(list).ok()?, ..work.clone() })
        };
        jobs.filter_map(expanded).collect()
    }
}

/// Returns the result and host list of a job that completed or failed. Other final states, such as
/// `CANCELLED`, `TIMEOUT` and `OUT_OF_MEMORY`, yield `None`, because they do not reflect node
/// health. Source: "Job State Codes", Slurm documentation.
fn finished(job: &Job) -> Option<(FinishedWork, String)> {
    let result = job.job_state.iter().find_map(|state| match state.as_str() {
        "COMPLETED" => Some(WorkResult::Succeeded),
        "NODE_FAIL" if !job.failed_node.is_empty() => {
            Some(WorkResult::NodeFailed(job.failed_node.clone()))
        }
        "NODE_FAIL" | "BOOT_FAIL" | "FAILED" => Some(WorkResult::Failed),
        _ => None,
    })?;
    let ended_ms = job.end_time.0.filter(|_| !job.nodes.is_empty())?.saturating_mul(1_000);
    Some((
        FinishedWork { user: job.user(), nodes: Vec::new(), ended_ms, result },
        job.nodes.clone(),
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::slurm::job_test::job;

    fn listed(state: &str, failed_node: &str) -> Finished {
        let mut finished = Finished::default();
        finished.update(&[job(json!({
            "job_state": [state], "failed_node": failed_node, "nodes": "n[1-2]", "user_name": "ann",
            "end_time": { "set": true, "infinite": false, "number": 500 },
        }))]);
        finished
    }

    #[test]
    fn only_completed_failed_and_node_fail_slurm_jobs_count_in_job_failure_statistics() {
        for (state, failed_node, result) in [
            ("COMPLETED", "n2", Some(WorkResult::Succeeded)),
            ("FAILED", "", Some(WorkResult::Failed)),
            ("NODE_FAIL", "", Some(WorkResult::Failed)),
            ("NODE_FAIL", "n2", Some(WorkResult::NodeFailed("n2".into()))),
            ("RUNNING", "", None),
            ("CANCELLED", "", None),
            ("TIMEOUT", "", None),
            ("OUT_OF_MEMORY", "", None),
        ] {
            let (user, nodes) = ("ann".to_owned(), vec!["n1".to_owned(), "n2".to_owned()]);
            let expected =
                result.map(|result| FinishedWork { user, nodes, ended_ms: 500_000, result });
            let finished = listed(state, failed_node);
            assert_eq!(finished.after(499_999), Vec::from_iter(expected), "{state}");
            assert!(finished.after(500_000).is_empty(), "{state}");
        }
    }

    #[test]
    fn heterogeneous_job_that_loses_a_node_counts_as_one_failure() {
        let mut finished = Finished::default();
        finished.update(&[(7, "n[1-2]"), (0, "n3"), (7, "n3"), (0, "n3")].map(|(id, nodes)| {
            job(json!({
                "het_job_id": id, "job_state": ["NODE_FAIL"], "failed_node": "n3", "nodes": nodes,
                "end_time": 500,
            }))
        }));
        let sizes: Vec<_> = finished.after(0).iter().map(|work| work.nodes.len()).collect();
        assert_eq!(sizes, [3, 1, 1]);
    }

    #[test]
    fn slurm_job_killed_because_navarch_set_its_node_down_is_not_counted_as_a_failure() {
        for (node, at_ms, count) in [("n2", 500_400, 0), ("n1", 500_400, 1), ("n2", 100_000, 1)] {
            let mut finished = listed("NODE_FAIL", "n2");
            finished.record_set_down(node, at_ms);
            assert_eq!(finished.after(0).len(), count, "{node} at {at_ms}");
        }
    }
}

//! Remembers which jobs wait for a running one. Slurm settles a dependency for good when its job ends, even
//! if that job is requeued later. Source: `--dependency` in sbatch(1), and `test_job_dependency` in slurmctld.

use std::collections::{BTreeMap, HashMap};

use super::job::Job;

/// The most dependents that are remembered for one job, because each task of an array has them all.
const MAX_DEPENDENTS: usize = 256;

/// The jobs that waited for each job when it was last seen running, with their dependencies.
#[derive(Default)]
pub(super) struct Dependents(HashMap<u64, BTreeMap<u64, String>>);

/// Splits dependencies such as `afterok:17_3(failed),singleton(unfulfilled)`.
fn terms(job: &Job) -> impl Iterator<Item = &str> {
    job.dependency.split([',', '?']).filter(|term| !term.is_empty())
}

/// Returns the job whose end a term waits for, as `17`, `17_3` or `17_*`. `after` waits for a start.
fn target(term: &str) -> Option<&str> {
    let (_, rest) = term.split_once(':').filter(|(kind, _)| *kind != "after")?;
    rest.split(['+', '(']).next()
}

/// Returns the names by which a dependency can mean the job.
fn names(job: &Job) -> Vec<String> {
    let mut names = vec![job.job_id.to_string(), singleton(job)];
    if let (Some(array @ 1..), Some(task)) = (job.array_job_id.0, job.array_task_id.0) {
        names.extend([format!("{array}_{task}"), format!("{array}_*")]);
    }
    names
}

/// A singleton waits for the jobs with its own name and user.
fn singleton(job: &Job) -> String {
    format!("{} {}", job.user(), job.name)
}

fn without_states(job: &Job) -> String {
    job.dependency.replace("(unfulfilled)", "").replace("(failed)", "")
}

impl Dependents {
    pub(super) fn observe(&mut self, jobs: &[Job]) {
        let mut waiting = HashMap::<String, Vec<&Job>>::new();
        for job in jobs.iter().filter(|job| job.is("PENDING")) {
            for term in terms(job) {
                let own = term.starts_with("singleton").then(|| singleton(job));
                if let Some(name) = own.or_else(|| target(term).map(str::to_owned)) {
                    waiting.entry(name).or_default().push(job);
                }
            }
        }
        let mut before = std::mem::take(&mut self.0);
        for job in jobs {
            let dependents = match job.is("RUNNING") {
                false => before.remove(&job.job_id).unwrap_or_default(),
                true if waiting.is_empty() => continue,
                true => {
                    let all =
                        names(job).into_iter().filter_map(|name| waiting.get(&name)).flatten();
                    all.take(MAX_DEPENDENTS).map(|one| (one.job_id, without_states(one))).collect()
                }
            };
            self.0.extend((!dependents.is_empty()).then_some((job.job_id, dependents)));
        }
    }

    /// Returns a job that the end of `job` has started.
    pub(super) fn started<'a>(&self, job: &Job, all: &'a [Job]) -> Option<&'a Job> {
        let dependents = self.0.get(&job.job_id)?;
        all.iter().find(|one| dependents.contains_key(&one.job_id) && !one.nodes.is_empty())
    }

    /// Returns the waiting jobs whose dependency on the requeued `job` Slurm has settled, each with the
    /// dependencies that it needs again. A new leader finds only those that have failed.
    pub(super) fn settled(&self, job: &Job, all: &[Job]) -> Vec<(u64, String)> {
        let (names, remembered) = (names(job), self.0.get(&job.job_id));
        let is_own =
            |term: &&str| target(term).is_some_and(|name| names.iter().any(|one| one == name));
        let restore = |one: &Job| {
            let (own, others): (Vec<_>, Vec<_>) =
                terms(one).filter(|term| term.ends_with("(failed)")).partition(is_own);
            let is_waiting = terms(one).any(|term| is_own(&term) || term.starts_with("singleton"));
            let dependency = match remembered.and_then(|all| all.get(&one.job_id)) {
                // Slurm would drop a failed dependency on a job that it has forgotten.
                _ if !others.is_empty() => return None,
                _ if !own.is_empty() => without_states(one),
                earlier => earlier.filter(|_| !is_waiting)?.clone(),
            };
            Some((one.job_id, dependency))
        };
        all.iter().filter(|one| one.is("PENDING")).filter_map(restore).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn jobs(state: &str, dependencies: [&str; 4]) -> Vec<Job> {
        let first =
            json!({ "job_id": 7, "job_state": [state], "array_job_id": 5, "array_task_id": 2 });
        let others = (8..).zip(dependencies).map(|(id, dependency)| {
            json!({ "job_id": id, "job_state": ["PENDING"], "dependency": dependency, "name": "other" })
        });
        serde_json::from_value([first].into_iter().chain(others).collect()).unwrap()
    }

    #[test]
    fn dependencies_that_a_crash_has_settled_are_set_again() {
        let mut dependents = Dependents::default();
        let open =
            ["afterok:5_*(unfulfilled)", "afterany:7(unfulfilled)", "afterok:7(unfulfilled)", ""];
        dependents.observe(&jobs("RUNNING", open));
        let mut after = jobs("PENDING", ["afterok:5_*(failed)", "", open[2], "afterok:70(failed)"]);
        dependents.observe(&after);
        let expected = [(8, "afterok:5_*".to_owned()), (9, "afterany:7".to_owned())];
        assert_eq!(dependents.settled(&after[0], &after), expected);
        assert_eq!(Dependents::default().settled(&after[0], &after), expected[..1]);
        assert!(dependents.started(&after[0], &after).is_none());
        "n1".clone_into(&mut after[2].nodes);
        assert_eq!(dependents.started(&after[0], &after).unwrap().job_id, 9);
    }
}

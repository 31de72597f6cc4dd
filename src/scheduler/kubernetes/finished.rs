//! The results of Pods that have terminated.

use std::collections::BTreeMap;

use super::{
    api::Api,
    gang,
    pod::{Pod, milliseconds},
};
use crate::{EndedWork, FinishedWork, SchedulerError, Snapshot, WaitingWork, WorkResult};

const TERMINATED: &str = "status.phase!=Pending,status.phase!=Running,status.phase!=Unknown";
/// Pods of one gang or owner that fail within this time of the first failure count as one failed
/// job, because one rank's failure stops the other ranks.
const SAME_FAILURE_WINDOW_MS: u64 = 30_000;

/// A terminated Pod's result and, if the Pod failed, the name of its gang or owner.
type Ended = (FinishedWork, Option<String>);

/// Lists the terminated Pods, which the watch of running Pods does not show.
pub(super) async fn list(api: &Api, after_ms: u64) -> Result<Vec<FinishedWork>, SchedulerError> {
    let pods = api.list("pods", TERMINATED, |pod: Pod| ended(&pod)).await?;
    Ok(jobs(pods).into_iter().filter(|work| work.ended_ms > after_ms).collect())
}

/// Finds the Pods called `NAME` or `NAMESPACE/NAME` that have terminated, or have no node yet.
pub(super) async fn find(api: &Api, name: &str) -> Result<Snapshot, SchedulerError> {
    let (name, mut found) = (name.trim_prefix("Pod "), Snapshot::default());
    // Other signs could extend the selector, and no Pod's name has them.
    if !name.bytes().all(|sign| sign.is_ascii_alphanumeric() || b"-./".contains(&sign)) {
        return Ok(found);
    }
    let selector = match name.split_once('/') {
        Some((namespace, name)) => format!("metadata.namespace={namespace},metadata.name={name}"),
        None => format!("metadata.name={name}"),
    };
    for pod in api.list("pods", &selector, Some::<Pod>).await? {
        let (work, state) = (pod.identity(), pod.status.phase.clone());
        if ["Succeeded", "Failed"].contains(&state.as_str()) {
            let ended_ms = ended_ms(&pod).unwrap_or(work.started_ms);
            let nodes = Vec::from_iter(Some(pod.spec.node_name).filter(|name| !name.is_empty()));
            found.ended.push(EndedWork { work, nodes, ended_ms, state, has_failed: false });
        } else if pod.spec.node_name.is_empty() {
            found.waiting.push(WaitingWork { id: work.id, ..WaitingWork::default() });
        }
    }
    Ok(found)
}

/// Returns when a Pod's last container exited.
fn ended_ms(pod: &Pod) -> Option<u64> {
    let containers =
        pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
    containers
        .filter_map(|one| milliseconds(one.state.terminated.as_ref()?.finished_at.as_deref()?))
        .max()
}

/// Returns a Pod's result, or `None` if the Pod did not count as work, never ran, or was stopped
/// externally or by its memory limit. Sources: "Pod Lifecycle" and "Disruptions", Kubernetes
/// documentation.
fn ended(pod: &Pod) -> Option<Ended> {
    let status = &pod.status;
    let containers = status.container_statuses.iter().chain(&status.init_container_statuses);
    let ends: Vec<_> = containers.filter_map(|one| one.state.terminated.as_ref()).collect();
    let ended_ms = ended_ms(pod)?;
    // A Pod's `status.reason`, such as `Evicted`, is set only if Kubernetes terminated the Pod.
    let was_stopped = pod.is_terminating()
        || !status.reason.is_empty()
        || status
            .conditions
            .iter()
            .any(|one| one.kind == "DisruptionTarget" && one.status == "True")
        || ends.iter().any(|end| end.reason == "OOMKilled");
    let owner = || pod.owner().map(|owner| format!("{}/{}", owner.kind, owner.name));
    let (result, group) = match status.phase.as_str() {
        _ if !pod.is_always_work() => return None,
        "Succeeded" => (WorkResult::Succeeded, None),
        "Failed" if !was_stopped => {
            (WorkResult::Failed, gang::name(pod).map(str::to_owned).or_else(owner))
        }
        _ => return None,
    };
    let (user, nodes) = (pod.metadata.namespace.clone(), vec![pod.spec.node_name.clone()]);
    Some((FinishedWork { user, nodes, ended_ms, result }, group))
}

/// Merges Pods that failed together into one job, whose end time is that of the first Pod to fail.
fn jobs(mut pods: Vec<Ended>) -> Vec<FinishedWork> {
    pods.sort_by_key(|(work, _)| work.ended_ms);
    let mut jobs: Vec<FinishedWork> = Vec::new();
    let mut latest: BTreeMap<(String, String), usize> = BTreeMap::new();
    for (work, group) in pods {
        let key = group.map(|group| (work.user.clone(), group));
        match key.as_ref().and_then(|key| latest.get(key)).copied() {
            Some(at) if work.ended_ms - jobs[at].ended_ms <= SAME_FAILURE_WINDOW_MS => {
                jobs[at].nodes.extend(work.nodes);
            }
            _ => {
                latest.extend(key.map(|key| (key, jobs.len())));
                jobs.push(work);
            }
        }
    }
    for job in &mut jobs {
        job.nodes.sort_unstable();
        job.nodes.dedup();
    }
    jobs
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{Scheduler as _, kubernetes::mock_server::client};

    fn pod(job: &str, node: &str, phase: &str, second: u32) -> Value {
        let owner = json!({ "kind": "Job", "name": job, "controller": true });
        let end =
            json!({ "reason": "Error", "finishedAt": format!("1970-01-01T00:00:{second:02}Z") });
        json!({
            "metadata": { "namespace": "team", "ownerReferences": [owner] },
            "spec": { "nodeName": node },
            "status": { "phase": phase, "containerStatuses": [{ "state": { "terminated": end } }] },
        })
    }

    #[tokio::test]
    async fn pods_of_one_owner_that_fail_close_together_in_time_count_as_one_failed_job() {
        let pods = [
            pod("old", "a", "Failed", 1),
            pod("old", "b", "Failed", 9),
            pod("train", "b", "Failed", 20),
            pod("train", "a", "Failed", 10),
            pod("train", "a", "Failed", 11),
            pod("train", "d", "Succeeded", 12),
            pod("train", "c", "Failed", 41),
        ];
        let (kubernetes, _script, _folder) = client(vec![(200, json!({ "items": pods }))]).await;
        let finished = kubernetes.finished_work(5_000).await.unwrap();
        let found: Vec<_> = finished
            .iter()
            .map(|work| (work.nodes.join(" "), work.ended_ms, &work.result))
            .collect();
        let expected = [
            ("a b".to_owned(), 10_000, &WorkResult::Failed),
            ("d".to_owned(), 12_000, &WorkResult::Succeeded),
            ("c".to_owned(), 41_000, &WorkResult::Failed),
        ];
        assert_eq!(found, expected);
        assert_eq!(finished[0].user, "team");
    }

    #[test]
    fn evicted_deleted_oom_killed_and_daemonset_pods_are_not_counted_as_failed_jobs() {
        let changes: [fn(&mut Value); 7] = [
            |_| {},
            |pod| pod["status"]["reason"] = json!("Evicted"),
            |pod| {
                pod["status"]["conditions"] =
                    json!([{ "type": "DisruptionTarget", "status": "True" }])
            },
            |pod| {
                pod["status"]["containerStatuses"][0]["state"]["terminated"]["reason"] =
                    json!("OOMKilled")
            },
            |pod| pod["status"]["containerStatuses"] = json!([]),
            |pod| pod["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:01Z"),
            |pod| pod["metadata"]["ownerReferences"][0]["kind"] = json!("DaemonSet"),
        ];
        for (index, change) in changes.into_iter().enumerate() {
            let mut failed = pod("train", "a", "Failed", 1);
            change(&mut failed);
            let result = ended(&serde_json::from_value(failed).unwrap());
            assert_eq!(result.is_some(), index == 0, "change {index}");
        }
    }
}

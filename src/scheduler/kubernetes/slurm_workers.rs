//! The Pods in which Slinky and Soperator run `slurmd`. Such a Pod holds Slurm jobs, so it is no
//! replica, even if a `StatefulSet` owns it.

use super::pod::Pod;

/// Returns whether a Pod is a Slurm node. Sources: the worker templates of
/// SlinkyProject/slurm-operator and nebius/soperator.
pub(super) fn is_worker(pod: &Pod) -> bool {
    pod.container_names().any(|name| name == "slurmd")
}

/// Returns whether Slinky runs the Pod.
pub(super) fn is_of_slinky(pod: &Pod) -> bool {
    pod.owner().is_some_and(|owner| {
        owner.kind == "NodeSet" && owner.api_version.starts_with("slinky.slurm.net/")
    })
}

/// Returns whether Slinky reports that a worker takes no new job. Soperator reports no such thing.
pub(super) fn is_closed(pod: &Pod) -> bool {
    has_state(pod, "Drain") && !has_state(pod, "Undrain")
}

/// Returns whether Slinky reports that a worker is drained and has no job. Source: `IsNodeDrained` in
/// SlinkyProject/slurm-operator.
pub(super) fn is_empty(pod: &Pod) -> bool {
    is_closed(pod) && !["Allocated", "Mixed", "Completing"].iter().any(|one| has_state(pod, one))
}

fn has_state(pod: &Pod, state: &str) -> bool {
    let mut conditions = pod.status.conditions.iter();
    conditions
        .any(|one| one.status == "True" && one.kind.strip_prefix("SlurmNodeState") == Some(state))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::pod::Role;

    #[test]
    fn slurm_worker_is_evicted_only_once_it_is_reported_as_drained_and_idle() {
        for (version, kind, states, role) in [
            ("apps.kruise.io/v1beta1", "StatefulSet", &[][..], Role::RunToCompletion),
            ("slinky.slurm.net/v1beta1", "NodeSet", &["Idle"], Role::RunToCompletion),
            ("slinky.slurm.net/v1beta1", "NodeSet", &["Drain", "Mixed"], Role::RunToCompletion),
            ("slinky.slurm.net/v1beta1", "NodeSet", &["Drain", "Idle"], Role::Reschedulable),
        ] {
            let conditions = states
                .iter()
                .map(|state| json!({ "type": format!("SlurmNodeState{state}"), "status": "True" }));
            let pod: Pod = serde_json::from_value(json!({
                "metadata": { "ownerReferences": [{ "apiVersion": version, "kind": kind, "controller": true }] },
                "spec": { "containers": [{ "name": "slurmd", "resources": { "limits": { "nvidia.com/gpu": "8" } } }] },
                "status": { "conditions": conditions.collect::<Vec<_>>() },
            }))
            .unwrap();
            assert_eq!((pod.role(), is_of_slinky(&pod)), (role, kind == "NodeSet"), "{states:?}");
            let work = pod.work(true, 0).unwrap();
            assert_eq!(work.is_protected, role == Role::RunToCompletion);
            assert_eq!(work.takes_jobs, !states.contains(&"Drain"));
        }
    }
}

use std::collections::BTreeMap;

use super::pod::{Pod, Role, Term};
use crate::WaitingWork;

/// Node selector labels that are ignored because every Navarch machine runs Linux, so that pools
/// need not list them.
const LINUX: [(&str, &str); 2] =
    [("kubernetes.io/os", "linux"), ("beta.kubernetes.io/os", "linux")];

/// The machine that a pending Pod needs. Pods with the same owner and equal requests are counted
/// together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MachineRequest {
    id: String,
    gpus: u32,
    node_labels: BTreeMap<String, String>,
    not_for_machines: Option<&'static str>,
}

impl MachineRequest {
    /// Returns the Pod's request, or `None` if it is not an unschedulable GPU Pod.
    pub(super) fn of(pod: &Pod) -> Option<Self> {
        let gpus = pod.gpus();
        if !pod.spec.node_name.is_empty() || pod.is_terminating() || gpus == 0 {
            return None;
        }
        // A DaemonSet creates a Pod for each node, so new machines would only add more pending
        // Pods.
        if pod.role() == Role::NodeBound {
            return None;
        }
        // This excludes Pods with the reason `SchedulingGated`, which wait for a queue or a quota.
        let unschedulable = pod.status.conditions.iter().find(|condition| {
            condition.kind == "PodScheduled"
                && condition.status == "False"
                && condition.reason == "Unschedulable"
        })?;
        let id = match pod.owner() {
            Some(owner) => format!("{} {}/{}", owner.kind, pod.metadata.namespace, owner.name),
            None => pod.id(),
        };
        let not_for_machines = match pod.status.nominated_node_name.is_empty() {
            true => other_cause(&unschedulable.message),
            false => Some("preemption of lower-priority Pods"),
        };
        Some(Self { id, gpus, node_labels: node_labels(pod), not_for_machines })
    }

    pub(super) fn work(self, count: u32) -> WaitingWork {
        WaitingWork {
            id: self.id,
            node_labels: self.node_labels,
            count,
            nodes: 1,
            gpus: self.gpus,
            not_for_machines: self.not_for_machines.map(str::to_owned),
            ..WaitingWork::default()
        }
    }
}

/// Returns why a Pod is pending if more machines would not help. Source: the messages of
/// kube-scheduler's `VolumeBinding` plugin.
fn other_cause(message: &str) -> Option<&'static str> {
    let message = message.to_ascii_lowercase();
    let volume = message.contains("persistentvolumeclaim")
        && (message.contains("unbound immediate") || message.contains("not found"));
    volume.then_some("a volume that does not exist")
}

/// Returns the labels that the Pod requires on a node. Multi-value expressions and alternative
/// terms are ignored.
fn node_labels(pod: &Pod) -> BTreeMap<String, String> {
    let mut labels = pod.spec.node_selector.clone();
    if let [Term { match_expressions, match_fields }] =
        &pod.spec.affinity.node_affinity.required.node_selector_terms[..]
    {
        // The only selectable field is `metadata.name`. No pool has such a label, so a pinned Pod
        // creates no demand.
        let expressions = match_expressions.iter().chain(match_fields);
        for expression in expressions.filter(|one| one.operator == "In") {
            if let [value] = &expression.values[..] {
                labels.insert(expression.key.clone(), value.clone());
            }
        }
    }
    labels.retain(|name, value| !LINUX.contains(&(name.as_str(), value.as_str())));
    labels
}

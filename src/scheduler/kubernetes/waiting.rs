use navarch_outbound::quote;

use super::{
    devices::{Claimed, Devices},
    gang,
    pod::{Pod, Role},
};
use crate::{Operator, Requirement, WaitingWork, waiting::add};

/// Returns what a Pod needs, or `None` unless it uses devices and the scheduler cannot place it.
/// `devices` is `None` if Navarch cannot read the cluster's resource claims.
pub(super) fn work(pod: &Pod, devices: Option<&Devices<'_>>) -> Option<WaitingWork> {
    // A DaemonSet creates a Pod for each node, so new machines would only add more pending Pods.
    if pod.is_terminating() || !pod.has_devices() || pod.role() == Role::NodeBound {
        return None;
    }
    let mut conditions = pod.status.conditions.iter();
    let pending = conditions.find(|one| one.kind == "PodScheduled" && one.status == "False")?;
    let (claimed, missing) = match claimed(pod, devices) {
        Ok(claimed) => (claimed, None),
        Err(why) => (Claimed::default(), Some(why)),
    };
    let other_cause = match pending.reason.as_str() {
        "SchedulingGated" => Some("the removal of its scheduling gates"),
        "Unschedulable" => volume(&pending.message),
        _ => return None,
    };
    let (namespace, gang) = (&pod.metadata.namespace, gang::of(pod, &pending.message));
    let id = match (gang::name(pod).filter(|_| gang.is_some()), pod.owner()) {
        (Some(group), _) => format!("Pod group {namespace}/{}", quote(group.as_bytes())),
        (None, Some(owner)) => format!("{} {namespace}/{}", owner.kind, owner.name),
        (None, None) => pod.id(),
    };
    let reason = pending.message.split(" preemption: ").next().unwrap_or_default();
    let mut per_node = pod.requests();
    add(&mut per_node, &claimed.resources);
    Some(WaitingWork {
        id,
        count: 1,
        nodes: 1,
        per_node,
        is_exclusive: claimed.is_exclusive,
        gang,
        node_selector: node_selector(pod),
        tolerations: pod.spec.tolerations.clone(),
        reason: if reason.is_empty() { String::new() } else { quote(reason.as_bytes()) },
        not_for_machines: other_cause.map(str::to_owned).or(missing),
        ..WaitingWork::default()
    })
}

fn claimed(pod: &Pod, devices: Option<&Devices<'_>>) -> Result<Claimed, String> {
    match devices {
        Some(devices) => devices.claimed_by(pod),
        None if pod.claim_names().next().is_none() => Ok(Claimed::default()),
        None => Err("a resource claim that Navarch cannot read (if this lasts, apply \
             deploy/kubernetes/scheduler.yaml)"
            .to_owned()),
    }
}

/// Recognizes a Pod that waits for a volume. Source: the messages of kube-scheduler's
/// `VolumeBinding` plugin.
fn volume(message: &str) -> Option<&'static str> {
    let message = message.to_ascii_lowercase();
    let volume = message.contains("persistentvolumeclaim")
        && (message.contains("unbound immediate") || message.contains("not found"));
    volume.then_some("a volume that does not exist")
}

/// Combines the Pod's node selector with each term of its required node affinity.
fn node_selector(pod: &Pod) -> Vec<Vec<Requirement>> {
    let one_of =
        |key: &str, values| Requirement { key: key.to_owned(), operator: Operator::In, values };
    let labels = pod.spec.node_selector.iter().map(|(key, value)| one_of(key, vec![value.clone()]));
    let labels: Vec<Requirement> = labels.collect();
    let terms = &pod.spec.affinity.node_affinity.required.node_selector_terms;
    if terms.is_empty() {
        return vec![labels];
    }
    let combined = terms.iter().map(|term| {
        let mut all = [&term.match_expressions[..], &term.match_fields].concat();
        // In Kubernetes, an empty node affinity term matches no node.
        if all.is_empty() {
            all.push(one_of("metadata.name", Vec::new()));
        }
        [labels.clone(), all].concat()
    });
    combined.collect()
}

use navarch_outbound::quote;

use super::{
    devices::{Claimed, Devices},
    gang::{Gangs, Membership},
    pod::{Condition, Pod, Role, Spec},
    spread,
};
use crate::{
    Requirement, WaitingWork,
    waiting::{add, both},
};

/// Returns what a Pod needs, or `None` unless it uses devices and the scheduler cannot place it or
/// its gang.
/// `devices` is `None` if Navarch cannot read the cluster's resource claims.
pub(super) fn work(
    pod: &Pod,
    gangs: &Gangs<'_>,
    devices: Option<&Devices<'_>>,
) -> Option<WaitingWork> {
    // A DaemonSet creates a Pod for each node, so new machines would only add more pending Pods.
    if pod.is_terminating() || !pod.has_devices() || pod.role() == Role::NodeBound {
        return None;
    }
    let Membership { id, gang, rank, is_refused, is_incomplete } = gangs.membership(pod);
    let pending = pod.unscheduled();
    let message = pending.map_or("", |one| one.message.as_str());
    let other_cause = match pending {
        Some(one) if one.reason == "SchedulingGated" => Some("the removal of its scheduling gates"),
        _ if !is_refused && !pending.is_some_and(Condition::is_refusal) => return None,
        // The coscheduling plugin's message can outlast its cause.
        _ if is_incomplete && message.contains("enough sibling pods") => {
            Some("the rest of its Pods")
        }
        _ => volume(message).or_else(|| quota(message)),
    };
    let (claimed, missing) = match claimed(pod, devices) {
        Ok(claimed) => (claimed, None),
        Err(why) => (Claimed::default(), Some(why)),
    };
    let reason = message.split(" preemption: ").next().unwrap_or_default();
    let mut per_node = pod.spec.requests();
    add(&mut per_node, &claimed.resources);
    Some(WaitingWork {
        id,
        count: 1,
        nodes: 1,
        per_node,
        spread: spread::groups(pod),
        is_exclusive: claimed.is_exclusive,
        gang,
        rank,
        node_selector: node_selector(&pod.spec),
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

/// Recognizes a Pod that exceeds its queue's limit. Source: the messages of KAI's scheduler.
fn quota(message: &str) -> Option<&'static str> {
    let texts = ["workload is over quota", "quota has reached the allowable limit"];
    texts.iter().any(|text| message.contains(text)).then_some("its queue's quota")
}

/// Combines the Pod's node selector with each term of its required node affinity.
pub(super) fn node_selector(pod: &Spec) -> Vec<Vec<Requirement>> {
    let labels = pod.node_selector.iter().map(|(key, value)| Requirement::is(key, value));
    both(&[labels.collect()], &pod.affinity.node_affinity.required.terms())
}

use navarch_outbound::{Reply, quote};
use reqwest::StatusCode;
use serde_json::json;

use super::{
    api::{Api, Patch, Status, decode, refused},
    node::Node,
    pod::{NOT_TERMINATED, Pod, Role},
    returns::Returns,
};
use crate::{Ending, Eviction, SchedulerError, Spared, Work};

/// The maximum number of Pods listed in an error message.
const MAX_LISTED_PODS: usize = 3;

/// The result of a request to evict or delete a Pod.
enum Outcome {
    Gone,
    Terminating,
    Refused(String),
}

/// Evicts Pods from a node.
///
/// The caller completes a drain when this call succeeds and the last snapshot shows no work on the
/// node. A snapshot lists a reschedulable Pod without GPUs only while that Pod is terminating, and
/// the last snapshot may predate the eviction. This call therefore fails while such a Pod is
/// terminating.
pub(super) async fn evict(
    api: &Api,
    returns: &Returns,
    node: &str,
    eviction: Eviction,
    spared: &Spared,
) -> Result<(), SchedulerError> {
    let now_ms = api.transport().clock.wall_ms();
    let has_to_leave = |pod: &Pod| match (eviction, pod.role()) {
        _ if returns.has_returned(node, &pod.identity()) => false,
        _ if spared.jobs.contains(&pod.id()) => false,
        _ if spared.services && !pod.is_always_work() && !pod.may_use_gpus_unasked() => false,
        (Eviction::Graceful, _) if pod.is_still_protected(now_ms) => false,
        (_, Role::NodeBound) | (Eviction::Graceful, Role::RunToCompletion) => false,
        (_, Role::Reschedulable) | (Eviction::Everything, Role::RunToCompletion) => true,
    };
    let mut pods = list(api, node).await?;
    let all: Vec<Work> = pods.iter().map(Pod::identity).collect();
    pods.retain(has_to_leave);
    let (mut refusals, mut terminating) = (Vec::new(), Vec::new());
    for pod in &pods {
        let was_terminating = pod.is_terminating();
        let outcome = if was_terminating {
            Outcome::Terminating
        } else {
            let (work, overrides) = (pod.identity(), eviction == Eviction::Everything);
            let outcome = evict_pod(api, &work, None, overrides).await?;
            if matches!(outcome, Outcome::Terminating) {
                returns.record(node, &work, &all);
            }
            outcome
        };
        match outcome {
            Outcome::Gone => {}
            Outcome::Refused(why) => refusals.push(format!("{}: {why}", pod.id())),
            // There is no need to wait for this Pod here: it counts as a running workload until it
            // exits, which keeps the drain from completing.
            Outcome::Terminating if pod.is_always_work() => {}
            // A Pod that is stuck terminating must not block a drain whose deadline has passed.
            Outcome::Terminating if was_terminating && eviction == Eviction::Everything => {}
            Outcome::Terminating => terminating.push(pod),
        }
    }
    if !refusals.is_empty() {
        return Err(SchedulerError::Failed(first_of(&refusals, "; ")));
    }
    // If the kubelet is down, Pods past their grace period are ignored, because only the kubelet
    // can confirm that a Pod has stopped. Source: aws/karpenter-provider-aws#1166.
    if terminating.iter().any(|pod| pod.is_overdue(now_ms)) {
        let node: Node = decode(&api.get(&["api", "v1", "nodes", node]).await?)?;
        let is_responding = node.describe(None).is_responding;
        terminating.retain(|pod| is_responding || !pod.is_overdue(now_ms));
    }
    if !terminating.is_empty() {
        let terminating: Vec<String> = terminating.into_iter().map(Pod::id).collect();
        return Err(SchedulerError::Failed(format!(
            "these Pods are still terminating: {}",
            first_of(&terminating, ", ")
        )));
    }
    Ok(())
}

/// Evicts one Pod that the last snapshot listed.
pub(super) async fn end(
    api: &Api,
    returns: &Returns,
    node: &str,
    pod: &Work,
    ending: Ending,
) -> Result<(), SchedulerError> {
    let pods = list(api, node).await?;
    let all: Vec<Work> = pods.iter().map(Pod::identity).collect();
    let is_dead = ending == Ending::Dead;
    // By default, a budget that is not met also protects the Pods that do not serve. Source: "Unhealthy
    // Pod Eviction Policy", Kubernetes documentation.
    let is_unready = pods.iter().any(|one| one.metadata.uid == pod.attempt && one.is_unready());
    let seconds = is_dead.then(|| (pod.grace_ms.min(Ending::DEAD_GRACE_MS) / 1_000).max(1));
    match evict_pod(api, pod, seconds, !is_dead || is_unready).await? {
        Outcome::Refused(why) => Err(SchedulerError::Failed(format!("{}: {why}", pod.id))),
        Outcome::Gone | Outcome::Terminating => {
            returns.record(node, pod, &all);
            Ok(())
        }
    }
}

async fn list(api: &Api, node: &str) -> Result<Vec<Pod>, SchedulerError> {
    api.list("pods", &format!("spec.nodeName={node},{NOT_TERMINATED}"), Some).await
}

/// Evicts one Pod, with a shorter grace period if one is given. If `overrides` is set, a Pod whose
/// eviction is refused is deleted. Source: "API-initiated Eviction", Kubernetes documentation.
async fn evict_pod(
    api: &Api,
    pod: &Work,
    grace_seconds: Option<u64>,
    overrides: bool,
) -> Result<Outcome, SchedulerError> {
    let (namespace, name) = pod.handle.split_once('/').unwrap_or_default();
    let path = ["api", "v1", "namespaces", namespace, "pods", name];
    // The UID precondition protects a StatefulSet's replacement Pod, which has the same name.
    let mut this_pod = json!({ "preconditions": { "uid": pod.attempt } });
    if let Some(seconds) = grace_seconds {
        this_pod["gracePeriodSeconds"] = seconds.into();
    }
    let body = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "namespace": namespace, "name": name },
        "deleteOptions": this_pod,
    });
    let reply = api.post(&[&path[..], &["eviction"]].concat(), &body).await?;
    let why = match outcome(&reply)? {
        Outcome::Refused(why) if overrides => why,
        outcome => return Ok(outcome),
    };
    // An eviction sets this condition and a deletion does not. Without it, a Job counts the Pod as
    // failed even if its `podFailurePolicy` ignores disruptions. Source: "Pod disruption
    // conditions", Kubernetes documentation. The response is ignored, because a role from before
    // release 0.4.0 lacks the permission, and the Pod has to leave anyway.
    let disrupted = json!({
        "metadata": { "uid": pod.attempt },
        "status": { "conditions": [{
            "type": "DisruptionTarget", "status": "True", "reason": "DeletionByNavarch",
            "message": "the node's drain cannot wait for the Pod any longer", "lastTransitionTime": api.now(),
        }] },
    });
    api.patch(&[&path[..], &["status"]].concat(), Patch::Strategic, &disrupted).await?;
    // The machine will be terminated anyway, and a deleted Pod at least gets its grace period. The
    // Kubernetes documentation recommends deleting Pods that cannot be evicted, as
    // `kubectl drain --disable-eviction` does.
    let reply = api.delete(&path, &this_pod).await?;
    Ok(match outcome(&reply)? {
        Outcome::Refused(delete) => {
            Outcome::Refused(format!("{why}; deleting the Pod also failed: {delete}"))
        }
        outcome => outcome,
    })
}

/// Interprets the response to an eviction or a deletion.
fn outcome(reply: &Reply) -> Result<Outcome, SchedulerError> {
    let status = Status::read(&reply.body);
    Ok(match reply.status {
        code if code.is_success() => Outcome::Terminating,
        StatusCode::UNAUTHORIZED => return Err(refused(reply)),
        StatusCode::NOT_FOUND if status.is_missing("pods") => Outcome::Gone,
        // A different Pod has taken this name. The next Pod listing shows whether the new Pod is on
        // this node.
        StatusCode::CONFLICT => Outcome::Terminating,
        // The namespace is being deleted along with its Pods. `kubectl drain` also waits for them.
        StatusCode::FORBIDDEN if status.cause("NamespaceTerminating").is_some() => {
            Outcome::Terminating
        }
        _ => Outcome::Refused(match status.cause("DisruptionBudget") {
            Some(budget) => quote(budget.as_bytes()),
            None => refused(reply).to_string(),
        }),
    })
}

/// Joins the first few texts and appends the number omitted.
fn first_of(texts: &[String], separator: &str) -> String {
    let named = texts[..texts.len().min(MAX_LISTED_PODS)].join(separator);
    match texts.len().saturating_sub(MAX_LISTED_PODS) {
        0 => named,
        more => format!("{named}{separator}and {more} more"),
    }
}

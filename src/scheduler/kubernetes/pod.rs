use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;

use super::node::TAINT;
use crate::Work;

/// The field selector for Pods that have not terminated. The kubelet sets one of these phases once
/// all containers have stopped, even for a deleted Pod. Sources: "Field Selectors" and "Pod
/// Lifecycle", Kubernetes documentation.
pub(super) const NOT_TERMINATED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// The resource names of whole GPUs. Sources: "Schedule GPUs", Kubernetes documentation; the README
/// of Intel's GPU plugin.
const GPUS: [&str; 4] = ["nvidia.com/gpu", "amd.com/gpu", "gpu.intel.com/i915", "gpu.intel.com/xe"];

/// The owner kinds that recreate an evicted Pod on another node. A Job also does, but loses the
/// Pod's progress.
const RESCHEDULING_OWNERS: [&str; 3] = ["ReplicaSet", "StatefulSet", "ReplicationController"];

/// The fields of a Kubernetes Pod that Navarch reads.
#[derive(Deserialize)]
pub(super) struct Pod {
    pub metadata: Metadata,
    pub spec: Spec,
    #[serde(default)]
    pub status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    owner_references: Vec<Owner>,
    annotations: Annotations,
    deletion_timestamp: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Owner {
    pub kind: String,
    pub name: String,
    controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Annotations {
    /// Set for a static Pod, which the kubelet runs from a file. Source: "Well-Known Labels,
    /// Annotations and Taints", Kubernetes documentation.
    #[serde(rename = "kubernetes.io/config.mirror")]
    mirror: Option<String>,
    /// If `true`, a controller other than a `DaemonSet` runs the Pod on every node. Source:
    /// `utils/pod/pod.go` of cluster-autoscaler.
    #[serde(rename = "cluster-autoscaler.kubernetes.io/daemonset-pod")]
    daemon: String,
    /// If `false`, the Pod must not be evicted. If `true`, it may be evicted whatever its owner is.
    /// Source: the cluster-autoscaler FAQ.
    #[serde(rename = "cluster-autoscaler.kubernetes.io/safe-to-evict")]
    safe_to_evict: String,
    /// If `true`, the Pod must not be evicted. Source: "Disruption", Karpenter documentation.
    #[serde(rename = "karpenter.sh/do-not-disrupt")]
    do_not_disrupt: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    pub node_name: String,
    pub node_selector: BTreeMap<String, String>,
    pub affinity: Affinity,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    resource_claims: Vec<serde::de::IgnoredAny>,
    tolerations: Vec<Toleration>,
    active_deadline_seconds: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Affinity {
    pub node_affinity: NodeAffinity,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    pub required: NodeSelector,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeSelector {
    /// Alternative terms, of which a node must match at least one.
    pub node_selector_terms: Vec<Term>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Term {
    pub match_expressions: Vec<Expression>,
    pub match_fields: Vec<Expression>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Expression {
    pub key: String,
    pub operator: String,
    pub values: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    resources: Resources,
    restart_policy: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resources {
    /// The container's limits. A device request always equals its limit. Source: "Schedule GPUs",
    /// Kubernetes documentation.
    limits: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub conditions: Vec<Condition>,
    pub nominated_node_name: String,
    start_time: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub reason: String,
    pub message: String,
}

/// How a drain treats a Pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The Pod belongs to the node. The drain neither evicts it nor waits for it.
    NodeBound,
    /// The Pod is evicted, because its owner recreates it on another node or it is marked as safe
    /// to evict.
    Reschedulable,
    /// The Pod is not evicted, because its progress would be lost. The drain waits for it to
    /// finish.
    RunToCompletion,
}

impl Pod {
    /// Returns the Pod's display name, such as `Pod web/front-1`.
    pub(super) fn id(&self) -> String {
        format!("Pod {}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Returns the Pod's controlling owner.
    pub(super) fn owner(&self) -> Option<&Owner> {
        self.metadata.owner_references.iter().find(|owner| owner.controller)
    }

    pub(super) fn role(&self) -> Role {
        let annotations = &self.metadata.annotations;
        let owner = self.owner().map_or("", |owner| owner.kind.as_str());
        if annotations.mirror.is_some() || owner == "DaemonSet" || annotations.daemon == "true" {
            return Role::NodeBound;
        }
        let fixed = annotations.safe_to_evict == "false" || annotations.do_not_disrupt == "true";
        let is_disposable = annotations.safe_to_evict == "true" && !self.has_devices();
        if fixed || !(is_disposable || RESCHEDULING_OWNERS.contains(&owner)) {
            return Role::RunToCompletion;
        }
        // A Pod that tolerates the taint would return after each eviction. Karpenter also skips
        // such Pods.
        let returns =
            !owner.is_empty() && self.spec.tolerations.iter().any(Toleration::covers_our_taint);
        if returns && !self.has_devices() { Role::NodeBound } else { Role::Reschedulable }
    }

    /// Returns whether the Pod was deleted or evicted. Its containers may still be running.
    pub(super) fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Returns whether a drain or scale-down must wait for the Pod for as long as the Pod runs.
    pub(super) fn is_always_work(&self) -> bool {
        match self.role() {
            Role::NodeBound => false,
            Role::RunToCompletion => true,
            Role::Reschedulable => self.has_devices(),
        }
    }

    /// Returns the Pod as a workload that keeps its node busy, or `None` if the Pod does not keep
    /// the node busy. A reschedulable Pod without devices counts only while it terminates on a
    /// cordoned node.
    pub(super) fn work(&self, node_is_held: bool, now_ms: u64) -> Option<Work> {
        let is_leaving =
            node_is_held && self.is_terminating() && self.role() == Role::Reschedulable;
        let deleted_by_ms = self.metadata.deletion_timestamp.as_deref().and_then(milliseconds);
        let deadline_ms = || {
            let started = self.status.start_time.as_deref().and_then(milliseconds);
            let limit_ms = self.spec.active_deadline_seconds?.saturating_mul(1_000);
            Some(started?.saturating_add(limit_ms))
        };
        // An end time in the past is dropped, because the Pod is overdue.
        let ends_by_ms = deleted_by_ms.or_else(deadline_ms).filter(|at| *at > now_ms);
        let is_work = is_leaving || self.is_always_work();
        is_work.then(|| Work { id: self.id(), ends_by_ms, ..Work::default() })
    }

    /// Returns whether the Pod uses an extended resource or a resource claim.
    fn has_devices(&self) -> bool {
        let is_device = |(name, amount): (&String, &String)| amount != "0" && is_extended(name);
        let mut containers = self.spec.containers.iter().chain(&self.spec.init_containers);
        !self.spec.resource_claims.is_empty()
            || containers.any(|container| container.resources.limits.iter().any(is_device))
    }

    /// Returns the Pod's peak number of whole GPUs. Init containers run one at a time before the
    /// main containers, and sidecars keep running. Sources: "Init Containers" and "Sidecar
    /// Containers", Kubernetes documentation.
    pub(super) fn gpus(&self) -> u32 {
        let (mut sidecars, mut most) = (0_u32, 0);
        for container in &self.spec.init_containers {
            let gpus = container.gpus();
            most = most.max(sidecars.saturating_add(gpus));
            if container.restart_policy == "Always" {
                sidecars = sidecars.saturating_add(gpus);
            }
        }
        let containers = self.spec.containers.iter().map(Container::gpus);
        most.max(containers.fold(sidecars, u32::saturating_add))
    }
}

impl Container {
    fn gpus(&self) -> u32 {
        let amount = |name: &&str| self.resources.limits.get(*name)?.parse::<u32>().ok();
        GPUS.iter().filter_map(amount).fold(0, u32::saturating_add)
    }
}

impl Toleration {
    /// Returns whether this toleration matches Navarch's taint. Source: "Taints and Tolerations",
    /// Kubernetes documentation.
    fn covers_our_taint(&self) -> bool {
        let effect = self.effect.is_empty() || self.effect == "NoSchedule";
        let key = match self.operator.as_str() {
            "Exists" => self.key.is_empty() || self.key == TAINT,
            _ => self.key == TAINT && self.value.is_empty(),
        };
        effect && key
    }
}

/// Returns whether a resource name has a domain other than `kubernetes.io`. Source: "Extended
/// resources" in "Resource Management for Pods and Containers", Kubernetes documentation.
fn is_extended(resource: &str) -> bool {
    resource.split_once('/').is_some_and(|(domain, _)| !domain.ends_with("kubernetes.io"))
}

fn milliseconds(time: &str) -> Option<u64> {
    u64::try_from(time.parse::<Timestamp>().ok()?.as_millisecond()).ok()
}

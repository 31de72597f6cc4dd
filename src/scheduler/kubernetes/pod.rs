use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Deserializer, de::IgnoredAny};

use super::{
    gang::GangKeys,
    names::{GPUS, OWN_TAINTS, our_taint},
    quantity, slurm_workers,
    spread::{self, PodAffinity},
};
use crate::{
    Operator, Requirement, Resources, Toleration, Work,
    waiting::{add, raise},
};

/// The field selector for Pods that have not terminated. The kubelet sets one of these phases once
/// all containers have stopped, even for a deleted Pod. Sources: "Field Selectors" and "Pod
/// Lifecycle", Kubernetes documentation.
pub(super) const NOT_TERMINATED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// The default of `terminationGracePeriodSeconds`. Source: "Pod Lifecycle", Kubernetes documentation.
const DEFAULT_GRACE_SECONDS: i64 = 30;

/// How long after its grace period a Pod counts as unable to finish exiting.
const STUCK_AFTER_MS: u64 = 60_000;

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
    pub annotations: Annotations,
    pub labels: Labels,
    pub creation_timestamp: Option<String>,
    deletion_timestamp: Option<String>,
}

/// The map comes first, because a flattened struct removes the keys that it reads.
#[derive(Default, Deserialize)]
pub(super) struct Labels {
    #[serde(flatten)]
    pub all: BTreeMap<String, String>,
    #[serde(flatten)]
    pub gang: GangKeys,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Owner {
    pub api_version: String,
    pub kind: String,
    pub name: String,
    uid: String,
    controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Annotations {
    #[serde(flatten)]
    pub gang: GangKeys,
    /// These three are described in [`super::slinky`].
    #[serde(rename = "nodeset.slinky.slurm.net/pod-cordon")]
    pub slinky_cordon: String,
    #[serde(rename = "nodeset.slinky.slurm.net/pod-cordon-requested")]
    pub slinky_request: String,
    #[serde(rename = "navarch.dev/cordon-requested")]
    pub own_request: String,
    /// Set for a static Pod, which the kubelet runs from a file. Source: "Well-Known Labels,
    /// Annotations and Taints", Kubernetes documentation.
    #[serde(rename = "kubernetes.io/config.mirror")]
    mirror: Option<String>,
    /// If `true`, a controller other than a `DaemonSet` runs the Pod on every node. Source:
    /// `utils/pod/pod.go` of cluster-autoscaler.
    #[serde(rename = "cluster-autoscaler.kubernetes.io/daemonset-pod")]
    daemon: String,
    /// If `false`, the Pod must not be evicted. If `true`, it may be evicted whatever its owner is.
    /// Source: the cluster-autoscaler FAQ. Its release 1.36 adds `on-completion`.
    #[serde(rename = "cluster-autoscaler.kubernetes.io/safe-to-evict")]
    safe_to_evict: String,
    /// If `true`, the Pod must not be evicted. Source: "Disruption", Karpenter documentation.
    #[serde(rename = "karpenter.sh/do-not-disrupt")]
    do_not_disrupt: String,
    /// Either of these gives the Pod a part of a GPU. Source: "GPU Sharing", KAI's documentation.
    #[serde(rename = "gpu-fraction")]
    gpu_fraction: Option<IgnoredAny>,
    #[serde(rename = "gpu-memory")]
    gpu_memory: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    pub node_name: String,
    pub node_selector: BTreeMap<String, String>,
    pub affinity: Affinity,
    pub topology_spread_constraints: Vec<spread::Term>,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    resources: Requirements,
    #[serde(deserialize_with = "quantity::resources")]
    overhead: Resources,
    resource_claims: Vec<PodClaim>,
    volumes: Vec<PodVolume>,
    pub tolerations: Vec<Toleration>,
    scheduler_name: String,
    runtime_class_name: String,
    scheduling_group: Option<IgnoredAny>,
    workload_ref: Option<IgnoredAny>,
    pub priority: i64,
    active_deadline_seconds: Option<u64>,
    termination_grace_period_seconds: Option<i64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Affinity {
    pub node_affinity: NodeAffinity,
    pub pod_affinity: PodAffinity,
    pub pod_anti_affinity: PodAffinity,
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
    node_selector_terms: Vec<Term>,
}

impl NodeSelector {
    /// Returns the requirements of each term.
    pub(super) fn terms(&self) -> Vec<Vec<Requirement>> {
        let requirements = |term: &Term| {
            let mut all = [&term.match_expressions[..], &term.match_fields].concat();
            // In Kubernetes, an empty node affinity term matches no node.
            if all.is_empty() {
                let key = "metadata.name".to_owned();
                all.push(Requirement { key, operator: Operator::In, values: Vec::new() });
            }
            all
        };
        self.node_selector_terms.iter().map(requirements).collect()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Term {
    match_expressions: Vec<Requirement>,
    match_fields: Vec<Requirement>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodVolume {
    persistent_volume_claim: Option<VolumeClaim>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeClaim {
    claim_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    host_port: u32,
    protocol: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    resources: Requirements,
    restart_policy: String,
    ports: Vec<Port>,
    #[serde(rename = "env", deserialize_with = "selects_gpus")]
    selects_gpus: bool,
}

/// Returns whether a container's variables ask NVIDIA's container runtime for GPUs. Source: "GPU
/// Enumeration" in the documentation of the NVIDIA Container Toolkit.
fn selects_gpus<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Variable {
        name: String,
        value: String,
    }
    let all = Option::<Vec<Variable>>::deserialize(deserializer)?.unwrap_or_default();
    Ok(all
        .iter()
        .any(|one| one.name == "NVIDIA_VISIBLE_DEVICES" && !matches!(&*one.value, "void" | "none")))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Requirements {
    #[serde(deserialize_with = "quantity::resources")]
    requests: Resources,
    #[serde(deserialize_with = "quantity::resources")]
    limits: Resources,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodClaim {
    name: String,
    resource_claim_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub phase: String,
    pub reason: String,
    pub container_statuses: Vec<ContainerStatus>,
    pub init_container_statuses: Vec<ContainerStatus>,
    pub conditions: Vec<Condition>,
    pub nominated_node_name: String,
    start_time: Option<String>,
    resource_claim_statuses: Vec<PodClaim>,
    /// The claim through which a DRA driver serves the Pod's extended resources.
    extended_resource_claim_status: PodClaim,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerStatus {
    pub state: ContainerState,
    last_state: ContainerState,
    pub allocated_resources_status: Vec<AllocatedResource>,
}

/// The devices of one resource that a container has. The kubelet reports them with the feature gate
/// `ResourceHealthStatus`. Source: `ResourceStatus` in the Kubernetes API reference.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AllocatedResource {
    pub name: String,
    pub resources: Vec<AllocatedDevice>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AllocatedDevice {
    #[serde(rename = "resourceID")]
    pub id: String,
    pub health: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ContainerState {
    pub terminated: Option<Termination>,
    waiting: Option<Waiting>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Waiting {
    reason: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Termination {
    pub reason: String,
    pub finished_at: Option<String>,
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

    /// Returns whether the Pod is a per-node daemon, which every new node also runs.
    pub(super) fn is_daemon(&self) -> bool {
        let annotations = &self.metadata.annotations;
        annotations.mirror.is_some()
            || annotations.daemon == "true"
            || self.owner().is_some_and(|owner| owner.kind == "DaemonSet")
    }

    pub(super) fn role(&self) -> Role {
        let annotations = &self.metadata.annotations;
        let owner = self.owner().map_or("", |owner| owner.kind.as_str());
        if self.is_daemon() {
            return Role::NodeBound;
        }
        if slurm_workers::is_worker(self) {
            return if slurm_workers::is_empty(self) {
                Role::Reschedulable
            } else {
                Role::RunToCompletion
            };
        }
        let is_disposable =
            annotations.safe_to_evict == "true" && !(self.has_devices() && owner.is_empty());
        if self.is_fixed() || !(is_disposable || RESCHEDULING_OWNERS.contains(&owner)) {
            return Role::RunToCompletion;
        }
        // A Pod that tolerates Navarch's cordon taint is not evicted, because it would return to
        // the node each time. Karpenter also skips such Pods.
        let returns = !owner.is_empty() && OWN_TAINTS.iter().any(|key| self.tolerates(key));
        if returns && !self.has_devices() { Role::NodeBound } else { Role::Reschedulable }
    }

    /// Returns whether the Pod tolerates Navarch's taint with this key.
    pub(super) fn tolerates(&self, key: &str) -> bool {
        self.spec.tolerations.iter().any(|one| one.covers(&our_taint(key)))
    }

    /// Returns whether `do-not-disrupt` is a duration that has not passed since the Pod started.
    /// Source: `IsDoNotDisruptActive` in Karpenter.
    pub(super) fn is_still_protected(&self, now_ms: u64) -> bool {
        let text = &self.metadata.annotations.do_not_disrupt;
        if text.is_empty() || self.role() == Role::NodeBound {
            return false;
        }
        let started_ms = self.status.start_time.as_deref().and_then(milliseconds);
        let age_ms = started_ms.map_or(0, |at| now_ms.saturating_sub(at));
        text.parse::<SignedDuration>().is_ok_and(|time| i128::from(age_ms) < time.as_millis())
    }

    pub(super) fn container_names(&self) -> impl Iterator<Item = &str> {
        self.spec.containers.iter().map(|one| one.name.as_str())
    }

    /// Returns whether the kubelet has yet to assign devices to the Pod.
    pub(super) fn awaits_admission(&self) -> bool {
        self.status.phase == "Pending" && self.status.start_time.is_none() && self.has_devices()
    }

    /// Returns whether the kubelet reports that the Pod does not serve.
    pub(super) fn is_unready(&self) -> bool {
        self.status.conditions.iter().any(|one| one.kind == "Ready" && one.status == "False")
    }

    /// Returns whether the Pod was deleted or evicted. Its containers may still be running.
    pub(super) fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Returns whether the Pod was deleted and its grace period has passed.
    pub(super) fn is_overdue(&self, now_ms: u64) -> bool {
        let deleted_by_ms = self.metadata.deletion_timestamp.as_deref().and_then(milliseconds);
        deleted_by_ms.is_some_and(|at| at <= now_ms)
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
        // An expected end time that has already passed is omitted, because the Pod is still
        // running.
        let ends_by_ms = deleted_by_ms.or_else(deadline_ms).filter(|at| *at > now_ms);
        let is_work = is_leaving || self.is_always_work() || self.is_still_protected(now_ms);
        is_work.then(|| Work {
            ends_by_ms,
            stops_by_ms: deleted_by_ms,
            stuck_at_ms: deleted_by_ms.map(|at| at.saturating_add(STUCK_AFTER_MS)),
            can_restart: self.has_devices() && self.owner().is_some(),
            can_use_spare: self.has_devices() && self.owner().is_some(),
            crashed_ms: self.crashed_ms(now_ms).filter(|_| self.has_devices()),
            is_movable: self.role() == Role::Reschedulable && !self.is_still_protected(now_ms),
            // An empty worker serves nothing.
            fits_elsewhere: slurm_workers::is_worker(self),
            takes_jobs: slurm_workers::is_worker(self)
                && !slurm_workers::is_closed(self)
                && !self.is_terminating(),
            // The Slurm jobs on a worker's other GPUs may be working.
            is_protected: self.is_fixed()
                || self.is_still_protected(now_ms)
                || (slurm_workers::is_worker(self) && !slurm_workers::is_empty(self)),
            ..self.identity()
        })
    }

    /// Returns the fields of the Pod's work that never change.
    pub(super) fn identity(&self) -> Work {
        let Metadata { namespace, name, uid, .. } = &self.metadata;
        let gpus =
            self.spec.requests().into_iter().filter(|(name, _)| GPUS.contains(&name.as_str()));
        let seconds = self.spec.termination_grace_period_seconds.unwrap_or(DEFAULT_GRACE_SECONDS);
        Work {
            id: self.id(),
            handle: format!("{namespace}/{name}"),
            attempt: uid.clone(),
            cgroup: uid.clone(),
            started_ms: self
                .metadata
                .creation_timestamp
                .as_deref()
                .and_then(milliseconds)
                .unwrap_or(0),
            owner: self.owner().map(|one| crate::Owner {
                api_version: one.api_version.clone(),
                kind: one.kind.clone(),
                name: one.name.clone(),
                uid: one.uid.clone(),
            }),
            gpus: gpus.filter_map(|(_, count)| u32::try_from(count).ok()).max().unwrap_or(0),
            grace_ms: u64::try_from(seconds).unwrap_or(1).saturating_mul(1_000),
            ..Work::default()
        }
    }

    /// Returns when a container that the kubelet keeps restarting last exited. Source: "How Pods
    /// handle problems with containers", Kubernetes documentation.
    fn crashed_ms(&self, now_ms: u64) -> Option<u64> {
        let all = self.status.container_statuses.iter().chain(&self.status.init_container_statuses);
        let is_looping = |one: &&ContainerStatus| {
            one.state.waiting.as_ref().is_some_and(|one| one.reason == "CrashLoopBackOff")
        };
        let exited_ms = |one: &ContainerStatus| {
            milliseconds(one.last_state.terminated.as_ref()?.finished_at.as_deref()?)
        };
        all.filter(is_looping).map(|one| exited_ms(one).unwrap_or(now_ms)).max()
    }

    /// Returns whether an annotation forbids evicting the Pod for as long as it runs.
    fn is_fixed(&self) -> bool {
        let annotations = &self.metadata.annotations;
        matches!(&*annotations.safe_to_evict, "false" | "on-completion")
            || annotations.do_not_disrupt == "true"
    }

    /// Returns whether the Pod uses an extended resource or a resource claim.
    pub(super) fn has_devices(&self) -> bool {
        self.spec.has_devices()
    }

    /// Returns whether the Pod may use GPUs that it has not requested as a resource.
    pub(super) fn may_use_gpus_unasked(&self) -> bool {
        let (annotations, spec) = (&self.metadata.annotations, &self.spec);
        annotations.gpu_fraction.is_some()
            || annotations.gpu_memory.is_some()
            || spec.runtime_class_name.contains("nvidia")
            || spec.containers.iter().chain(&spec.init_containers).any(|one| one.selects_gpus)
    }

    /// Returns the name of the claim that serves the Pod's extended resources, if it has one.
    pub(super) fn extended_claim(&self) -> Option<&str> {
        self.status.extended_resource_claim_status.resource_claim_name.as_deref()
    }

    /// Returns whether a replacement waits until the Pod is gone, as with a Job or a `StatefulSet`.
    pub(super) fn blocks_replacement(&self) -> bool {
        let owner = self.owner().map(|owner| owner.kind.as_str());
        !self.is_daemon() && !matches!(owner, None | Some("ReplicaSet" | "ReplicationController"))
    }

    /// Returns the condition that says why the Pod has no node.
    pub(super) fn unscheduled(&self) -> Option<&Condition> {
        self.status
            .conditions
            .iter()
            .find(|one| one.kind == "PodScheduled" && one.status == "False")
    }

    /// Returns the name of each `ResourceClaim` of the Pod, or `None` for one that has not been
    /// created from its template yet.
    pub(super) fn claim_names(&self) -> impl Iterator<Item = Option<&str>> {
        self.spec.resource_claims.iter().map(|claim| {
            let mut created = self.status.resource_claim_statuses.iter();
            let created =
                || created.find(|one| one.name == claim.name)?.resource_claim_name.as_deref();
            claim.resource_claim_name.as_deref().or_else(created)
        })
    }
}

impl Spec {
    /// Returns what the scheduler reserves for the Pod. Init containers run one at a time before the
    /// main containers, and sidecars keep running. Sources: "Init Containers", "Sidecar Containers",
    /// "Pod Overhead" and "Assign Pod-level CPU and memory resources", Kubernetes documentation.
    pub(super) fn requests(&self) -> Resources {
        let (mut running, mut peak) = (Resources::new(), Resources::new());
        for container in &self.init_containers {
            let mut together = container.resources.requested();
            add(&mut together, &running);
            raise(&mut peak, &together);
            if container.restart_policy == "Always" {
                running = together;
            }
        }
        for container in &self.containers {
            add(&mut running, &container.resources.requested());
        }
        raise(&mut peak, &running);
        peak.extend(self.resources.requests.clone());
        add(&mut peak, &self.overhead);
        peak.insert("pods".to_owned(), 1);
        peak
    }

    /// Returns whether the Pod may be in a gang that Navarch cannot see: that of an unknown
    /// scheduler, or of kube-scheduler itself. Sources: "Scheduling Group" and "Workload Reference",
    /// Kubernetes documentation.
    pub(super) fn may_be_grouped(&self) -> bool {
        !matches!(&*self.scheduler_name, "" | "default-scheduler")
            || self.scheduling_group.is_some()
            || self.workload_ref.is_some()
    }

    /// Returns a name for each port that the Pod takes on its host. The API server fills them in for a Pod
    /// in the host's network.
    pub(super) fn host_ports(&self) -> impl Iterator<Item = String> {
        let ports = self.containers.iter().chain(&self.init_containers).flat_map(|one| &one.ports);
        let taken = ports.filter(|port| port.host_port > 0);
        taken.map(|port| format!("host port {}/{}", port.host_port, port.protocol))
    }

    /// Returns the names of the claims whose volumes outlast the Pod.
    pub(super) fn volume_claims(&self) -> impl Iterator<Item = &str> {
        self.volumes
            .iter()
            .filter_map(|one| Some(&*one.persistent_volume_claim.as_ref()?.claim_name))
    }

    pub(super) fn has_devices(&self) -> bool {
        let containers = self.containers.iter().chain(&self.init_containers);
        !self.resource_claims.is_empty()
            || containers.flat_map(|one| one.resources.limits.keys()).any(|name| is_extended(name))
    }
}

impl Condition {
    /// Returns whether a scheduler has found no room for the Pod or for its gang.
    pub(super) fn is_refusal(&self) -> bool {
        matches!(&*self.reason, "Unschedulable" | "Schedulable")
    }
}

impl Requirements {
    /// Returns the requests. The request for an extended resource always equals its limit.
    fn requested(&self) -> Resources {
        let limits = self.limits.iter().filter(|(name, _)| is_extended(name));
        limits.chain(&self.requests).map(|(name, amount)| (name.clone(), *amount)).collect()
    }
}

/// Returns whether a resource name has a domain other than `kubernetes.io`. Source: "Extended
/// resources" in "Resource Management for Pods and Containers", Kubernetes documentation.
pub(super) fn is_extended(resource: &str) -> bool {
    resource.split_once('/').is_some_and(|(domain, _)| !domain.ends_with("kubernetes.io"))
}

pub(super) fn milliseconds(time: &str) -> Option<u64> {
    u64::try_from(time.parse::<Timestamp>().ok()?.as_millisecond()).ok()
}

//! The names that both nodes and Pods refer to: Navarch's taint, and the GPU resources.

use navarch_proto::fleet;

/// Navarch's taint, which prevents new Pods from being scheduled. `spec.unschedulable` is left to
/// operators, except on the nodes of Slinky.
pub(super) const TAINT: &str = "navarch.dev/cordoned";

/// The other key that Navarch's taint can have. cluster-autoscaler leaves a taint with this prefix out
/// of its idea of a new node. Source: `SanitizeTaints` in kubernetes-sigs/cluster-autoscaler.
pub(super) const STATUS_TAINT: &str = "status-taint.cluster-autoscaler.kubernetes.io/navarch";
pub(super) const OWN_TAINTS: [&str; 2] = [TAINT, STATUS_TAINT];

/// The annotation that shows that Navarch has also set `spec.unschedulable`.
pub(super) const OWN_UNSCHEDULABLE: &str = "navarch.dev/unschedulable";

/// The annotation that holds the reason for Navarch's taint.
pub(super) const REASON: &str = "navarch.dev/reason";

/// The annotations that keep autoscalers from removing a node if they are `true`. Sources: the
/// cluster-autoscaler FAQ; "Disruption", Karpenter documentation.
pub(super) const OPT_OUTS: [&str; 2] =
    ["cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt"];

/// The resource names of whole GPUs. Sources: "Schedule GPUs", Kubernetes documentation; the README
/// of Intel's GPU plugin.
pub(super) const GPUS: [&str; 4] =
    ["nvidia.com/gpu", "amd.com/gpu", "gpu.intel.com/i915", "gpu.intel.com/xe"];

pub(super) fn our_taint(key: &str) -> fleet::Taint {
    fleet::Taint { key: key.to_owned(), value: String::new(), effect: "NoSchedule".to_owned() }
}

/// The taint that makes Kubernetes delete a node's Pods and detach their volumes by force. Source:
/// "Non-graceful node shutdown handling", Kubernetes documentation.
pub(super) const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The value of that taint if Navarch has set it. Kubernetes ignores the value.
pub(super) const SET_BY_US: &str = "navarch";

/// Parts of the names of extended resources that are network devices rather than accelerators.
const NETWORK_DEVICES: [&str; 4] = ["rdma", "/efa", "sriov", "/pod-eni"];

pub(super) fn is_network_device(resource: &str) -> bool {
    NETWORK_DEVICES.iter().any(|part| resource.contains(part))
}

/// Returns whether an extended resource may be a GPU or a part of one, under whatever name.
pub(super) fn may_be_gpu(resource: &str) -> bool {
    let parts = ["gpu", "nvidia.com/", "amd.com/", "cuda"];
    parts.iter().any(|part| resource.contains(part)) && !is_network_device(resource)
}

/// The labels with a node's host name, location and type. Source: "Well-Known Labels, Annotations and Taints",
/// Kubernetes documentation.
pub(super) const HOST: &str = "kubernetes.io/hostname";
pub(super) const REGION: &str = "topology.kubernetes.io/region";
pub(super) const ZONE: &str = "topology.kubernetes.io/zone";
pub(super) const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type";

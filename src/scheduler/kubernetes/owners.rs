//! The controllers that own a Node's machine or its GPU driver.

use std::collections::BTreeMap;

use navarch_proto::fleet::HandOver;
use serde_json::{Value, json};

use super::{
    api::{Api, Status, refused},
    hold::{self, StoredNode},
    pod::Pod,
};
use crate::{DriverUpgrade, OwnerRequest, SchedulerError, SchedulerNode};

/// The annotation with a hand-over's key, the label that it set, and that label's earlier value,
/// separated by spaces. It shows that the request was made even after the owner removes the label.
const HANDED_OVER: &str = "navarch.dev/handed-over";
/// Source: `pkg/controllers/node/termination` of Karpenter.
pub(super) const KARPENTER_FINALIZER: &str = "karpenter.sh/termination";
/// Source: the guide to manual node replacement in `HyperPod`.
const HYPERPOD: (&str, &str) =
    ("sagemaker.amazonaws.com/node-health-status", "UnschedulablePendingReplacement");
/// Source: "Manage AI-optimized GKE clusters", Google Cloud documentation.
const GKE_FAULT: &str = "cloud.google.com/fault-behavior";
const GKE_STATUS: &str = "cloud.google.com/report-and-replace-status";
/// Source: `pkg/upgrade/consts.go` of NVIDIA/k8s-operator-libs.
const UPGRADE_STATE: &str = "nvidia.com/gpu-driver-upgrade-state";
/// Part of the values with which the Operator stops the driver's clients, including the chart's
/// agent. Sources: `maybeSetPaused` in NVIDIA/k8s-driver-manager and in NVIDIA/mig-parted.
const PAUSED: &str = "paused-for-";
/// The labels that the Operator's validators select, with the device plugin and with DRA.
const VALIDATORS: [&str; 2] =
    ["nvidia.com/gpu.deploy.operator-validator", "nvidia.com/gpu.deploy.dra-validator"];
/// The labels that the Operator's drivers select. Source: `state-driver` in NVIDIA/gpu-operator.
const DRIVERS: [&str; 2] = ["nvidia.com/gpu.deploy.driver", "nvidia.com/gpu.deploy.vgpu-manager"];

/// Returns the phase of the GPU Operator's driver upgrade or MIG change, if one is running.
pub(super) fn driver_upgrade(
    labels: &BTreeMap<String, String>,
    is_cordoned: bool,
) -> Option<DriverUpgrade> {
    match labels.get(UPGRADE_STATE).map_or("", String::as_str) {
        "upgrade-failed" => None,
        "pod-restart-required" | "validation-required" if is_cordoned => {
            Some(DriverUpgrade::StartingDaemons)
        }
        // In `upgrade-required`, the node only waits for its turn.
        "" | "upgrade-required" | "upgrade-done" => {
            let mut clients =
                labels.iter().filter(|(key, _)| key.starts_with("nvidia.com/gpu.deploy."));
            clients.any(|(_, value)| value.contains(PAUSED)).then_some(DriverUpgrade::Running)
        }
        _ => Some(DriverUpgrade::Running),
    }
}

/// Notes what a Pod shows about the other controllers of its node.
pub(super) fn add_pod(node: &mut SchedulerNode, pod: &Pod) {
    note_validator(node, pod);
    let ownership = &mut node.ownership;
    let is_driver = DRIVERS.iter().any(|key| pod.spec.node_selector.contains_key(*key));
    if is_driver && pod.is_daemon() && ownership.own_taint.is_some_and(|key| !pod.tolerates(key)) {
        ownership.intolerant_driver = Some(pod.id());
    }
}

/// Ends the phase that lifts Navarch's taint if `pod` is the validator of the new driver, so that the
/// taint is back before the Operator uncordons the node. The other daemons are enabled together with
/// the validator, and its test Pods bypass the scheduler. Source: the validator of NVIDIA/gpu-operator.
fn note_validator(node: &mut SchedulerNode, pod: &Pod) {
    if VALIDATORS.iter().any(|key| pod.spec.node_selector.contains_key(*key))
        && !pod.is_terminating()
        && node.labels.get(UPGRADE_STATE).is_some_and(|state| state == "validation-required")
    {
        node.ownership.driver_upgrade = Some(DriverUpgrade::Running);
    }
}

/// Returns why GKE has given up on a report. While the report's label is set, the status may be
/// that of an earlier report.
pub(super) fn failure(labels: &BTreeMap<String, String>) -> Option<String> {
    let status = labels.get(GKE_STATUS).filter(|_| !labels.contains_key(GKE_FAULT))?;
    matches!(status.as_str(), "Error" | "OperationFAILED")
        .then(|| format!("GKE has set {GKE_STATUS}={status}"))
}

/// Makes a request, unless it was made before or the Node with the target's UID is gone.
pub(super) async fn hand_over(
    api: &Api,
    target: &HandOver,
    request: &OwnerRequest,
) -> Result<(), SchedulerError> {
    let label = match request {
        OwnerRequest::Karpenter => return delete_for_karpenter(api, target).await,
        OwnerRequest::HyperPod => HYPERPOD,
        OwnerRequest::Gke(behavior) => (GKE_FAULT, *behavior),
        OwnerRequest::Label(label) => label.split_once('=').unwrap_or_default(),
    };
    hold::update(api, &target.name, |node| label_patch(&node, target, label)).await
}

async fn delete_for_karpenter(api: &Api, target: &HandOver) -> Result<(), SchedulerError> {
    let name = target.name.as_str();
    let node = hold::read(api, name).await?.map(|node| node.metadata);
    let node = node.filter(|node| node.uid == target.uid && node.deletion_timestamp.is_none());
    let Some(node) = node else { return Ok(()) };
    if !node.finalizers.iter().any(|one| one == KARPENTER_FINALIZER) {
        return Err(SchedulerError::Refused(format!(
            "Node {name} lacks the finalizer {KARPENTER_FINALIZER}, so deleting it would leave its \
             machine running; choose another `external.replace` for this node's pool"
        )));
    }
    // A resource version would conflict with every update of the Node's status.
    let options = json!({ "preconditions": { "uid": node.uid } });
    let reply = api.delete(&["api", "v1", "nodes", name], &options).await?;
    let is_deleted = reply.status.is_success() || Status::read(&reply.body).is_missing("nodes");
    if is_deleted { Ok(()) } else { Err(refused(&reply)) }
}

fn label_patch(node: &StoredNode, target: &HandOver, (key, value): (&str, &str)) -> Option<Value> {
    let node = &node.metadata;
    let sent = node.annotation(HANDED_OVER).and_then(|text| text.split(' ').next());
    if node.uid != target.uid || sent == Some(target.key.as_str()) {
        return None;
    }
    let old = node.labels.get(key).map(|old| format!(" {old}")).unwrap_or_default();
    let mut annotations = hold::protection(node, false);
    annotations.insert(HANDED_OVER.to_owned(), json!(format!("{} {key}={value}{old}", target.key)));
    Some(metadata_patch(node, &json!({ key: value }), &Value::Object(annotations)))
}

/// Removes a hand-over's annotation, and restores its label unless the owner has changed that.
pub(super) async fn end_hand_over(api: &Api, node: &str) -> Result<(), SchedulerError> {
    let change = |StoredNode { metadata, .. }| {
        let mut parts = metadata.annotation(HANDED_OVER)?.split(' ').skip(1);
        let label = parts.next().and_then(|label| label.split_once('='));
        let label = label
            .filter(|(key, value)| metadata.labels.get(*key).map(String::as_str) == Some(*value));
        let old = parts.next();
        let labels = label.map_or(json!({}), |(key, _)| json!({ key: old }));
        Some(metadata_patch(&metadata, &labels, &json!({ HANDED_OVER: null })))
    };
    hold::update(api, node, change).await
}

fn metadata_patch(node: &hold::Metadata, labels: &Value, annotations: &Value) -> Value {
    json!({ "metadata": {
        "resourceVersion": node.resource_version, "labels": labels, "annotations": annotations,
    } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_is_set_once_and_never_on_a_new_node_with_the_same_name() {
        let target =
            HandOver { uid: "u".to_owned(), key: "op-1-5".to_owned(), ..HandOver::default() };
        let patch = |uid: &str, annotations: &Value| {
            let node = json!({ "resourceVersion": "7", "uid": uid, "annotations": annotations });
            let node = serde_json::from_value(json!({ "metadata": node })).unwrap();
            label_patch(&node, &target, (GKE_FAULT, "XID"))
        };
        let first = patch("u", &json!({})).unwrap();
        assert_eq!(first["metadata"]["labels"][GKE_FAULT], "XID");
        assert_eq!(patch("u", &first["metadata"]["annotations"]), None);
        assert_eq!(patch("other", &json!({})), None);
    }

    #[test]
    fn driver_upgrade_is_read_from_the_state_label_or_from_paused_clients() {
        for (state, client, is_cordoned, expected) in [
            ("upgrade-required", "true", false, None),
            ("upgrade-done", "false", true, None),
            ("upgrade-failed", PAUSED, true, None),
            ("", "paused-for-driver-upgrade", false, Some(DriverUpgrade::Running)),
            ("upgrade-done", "paused-for-mig-change", false, Some(DriverUpgrade::Running)),
            ("", "paused-by-navarch-f1", false, None),
            ("drain-required", "true", true, Some(DriverUpgrade::Running)),
            ("pod-restart-required", PAUSED, false, Some(DriverUpgrade::Running)),
            ("pod-restart-required", PAUSED, true, Some(DriverUpgrade::StartingDaemons)),
        ] {
            let labels = [(UPGRADE_STATE, state), ("nvidia.com/gpu.deploy.client", client)];
            let labels =
                BTreeMap::from(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
            assert_eq!(driver_upgrade(&labels, is_cordoned), expected, "{state} {client}");
        }
    }
}

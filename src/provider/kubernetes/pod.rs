use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    Machine, MachineState, OrderSpec, OrderTerms,
    catalogue::abstract_type,
    container::{CA_FILE, CA_FOLDER, ContainerBoot, STATE_FOLDER, gpu_count},
    labels,
    timestamp::parse_ms,
};

/// The Pod annotation that stores all labels as JSON.
const LABELS: &str = "navarch.labels";
const TYPE: &str = "navarch.instance-type";
const REGION: &str = "navarch.region";
const CA: &str = "navarch.ca";
/// The node label that holds the instance type. Source: "Well-Known Labels, Annotations and
/// Taints", Kubernetes reference.
const NODE_TYPE: &str = "node.kubernetes.io/instance-type";
const NODE_ZONE: &str = "topology.kubernetes.io/zone";
const GPU: &str = "nvidia.com/gpu";
/// Maximum length of a label value. Source: "Labels and Selectors", Kubernetes documentation.
const VALUE_LIMIT: usize = 63;

/// The provider's settings that apply to every Pod.
pub(super) struct PodDefaults {
    pub(super) image: String,
    /// Whether agents simulate GPUs instead of requesting real ones.
    pub(super) fake_gpus: bool,
    /// GPU count for instance types that are not in Navarch's catalog.
    pub(super) gpu_count: u32,
    /// The node selector for each instance type, as comma-separated `LABEL=VALUE` pairs.
    pub(super) node_selectors: BTreeMap<String, String>,
    pub(super) prices: BTreeMap<String, f64>,
}

/// Returns whether `text` is a valid Kubernetes label value.
pub(super) fn is_value(text: &str) -> bool {
    let is_end = |one: Option<char>| one.is_none_or(|one| one.is_ascii_alphanumeric());
    text.len() <= VALUE_LIMIT
        && text.chars().all(|one| one.is_ascii_alphanumeric() || "-_.".contains(one))
        && is_end(text.chars().next())
        && is_end(text.chars().next_back())
}

impl PodDefaults {
    /// Builds the Pod manifest for a launch request.
    pub(super) fn pod(&self, terms: &OrderTerms, boot: ContainerBoot) -> Value {
        let order = &terms.spec;
        let count = gpu_count(&order.instance_type, self.gpu_count);
        let ca = boot.ca.clone();
        let boot = if self.fake_gpus { boot.with_fake_gpus(count) } else { boot };
        // Only Navarch's labels become Pod labels, because a pool's label keys may be invalid in
        // Kubernetes.
        let ours = order
            .labels
            .iter()
            .filter(|(key, value)| key.starts_with("navarch.") && is_value(value));
        let labels: BTreeMap<_, _> = ours.collect();
        let environment =
            boot.environment.iter().map(|(name, value)| json!({ "name": name, "value": value }));
        let mut container = json!({
            "name": "machine",
            "image": terms.image_or(&self.image),
            "env": environment.collect::<Vec<_>>(),
            "volumeMounts": [{ "name": "state", "mountPath": STATE_FOLDER }],
        });
        if !boot.arguments.is_empty() {
            container["args"] = json!(boot.arguments);
        }
        if !self.fake_gpus && count > 0 {
            container["resources"] = json!({ "limits": { GPU: count.to_string() } });
        }
        let mut volumes = vec![json!({ "name": "state", "emptyDir": {} })];
        let mut annotations = BTreeMap::from([
            (LABELS, json!(order.labels).to_string()),
            (TYPE, order.instance_type.clone()),
            (REGION, order.region.clone()),
        ]);
        if !ca.is_empty() {
            // Mount the CA from an annotation with the downward API, which avoids creating a
            // separate object.
            annotations.insert(CA, ca);
            let item = json!({ "path": CA_FILE, "fieldRef": { "fieldPath": format!("metadata.annotations['{CA}']") } });
            volumes.push(json!({ "name": "ca", "downwardAPI": { "items": [item] } }));
            if let Some(mounts) = container["volumeMounts"].as_array_mut() {
                mounts.push(json!({ "name": "ca", "mountPath": CA_FOLDER }));
            }
        }
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": { "name": order.name, "labels": labels, "annotations": annotations },
            "spec": {
                "restartPolicy": "Always",
                "nodeSelector": self.selector(order),
                "tolerations": [{ "key": GPU, "operator": "Exists" }],
                "containers": [container],
                "volumes": volumes,
            },
        })
    }

    /// Returns the node selector for a launch request's instance type and zone.
    fn selector(&self, order: &OrderSpec) -> BTreeMap<String, String> {
        let kind = &order.instance_type;
        let mut selector = BTreeMap::new();
        match self.node_selectors.get(kind) {
            Some(configured) => {
                let pairs = configured.split(',').filter_map(|pair| pair.split_once('='));
                selector.extend(
                    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())),
                );
            }
            // Only a provider-specific instance type can match the Kubernetes node label. A
            // cloud-independent type, such as `h100-8x`, determines only the GPU count.
            None if abstract_type(kind).is_none() => {
                selector.insert(NODE_TYPE.to_owned(), kind.clone());
            }
            None => {}
        }
        if !order.zone.is_empty() {
            selector.insert(NODE_ZONE.to_owned(), order.zone.clone());
        }
        selector
    }

    pub(super) fn machine(&self, pod: Pod) -> Machine {
        let Metadata { name, mut annotations, labels, .. } = pod.metadata;
        let all = annotations.remove(LABELS).and_then(|all| serde_json::from_str(&all).ok());
        let labels: BTreeMap<String, String> = all.unwrap_or(labels);
        let instance_type = annotations.remove(TYPE).unwrap_or_default();
        let known = abstract_type(&instance_type);
        Machine {
            id: name.clone(),
            name,
            idempotency_key: labels.get(labels::INSTANCE).cloned().unwrap_or_default(),
            gpu_count: gpu_count(&instance_type, self.gpu_count),
            gpu_type: known.map_or("", |known| known.gpu_type).to_owned(),
            price_per_hour: self.prices.get(&instance_type).copied().unwrap_or_default(),
            instance_type,
            region: annotations.remove(REGION).unwrap_or_default(),
            zone: pod.spec.node_selector.get(NODE_ZONE).cloned().unwrap_or_default(),
            state: match pod.status.phase.as_str() {
                "Succeeded" | "Failed" => MachineState::Terminated,
                _ if pod.metadata.deletion_timestamp.is_some() => MachineState::Terminating,
                "Pending" => MachineState::Provisioning,
                // A Pod in the `Unknown` phase, whose node is unreachable, counts as running.
                _ => MachineState::Running,
            },
            ip: pod.status.pod_ip.filter(|ip| !ip.is_empty()),
            ssh_port: None,
            labels,
            created_at_ms: pod.metadata.creation_timestamp.and_then(|at| parse_ms(&at).ok()),
            terminated_at_ms: None,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    creation_timestamp: Option<String>,
    #[serde(default)]
    deletion_timestamp: Option<String>,
    #[serde(default)]
    resource_version: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    node_name: String,
    node_selector: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodStatus {
    phase: String,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    message: String,
}

#[derive(Deserialize)]
pub(super) struct Pod {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: PodStatus,
}

impl Pod {
    /// Returns whether the Pod has been scheduled to a node or has left the `Pending` phase.
    pub(super) fn is_scheduled(&self) -> bool {
        !self.spec.node_name.is_empty() || !["", "Pending"].contains(&self.status.phase.as_str())
    }

    /// Returns the scheduler's explanation of why the Pod has no node.
    pub(super) fn waits_for(&self) -> &str {
        let found = self.status.conditions.iter().find(|one| one.kind == "PodScheduled");
        found.map_or("the Kubernetes scheduler has not processed the Pod yet", |condition| {
            &condition.message
        })
    }

    /// Returns the Pod's `resourceVersion`, which changes on every update.
    pub(super) fn version(&self) -> &str {
        &self.metadata.resource_version
    }
}

/// One page of a Pod listing.
#[derive(Deserialize)]
pub(super) struct Page {
    #[serde(default)]
    pub(super) metadata: PageMetadata,
    pub(super) items: Vec<Pod>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PageMetadata {
    #[serde(rename = "continue")]
    pub(super) next: String,
}

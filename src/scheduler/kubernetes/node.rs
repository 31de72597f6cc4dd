use std::collections::BTreeMap;

use navarch_outbound::quote;
use navarch_proto::fleet::{self, NodeShape};
use serde::{Deserialize, Deserializer};

use super::{
    devices::{DEVICES_OF, Devices, PublishedGpus},
    gpu_clients,
    health::{HEALTHY, NEEDS_REPLACEMENT, OwnCondition, UNHEALTHY},
    names::{GPUS, HOST, OPT_OUTS, OUT_OF_SERVICE, OWN_TAINTS, SET_BY_US, is_network_device},
    owners,
    pod::{is_extended, milliseconds},
    quantity, topology,
};
use crate::{
    Mark, Meaning, NodeConditions, OutOfService, Ownership, Resources, SchedulerNode,
    marks::{self, Place},
    shape::label_values,
    waiting::raise,
};

/// The label that holds the instance ID, for clusters whose nodes have no provider ID.
const INSTANCE: &str = "navarch.dev/instance";

const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";

/// The fields of a Kubernetes Node that Navarch reads.
#[derive(Deserialize)]
pub(super) struct Node {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default, rename = "creationTimestamp")]
    created: Option<String>,
    #[serde(default, rename = "deletionTimestamp")]
    deleted: Option<String>,
    #[serde(default)]
    uid: String,
    #[serde(default)]
    finalizers: Vec<String>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: Annotations,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Annotations {
    /// The reason for Navarch's cordon, which is set together with its taint. The annotation
    /// remains if an operator removes the taint.
    #[serde(rename = "navarch.dev/reason")]
    reason: Option<String>,
    #[serde(rename = "navarch.dev/topology-labels")]
    own_labels: String,
    #[serde(rename = "navarch.dev/protection")]
    own_opt_outs: Option<String>,
    #[serde(rename = "navarch.dev/handed-over")]
    handed_over: Option<String>,
    /// The annotation in which operators record a cordon reason, because `kubectl cordon` takes
    /// none.
    #[serde(rename = "kubernetes.io/description")]
    description: String,
    /// If `true`, the node must not be scaled down. Source: the cluster-autoscaler FAQ.
    #[serde(rename = "cluster-autoscaler.kubernetes.io/scale-down-disabled")]
    scale_down_disabled: String,
    /// If `true`, the node must not be scaled down. Source: "Disruption", Karpenter documentation.
    #[serde(rename = "karpenter.sh/do-not-disrupt")]
    do_not_disrupt: String,
    #[serde(rename = "navarch.dev/unschedulable")]
    own_unschedulable: Option<String>,
    /// The marks among the other annotations.
    #[serde(flatten, deserialize_with = "annotation_marks")]
    marks: Vec<&'static Mark>,
}

fn annotation_marks<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<&'static Mark>, D::Error> {
    let all = BTreeMap::<String, serde_json::Value>::deserialize(deserializer)?;
    let find =
        |place| all.iter().filter_map(move |(key, value)| marks::find(place, key, value.as_str()?));
    Ok(find(Place::Annotation).chain(find(Place::CordonAnnotation)).collect())
}

impl Annotations {
    fn protection(&self) -> Option<String> {
        let own = self.own_opt_outs.as_deref().unwrap_or_default();
        let mut all = OPT_OUTS.into_iter().zip([&self.scale_down_disabled, &self.do_not_disrupt]);
        let (name, _) = all.find(|(name, value)| *value == "true" && !own.contains(*name))?;
        Some(format!("it has the annotation {name}"))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    #[serde(rename = "providerID")]
    provider_id: String,
    unschedulable: bool,
    taints: Vec<Taint>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Taint {
    key: String,
    value: String,
    effect: String,
}

impl Taint {
    /// Returns whether another party keeps Pods off the node with this taint.
    fn is_obstacle(&self) -> bool {
        self.effect != "PreferNoSchedule" && !OWN_TAINTS.contains(&self.key.as_str())
    }

    fn mark(&self) -> Option<&'static Mark> {
        marks::find(Place::Taint, &self.key, &self.value).filter(|_| self.is_obstacle())
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    addresses: Vec<Address>,
    conditions: Vec<Condition>,
    #[serde(deserialize_with = "quantity::resources")]
    allocatable: Resources,
    #[serde(deserialize_with = "quantity::resources")]
    capacity: Resources,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
    message: String,
}

impl Status {
    fn whole_capacity(&self) -> u64 {
        GPUS.iter().filter_map(|name| self.capacity.get(*name)).copied().max().unwrap_or(0)
    }

    /// Returns how many whole GPUs a Pod can hold, or `None` if some GPUs are partitioned. A Pod with
    /// every time slice has all GPUs too.
    fn gpu_capacity(&self, published: Option<PublishedGpus>) -> Option<u32> {
        let is_part = |(name, count): (&String, &u64)| *count > 0 && name.contains("/mig-");
        let whole = u32::try_from(self.whole_capacity()).ok()?;
        let all = whole.max(published.map_or(0, |one| one.whole));
        (all > 0 && !self.allocatable.iter().any(is_part)).then_some(all)
    }

    /// Returns whether the kubelet is reporting. The kubelet sets Ready to True or False, and the
    /// node controller sets it to Unknown when reports stop. Source: "Node Status", Kubernetes
    /// documentation.
    fn kubelet_responds(&self) -> bool {
        let mut ready = self.conditions.iter().filter(|condition| condition.r#type == "Ready");
        ready.any(|condition| matches!(condition.status.as_str(), "True" | "False"))
    }

    /// Returns why the node is not ready, if it is not.
    fn not_ready(&self) -> Option<String> {
        match self.conditions.iter().find(|condition| condition.r#type == "Ready") {
            Some(ready) if ready.status == "True" => None,
            Some(Condition { status, message, .. }) => {
                let colon = if message.is_empty() { "" } else { ": " };
                Some(quote(format!("its Ready condition is {status}{colon}{message}").as_bytes()))
            }
            None => Some("it has no Ready condition".to_owned()),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Address {
    address: String,
}

impl Node {
    /// Converts the Node to a scheduler node. Its work is added later from the Pod list.
    /// `devices` is `None` if Navarch cannot read the cluster's resource slices.
    pub(super) fn describe(&self, devices: Option<&Devices<'_>>) -> SchedulerNode {
        let Self { metadata: Metadata { name, created, labels, annotations, .. }, spec, status } =
            self;
        let shape = self.shape(devices);
        let published = devices.and_then(|devices| devices.gpus_of_node(name));
        let gpu_clients =
            gpu_clients::of_node(labels, &status.capacity, &status.allocatable, published);
        let claimable = published.filter(|one| one.others == 0 && status.whole_capacity() == 0);
        let is_counted = devices.is_some() || gpu_clients.withheld > 0;
        let mark = self.strongest_mark();
        let ownership = self.ownership(mark);
        let is_tainted = ownership.own_taint.is_some();
        let machine = machine_of(&spec.provider_id);
        let instance = labels.get(INSTANCE).map_or("", String::as_str);
        let ids = [spec.provider_id.as_str(), machine, instance, name.as_str()];
        let addresses = status.addresses.iter().map(|one| one.address.as_str());
        let hosts = labels.get(HOST).map(String::as_str).into_iter().chain(addresses);
        SchedulerNode {
            machine_ids: unique(ids.into_iter()),
            hosts: unique(hosts),
            is_there: true,
            is_responding: status.kubelet_responds(),
            // Kubelets create their Node objects, so a Node can be deleted with its machine.
            is_dynamic: true,
            has_stale_mark: !is_tainted && annotations.reason.is_some(),
            protection: annotations.protection(),
            ownership,
            mark,
            maintenance: self.maintenance(mark),
            cordoned_by_us: is_tainted.then(|| annotations.reason.clone().unwrap_or_default()),
            cordoned_by_others: self.cordon_of_others(),
            not_ready: status.not_ready().or_else(|| {
                let taint = spec.taints.iter().find(|taint| {
                    taint.mark().is_some_and(|one| one.meaning != Meaning::Removal)
                })?;
                Some(format!("it has the taint {}", taint.key))
            }),
            gpus: claimable
                .map(|one| one.whole.saturating_sub(one.withheld))
                .or_else(|| whole_gpus(&shape.resources).filter(|gpus| *gpus > 0 || is_counted)),
            gpu_capacity: status.gpu_capacity(published),
            gpu_clients,
            joined_ms: created.as_deref().and_then(milliseconds),
            shape: Some(shape),
            name: name.clone(),
            labels: labels.clone(),
            own_labels: topology::own_keys(&annotations.own_labels),
            ..SchedulerNode::default()
        }
    }

    fn strongest_mark(&self) -> Option<&'static Mark> {
        let Self { metadata: Metadata { labels, annotations, .. }, spec, status } = self;
        // The label with which Navarch has asked for a replacement is no other controller's.
        let own = annotations
            .handed_over
            .as_deref()
            .and_then(|text| text.split(' ').nth(1)?.split_once('='));
        let labels = labels.iter().filter(|(key, value)| own != Some((key, value)));
        let of_labels = labels.filter_map(|(key, value)| marks::find(Place::Label, key, value));
        let of_conditions = status
            .conditions
            .iter()
            .filter_map(|one| marks::find(Place::Condition, &one.r#type, &one.status));
        let applies = |mark: &&Mark| mark.place != Place::CordonAnnotation || spec.unschedulable;
        let of_annotations = annotations.marks.iter().copied().filter(applies);
        let all = spec
            .taints
            .iter()
            .filter_map(Taint::mark)
            .chain(of_labels)
            .chain(of_conditions)
            .chain(of_annotations);
        all.max_by_key(|mark| mark.meaning)
    }

    /// Returns why another party keeps all new Pods off the node, if one does.
    fn cordon_of_others(&self) -> Option<String> {
        let Self { metadata: Metadata { annotations, .. }, spec, .. } = self;
        let removal = spec
            .taints
            .iter()
            .filter_map(Taint::mark)
            .find(|mark| mark.meaning == Meaning::Removal);
        let is_cordoned = spec.unschedulable && annotations.own_unschedulable.is_none();
        let manual =
            is_cordoned.then(|| match (annotations.marks.first(), &*annotations.description) {
                (Some(mark), _) => mark.text,
                (None, "") => "the node is cordoned in Kubernetes",
                (None, reason) => reason,
            });
        removal.map(|mark| mark.text).or(manual).map(str::to_owned)
    }

    fn maintenance(&self, mark: Option<&Mark>) -> Option<String> {
        if self.metadata.deleted.is_some() {
            return Some("the Node is being deleted".to_owned());
        }
        let mark = mark.filter(|mark| mark.meaning != Meaning::NotReady)?;
        match self.spec.taints.iter().find(|taint| taint.mark() == Some(mark)) {
            // That taint is a cordon.
            Some(_) if mark.meaning == Meaning::Removal => None,
            Some(taint) => Some(format!("{} (taint {})", mark.text, taint.key)),
            None => Some(format!("{} ({})", mark.text, mark.pattern)),
        }
    }

    fn ownership(&self, mark: Option<&Mark>) -> Ownership {
        let Self { metadata, spec, status } = self;
        let Metadata { labels, annotations, .. } = metadata;
        let find = |kind: &str, value: &str| {
            status.conditions.iter().find(|one| one.r#type == kind && one.status == value)
        };
        let message = |own: OwnCondition| find(own.kind, own.status).map(|one| one.message.clone());
        let key = annotations.handed_over.as_deref().and_then(|text| text.split(' ').next());
        let out_of_service = match spec.taints.iter().find(|taint| taint.key == OUT_OF_SERVICE) {
            Some(taint) if taint.value == SET_BY_US => OutOfService::ByUs,
            Some(_) => OutOfService::ByOthers,
            None => OutOfService::Unmarked,
        };
        Ownership {
            out_of_service: Some(out_of_service),
            is_started_for_karpenter: labels
                .get("karpenter.sh/initialized")
                .is_some_and(|one| one == "true"),
            is_unschedulable: spec.unschedulable,
            has_outdated_cordon: false,
            own_taint: OWN_TAINTS
                .into_iter()
                .find(|key| spec.taints.iter().any(|taint| taint.key == *key)),
            intolerant_driver: None,
            uid: metadata.uid.clone(),
            provider_id: spec.provider_id.clone(),
            is_being_removed: metadata.deleted.is_some()
                || mark.is_some_and(|mark| mark.meaning == Meaning::Removal),
            is_deleted: metadata.deleted.is_some(),
            driver_upgrade: owners::driver_upgrade(labels, spec.unschedulable),
            is_protected_by_us: Some(annotations.own_opt_outs.is_some()),
            hand_over_key: key.map(str::to_owned),
            failure: owners::failure(labels),
            // Source: `RepairPolicies` of aws/karpenter-provider-aws.
            is_condemned_by_others: find("AcceleratedHardwareReady", "False").is_some()
                && metadata.finalizers.iter().any(|one| one == owners::KARPENTER_FINALIZER),
            conditions: Some(NodeConditions {
                unhealthy: message(UNHEALTHY).or_else(|| message(HEALTHY)),
                needs_replacement: message(NEEDS_REPLACEMENT).unwrap_or_default(),
            }),
        }
    }

    /// Returns the node's resources, labels and taints. The requests of its daemon Pods are
    /// subtracted later.
    fn shape(&self, devices: Option<&Devices<'_>>) -> NodeShape {
        let mut resources = self.status.allocatable.clone();
        if let Some(claimable) = devices.and_then(|devices| devices.of_node(&self.metadata.name)) {
            raise(&mut resources, claimable);
        }
        let lasts = |taint: &&Taint| {
            taint.is_obstacle() && taint.key != UNSCHEDULABLE && taint.mark().is_none()
        };
        let taints = self.spec.taints.iter().filter(lasts).map(|Taint { key, value, effect }| {
            fleet::Taint { key: key.clone(), value: value.clone(), effect: effect.clone() }
        });
        let labels = label_values(&self.metadata.labels);
        NodeShape { resources, labels, taints: taints.collect(), is_complete: false }
    }
}

/// Returns the number of whole GPUs, or `None` if the node has another resource that may stand for
/// GPUs, such as MIG instances.
fn whole_gpus(resources: &Resources) -> Option<u32> {
    let is_other = |name: &String| {
        let is_device = is_extended(name) && !is_network_device(name);
        name.starts_with(DEVICES_OF) || (is_device && !GPUS.contains(&name.as_str()))
    };
    let whole = GPUS
        .iter()
        .filter_map(|name| resources.get(*name))
        .fold(0, |sum, count| count.saturating_add(sum));
    u32::try_from(whole).ok().filter(|_| !resources.keys().any(is_other))
}

/// Extracts the instance ID from a provider ID like `aws:///eu-1a/i-0abc`. Returns an empty string
/// if there is no unique ID.
fn machine_of(provider_id: &str) -> &str {
    let Some((parent, last)) = provider_id.rsplit_once('/') else { return "" };
    // A numeric instance ID is accepted only in the form `scheme://123`. At the end of a longer
    // path it may not be unique: Azure numbers each scale set's machines from 0.
    let is_number = last.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && !parent.ends_with(":/") { "" } else { last }
}

/// Removes empty and duplicate names.
fn unique<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for name in names.filter(|name| !name.is_empty()) {
        if !found.iter().any(|one| one == name) {
            found.push(name.to_owned());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::{describe_node as describe, names::TAINT};

    #[test]
    fn kubernetes_node_is_matched_to_a_machine_by_provider_id_instance_label_or_node_name() {
        let node = describe(json!({
            "metadata": { "name": "a", "labels": { "navarch.dev/instance": "i-1", "kubernetes.io/hostname": "host" } },
            "spec": { "providerID": "aws:///eu-1a/i-0abc" },
            "status": { "addresses": [{ "type": "InternalIP", "address": "10.0.0.1" }, { "address": "host" }] },
        }));
        assert_eq!(node.machine_ids, ["aws:///eu-1a/i-0abc", "i-0abc", "i-1", "a"]);
        assert_eq!(node.hosts, ["host", "10.0.0.1"]);
        assert!(node.is_there && node.is_dynamic);
        for (provider_id, machine) in [
            ("digitalocean://3164444", "3164444"),
            ("azure:///subscriptions/s/virtualMachineScaleSets/v/virtualMachines/0", ""),
            ("gce://project/zone/vm-1", "vm-1"),
            ("", ""),
        ] {
            assert_eq!(machine_of(provider_id), machine, "{provider_id}");
        }
    }

    #[test]
    fn kubernetes_node_counts_as_responding_unless_ready_condition_is_unknown_or_missing() {
        for (ready, expected) in [("True", true), ("False", true), ("Unknown", false)] {
            let conditions = json!([
                { "type": "NavarchHealthy", "status": "True" },
                { "type": "Ready", "status": ready },
            ]);
            let node =
                json!({ "metadata": { "name": "a" }, "status": { "conditions": conditions } });
            assert_eq!(describe(node).is_responding, expected, "{ready}");
        }
        assert!(!describe(json!({ "metadata": { "name": "a" } })).is_responding);
    }

    #[test]
    fn node_is_protected_from_scale_down_only_if_an_opt_out_annotation_is_true() {
        for name in
            ["cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt"]
        {
            let protection = |value: &str| {
                let metadata = json!({ "name": "a", "annotations": { name: value } });
                describe(json!({ "metadata": metadata })).protection
            };
            assert_eq!(protection("true"), Some(format!("it has the annotation {name}")));
            assert_eq!(protection("false"), None);
            let ours = json!({ name: "true", "navarch.dev/protection": name });
            let node = describe(json!({ "metadata": { "name": "a", "annotations": ours } }));
            assert_eq!((node.protection, node.ownership.is_protected_by_us), (None, Some(true)));
        }
    }

    #[test]
    fn navarchs_cordon_is_distinguished_from_other_cordons() {
        let held = |spec: Value| {
            let metadata =
                json!({ "name": "a", "annotations": { "navarch.dev/reason": "XID 79" } });
            let node = describe(json!({ "metadata": metadata, "spec": spec }));
            assert!(!node.is_cordoned_automatically);
            (node.cordoned_by_us, node.cordoned_by_others)
        };
        let taint = |key: &str| json!([{ "key": key, "effect": "NoSchedule" }]);
        let others = |why: &str| Some(why.to_owned());
        assert_eq!(held(json!({ "taints": taint("nvidia.com/gpu") })), (None, None));
        assert_eq!(held(json!({ "taints": taint(TAINT) })), (others("XID 79"), None));
        let manual = held(json!({ "unschedulable": true }));
        assert_eq!(manual, (None, others("the node is cordoned in Kubernetes")));
        let removed =
            held(json!({ "unschedulable": true, "taints": taint("karpenter.sh/disrupted") }));
        assert_eq!(removed, (None, others("Karpenter is removing the node")));
    }

    #[test]
    fn node_is_not_ready_until_cluster_api_has_initialized_it() {
        let taint = json!({ "key": "node.cluster.x-k8s.io/uninitialized", "effect": "NoSchedule" });
        let node = describe(json!({
            "metadata": { "name": "a" },
            "spec": { "taints": [taint] },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
        }));
        assert!(node.not_ready.unwrap().contains("uninitialized"));
    }
}

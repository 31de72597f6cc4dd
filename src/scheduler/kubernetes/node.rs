use std::collections::BTreeMap;

use serde::Deserialize;

use crate::SchedulerNode;

/// Our taint, which keeps new Pods away. `spec.unschedulable` is for people.
pub(super) const TAINT: &str = "navarch.dev/cordoned";
/// The annotation with the reason of our taint.
pub(super) const REASON: &str = "navarch.dev/reason";
/// A label for the machine's id, for clusters whose nodes have no provider id.
const INSTANCE: &str = "navarch.dev/instance";
const HOST: &str = "kubernetes.io/hostname";

/// Taints of other programs on nodes that they are about to remove. Sources: package `taints` of cluster-autoscaler;
/// "Disruption", documentation of Karpenter, which used the last one before release 1.0.
const OTHERS: [(&str, &str); 3] = [
    ("ToBeDeletedByClusterAutoscaler", "cluster-autoscaler removes it"),
    ("karpenter.sh/disrupted", "Karpenter removes it"),
    ("karpenter.sh/disruption", "Karpenter removes it"),
];

/// A node, as far as we read it.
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
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: Annotations,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Annotations {
    #[serde(rename = "navarch.dev/reason")]
    reason: String,
    /// `kubectl cordon` takes no reason, so people write theirs here.
    #[serde(rename = "kubernetes.io/description")]
    description: String,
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
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    addresses: Vec<Address>,
    conditions: Vec<Condition>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

impl Status {
    /// The kubelet itself sets Ready to True or False. The node controller sets it to Unknown when the kubelet is silent. Source:
    /// "Node Status", documentation of Kubernetes.
    fn kubelet_responds(&self) -> bool {
        let mut ready = self.conditions.iter().filter(|condition| condition.r#type == "Ready");
        ready.any(|condition| matches!(condition.status.as_str(), "True" | "False"))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Address {
    address: String,
}

impl Node {
    /// The node without its work, which the listing of Pods shows.
    pub(super) fn describe(self) -> SchedulerNode {
        let Self { metadata: Metadata { name, labels, annotations }, spec, status } = self;
        let has = |key: &str| spec.taints.iter().any(|taint| taint.key == key);
        let others = OTHERS.iter().find(|(key, _)| has(key)).map(|(_, why)| (*why).to_owned());
        let by_hand = spec.unschedulable.then(|| match annotations.description.as_str() {
            "" => "it is cordoned in Kubernetes".to_owned(),
            reason => reason.to_owned(),
        });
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
            // The kubelet registers the node. So it can be deleted with its machine.
            is_dynamic: true,
            cordoned_by_us: has(TAINT).then_some(annotations.reason),
            cordoned_by_others: others.or(by_hand),
            name,
            labels,
            ..SchedulerNode::default()
        }
    }
}

/// The machine's own id in a provider id like `aws:///eu-1a/i-0abc`; empty: it has none.
fn machine_of(provider_id: &str) -> &str {
    let Some((parent, last)) = provider_id.rsplit_once('/') else { return "" };
    // Azure numbers the machines of each scale set from 0. Such a number is unique only right after the cloud's name.
    let is_number = last.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && !parent.ends_with(":/") { "" } else { last }
}

/// Drops empty and repeated names.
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

    fn describe(node: Value) -> SchedulerNode {
        serde_json::from_value::<Node>(node).unwrap().describe()
    }

    /// Without it a node would be matched to the wrong machine, or a busy machine would seem idle.
    #[test]
    fn a_node_says_which_machine_it_is() {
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
    fn a_node_responds_while_its_kubelet_reports() {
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

    /// Without it we would uncordon nodes that a person has cordoned, or never uncordon our own.
    #[test]
    fn a_node_says_who_holds_it() {
        let held = |spec: Value| {
            let metadata =
                json!({ "name": "a", "annotations": { "navarch.dev/reason": "XID 79" } });
            let node = describe(json!({ "metadata": metadata, "spec": spec }));
            (node.cordoned_by_us, node.cordoned_by_others)
        };
        let taint = |key: &str| json!([{ "key": key, "effect": "NoSchedule" }]);
        let others = |why: &str| Some(why.to_owned());
        assert_eq!(held(json!({ "taints": taint("nvidia.com/gpu") })), (None, None));
        assert_eq!(held(json!({ "taints": taint(TAINT) })), (others("XID 79"), None));
        let by_hand = held(json!({ "unschedulable": true }));
        assert_eq!(by_hand, (None, others("it is cordoned in Kubernetes")));
        let removed =
            held(json!({ "unschedulable": true, "taints": taint("karpenter.sh/disrupted") }));
        assert_eq!(removed, (None, others("Karpenter removes it")));
    }
}

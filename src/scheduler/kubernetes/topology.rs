//! Reads a node's location from the labels of other tools, and publishes Navarch's own labels.

use std::collections::BTreeMap;

use http::StatusCode;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    api::{Api, Patch, Status, decode},
    names::{INSTANCE_TYPE, REGION, ZONE},
};
use crate::{SchedulerError, SchedulerNode};

type Labels = BTreeMap<String, String>;

/// The prefix of Topograph's switch labels. Tier 0 is the switch nearest to the node. Source: the
/// documentation of NVIDIA/topograph.
const TIER: &str = "fabric.topograph.run/tier-";
/// The label in which NVIDIA's GPU feature discovery names the NVLink domain.
const CLIQUE: &str = "nvidia.com/gpu.clique";
/// The annotation that lists the keys of Navarch's labels, separated by commas.
const OWN_LABELS: &str = "navarch.dev/topology-labels";
/// The longest label value. Source: "Labels and Selectors", Kubernetes documentation.
const MAX_VALUE_BYTES: usize = 63;
const HASH_BYTES: usize = 8;

/// Returns the node's switches (top level first) and NVLink domain, read from other tools' labels.
pub fn labeled_location(node: &SchedulerNode) -> (Vec<&str>, &str) {
    let foreign = node.labels.iter().filter(|(key, _)| !node.own_labels.contains(key));
    let tiers: BTreeMap<u32, &str> = foreign
        .filter_map(|(key, name)| Some((key.strip_prefix(TIER)?.parse().ok()?, name.as_str())))
        .collect();
    (tiers.into_values().rev().collect(), node.labels.get(CLIQUE).map_or("", String::as_str))
}

/// The starts of the keys that Navarch does not copy: its own, the dozens of Node Feature Discovery, and those
/// that the GPU Operator keeps changing.
const NOT_COPIED: [&str; 4] = [
    "navarch.dev/",
    "feature.node.kubernetes.io/",
    "nvidia.com/gpu.deploy.",
    "nvidia.com/gfd.timestamp",
];
/// What these distributions give as the type of every machine. Source: `pkg/cloudprovider/instances.go` of K3s.
const NO_TYPES: [&str; 2] = ["k3s", "rke2"];

/// Returns the region, zone and instance type in a node's labels, and the labels that are worth a copy.
pub fn description<'a>(
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) -> ([&'a str; 3], BTreeMap<&'a str, &'a str>) {
    let is_copied = |key: &str| !NOT_COPIED.iter().any(|start| key.starts_with(start));
    let copied: BTreeMap<_, _> = labels.filter(|(key, _)| is_copied(key)).collect();
    let [region, zone, kind] =
        [REGION, ZONE, INSTANCE_TYPE].map(|key| copied.get(key).copied().unwrap_or_default());
    ([region, zone, if NO_TYPES.contains(&kind) { "" } else { kind }], copied)
}

/// Returns the labels that publish a location. There are none if `prefix` is empty.
pub fn topology_labels(prefix: &str, path: &str, nvlink_domain: Option<&str>) -> Labels {
    if prefix.is_empty() {
        return Labels::new();
    }
    // Each label value holds the switch's full path, because switches under different parents may
    // have the same name.
    let ends = [path.len()].into_iter().chain(path.rmatch_indices('/').map(|(at, _)| at));
    let tiers = ends.filter(|end| *end > 0).enumerate();
    let tiers =
        tiers.map(|(tier, end)| (format!("{prefix}tier-{tier}"), switch_value(&path[..end])));
    let nvlink = |name: &str| (format!("{prefix}nvlink-domain"), value(name, false));
    tiers.chain(nvlink_domain.map(nvlink)).collect()
}

/// Returns whether [`Scheduler::set_labels`](crate::Scheduler::set_labels) would change the node.
pub fn needs_labels(node: &SchedulerNode, wanted: &Labels) -> bool {
    patch(&node.labels, &node.own_labels, wanted).is_some()
}

/// Converts a switch path to a label value. Dots replace slashes, so a path that already contains
/// dots needs a hash.
fn switch_value(path: &str) -> String {
    value(path, path.contains('.'))
}

/// Converts a path to a label value. A hash is added if the path is ambiguous or not a valid value.
fn value(path: &str, is_ambiguous: bool) -> String {
    let is_edge = |letter: char| letter.is_ascii_alphanumeric();
    let is_valid =
        path.len() <= MAX_VALUE_BYTES && path.starts_with(is_edge) && path.ends_with(is_edge);
    if is_valid && !is_ambiguous {
        return path.replace('/', ".");
    }
    let name = path.rsplit('/').next().unwrap_or(path).trim_matches(|letter| !is_edge(letter));
    let mut value: String = name.chars().take(MAX_VALUE_BYTES - 2 * HASH_BYTES - 1).collect();
    if !value.is_empty() {
        value.push('-');
    }
    let hash = digest(&SHA256, path.as_bytes());
    value.extend(hash.as_ref().iter().take(HASH_BYTES).map(|byte| format!("{byte:02x}")));
    value
}

pub(super) fn own_keys(annotation: &str) -> Vec<String> {
    annotation.split(',').filter(|key| !key.is_empty()).map(str::to_owned).collect()
}

/// Returns the required patch of a node's metadata, or `None` if nothing changes.
fn patch(labels: &Labels, own: &[String], wanted: &Labels) -> Option<Value> {
    let free = wanted.iter().filter(|(key, _)| own.contains(key) || !labels.contains_key(*key));
    let mut changes: BTreeMap<_, _> = free.map(|(key, value)| (key, Some(value))).collect();
    let keys: Vec<&str> = changes.keys().copied().map(String::as_str).collect();
    for key in own {
        changes.entry(key).or_insert(None);
    }
    changes.retain(|key, value| labels.get(*key) != *value);
    if changes.is_empty() && keys == own {
        return None;
    }
    let annotation = (!keys.is_empty()).then(|| keys.join(","));
    Some(json!({ "labels": changes, "annotations": { OWN_LABELS: annotation } }))
}

#[derive(Deserialize)]
struct Node {
    metadata: Metadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    resource_version: String,
    #[serde(default)]
    labels: Labels,
    #[serde(default)]
    annotations: Labels,
}

/// Replaces Navarch's topology labels on a node. A missing node or a write conflict is not an
/// error, because the next snapshot shows whether the labels still need an update.
pub(super) async fn set_labels(
    api: &Api,
    node: &str,
    wanted: &Labels,
) -> Result<(), SchedulerError> {
    let path = ["api", "v1", "nodes", node];
    let reply = api.get(&path).await?;
    if reply.status == StatusCode::NOT_FOUND && Status::read(&reply.body).is_missing("nodes") {
        return Ok(());
    }
    let Metadata { resource_version, labels, annotations } = decode::<Node>(&reply)?.metadata;
    let own = own_keys(annotations.get(OWN_LABELS).map_or("", String::as_str));
    let Some(mut metadata) = patch(&labels, &own, wanted) else { return Ok(()) };
    // The resource version makes the patch fail instead of overwriting a label that another tool
    // has just set.
    metadata["resourceVersion"] = resource_version.into();
    let reply = api.patch(&path, Patch::Merge, &json!({ "metadata": metadata })).await?;
    match reply.status {
        StatusCode::CONFLICT | StatusCode::NOT_FOUND => Ok(()),
        _ => decode::<IgnoredAny>(&reply).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn switch_path_of_a_node_is_read_from_topology_labels_except_those_set_by_navarch() {
        let labels = labels(&[
            ("fabric.topograph.run/tier-0", "leaf"),
            ("fabric.topograph.run/tier-1", "spine"),
            ("fabric.topograph.run/tier-2", "ours"),
            ("fabric.topograph.run/tier-x", "odd"),
            (CLIQUE, "4f1d.7"),
        ]);
        let own_labels = own_keys("fabric.topograph.run/tier-2");
        let node = SchedulerNode { labels, own_labels, ..SchedulerNode::default() };
        assert_eq!(labeled_location(&node), (vec!["spine", "leaf"], "4f1d.7"));
    }

    #[test]
    fn tier_0_topology_label_names_the_switch_closest_to_the_node() {
        let expected =
            [("n/tier-0", "spine.leaf"), ("n/tier-1", "spine"), ("n/nvlink-domain", "4f1d.7")];
        assert_eq!(topology_labels("n/", "spine/leaf", Some("4f1d.7")), labels(&expected));
        assert!(topology_labels("n/", "", None).is_empty());
        assert!(topology_labels("", "spine", Some("rack")).is_empty());
    }

    #[test]
    fn distinct_switch_paths_map_to_distinct_valid_kubernetes_label_values() {
        let long = ["a", "b"].map(|top| format!("{top}/{}", "x".repeat(80)));
        let paths = [
            "a/leaf", "b/leaf", "a.b/c", "a/b.c", "a/b/c", "a.b.c", "_a", "a_", "-", "_", &long[0],
            &long[1],
        ];
        let values: BTreeSet<_> = paths.into_iter().map(switch_value).collect();
        assert_eq!(values.len(), paths.len());
        for value in values {
            let is_edge = |letter: char| letter.is_ascii_alphanumeric();
            assert!(value.len() <= 63 && !value.contains('/'), "{value}");
            assert!(value.starts_with(is_edge) && value.ends_with(is_edge), "{value}");
        }
    }

    #[test]
    fn node_label_patch_removes_stale_navarch_labels_and_keeps_labels_set_by_other_tools() {
        let wanted = labels(&[("n/tier-0", "new"), ("n/tier-1", "new"), ("n/tier-2", "new")]);
        let before = labels(&[("n/tier-0", "old"), ("n/tier-1", "theirs"), ("o/tier-0", "old")]);
        let expected = json!({
            "labels": { "n/tier-0": "new", "n/tier-2": "new", "o/tier-0": null },
            "annotations": { OWN_LABELS: "n/tier-0,n/tier-2" },
        });
        assert_eq!(patch(&before, &own_keys("n/tier-0,o/tier-0"), &wanted), Some(expected));
        let after = labels(&[("n/tier-0", "new"), ("n/tier-1", "theirs"), ("n/tier-2", "new")]);
        let own = own_keys("n/tier-0,n/tier-2");
        assert_eq!(patch(&after, &own, &wanted), None);
        let removed = patch(&after, &own, &Labels::new()).unwrap();
        assert_eq!(removed["labels"], json!({ "n/tier-0": null, "n/tier-2": null }));
        assert_eq!(removed["annotations"], json!({ OWN_LABELS: null }));
    }
}

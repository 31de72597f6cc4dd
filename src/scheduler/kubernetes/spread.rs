//! The rules that keep a Pod's replicas on different hosts. Rules about zones, or about other Pods, are
//! not evaluated. Sources: "Inter-pod affinity and anti-affinity" and "Pod Topology Spread Constraints",
//! Kubernetes documentation.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::pod::Pod;
use crate::{Operator, Requirement, Resources, SchedulerNode, WaitingWork};

const HOST: &str = "kubernetes.io/hostname";
/// The start of the name of a group whose limit counts from the node with the fewest members.
const SKEWED: &str = "skew of ";

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AntiAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: Vec<Rule>,
}

/// A term of an anti-affinity, or a spread constraint.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Rule {
    topology_key: String,
    label_selector: Option<Selector>,
    match_label_keys: Vec<String>,
    max_skew: u64,
    when_unsatisfiable: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Selector {
    match_labels: BTreeMap<String, String>,
    match_expressions: Vec<Requirement>,
}

impl Rule {
    /// Returns a name for the Pods that the rule keeps on different hosts, if `pod` is one of them.
    fn group(&self, pod: &Pod) -> Option<String> {
        let selector = self.label_selector.as_ref().filter(|_| self.topology_key == HOST)?;
        let labels = &pod.metadata.labels.all;
        let equal = |(key, value): (&String, &String)| Requirement {
            key: key.clone(),
            operator: Operator::In,
            values: vec![value.clone()],
        };
        let own = self.match_label_keys.iter().filter_map(|key| labels.get_key_value(key));
        let mut all: Vec<_> = selector.match_labels.iter().chain(own).map(equal).collect();
        all.extend_from_slice(&selector.match_expressions);
        all.sort_unstable();
        all.dedup();
        let is_member = all.iter().all(|one| one.allows(labels.get(&one.key).map(String::as_str)));
        let terms: Vec<_> = all.iter().map(ToString::to_string).collect();
        is_member.then(|| format!("Pods in {} with {}", pod.metadata.namespace, terms.join(",")))
    }
}

/// Returns the Pod's [groups](WaitingWork::spread). A node that is being drained still counts for a
/// skew, so the least filled node is taken to have no member.
pub(super) fn groups(pod: &Pod) -> Resources {
    let apart = pod
        .spec
        .affinity
        .pod_anti_affinity
        .required
        .iter()
        .filter_map(|rule| Some((rule.group(pod)?, 1)));
    let binding = pod
        .spec
        .topology_spread_constraints
        .iter()
        .filter(|rule| rule.when_unsatisfiable == "DoNotSchedule");
    let skewed = binding
        .filter_map(|rule| Some((format!("{SKEWED}{}", rule.group(pod)?), rule.max_skew.max(1))));
    apart.chain(skewed).collect()
}

/// Raises each skew of pending work by the members of the least filled node. Without other nodes, new
/// machines fill evenly, and there is no limit.
pub(super) fn count_from_least(work: &mut WaitingWork, nodes: &[SchedulerNode]) {
    let is_selected = |node: &&SchedulerNode| {
        let allows = |one: &Requirement| one.allows(node.labels.get(&one.key).map(String::as_str));
        work.node_selector.iter().any(|term| term.iter().all(allows))
    };
    for (group, most) in work.spread.iter_mut().filter(|(group, _)| group.starts_with(SKEWED)) {
        let members =
            nodes.iter().filter(is_selected).map(|node| node.used.get(group).copied().unwrap_or(0));
        *most = members.min().map_or(u64::MAX, |least| least.saturating_add(*most));
    }
}

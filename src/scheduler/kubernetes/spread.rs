//! The rules that place a Pod relative to other Pods, and the Pods that each rule selects. Sources:
//! "Inter-pod affinity and anti-affinity" and "Pod Topology Spread Constraints", Kubernetes documentation.

use std::collections::BTreeMap;

use serde::{Deserialize, de::IgnoredAny};

use super::{names::HOST, pod::Pod};
use crate::{Requirement, Resources, SchedulerNode, WaitingWork};

/// The start of the name of a group whose limit counts from the node with the fewest members.
const SKEWED: &str = "skew of ";

/// A Pod's affinity or anti-affinity to other Pods.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PodAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: Vec<Term>,
}

/// A term of an affinity or an anti-affinity, or a spread constraint.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Term {
    topology_key: String,
    label_selector: Option<Selector>,
    match_label_keys: Vec<String>,
    namespaces: Vec<IgnoredAny>,
    namespace_selector: Option<IgnoredAny>,
    max_skew: u64,
    min_domains: usize,
    when_unsatisfiable: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Selector {
    match_labels: BTreeMap<String, String>,
    match_expressions: Vec<Requirement>,
}

/// What a rule demands of the selected Pods in a domain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relation {
    /// There must be one.
    Together,
    /// There must be none.
    Apart,
    /// There may be at most `max_skew` more than in the emptiest of at least `min_domains` domains.
    Even { max_skew: u64, min_domains: usize },
}

/// A binding rule, which is equal for all Pods that state it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rule {
    pub relation: Relation,
    /// The node label whose values are the domains.
    pub key: String,
    /// `None` if the rule may select Pods of other namespaces.
    pub namespace: Option<String>,
    pub selector: Vec<Requirement>,
}

impl Rule {
    fn new(relation: Relation, term: &Term, pod: &Pod) -> Option<Self> {
        let Selector { match_labels, match_expressions } = term.label_selector.as_ref()?;
        let labels = &pod.metadata.labels.all;
        let own = term.match_label_keys.iter().filter_map(|key| labels.get_key_value(key));
        let equal = match_labels.iter().chain(own);
        let mut selector: Vec<_> = equal.map(|(key, value)| Requirement::is(key, value)).collect();
        selector.extend_from_slice(match_expressions);
        selector.sort_unstable();
        selector.dedup();
        let is_local = term.namespaces.is_empty() && term.namespace_selector.is_none();
        let namespace = is_local.then(|| pod.metadata.namespace.clone());
        Some(Self { relation, key: term.topology_key.clone(), namespace, selector })
    }

    pub(super) fn selects(&self, pod: &Pod) -> bool {
        let label = |key| pod.metadata.labels.all.get(key).map(String::as_str);
        self.namespace.as_ref().is_none_or(|one| *one == pod.metadata.namespace)
            && self.selector.iter().all(|one| one.allows(label(&one.key)))
    }

    /// Returns the [group](WaitingWork::spread) that the rule limits on each host, and that limit. A node
    /// that is being drained still counts for a skew, so the least filled node is taken to have no member.
    pub(super) fn group(&self) -> Option<(String, u64)> {
        let (prefix, most) = match self.relation {
            _ if self.key != HOST => return None,
            Relation::Together => return None,
            Relation::Apart => ("", 1),
            Relation::Even { max_skew, .. } => (SKEWED, max_skew),
        };
        let terms: Vec<_> = self.selector.iter().map(ToString::to_string).collect();
        let namespace = self.namespace.as_deref().unwrap_or("any namespace");
        Some((format!("{prefix}Pods in {namespace} with {}", terms.join(",")), most))
    }
}

/// Returns the binding rules that a Pod states.
pub(super) fn rules(pod: &Pod) -> impl Iterator<Item = Rule> {
    let (affinity, constraints) = (&pod.spec.affinity, &pod.spec.topology_spread_constraints);
    let together = affinity.pod_affinity.required.iter().map(|term| (Relation::Together, term));
    let apart = affinity.pod_anti_affinity.required.iter().map(|term| (Relation::Apart, term));
    let binding = constraints.iter().filter(|term| term.when_unsatisfiable == "DoNotSchedule");
    let even = binding.map(|term| {
        (Relation::Even { max_skew: term.max_skew.max(1), min_domains: term.min_domains }, term)
    });
    let all = together.chain(apart).chain(even);
    all.filter_map(move |(relation, term)| Rule::new(relation, term, pod))
}

/// Returns the [groups](WaitingWork::spread) that keep a Pod apart from its own kind.
pub(super) fn groups(pod: &Pod) -> Resources {
    let own = rules(pod).filter(|rule| rule.selects(pod)).filter_map(|rule| rule.group());
    own.chain(pod.spec.host_ports().map(|port| (port, 1))).collect()
}

/// Raises each skew of pending work by the members of the least filled node. Without other nodes, new
/// machines fill evenly, and there is no limit.
pub(super) fn count_from_least(work: &mut WaitingWork, nodes: &[SchedulerNode]) {
    for (group, most) in work.spread.iter_mut().filter(|(group, _)| group.starts_with(SKEWED)) {
        let selected = nodes.iter().filter(|node| node.matches(&work.node_selector));
        let members = selected.map(|node| node.used.get(group).copied().unwrap_or(0));
        *most = members.min().map_or(u64::MAX, |least| least.saturating_add(*most));
    }
}

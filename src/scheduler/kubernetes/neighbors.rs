//! Applies the [rules](super::spread) between Pods to the successor of a running replica.
//!
//! A rule by host becomes a group with a limit on each node. Any other rule keeps the successor in its
//! predecessor's domain, such as its zone, where the move changes nothing for the rule. Both can miss
//! room, but find none that is not there.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, HashMap},
};

use super::{
    names::HOST,
    pod::Pod,
    spread::{Relation, Rule, rules},
};
use crate::{Operator, Requirement, Resources, SchedulerNode, WaitingWork};

/// A node's labels.
type Labels = BTreeMap<String, String>;

/// A rule, and the Pods that it selects.
struct Census {
    rule: Rule,
    by_domain: HashMap<String, u64>,
    /// By the node's name, and only for an affinity.
    by_node: HashMap<String, u64>,
    /// The number of those Pods in the emptiest domain.
    least: OnceCell<u64>,
}

/// The rules of all Pods that have a node.
pub(super) struct Neighbors {
    /// Sorted by rule.
    all: Vec<Census>,
    /// The positions of the rules that need a label, by its key and value. That keeps the run time linear.
    by_label: HashMap<String, HashMap<String, Vec<usize>>>,
    without_label: Vec<usize>,
}

impl Neighbors {
    /// Counts the Pods, each of which comes with the labels of its node.
    pub(super) fn new<'a>(pods: impl Iterator<Item = (&'a Pod, &'a Labels)> + Clone) -> Self {
        let stated: BTreeSet<_> = pods.clone().flat_map(|(pod, _)| rules(pod)).collect();
        let mut found =
            Self { all: Vec::new(), by_label: HashMap::new(), without_label: Vec::new() };
        for (at, rule) in stated.into_iter().enumerate() {
            match rule.selector.iter().find(|one| one.operator == Operator::In) {
                Some(Requirement { key, values, .. }) => {
                    let by_value = found.by_label.entry(key.clone()).or_default();
                    for value in values {
                        by_value.entry(value.clone()).or_default().push(at);
                    }
                }
                None => found.without_label.push(at),
            }
            found.all.push(Census {
                rule,
                by_domain: HashMap::new(),
                by_node: HashMap::new(),
                least: OnceCell::new(),
            });
        }
        for (pod, labels) in pods.filter(|(pod, _)| !pod.is_terminating()) {
            for at in found.selecting(pod) {
                let Census { rule, by_domain, by_node, .. } = &mut found.all[at];
                if rule.relation == Relation::Together {
                    *by_node.entry(pod.spec.node_name.clone()).or_default() += 1;
                }
                if let Some(domain) = labels.get(&rule.key) {
                    *by_domain.entry(domain.clone()).or_default() += 1;
                }
            }
        }
        found
    }

    /// Returns the positions of the rules that select a Pod.
    fn selecting(&self, pod: &Pod) -> BTreeSet<usize> {
        let labels = pod.metadata.labels.all.iter();
        let labeled = labels.filter_map(|(key, value)| self.by_label.get(key)?.get(value));
        let candidates = labeled.flatten().chain(&self.without_label).copied();
        candidates.filter(|at| self.all[*at].rule.selects(pod)).collect()
    }

    /// Returns the rules that a Pod states, and those of others that keep it away.
    fn binding(&self, pod: &Pod) -> impl Iterator<Item = &Census> {
        let mut found = self.selecting(pod);
        found.retain(|at| self.all[*at].rule.relation == Relation::Apart);
        let position = |rule| self.all.binary_search_by(|one| one.rule.cmp(&rule)).ok();
        found.extend(rules(pod).filter_map(position));
        found.into_iter().map(|at| &self.all[at])
    }

    /// Returns a Pod's [groups](WaitingWork::spread). It counts toward the skew of others, but only its own
    /// constraint limits it.
    pub(super) fn groups(&self, pod: &Pod) -> Resources {
        let counted = self.selecting(pod).into_iter().filter_map(|at| self.all[at].rule.group());
        let mut all: Resources = counted.map(|(group, _)| (group, u64::MAX)).collect();
        all.extend(self.binding(pod).filter_map(|one| one.rule.group()));
        all.extend(pod.spec.host_ports().map(|port| (port, 1)));
        all
    }

    /// Keeps the `successor` of a Pod on the node `own` within that node's domains.
    ///
    /// # Errors
    ///
    /// Returns a [doubt](crate::Work::doubt) if a rule would not let it start there.
    pub(super) fn confine(
        &self,
        pod: &Pod,
        own: &SchedulerNode,
        nodes: &[SchedulerNode],
        successor: &mut WaitingWork,
    ) -> Result<(), String> {
        let mut domains = Vec::new();
        for census in self.binding(pod).filter(|one| one.rule.group().is_none()) {
            let key = &census.rule.key;
            let domain = own.labels.get(key);
            if !census.readmits(pod, domain, || census.least(successor, nodes)) {
                return Err(format!("has a rule about other Pods by {key}"));
            }
            domains.push(domain.map_or_else(
                || Requirement {
                    key: key.clone(),
                    operator: Operator::DoesNotExist,
                    values: vec![],
                },
                |value| Requirement::is(key, value),
            ));
        }
        successor.require_any(&[domains]);
        Ok(())
    }
}

impl Census {
    /// Returns whether the rule lets the successor of a Pod start on another host of the Pod's domain.
    fn readmits(&self, pod: &Pod, domain: Option<&String>, least: impl FnOnce() -> u64) -> bool {
        let Rule { relation, key, namespace, .. } = &self.rule;
        let itself = u64::from(self.rule.selects(pod));
        let members = domain.and_then(|one| self.by_domain.get(one)).copied().unwrap_or(0);
        match *relation {
            Relation::Together if key == HOST || namespace.is_none() => false,
            // Partners on the same node leave too. The only Pod of its kind may start anywhere.
            Relation::Together => {
                members > self.by_node.get(&pod.spec.node_name).copied().unwrap_or(0)
                    || (itself, members, self.by_domain.len()) == (1, 1, 1)
            }
            Relation::Apart => members <= itself,
            Relation::Even { max_skew, .. } => {
                domain.is_some() && members <= least().saturating_add(max_skew)
            }
        }
    }

    /// Returns the number of Pods in the emptiest domain that has a node for `work`.
    fn least(&self, work: &WaitingWork, nodes: &[SchedulerNode]) -> u64 {
        *self.least.get_or_init(|| {
            let selected = nodes.iter().filter(|node| node.matches(&work.node_selector));
            let domains: BTreeSet<_> =
                selected.filter_map(|node| node.labels.get(&self.rule.key)).collect();
            match self.rule.relation {
                Relation::Even { min_domains, .. } if domains.len() < min_domains => 0,
                _ => {
                    let members = |domain| self.by_domain.get(domain).copied().unwrap_or(0);
                    domains.into_iter().map(members).min().unwrap_or(0)
                }
            }
        })
    }
}

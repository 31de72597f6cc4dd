//! The resource, label and quota requirements of pending work.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use navarch_proto::fleet::Taint;

/// Amounts by resource name. `cpu` is in thousandths of a CPU, and memory and storage in bytes.
pub type Resources = BTreeMap<String, u64>;

pub(crate) const CPU: &str = "cpu";
pub(crate) const MEMORY: &str = "memory";

/// Pending work that has not been assigned a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitingWork {
    /// The kind and ID of the work, such as `job 17`.
    pub id: String,
    /// The number of identical pending jobs that could run concurrently, such as the tasks of a job
    /// array.
    pub count: u32,
    /// The partitions in which the work may run. It is empty if the scheduler has no partitions.
    pub partitions: Vec<String>,
    /// The minimum number of nodes that each job needs.
    pub nodes: u32,
    /// The maximum number of nodes that each job may use, or `None` if there is no limit.
    pub max_nodes: Option<u32>,
    /// The resources that a job needs on each of its nodes.
    pub per_node: Resources,
    /// The resources that a job needs in total across its nodes.
    pub total: Resources,
    /// The groups of Pods that a job belongs to, each with the most members that one node may have.
    pub spread: Resources,
    /// Whether a job shares its nodes with no other job.
    pub is_exclusive: bool,
    /// Set if the jobs must start together with all other pending work that has the same `id`.
    pub gang: Option<Gang>,
    /// The place of a multi-node job in the scheduler's queue.
    pub rank: Rank,
    /// The node selector terms, each a list of label requirements. A node must match at least one
    /// term. An empty list matches any node.
    pub node_selector: Vec<Vec<Requirement>>,
    /// The nodes that the work asks for by their names, if it waits only for nodes.
    pub named_nodes: Vec<String>,
    /// The taints that the work tolerates.
    pub tolerations: Vec<Toleration>,
    /// The quotas, such as licenses, that the jobs share with other pending work.
    pub quotas: Vec<Quota>,
    /// Whether the scheduler checked at submission that its configured nodes can run the work, as
    /// Slurm does.
    pub is_validated: bool,
    /// Whether the work may stay pending for a while even if enough nodes are idle.
    pub is_delayed: bool,
    /// The scheduler's reason for not starting the work. It may be empty.
    pub reason: String,
    /// Why more machines would not start the work, phrased as what it is waiting for. `None` if the
    /// work is waiting only for machines.
    pub not_for_machines: Option<String>,
}

impl WaitingWork {
    /// Limits the work to the nodes that also match one of these terms, if there are any.
    pub(crate) fn require_any(&mut self, terms: &[Vec<Requirement>]) {
        self.node_selector = both(&self.node_selector, terms);
    }

    /// Returns what one job takes from a node: its resources, and a place in each of its groups.
    pub(crate) fn takes(&self) -> Resources {
        let mut all = self.per_node.clone();
        all.extend(self.spread.keys().map(|group| (group.clone(), 1)));
        all
    }
}

/// A limited amount that pending jobs compete for, such as a license.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quota {
    /// The name shown when a job waits for this quota. Quotas with the same name are one quota.
    pub name: String,
    /// The amount that running jobs do not use.
    pub free: u64,
    /// The amount that each job needs.
    pub per_job: u64,
}

/// Pods, or components of a Slurm job, that start together or not at all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gang {
    /// How many of the pending members must start together. `None` if they may not be a gang at all.
    pub size: Option<u32>,
}

/// A place in a scheduler's queue. The lowest is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(Reverse<i64>, u64);

impl Rank {
    /// Orders by `priority`, and then by `submitted`, which is a time or a sequence number.
    pub fn new(priority: i64, submitted: u64) -> Self {
        Self(Reverse(priority), submitted)
    }
}

/// A requirement on one label of a node. Source: "Node affinity" in "Assigning Pods to Nodes",
/// Kubernetes documentation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
pub struct Requirement {
    /// The label's name.
    pub key: String,
    /// How the label is compared with `values`.
    pub operator: Operator,
    /// The values that the node's label is compared with.
    #[serde(default)]
    pub values: Vec<String>,
}

/// The operator of a [`Requirement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
pub enum Operator {
    /// The label has one of the values.
    In,
    /// The label is absent, or has none of the values.
    NotIn,
    /// The label is present.
    Exists,
    /// The label is absent.
    DoesNotExist,
    /// The label's value is an integer greater than the operand.
    Gt,
    /// The label's value is an integer less than the operand.
    Lt,
    /// An operator of a later Kubernetes release.
    #[serde(other)]
    Other,
}

impl Requirement {
    /// Returns the requirement that a label has exactly this value.
    pub(crate) fn is(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), operator: Operator::In, values: vec![value.to_owned()] }
    }

    /// Returns whether a label with this value, or an absent label, meets the requirement.
    pub(crate) fn allows(&self, value: Option<&str>) -> bool {
        let is_listed = || value.is_some_and(|value| self.values.iter().any(|one| one == value));
        let numbers = || {
            let limit = self.values.first()?.parse::<i64>().ok()?;
            Some((value?.parse::<i64>().ok()?, limit))
        };
        match self.operator {
            Operator::In => is_listed(),
            Operator::NotIn => !is_listed(),
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
            Operator::Gt => numbers().is_some_and(|(value, limit)| value > limit),
            Operator::Lt => numbers().is_some_and(|(value, limit)| value < limit),
            // An unknown selector operator is assumed to match any node. If the Pod then stays
            // pending on an idle node, it is excluded from demand.
            Operator::Other => true,
        }
    }
}

impl fmt::Display for Requirement {
    /// Formats the requirement in the syntax of kubectl's `--selector`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, values) = (&self.key, self.values.join(","));
        match self.operator {
            Operator::In if self.values.len() == 1 => write!(formatter, "{key}={values}"),
            Operator::In => write!(formatter, "{key} in ({values})"),
            Operator::NotIn => write!(formatter, "{key} notin ({values})"),
            Operator::Exists | Operator::Other => write!(formatter, "{key}"),
            Operator::DoesNotExist => write!(formatter, "!{key}"),
            Operator::Gt => write!(formatter, "{key}>{values}"),
            Operator::Lt => write!(formatter, "{key}<{values}"),
        }
    }
}

/// A Pod's toleration. Source: "Taints and Tolerations", Kubernetes documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
#[serde(default)]
pub struct Toleration {
    /// The taint's key. Empty means every key.
    pub key: String,
    /// `Equal`, which is the default, `Exists`, `Gt` or `Lt`.
    pub operator: String,
    /// The value that is compared with the taint's value.
    pub value: String,
    /// The taint's effect. Empty means every effect.
    pub effect: String,
}

impl Toleration {
    pub(crate) fn covers(&self, taint: &Taint) -> bool {
        let numbers = || taint.value.parse::<i64>().ok().zip(self.value.parse::<i64>().ok());
        (self.effect.is_empty() || self.effect == taint.effect)
            && (self.key.is_empty() || self.key == taint.key)
            && match self.operator.as_str() {
                "Exists" => true,
                "Gt" => numbers().is_some_and(|(value, limit)| value > limit),
                "Lt" => numbers().is_some_and(|(value, limit)| value < limit),
                _ => self.value == taint.value,
            }
    }
}

/// Returns the [selector](WaitingWork::node_selector) of the nodes that match both selectors.
pub(crate) fn both(one: &[Vec<Requirement>], other: &[Vec<Requirement>]) -> Vec<Vec<Requirement>> {
    if one.is_empty() || other.is_empty() {
        return [one, other].concat();
    }
    one.iter()
        .flat_map(|first| other.iter().map(move |second| [&first[..], second].concat()))
        .collect()
}

/// Adds `more` to `sum`.
pub(crate) fn add(sum: &mut Resources, more: &Resources) {
    for (name, amount) in more {
        let known = sum.entry(name.clone()).or_default();
        *known = known.saturating_add(*amount);
    }
}

/// Sets each resource in `most` to the maximum of its amounts in `most` and `other`.
pub(crate) fn raise(most: &mut Resources, other: &Resources) {
    for (name, amount) in other {
        let known = most.entry(name.clone()).or_default();
        *known = (*known).max(*amount);
    }
}

/// Subtracts `request` multiplied by `times` from `free`, saturating at 0.
pub(crate) fn subtract(free: &mut Resources, request: &Resources, times: u32) {
    for (name, amount) in request {
        if let Some(left) = free.get_mut(name) {
            *left = left.saturating_sub(amount.saturating_mul(times.into()));
        }
    }
}

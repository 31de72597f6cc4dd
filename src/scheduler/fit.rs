//! Decides whether a new machine of a pool could run pending work.

use std::collections::BTreeMap;

use navarch_proto::fleet::NodeShape;

use crate::{
    Requirement, Resources, SchedulerNode, WaitingWork,
    shape::IDENTITY_LABELS,
    waiting::{CPU, MEMORY, raise, subtract},
};

/// The GPU resource names that a pool's machines are assumed to offer until a node has joined.
const GPUS: [&str; 2] = ["nvidia.com/gpu", "gres/gpu"];
/// The domains of labels that the kubelet, a cloud controller or a device plugin sets.
const WELL_KNOWN: [&str; 5] = ["kubernetes.io", "k8s.io", "nvidia.com", "amd.com", "intel.com"];
const OPERATING_SYSTEM: [&str; 2] = ["kubernetes.io/os", "beta.kubernetes.io/os"];

/// The properties of a pool that determine which pending work it can run.
#[derive(Clone, Debug, Default)]
pub struct PoolWork<'a> {
    /// The partition that the pool serves. An empty string matches any partition.
    pub partition: &'a str,
    /// The configured labels of the pool's nodes.
    pub node_labels: BTreeMap<String, String>,
    /// The node shapes (resources, labels and taints) that have been observed in the pool.
    pub shapes: Vec<&'a NodeShape>,
    /// The number of GPUs per machine, or 0 if unknown. It is used only until a node of the pool
    /// has been observed in the scheduler.
    pub gpus_per_node: u32,
    /// The pool's maximum number of machines.
    pub max_nodes: u32,
    /// The number of machines that could serve pending work: the maximum minus the unavailable ones.
    pub free_nodes: u32,
    /// How many of the `free_nodes` are idle or being launched.
    pub present_nodes: u32,
    /// Whether the pool needs machines that it cannot launch.
    pub is_stalled: bool,
    /// Jobs that need at least this many machines do not count, because the last machines that were
    /// launched for such jobs ran none.
    pub backoff_from: Option<u32>,
    /// Jobs that need more machines at once do not count, because the pool could not get that many.
    pub gang_limit: Option<u32>,
    /// The scheduler's reason, by job ID, for work that stayed pending despite idle nodes.
    pub unplaceable: BTreeMap<String, String>,
}

/// Whether work fits a pool. The variants are ordered from the worst fit to the best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    /// The work selects a partition or node labels that the pool does not have. The string
    /// describes what the work is waiting for.
    Elsewhere(String),
    /// The work cannot run on the pool. The string describes what the work is waiting for.
    No(String),
    /// Whether the work can run on the pool is unknown until one of its nodes has joined the
    /// scheduler.
    Unknown,
    Yes(Placement),
}

impl Fit {
    pub(crate) fn placement(&self) -> Option<&Placement> {
        if let Self::Yes(placement) = self { Some(placement) } else { None }
    }
}

/// How one job occupies a pool's nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Placement {
    pub(crate) nodes: u32,
    /// The resources that the job uses on each of its nodes.
    pub(crate) request: Resources,
    /// The resources of an empty node.
    pub(crate) capacity: Resources,
    /// See [`WaitingWork::spread`]. A node has all places of a group until a member takes one.
    pub(crate) spread: Resources,
}

impl Placement {
    /// Returns how many copies of the job fit in the `free` resources.
    pub(crate) fn times_in(&self, free: &Resources) -> u32 {
        let needed = self.request.iter().filter(|(_, amount)| **amount > 0);
        let times = needed.map(|(name, amount)| free.get(name).unwrap_or(&0) / amount).min();
        let places = self.spread.iter().map(|(group, most)| *free.get(group).unwrap_or(most));
        u32::try_from(places.fold(times.unwrap_or(1), u64::min)).unwrap_or(u32::MAX)
    }

    /// Subtracts what `times` copies of the job take from the `free` resources.
    pub(crate) fn take_from(&self, free: &mut Resources, times: u32) {
        subtract(free, &self.request, times);
        for (group, most) in &self.spread {
            let places = free.entry(group.clone()).or_insert(*most);
            *places = places.saturating_sub(times.into());
        }
    }

    /// Returns how many copies of the job can share the same nodes. The result is at least 1.
    pub(crate) fn per_node(&self) -> u32 {
        self.times_in(&self.capacity).max(1)
    }
}

impl PoolWork<'_> {
    pub(crate) fn fit(&self, work: &WaitingWork) -> Fit {
        if !self.partition.is_empty() && !work.partitions.iter().any(|one| one == self.partition) {
            let partitions = work.partitions.join(",");
            return Fit::Elsewhere(format!("partition {partitions} (see workload.partition)"));
        }
        let best = self.shapes.iter().map(|shape| self.fit_of_shape(work, Some(shape))).max();
        match (best.unwrap_or_else(|| self.fit_of_shape(work, None)), &work.not_for_machines) {
            (elsewhere @ Fit::Elsewhere(_), _) => elsewhere,
            (_, Some(why)) => Fit::No(why.clone()),
            (Fit::Yes(_) | Fit::Unknown, _) if self.unplaceable.contains_key(&work.id) => {
                Fit::No("an unknown requirement (it stayed pending despite idle nodes)".to_owned())
            }
            (fit, None) => fit,
        }
    }

    /// Returns whether work fits on an idle node, after subtracting the requests of the Pods that
    /// still run there, such as `CoreDNS`.
    pub(crate) fn fits_node(&self, work: &WaitingWork, node: &SchedulerNode) -> bool {
        let Some(shape) = &node.shape else { return true };
        let mut shape = NodeShape { is_complete: true, ..shape.clone() };
        subtract(&mut shape.resources, &node.used_by_services, 1);
        matches!(self.fit_of_shape(work, Some(&shape)), Fit::Yes(_))
    }

    fn fit_of_shape(&self, work: &WaitingWork, shape: Option<&NodeShape>) -> Fit {
        let term = |term: &Vec<Requirement>| {
            let unmet = term.iter().filter_map(|one| self.unmet(one, work, shape));
            match unmet.min() {
                Some(Fit::Elsewhere(why)) if self.is_named_by(term) => Some(Fit::No(why)),
                answer => answer,
            }
        };
        // Node selector terms are ORed, so the closest match decides. The result is `None` if the
        // pool satisfies any term.
        let labels = work
            .node_selector
            .iter()
            .map(term)
            .reduce(|one, two| one.zip(two).map(|(one, two)| one.max(two)));
        let resources = match shape {
            Some(shape) => self.place(work, shape),
            None => self.place_by_gpus(work),
        };
        let others = labels.flatten().into_iter().chain(shape.and_then(|shape| taint(work, shape)));
        others.fold(resources, Ord::min)
    }

    /// Returns whether a node selector term selects this pool by the pool's configured labels.
    fn is_named_by(&self, term: &[Requirement]) -> bool {
        let configured =
            |one: &Requirement| Some(one.allows(Some(self.node_labels.get(&one.key)?)));
        term.iter().filter_map(configured).reduce(|one, two| one && two).unwrap_or(false)
    }

    /// Checks a label requirement against a new node of the pool. Returns `None` if the node will
    /// meet it, or else whether the work cannot run there or the answer is unknown.
    fn unmet(
        &self,
        requirement: &Requirement,
        work: &WaitingWork,
        shape: Option<&NodeShape>,
    ) -> Option<Fit> {
        let key = requirement.key.as_str();
        let is_complete = shape.is_some_and(|shape| shape.is_complete);
        let configured = self.node_labels.get(key).map(String::as_str);
        let is_met = match shape.and_then(|shape| shape.labels.get(key)) {
            _ if IDENTITY_LABELS.contains(&key) => requirement.allows(Some("a new node")),
            Some(known) => known.values.iter().any(|value| requirement.allows(Some(value))),
            None if is_complete => requirement.allows(None),
            None if OPERATING_SYSTEM.contains(&key) => requirement.allows(Some("linux")),
            None if configured.is_none() && (work.is_validated || is_well_known(key)) => {
                return Some(Fit::Unknown);
            }
            None => requirement.allows(configured),
        };
        let is_known = shape.is_some() && requirement.allows(configured);
        (!is_met).then(|| {
            match is_known || (configured.is_none() && is_well_known(key)) || work.is_validated {
                true => Fit::No(format!("a node with {requirement}")),
                false => {
                    Fit::Elsewhere(format!("a node with {requirement} (see workload.node_labels)"))
                }
            }
        })
    }

    /// Determines how work fits on nodes whose resources are known.
    fn place(&self, work: &WaitingWork, shape: &NodeShape) -> Fit {
        let capacity = &shape.resources;
        let has = |name: &String| capacity.get(name).copied().unwrap_or(0);
        let needs = || work.per_node.iter().chain(&work.total).filter(|(_, amount)| **amount > 0);
        if let Some((name, _)) = needs().find(|(name, _)| has(name) == 0) {
            return match shape.is_complete {
                true => Fit::No(format!("{name}, which the pool's nodes do not have")),
                false => Fit::Unknown,
            };
        }
        let spread = work.total.iter().map(|(name, total)| total.div_ceil(has(name).max(1))).max();
        let spread = u32::try_from(spread.unwrap_or(0)).unwrap_or(u32::MAX);
        let nodes = spread.min(work.max_nodes.unwrap_or(u32::MAX)).max(work.nodes).max(1);
        let share = |(name, total): (&String, &u64)| (name.clone(), total.div_ceil(nodes.into()));
        let mut request: Resources = work.total.iter().map(share).collect();
        raise(&mut request, &work.per_node);
        if let Some((name, needed)) = request.iter().find(|(name, needed)| **needed > has(name)) {
            let (needed, has) = (amount(name, *needed), amount(name, has(name)));
            return Fit::No(format!("more {name} per node ({needed}) than the pool's {has}"));
        }
        if nodes > self.max_nodes {
            return Fit::No(format!("more nodes than the pool's maximum of {}", self.max_nodes));
        }
        let request = if work.is_exclusive { capacity.clone() } else { request };
        Fit::Yes(Placement {
            nodes,
            request,
            capacity: capacity.clone(),
            spread: work.spread.clone(),
        })
    }

    /// Determines how work fits on machines for which at most the GPU count is known.
    fn place_by_gpus(&self, work: &WaitingWork) -> Fit {
        let is_assumed = |name: &String| {
            GPUS.contains(&name.as_str())
                || name == "pods"
                || (work.is_validated && [CPU, MEMORY].contains(&name.as_str()))
        };
        let gpus = |resources: &Resources, least: u64| {
            let count = GPUS.iter().filter_map(|name| resources.get(*name)).max();
            Resources::from([("GPUs".to_owned(), count.copied().unwrap_or(0).max(least))])
        };
        // A job that requests no GPUs is sized as one GPU instead of a whole node, because it can
        // share a node with other jobs.
        let (per_node, total) = (gpus(&work.per_node, 1), gpus(&work.total, 0));
        let capacity = Resources::from([("GPUs".to_owned(), self.gpus_per_node.into())]);
        let shape = NodeShape { resources: capacity, ..NodeShape::default() };
        let (nodes, max_nodes, is_exclusive) = (work.nodes, work.max_nodes, work.is_exclusive);
        let spread = work.spread.clone();
        let by_gpus = WaitingWork {
            per_node,
            total,
            spread,
            nodes,
            max_nodes,
            is_exclusive,
            ..Default::default()
        };
        let fit = self.place(&by_gpus, &shape);
        match work.per_node.keys().chain(work.total.keys()).all(is_assumed) {
            true => fit,
            false => fit.min(Fit::Unknown),
        }
    }
}

/// Checks the work's tolerations against the node's taints. Returns `None` if all taints are
/// tolerated, or else whether the work cannot run there or the answer is unknown.
fn taint(work: &WaitingWork, shape: &NodeShape) -> Option<Fit> {
    let mut taints = shape.taints.iter();
    let taint = taints.find(|taint| !work.tolerations.iter().any(|one| one.covers(taint)))?;
    // An untolerated taint on a node that has just joined is inconclusive, because one of the
    // node's daemons may still remove it.
    Some(match shape.is_complete {
        true => Fit::No(format!("a node without the taint {}:{}", taint.key, taint.effect)),
        false => Fit::Unknown,
    })
}

fn is_well_known(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    WELL_KNOWN.iter().any(|known| domain.ends_with(known))
}

/// Formats an amount in the largest unit that shows it exactly.
fn amount(resource: &str, amount: u64) -> String {
    let units: &[(u64, &str)] = match resource {
        CPU => &[(1_000, ""), (1, "m")],
        MEMORY | "ephemeral-storage" => &[(1 << 30, "Gi"), (1 << 20, "Mi"), (1 << 10, "Ki")],
        _ => &[],
    };
    let (size, unit) =
        units.iter().find(|(size, _)| amount.is_multiple_of(*size)).unwrap_or(&(1, ""));
    format!("{}{unit}", amount / size)
}

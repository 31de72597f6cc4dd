use std::collections::BTreeMap;

use super::{Snapshot, WaitingWork};

/// The properties of a pool that determine which pending work it can run.
#[derive(Clone, Copy, Debug)]
pub struct PoolWork<'a> {
    /// The partition that the pool serves. An empty string matches any partition.
    pub partition: &'a str,
    /// The labels of the pool's nodes.
    pub node_labels: &'a BTreeMap<String, String>,
    /// The number of GPUs per machine, or 0 if unknown.
    pub gpus_per_node: u32,
    /// The pool's maximum number of machines.
    pub max_nodes: u32,
    /// The number of machines that could serve pending work: the maximum minus the busy ones.
    pub free_nodes: u32,
}

/// A pool's demand from pending work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// The number of machines that the pending work needs, in addition to the busy ones.
    pub nodes: u32,
    /// The number of jobs that are waiting for machines.
    pub jobs: u32,
    /// The number of jobs that more machines would not help, by reason.
    pub others: BTreeMap<String, u32>,
}

impl PoolWork<'_> {
    /// Returns whether the work's partition and required labels match this pool.
    pub fn fits(&self, work: &WaitingWork) -> bool {
        let in_partition = self.partition.is_empty() || work.partition == self.partition;
        let has = |(name, value): (&String, &String)| self.node_labels.get(name) == Some(value);
        in_partition && work.node_labels.iter().all(has)
    }

    /// Returns the reason why the work can never fit this pool, if any.
    fn too_large(&self, work: &WaitingWork) -> Option<String> {
        if work.nodes > self.max_nodes {
            return Some(format!("more nodes than the pool's maximum of {}", self.max_nodes));
        }
        let gpus = self.gpus_per_node;
        (gpus > 0 && work.gpus > gpus).then(|| format!("more GPUs per node than the pool's {gpus}"))
    }

    /// Returns the total GPUs that one such job occupies. A job without a GPU count occupies whole
    /// nodes.
    fn gpus_of(&self, work: &WaitingWork) -> u64 {
        let of_node = if work.gpus == 0 { self.gpus_per_node } else { work.gpus };
        u64::from(work.nodes.max(1)) * u64::from(of_node.max(1))
    }
}

/// The pending work assigned to a pool so far.
#[derive(Clone, Default)]
struct Share {
    demand: Demand,
    /// The number of requests for part of a node, keyed by GPU count.
    parts: BTreeMap<u32, u32>,
    gpus: u64,
}

impl Share {
    /// Returns how many more such jobs the pool has capacity for.
    fn room(&self, pool: &PoolWork<'_>, work: &WaitingWork) -> u32 {
        let all = u64::from(pool.free_nodes) * u64::from(pool.gpus_per_node.max(1));
        let room = all.saturating_sub(self.gpus) / pool.gpus_of(work);
        u32::try_from(room).unwrap_or(u32::MAX)
    }

    fn take(&mut self, pool: &PoolWork<'_>, work: &WaitingWork, count: u32) {
        self.gpus = self.gpus.saturating_add(u64::from(count).saturating_mul(pool.gpus_of(work)));
        self.demand.jobs = self.demand.jobs.saturating_add(count);
        let nodes = count.saturating_mul(work.nodes.max(1));
        let nodes_with_room = match work.gpus > 0 && work.gpus < pool.gpus_per_node {
            true => self.parts.entry(work.gpus).or_default(),
            false => &mut self.demand.nodes,
        };
        *nodes_with_room = nodes_with_room.saturating_add(nodes);
    }

    fn exclude(&mut self, why: String, count: u32) {
        let others = self.demand.others.entry(why).or_default();
        *others = others.saturating_add(count);
    }
}

/// Returns the number of machines that each pool needs for the pending work. Work that matches
/// several pools is assigned to the first with capacity, so that it is counted once. Work that
/// exceeds all capacity is assigned to the first matching pool.
pub fn demands(snapshot: &Snapshot, pools: &[PoolWork<'_>]) -> Vec<Demand> {
    let mut shares = vec![Share::default(); pools.len()];
    for work in &snapshot.waiting {
        let fitting = || (0..pools.len()).filter(|at| pools[*at].fits(work));
        let why_not =
            |at: usize| work.not_for_machines.clone().or_else(|| pools[at].too_large(work));
        let Some(first) = fitting().find(|at| why_not(*at).is_none()) else {
            for at in fitting() {
                shares[at].exclude(why_not(at).unwrap_or_default(), work.count);
            }
            continue;
        };
        let mut left = work.count;
        for at in fitting().filter(|at| pools[*at].too_large(work).is_none()) {
            let taken = left.min(shares[at].room(&pools[at], work));
            shares[at].take(&pools[at], work, taken);
            left -= taken;
        }
        shares[first].take(&pools[first], work, left);
    }
    let whole = shares.into_iter().zip(pools).map(|(share, pool)| {
        let parts = packed(&share.parts, pool.gpus_per_node);
        Demand { nodes: share.demand.nodes.saturating_add(parts), ..share.demand }
    });
    whole.collect()
}

/// Returns the number of nodes needed for `shares`, a count of requests by GPU size. It packs the
/// largest requests first (first-fit decreasing).
fn packed(shares: &BTreeMap<u32, u32>, gpus_per_node: u32) -> u32 {
    // This maps a number of free GPUs to the count of nodes with that many free.
    let mut left: BTreeMap<u32, u32> = BTreeMap::new();
    let mut nodes: u32 = 0;
    for (&size, &count) in shares.iter().rev() {
        let mut waiting = count;
        while waiting > 0 {
            let room = left.range(size..).next_back().map(|(&room, &nodes)| (room, nodes));
            let (room, available) = room.unwrap_or((gpus_per_node, u32::MAX));
            // Each node takes as many requests as fit.
            let per_node = (room / size).max(1);
            let used = waiting.div_ceil(per_node).min(available);
            let placed = used.saturating_mul(per_node).min(waiting);
            match left.get_mut(&room) {
                Some(free) if available != u32::MAX => *free -= used,
                _ => nodes = nodes.saturating_add(used),
            }
            left.retain(|_, free| *free > 0);
            let (full, rest) = (placed / per_node, placed % per_node);
            for (room_left, nodes) in [
                (room.saturating_sub(size * per_node), full),
                (room.saturating_sub(size * rest), u32::from(rest > 0)),
            ] {
                if room_left > 0 && nodes > 0 {
                    *left.entry(room_left).or_default() += nodes;
                }
            }
            waiting -= placed;
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool<'a>(partition: &'a str, node_labels: &'a BTreeMap<String, String>) -> PoolWork<'a> {
        PoolWork { partition, node_labels, gpus_per_node: 8, max_nodes: 10, free_nodes: 10 }
    }

    fn waiting(count: u32, nodes: u32, gpus: u32) -> WaitingWork {
        WaitingWork { partition: "train".into(), count, nodes, gpus, ..WaitingWork::default() }
    }

    #[test]
    fn pending_jobs_are_bin_packed_to_compute_the_required_node_count() {
        let labels = BTreeMap::new();
        let pool = pool("train", &labels);
        for (work, expected) in [
            (vec![], 0),
            (vec![waiting(40, 1, 8)], 40),
            (vec![waiting(1, 4, 8), waiting(1, 1, 0)], 5),
            (vec![waiting(9, 1, 1)], 2),
            (vec![waiting(3, 1, 5)], 3),
            (vec![waiting(3, 1, 5), waiting(3, 1, 3)], 3),
            (vec![waiting(2, 1, 4), waiting(1, 1, 8), waiting(4, 1, 2)], 3),
            (vec![waiting(1, 11, 8)], 0),
            (vec![waiting(1, 1, 16)], 0),
        ] {
            let snapshot = Snapshot { waiting: work, ..Snapshot::default() };
            assert_eq!(demands(&snapshot, &[pool])[0].nodes, expected, "{:?}", snapshot.waiting);
        }
    }

    #[test]
    fn node_demand_excludes_blocked_jobs_oversized_jobs_and_jobs_of_other_pools() {
        let labels = BTreeMap::from([("gpu".to_owned(), "h100".to_owned())]);
        let pool = pool("train", &labels);
        let held = "it is held by an operator";
        let elsewhere = WaitingWork { partition: "infer".into(), ..waiting(1, 1, 8) };
        let labelled = |value: &str| WaitingWork {
            node_labels: BTreeMap::from([("gpu".to_owned(), value.to_owned())]),
            ..waiting(1, 1, 8)
        };
        let blocked = WaitingWork { not_for_machines: Some(held.to_owned()), ..waiting(3, 1, 8) };
        let work = vec![elsewhere, labelled("h100"), labelled("a100"), blocked, waiting(1, 99, 8)];
        let found = &demands(&Snapshot { waiting: work, ..Snapshot::default() }, &[pool])[0];
        assert_eq!((found.nodes, found.jobs), (1, 1));
        let too_large = "more nodes than the pool's maximum of 10".to_owned();
        assert_eq!(found.others, BTreeMap::from([(held.to_owned(), 3), (too_large, 1)]));
    }

    #[test]
    fn pending_job_that_matches_two_pools_is_counted_once() {
        let labels =
            ["a100", "h100"].map(|gpu| BTreeMap::from([("gpu".to_owned(), gpu.to_owned())]));
        let pools = labels.each_ref().map(|labels| pool("", labels));
        let nodes = |work: Vec<WaitingWork>| {
            let snapshot = Snapshot { waiting: work, ..Snapshot::default() };
            let found = demands(&snapshot, &pools);
            found.iter().map(|demand| demand.nodes).collect::<Vec<_>>()
        };
        let of_h100 = WaitingWork { node_labels: labels[1].clone(), ..waiting(2, 1, 8) };
        assert_eq!(nodes(vec![waiting(4, 1, 8), of_h100]), [4, 2]);
        assert_eq!(nodes(vec![waiting(14, 1, 8)]), [10, 4], "the overflow goes to the second pool");
        assert_eq!(
            nodes(vec![waiting(30, 1, 8)]),
            [20, 10],
            "work beyond both pools' capacity goes to the first"
        );
        assert_eq!(nodes(vec![waiting(88, 1, 1)]), [10, 1]);
    }
}

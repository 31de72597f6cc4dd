//! Finds the hardware that the majority of similar nodes in a pool have.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Node, PoolName};
use navarch_host::Mutex;
use navarch_proto::api::MachineExpectations;

/// How long the hardware counts shared by most of a pool's nodes are cached. Computing them scans
/// the whole pool.
const CACHE_TTL_MS: u64 = 10_000;
/// The percentage of a pool's similar nodes that must have a hardware count (such as the number of
/// network ports) before that count is expected of all of them. This applies only with at least
/// `MIN_PEERS` similar nodes.
const MAJORITY_PERCENT: usize = 80;
const MIN_PEERS: usize = 5;

/// The hardware that most nodes have, by pool and [`kind`] of machine, with the time at which it was
/// counted.
#[derive(Default)]
pub(crate) struct Majorities(Mutex<BTreeMap<String, (u64, ByKind)>>);

/// The parts that most nodes of a kind have, and their number of GPUs.
type Majority = (Option<MachineExpectations>, Option<u32>);
type ByKind = BTreeMap<String, Majority>;

impl Majorities {
    pub(super) fn of(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Majority {
        let pool = node.pool.as_ref().filter(|_| node.machine_facts().next().is_some());
        let Some((pool, kind)) = pool.map(PoolName::as_str).zip(kind(fleet, node)) else {
            return (None, None);
        };
        let mut pools = self.0.lock();
        if pools.get(pool).is_none_or(|(at_ms, _)| now_ms.abs_diff(*at_ms) >= CACHE_TTL_MS) {
            pools.retain(|_, (at_ms, _)| now_ms.abs_diff(*at_ms) < CACHE_TTL_MS);
            pools.insert(pool.to_owned(), (now_ms, count(fleet, pool)));
        }
        pools.get(pool).and_then(|(_, kinds)| kinds.get(&kind)).cloned().unwrap_or_default()
    }
}

/// Returns a key that is equal for the nodes of a pool that should have the same hardware, or `None` if
/// the node's type is unknown. Machines launched with different settings, such as with and without EFA,
/// get different keys. This runs on every heartbeat, so it avoids `FleetState::settings_of`, which
/// hashes the pool's user data.
fn kind(fleet: &FleetState, node: &Node) -> Option<String> {
    let instance = fleet.instance_of(node);
    let name = instance.map_or(&node.instance_type, |one| &one.instance_type);
    let settings = instance.and_then(|one| one.launched_with.as_deref());
    (!name.is_empty()).then(|| format!("{:?}", (&node.provider, name, settings)))
}

fn count(fleet: &FleetState, pool: &str) -> ByKind {
    let mut kinds: BTreeMap<String, Vec<&Node>> = BTreeMap::new();
    for node in fleet.nodes_in_pool(pool).filter(|node| !node.is_gone()) {
        if let Some(kind) = kind(fleet, node) {
            kinds.entry(kind).or_default().push(node);
        }
    }
    let of_kind = |(kind, nodes): (String, Vec<&Node>)| {
        let values = |name: &str| -> Vec<u32> {
            let value =
                |node: &&Node| node.machine_facts().find(|(key, _)| *key == name)?.1.parse().ok();
            nodes.iter().filter_map(value).collect()
        };
        let [ports, gbps, nvme, nvlinks] =
            ["ports", "gbps", "nvme", "nvlinks"].map(|name| majority(values(name)));
        let parts = MachineExpectations { ports, gbps, nvme, nvlinks, ..Default::default() };
        let gpus = majority(nodes.iter().map(|node| node.gpu_count).collect());
        (kind, (Some(parts).filter(|one| *one != MachineExpectations::default()), gpus))
    };
    kinds.into_iter().map(of_kind).collect()
}

/// Returns the highest nonzero value that a majority of `values` meets or exceeds.
fn majority(mut values: Vec<u32>) -> Option<u32> {
    values.sort_unstable();
    let minority = values.len() - (values.len() * MAJORITY_PERCENT).div_ceil(100);
    values.get(minority).copied().filter(|value| *value > 0 && values.len() >= MIN_PEERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hardware_count_expected_of_a_pool_is_the_highest_that_80_percent_of_5_or_more_nodes_have() {
        for (values, expected) in [
            (vec![8, 8, 8, 8], None),
            (vec![8, 8, 7, 8, 8], Some(8)),
            (vec![8, 7, 7, 8, 8], Some(7)),
            (vec![8, 8, 8, 8, 9], Some(8)),
            (vec![8, 8, 8, 0, 0], None),
        ] {
            assert_eq!(majority(values.clone()), expected, "{values:?}");
        }
    }
}

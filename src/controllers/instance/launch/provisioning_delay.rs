use std::{cmp::Reverse, collections::BinaryHeap};

use navarch_fleet::FleetState;

/// Number of a pool's newest instances to examine. Instance IDs sort by creation time.
const RECENT_INSTANCES: usize = 32;
/// Number of the most recently ready instances over which the median is taken.
const COUNTED: usize = 9;
/// The provisioning delay assumed if none of a pool's newest instances has become ready: five
/// minutes.
pub(crate) const DEFAULT_DELAY_MS: u64 = 300_000;

/// Returns the median time from launch request to agent registration for the pool's recent
/// instances, in milliseconds.
pub(crate) fn provisioning_delay_ms(fleet: &FleetState, pool: &str) -> u64 {
    let mut last = BinaryHeap::with_capacity(COUNTED + 1);
    for instance in fleet.instances_in_pool(pool).rev().take(RECENT_INSTANCES) {
        let Some(ready_at) = instance.ready_at.filter(|_| !instance.adopted) else { continue };
        let delay_ms = ready_at.as_ms().saturating_sub(instance.created_at.as_ms());
        last.push(Reverse((ready_at, delay_ms)));
        if last.len() > COUNTED {
            last.pop();
        }
    }
    let mut delays: Vec<u64> = last.into_iter().map(|Reverse((_, delay_ms))| delay_ms).collect();
    delays.sort_unstable();
    delays.get(delays.len() / 2).copied().unwrap_or(DEFAULT_DELAY_MS)
}

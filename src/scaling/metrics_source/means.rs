use std::collections::HashMap;

use navarch_fleet::{FleetState, LastSeen, Node, SchedulingState};
use navarch_proto::{api::HealthStatus, fleet::PoolSpec};
use navarch_store::liveness::{self, Beat, Liveness, UTILIZATION_UNKNOWN};

use super::{AutoscalerPass, Reading};

/// Where pools together have less than one in so many of all nodes, theirs are looked up one by one; else a walk over
/// all is faster, which takes a tenth as long for each.
const LOOK_UP_COSTS: usize = 10;

/// The mean GPU utilisation of some pools at one time, over the nodes that told theirs lately, as old as the oldest of
/// those beats. Machines of others say nothing of ours, and what was heard too long ago nothing about now.
#[derive(Debug, Default)]
pub(super) struct Means {
    now_ms: u64,
    by_pool: HashMap<String, Mean>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    sum: u64,
    count: u32,
    oldest_ms: u64,
    /// Nodes that have GPUs and send heartbeats without a utilization.
    unknown: u32,
}

/// Whether a node counts: people want it at work, and it is heard and not unhealthy.
pub fn in_service(node: &Node) -> bool {
    let wanted = match node.administrative {
        SchedulingState::Active | SchedulingState::Cordoned => node.spare_since.is_none(),
        SchedulingState::Draining(_) | SchedulingState::Terminated => false,
    };
    let unhealthy = node.health.latched || node.health_status() == HealthStatus::Unhealthy;
    wanted && !node.is_lost() && !unhealthy
}

impl Means {
    /// Of the pools of a pass. `heard` is what the leader has heard itself.
    pub(super) fn of(round: AutoscalerPass<'_>, heard: Option<&Liveness>) -> Self {
        let AutoscalerPass { fleet, pools, now_ms } = round;
        let mean = Mean { oldest_ms: now_ms, ..Mean::default() };
        let mut means: HashMap<&str, Mean> =
            pools.iter().map(|pool| (pool.name.as_str(), mean)).collect();
        let theirs: usize = means.keys().map(|name| fleet.node_count_in_pool(name)).sum();
        if theirs.saturating_mul(LOOK_UP_COSTS) < fleet.node_count() {
            let of = |node: &Node| heard.map(|all| all.of(node.number)).unwrap_or_default();
            for (name, mean) in &mut means {
                for node in fleet.nodes_in_pool(name) {
                    mean.take(fleet, node, of(node), now_ms);
                }
            }
        } else {
            let beats = heard.map(Liveness::by_number).unwrap_or_default();
            for node in fleet.nodes() {
                let Some(pool) = &node.pool else { continue };
                let Some(mean) = means.get_mut(pool.as_str()) else { continue };
                let beat = beats.get(&node.number.0).copied().unwrap_or_default();
                mean.take(fleet, node, beat, now_ms);
            }
        }
        let by_pool = means.into_iter().map(|(name, mean)| (name.to_owned(), mean)).collect();
        Self { now_ms, by_pool }
    }

    /// Whether they are of that pool and time.
    pub(super) fn include(&self, pool: &PoolSpec, now_ms: u64) -> bool {
        self.now_ms == now_ms && self.by_pool.contains_key(&pool.name)
    }

    /// That of one pool; none: no node of it told any lately.
    pub(super) fn get(&self, pool: &PoolSpec) -> Option<Reading<f64>> {
        let mean = self.by_pool.get(&pool.name).filter(|mean| mean.count > 0)?;
        #[allow(clippy::cast_precision_loss, reason = "a sum of percentages is far below 2^53")]
        let value = mean.sum as f64 / f64::from(mean.count);
        Some(Reading { value, at_ms: mean.oldest_ms })
    }

    /// Returns the pool's mean if its nodes of unknown utilization are fully busy; none if it has no such node.
    pub(super) fn ceiling(&self, pool: &PoolSpec) -> Option<f64> {
        let mean = self.by_pool.get(&pool.name).filter(|mean| mean.unknown > 0)?;
        #[allow(clippy::cast_precision_loss, reason = "a sum of percentages is far below 2^53")]
        let sum = (mean.sum + u64::from(mean.unknown) * 100) as f64;
        Some(sum / f64::from(mean.count + mean.unknown))
    }
}

impl Mean {
    fn take(&mut self, fleet: &FleetState, node: &Node, beat: Beat, now_ms: u64) {
        if node.instance_id.is_none() || !in_service(node) {
            return;
        }
        let Some((at_ms, percent)) = last_beat(fleet, node, beat, now_ms) else { return };
        if percent == UTILIZATION_UNKNOWN {
            self.unknown += u32::from(node.gpu_count > 0);
            return;
        }
        self.sum += u64::from(percent);
        self.count += 1;
        self.oldest_ms = self.oldest_ms.min(at_ms);
    }
}

/// Returns the time and utilization of a node's last heartbeat, if it is recent. What the session has not heard yet the log
/// may know, so that a new leader does not start blind.
fn last_beat(fleet: &FleetState, node: &Node, beat: Beat, now_ms: u64) -> Option<(u64, u8)> {
    let (at_ms, percent) = if beat.seen_ms == 0 {
        let LastSeen { at, utilization } = fleet.last_seen(node.number)?;
        (at.as_ms(), utilization.unwrap_or(UTILIZATION_UNKNOWN))
    } else {
        (beat.seen_ms, beat.utilization)
    };
    let fresh_ms = liveness::timeout_ms(fleet.settings(), beat.told_interval_ms);
    let is_fresh = at_ms.saturating_add(fresh_ms) >= now_ms;
    is_fresh.then_some((at_ms, percent))
}

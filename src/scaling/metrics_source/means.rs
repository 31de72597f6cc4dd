use std::collections::HashMap;

use navarch_fleet::{FleetState, LastSeen, Node, SchedulingState};
use navarch_proto::{api::HealthStatus, fleet::PoolSpec};
use navarch_store::liveness::{self, LastHeartbeat, Liveness, UTILIZATION_UNKNOWN};

use super::{AutoscalerPass, TimedValue};

/// The cost of looking up a node relative to visiting it in a full scan. Lookups are used if the
/// pools hold less than 1/N of all nodes.
const LOOKUP_COST_RATIO: usize = 10;

/// The mean GPU utilization of some pools at one time. Only managed nodes with a recent heartbeat
/// count, and each mean carries the time of its oldest heartbeat.
#[derive(Debug, Default)]
pub(super) struct UtilizationMeans {
    now_ms: u64,
    by_pool: HashMap<String, Mean>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    sum: u64,
    count: u32,
    oldest_ms: u64,
    /// The number of nodes that are excluded from the mean utilization but may be busy: those that
    /// have not reported utilization recently, and unhealthy ones that are not idle.
    unknown: u32,
    /// Whether a node in service sends heartbeats that lack its GPUs' utilization.
    has_unreporting_gpus: bool,
}

/// Returns whether a node is in service: active or cordoned, and not a spare, lost or unhealthy.
pub fn in_service(node: &Node) -> bool {
    may_run_work(node)
        && !node.is_lost()
        && !node.health.latched
        && node.health_status() != HealthStatus::Unhealthy
}

/// Returns whether a node may run work. A lost node may, because jobs can outlive its agent.
fn may_run_work(node: &Node) -> bool {
    match node.scheduling_state {
        SchedulingState::Active | SchedulingState::Cordoned => node.spare_since.is_none(),
        SchedulingState::Draining(_) | SchedulingState::Terminated => false,
    }
}

impl UtilizationMeans {
    /// Computes the mean utilization of each pool in an autoscaler run. `received` holds the
    /// heartbeats that the leader received directly.
    pub(super) fn of(pass: AutoscalerPass<'_>, received: Option<&Liveness>) -> Self {
        let AutoscalerPass { fleet, pools, now_ms } = pass;
        let mean = Mean { oldest_ms: now_ms, ..Mean::default() };
        let mut means: HashMap<&str, Mean> =
            pools.iter().map(|pool| (pool.name.as_str(), mean)).collect();
        let pool_nodes: usize = means.keys().map(|name| fleet.node_count_in_pool(name)).sum();
        if pool_nodes.saturating_mul(LOOKUP_COST_RATIO) < fleet.node_count() {
            let of = |node: &Node| received.map(|all| all.of(node.number)).unwrap_or_default();
            for (name, mean) in &mut means {
                for node in fleet.nodes_in_pool(name) {
                    mean.take(fleet, node, of(node), now_ms);
                }
            }
        } else {
            let heartbeats = received.map(Liveness::by_number).unwrap_or_default();
            for node in fleet.nodes() {
                let Some(pool) = &node.pool else { continue };
                let Some(mean) = means.get_mut(pool.as_str()) else { continue };
                let heartbeat = heartbeats.get(&node.number.0).copied().unwrap_or_default();
                mean.take(fleet, node, heartbeat, now_ms);
            }
        }
        let by_pool = means.into_iter().map(|(name, mean)| (name.to_owned(), mean)).collect();
        Self { now_ms, by_pool }
    }

    /// Returns whether the mean utilization of `pool` was computed for the time `now_ms`.
    pub(super) fn include(&self, pool: &PoolSpec, now_ms: u64) -> bool {
        self.now_ms == now_ms && self.by_pool.contains_key(&pool.name)
    }

    /// Returns the pool's mean GPU utilization, or `None` if none of its nodes reported it
    /// recently.
    pub(super) fn get(&self, pool: &PoolSpec) -> Option<TimedValue<f64>> {
        let mean = self.by_pool.get(&pool.name).filter(|mean| mean.count > 0)?;
        #[allow(clippy::cast_precision_loss, reason = "a sum of percentages is far below 2^53")]
        let value = mean.sum as f64 / f64::from(mean.count);
        Some(TimedValue { value, at_ms: mean.oldest_ms })
    }

    /// Returns whether a node of the pool sends heartbeats that lack its GPUs' utilization.
    pub(super) fn has_unreporting_gpus(&self, pool: &PoolSpec) -> bool {
        self.by_pool.get(&pool.name).is_some_and(|mean| mean.has_unreporting_gpus)
    }

    /// Returns the pool's mean GPU utilization, assuming that nodes of unknown utilization are
    /// fully busy, or `None` if it has no such nodes.
    pub(super) fn ceiling(&self, pool: &PoolSpec) -> Option<f64> {
        let mean = self.by_pool.get(&pool.name).filter(|mean| mean.unknown > 0)?;
        #[allow(clippy::cast_precision_loss, reason = "a sum of percentages is far below 2^53")]
        let sum = (mean.sum + u64::from(mean.unknown) * 100) as f64;
        Some(sum / f64::from(mean.count + mean.unknown))
    }
}

impl Mean {
    fn take(&mut self, fleet: &FleetState, node: &Node, heartbeat: LastHeartbeat, now_ms: u64) {
        if node.instance_id.is_none() || !may_run_work(node) {
            return;
        }
        // The work of a machine that has vanished starts elsewhere, and would count twice.
        let is_up = !heartbeat.is_late(now_ms);
        let last = last_heartbeat(fleet, node, heartbeat, now_ms).filter(|_| is_up);
        let (at_ms, percent) = last.unwrap_or((0, UTILIZATION_UNKNOWN));
        // An unhealthy node counts as possibly busy unless it reports idle GPUs, because it may
        // still run jobs and a scale-down would remove it first.
        if percent == UTILIZATION_UNKNOWN || !in_service(node) {
            let has_gpus = node.gpu_count > 0 || node.has_unread_gpus();
            self.unknown += u32::from(has_gpus && percent > 0);
            self.has_unreporting_gpus |= has_gpus && last.is_some() && in_service(node);
            return;
        }
        self.sum += u64::from(percent);
        self.count += 1;
        self.oldest_ms = self.oldest_ms.min(at_ms);
    }
}

/// Returns the time and utilization of a node's last heartbeat, if it is recent. A new leader that
/// has received none yet falls back to the last heartbeat in the replicated state.
fn last_heartbeat(
    fleet: &FleetState,
    node: &Node,
    heartbeat: LastHeartbeat,
    now_ms: u64,
) -> Option<(u64, u8)> {
    let (at_ms, percent) = if heartbeat.seen_ms == 0 {
        let LastSeen { at, utilization } = fleet.last_seen(node.number)?;
        (at.as_ms(), utilization.unwrap_or(UTILIZATION_UNKNOWN))
    } else {
        (heartbeat.seen_ms, heartbeat.utilization)
    };
    let fresh_ms = liveness::timeout_ms(fleet.settings(), heartbeat.told_interval_ms);
    let is_fresh = at_ms.saturating_add(fresh_ms) >= now_ms;
    is_fresh.then_some((at_ms, percent))
}

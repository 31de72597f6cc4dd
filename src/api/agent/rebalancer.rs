//! Spreads the agents behind a load balancer over the replicas.
//!
//! An agent that is configured with every replica's address returns to its preferred replica by
//! itself. An agent with a single address stays on whichever replica it reached, so the leader asks
//! some of those agents to reconnect.

use std::{collections::BTreeMap, time::Duration};

use navarch_cluster::ReplicaId;
use navarch_host::{Mutex, MutexGuard};
use navarch_store::liveness::interval_hint_ms;

use crate::{call::Api, redundancy::Redundancy};

/// Agents are moved off a replica only if it serves more than this percentage of the average number
/// of agents per replica, and also more than `TOLERATED_AGENTS` above that average.
const TOLERATED_PERCENT: u64 = 115;
const TOLERATED_AGENTS: u64 = 5;
/// The maximum number of agents that are asked to leave one replica, per second.
const MOVES_PER_SECOND: u64 = 100;
/// Minimum and maximum length of the window in which heartbeats are counted. Within these limits,
/// the window is one heartbeat interval.
const WINDOW_MS: (u64, u64) = (1_000, 120_000);

/// The number of heartbeats that each replica received in the current counting window.
#[derive(Default)]
pub(crate) struct Rebalancer(Mutex<BTreeMap<Option<ReplicaId>, Load>>);

#[derive(Default)]
struct Load {
    heartbeats: u64,
    /// One in this many agents is asked to reconnect.
    move_every: Option<u64>,
}

impl Rebalancer {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Option<ReplicaId>, Load>> {
        self.0.lock()
    }

    /// Counts a heartbeat, and returns whether its agent should reconnect.
    pub(super) fn note(&self, forwarded_by: Option<ReplicaId>) -> bool {
        let mut loads = self.lock();
        let load = loads.entry(forwarded_by).or_default();
        load.heartbeats += 1;
        load.move_every.is_some_and(|every| load.heartbeats.is_multiple_of(every))
    }

    /// Decides how many agents to move in each window, based on the previous window's heartbeat
    /// counts. No agent moves while a replica is missing or a circuit breaker is open. Never
    /// returns.
    pub(crate) async fn run(&self, api: &Api) {
        loop {
            let fleet = api.store.view().fleet;
            let interval_ms = u64::from(interval_hint_ms(fleet.settings(), fleet.node_count()));
            let window = Duration::from_millis(interval_ms.clamp(WINDOW_MS.0, WINDOW_MS.1));
            let (group, now) = (api.replica_list(), api.store.log_time());
            let redundancy = Redundancy::of(&group);
            if redundancy.is_complete() && !fleet.breakers().any(|(_, one)| one.is_open(now)) {
                self.plan(redundancy.voters() as u64, window);
            } else {
                self.lock().clear();
            }
            drop(fleet);
            api.clock().sleep(window).await;
        }
    }

    fn plan(&self, replicas: u64, window: Duration) {
        let mut loads = self.lock();
        let share = loads.values().map(|load| load.heartbeats).sum::<u64>() / replicas.max(1);
        let tolerated = (share * TOLERATED_PERCENT / 100).max(share + TOLERATED_AGENTS);
        for load in loads.values_mut() {
            let agents = std::mem::take(&mut load.heartbeats);
            // Move only half of an overloaded replica's excess agents, because its heartbeat count
            // still includes agents that have just moved to another replica.
            let moves = || ((agents - share) / 2).min(MOVES_PER_SECOND * window.as_secs());
            load.move_every = (agents > tolerated).then(|| agents.div_ceil(moves()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates one interval behind a round-robin load balancer, and returns the number of moves.
    fn interval(rebalancer: &Rebalancer, agents: &mut [usize; 3]) -> usize {
        let mut moves = 0;
        for (id, count) in (1..).zip(agents.iter_mut()) {
            let leaving = (0..*count).filter(|_| rebalancer.note(Some(ReplicaId(id)))).count();
            assert!(leaving <= 3_000, "{leaving} agents left one replica in 30 s");
            *count -= leaving;
            moves += leaving;
        }
        (0..moves).for_each(|turn| agents[turn % 3] += 1);
        rebalancer.plan(3, Duration::from_secs(30));
        moves
    }

    #[test]
    fn agents_are_balanced_across_replicas_within_ten_minutes_and_then_stop_moving() {
        for mut agents in [[9_000, 9_000, 0], [0, 54_000, 0], [0, 100, 200]] {
            let (rebalancer, share) = (Rebalancer::default(), agents.iter().sum::<usize>() / 3);
            (0..20).for_each(|_| _ = interval(&rebalancer, &mut agents));
            assert!(agents.iter().all(|count| count * 4 <= share * 5), "{agents:?}");
            (0..5).for_each(|_| _ = interval(&rebalancer, &mut agents));
            assert_eq!(interval(&rebalancer, &mut agents), 0, "{agents:?}");
        }
    }

    #[test]
    fn agents_are_not_rebalanced_across_replicas_if_the_fleet_is_small_or_nearly_balanced() {
        for mut agents in [[6, 0, 0], [1_100, 1_000, 900]] {
            let rebalancer = Rebalancer::default();
            assert!((0..3).all(|_| interval(&rebalancer, &mut agents) == 0));
        }
    }
}

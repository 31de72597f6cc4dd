//! Multi-node jobs, and jobs that keep coming back without ever starting.

use navarch_fleet::FleetState;
use navarch_scheduler::{Rank, WaitingWork};

use super::{Machine, World};
use crate::swarm::{
    setup::pool_name,
    time::{MINUTE, after},
};

/// How long a multi-node job runs.
const RUN_TIME: u64 = 30 * MINUTE;

#[derive(Clone)]
pub(crate) struct Gang {
    pub(crate) nodes: u32,
    pub(crate) since: u64,
    /// When the job started, or when its user cancels it.
    pub(crate) until: u64,
    /// If set, the job never starts. It waits for half of each such period, under a new name.
    pub(crate) period: Option<u64>,
    pub(crate) has_started: bool,
}

impl Gang {
    pub(crate) fn new(nodes: u32, now: u64, lasts: u32, returns_every: Option<u32>) -> Self {
        let period = returns_every.map(|seconds| after(0, seconds.max(1)));
        Self { nodes, since: now, until: after(now, lasts), period, has_started: false }
    }
}

impl World {
    pub(crate) fn has_waiting_gang(&self, pool: usize) -> bool {
        self.pools[pool].gangs.iter().any(|gang| self.now < gang.until)
    }

    pub(super) fn waiting_gangs(&self, pool: usize) -> impl Iterator<Item = WaitingWork> {
        self.pools[pool].gangs.iter().enumerate().filter_map(move |(index, gang)| {
            let halves = gang.period.map_or(0, |period| 2 * (self.now - gang.since) / period);
            (self.now < gang.until && halves.is_multiple_of(2)).then(|| WaitingWork {
                id: format!("job {pool}-{index}-{halves}"),
                count: 1,
                partitions: vec![pool_name(pool)],
                nodes: gang.nodes,
                is_exclusive: true,
                rank: Rank::new(0, gang.since),
                ..WaitingWork::default()
            })
        })
    }

    /// Starts each multi-node job for which enough machines are idle.
    pub(super) fn start_gangs(&mut self, pool: usize, fleet: &FleetState) {
        let now = self.now;
        for index in 0..self.pools[pool].gangs.len() {
            let Gang { nodes, until, period, .. } = self.pools[pool].gangs[index];
            let is_idle = |one: &&Machine| one.job.is_none() && self.accepts_work(one, fleet);
            let idle: Vec<_> = self.members(pool).filter(is_idle).map(|one| one.number).collect();
            if let Some(taken) =
                idle.get(..nodes as usize).filter(|_| now < until && period.is_none())
            {
                for number in taken {
                    self.machines[*number].start_job(now, now + RUN_TIME);
                }
                let gang = &mut self.pools[pool].gangs[index];
                (gang.until, gang.has_started) = (now, true);
            }
        }
    }
}

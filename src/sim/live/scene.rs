use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use navarch_config::format_millis;
use navarch_host::{Clock, Instant, SharedRng};
use navarch_proto::api::{FleetEvent, PoolInfo};

use super::{
    clouds::Clouds,
    configuration::Applied,
    operator::{ApplyMode, Operator},
    options::LiveOptions,
};
use crate::{
    error::SimError,
    scenario::{Scenario, configuration::Configuration, step::Step},
    snapshot::{PoolSnapshot, Snapshot},
    target::SimulationTarget,
};

/// A live replica group, together with the scenario's fake clouds and simulated agents.
pub(super) struct LiveScene<'a> {
    pub(super) operator: &'a Operator,
    pub(super) clouds: &'a Clouds,
    pub(super) clock: Clock,
    options: &'a LiveOptions,
    /// The random number generator that selects the nodes for a timeline step.
    pub(super) rng: SharedRng,
    applied: Applied,
    /// Index of the newest event before the scenario started.
    before: u64,
    start: Instant,
    now_ms: u64,
}

impl<'a> LiveScene<'a> {
    /// Applies the scenario's initial configuration and then starts the scenario's clock.
    pub(super) async fn open(
        operator: &'a Operator,
        clouds: &'a Clouds,
        scenario: &Scenario,
        options: &'a LiveOptions,
    ) -> Result<Self, SimError> {
        let before = operator.last_index().await?;
        let applied = Applied::new(&scenario.config, clouds.urls());
        operator.apply(&applied, ApplyMode::Plain).await?;
        let clock = options.client.clock.clone();
        Ok(Self {
            operator,
            clouds,
            options,
            rng: SharedRng::seeded(scenario.seed),
            applied,
            before,
            start: clock.now(),
            now_ms: 0,
            clock,
        })
    }

    /// Returns the most recently applied configuration.
    pub(super) fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Applies a new configuration to the replica group.
    pub(super) async fn apply(
        &mut self,
        config: &Configuration,
        force: bool,
    ) -> Result<(), SimError> {
        let applied = Applied::new(config, self.clouds.urls());
        let mode = if force { ApplyMode::Force } else { ApplyMode::Plain };
        self.operator.apply(&applied, mode).await?;
        self.applied = applied;
        Ok(())
    }

    fn pool_snapshot(&self, pool: &PoolInfo, peaks: &BTreeMap<String, u32>) -> PoolSnapshot {
        let busy = self.clouds.loads.of(&pool.name, self.clock.wall_ms());
        PoolSnapshot {
            target: pool.target,
            size: pool.size,
            healthy: pool.healthy_nodes,
            utilization: (pool.healthy_nodes > 0).then_some(busy),
            peak: peaks.get(&pool.name).copied().unwrap_or(0),
        }
    }
}

#[async_trait]
impl SimulationTarget for LiveScene<'_> {
    async fn pass_until(&mut self, at_ms: u64) -> Result<(), SimError> {
        let due = self.start + Duration::from_millis(at_ms);
        tokio::select! {
            biased;
            () = self.options.stop.cancelled() => return Err(SimError::Stopped),
            () = self.clock.sleep_until(due) => {}
        }
        self.now_ms = at_ms;
        self.clouds.check()
    }

    async fn perform(&mut self, step: &Step) -> Result<String, SimError> {
        let done = self.act(step).await;
        let result = done.map_err(|reason| SimError::Step { step: step.to_string(), reason })?;
        let colon = if result.is_empty() { "" } else { ": " };
        self.options
            .report_progress(&format!("{}  {step}{colon}{result}", format_millis(self.now_ms)));
        Ok(result)
    }

    async fn observe(&mut self) -> Result<Snapshot, SimError> {
        let pools = self.operator.pools().await?;
        let total = self.clouds.bills.total(self.clock.wall_ms());
        let state = |pool: &PoolInfo| (pool.name.clone(), self.pool_snapshot(pool, &total.peaks));
        Ok(Snapshot {
            pools: pools.iter().map(state).collect(),
            machines: total.machines,
            launched: total.launched,
            spending: total.spending,
            accounted: None,
            losses: None,
            work: std::collections::BTreeMap::new(),
            duplicate_launches: total.duplicate_launches,
        })
    }

    async fn events_since(&mut self, index: u64) -> Result<Vec<FleetEvent>, SimError> {
        self.operator.events_since(index.max(self.before)).await
    }
}

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState};
use navarch_proto::fleet::{RemovePool, RemoveProvider, Settings, proposal::Kind};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::periods::{BUSY_PERIOD, IDLE_PERIOD};

const NAME: &str = "retirement";

/// The controller that deletes pools and providers that were removed from the configuration, once
/// their last machine is gone. `scale_down` drains and terminates the machines.
#[derive(Default)]
pub(crate) struct Retirement {
    /// For each provider that was removed from the configuration, the time since which it has had no
    /// machines. Not kept across leader sessions.
    unused_ms: BTreeMap<String, u64>,
}

impl Retirement {
    fn plan(&mut self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        let Some(spec) = fleet.spec() else { return Vec::new() };
        let empty = |pool: &str| {
            fleet.member_count(pool).unwrap_or(fleet.pool_counts(pool).occupancy()) == 0
        };
        let pools = spec.pools.iter().filter(|pool| pool.retiring && empty(&pool.name));
        let mut steps: Vec<Kind> =
            pools.map(|pool| Kind::RemovePool(RemovePool { pool: pool.name.clone() })).collect();
        let unused = spec.providers.iter().filter(|one| one.retiring);
        let unused: Vec<_> = unused.filter(|one| fleet.machines_at(&one.name) == 0).collect();
        self.unused_ms.retain(|name, _| unused.iter().any(|one| one.name == *name));
        for provider in unused {
            let since_ms = *self.unused_ms.entry(provider.name.clone()).or_insert(now_ms);
            if since_ms.saturating_add(grace_ms(fleet.settings())) <= now_ms {
                let provider = provider.name.clone();
                steps.push(Kind::RemoveProvider(RemoveProvider { provider }));
            }
        }
        steps
    }
}

/// Returns how long a retiring provider is kept after its last machine is gone. The delay lets the
/// orphans controller find a machine that appears late, which could not be terminated once the
/// provider is deleted.
fn grace_ms(settings: &Settings) -> u64 {
    settings.orphan_min_age_ms.saturating_add(settings.orphan_sweep_interval_ms.saturating_mul(2))
}

#[async_trait]
impl Controller for Retirement {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let waits = fleet.spec().is_some_and(|spec| {
            spec.pools.iter().any(|pool| pool.retiring)
                || spec.providers.iter().any(|provider| provider.retiring)
        });
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::PoolRetiring,
            EventKind::ProviderRetiring,
            EventKind::InstanceTerminated,
            EventKind::InstanceFailed,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let steps = self.plan(&leader.view().fleet, leader.now_ms());
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "retirement_test.rs"]
mod tests;

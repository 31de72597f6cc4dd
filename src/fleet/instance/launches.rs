//! Limits on a pool's launches: a backoff after instances fail to become ready, and an hourly limit
//! on launches that replace lost machines.

use std::sync::Arc;

use navarch_proto::fleet::PoolSpec;

use super::{
    launch_failures::{LaunchFailures, LaunchPlace},
    model::Instance,
    state::InstanceState,
};
use crate::{
    limits::LEAST_RELAUNCHES,
    pool::model::Pool,
    replay::feature::Feature,
    state::FleetState,
    time::{HOUR_MS, LogTime},
    wording::wording,
};

/// How long a flex-start machine can be `PENDING` before it boots. Source: "About Flex-start VMs",
/// Compute Engine.
const FLEX_START_QUEUE_MS: u64 = 2 * HOUR_MS;

impl FleetState {
    /// How long the provider may take from the launch of an instance until it reports the machine
    /// as running, in milliseconds.
    pub fn boot_timeout_ms(&self, instance: &Instance) -> u64 {
        let entries =
            self.pool_spec(instance.pool.as_str()).map_or(&[][..], |pool| &pool.providers);
        let may_queue = entries
            .iter()
            .any(|entry| entry.name == instance.provider.as_str() && entry.market == "flex");
        self.settings.boot_timeout_ms.saturating_add(if may_queue {
            FLEX_START_QUEUE_MS
        } else {
            0
        })
    }

    /// Returns the pool's consecutive launch failures at a location, if any.
    pub fn launch_failures(&self, pool: &str, place: &LaunchPlace) -> Option<&LaunchFailures> {
        self.pool(pool)?.launch_failures.iter().find(|failures| failures.place == *place)
    }

    /// Returns the reason that a pool's launches at a location are on hold, or `None` if they are
    /// allowed.
    pub fn launch_hold(&self, pool: &str, place: &LaunchPlace, now: LogTime) -> Option<String> {
        let failures = self.launch_failures(pool, place)?;
        let LaunchFailures { reason, since, until, .. } = failures;
        let machines = failures.in_a_row();
        if *until > now {
            return Some(wording!(
                self.level(),
                launches_paused(machines, place, reason, until.to_timestamp(), pool)
            ));
        }
        // A lost machine proves nothing, and its repair may be waiting for these launches.
        let is_lost = |one: &Instance| {
            self.supports(Feature::Effects)
                && self.node_of_instance(one.id.as_str()).is_some_and(|node| node.is_lost())
        };
        let is_tried = |one: &&Arc<Instance>| {
            one.is_live()
                && !is_lost(one)
                && !one.adopted
                && one.created_at >= *since
                && one.launch_place() == *place
        };
        let tried = self.instances_in_pool(pool).find(is_tried)?;
        Some(wording!(self.level(), waiting_for_trial_launch(&tried.id, machines, place, reason)))
    }

    /// Returns an instance that became ready at a location after the launch failures there, and has
    /// stayed healthy for `min_ready_ms`.
    pub fn served_since(
        &self,
        pool: &str,
        failures: &LaunchFailures,
        now: LogTime,
    ) -> Option<&Arc<Instance>> {
        self.instances_in_pool(pool).find(|one| {
            let ready = one.ready_at.filter(|ready| *ready > failures.since);
            ready.is_some_and(|ready| ready.plus_ms(self.settings.min_ready_ms) <= now)
                && !one.adopted
                && self.is_healthy(one)
                && one.launch_place() == failures.place
        })
    }

    /// Returns how many instances a pool may launch now: those needed for an increase of its
    /// desired size, plus what is left of its hourly limit on replacing lost machines.
    pub fn orders_left(&self, spec: &PoolSpec, now: LogTime) -> u32 {
        let Some(pool) = self.pool(&spec.name) else {
            return u32::MAX;
        };
        let growth = self.wanted_size(pool).saturating_sub(pool.grown_to);
        growth.saturating_add(self.relaunches_left(spec, now))
    }

    /// Returns how many more instances a pool may launch to replace lost ones within its hourly
    /// limit.
    pub fn relaunches_left(&self, spec: &PoolSpec, now: LogTime) -> u32 {
        let Some(pool) = self.pool(&spec.name) else {
            return u32::MAX;
        };
        let used = u32::try_from(pool.relaunches(now)).unwrap_or(u32::MAX);
        relaunches_per_hour(spec, pool).saturating_sub(used)
    }

    /// Returns whether the instance is running and its node is not lost, has no active unhealthy
    /// verdict and is ready in its scheduler.
    pub(crate) fn is_healthy(&self, instance: &Instance) -> bool {
        instance.state == InstanceState::Running
            && self.node_of_instance(instance.id.as_str()).is_some_and(|node| {
                !node.health.latched && !node.is_lost() && self.not_ready(node).is_none()
            })
    }
}

/// Returns how many instances the pool may launch per hour to replace lost ones.
pub(crate) fn relaunches_per_hour(spec: &PoolSpec, pool: &Pool) -> u32 {
    match spec.max_repurchases_per_hour {
        0 => pool.target.max(LEAST_RELAUNCHES),
        limit => limit,
    }
}

impl Pool {
    /// Counts the replacement launches of the last hour.
    pub fn relaunches(&self, now: LogTime) -> usize {
        self.relaunched_at.iter().filter(|at| at.plus_ms(HOUR_MS) > now).count()
    }
}

//! Whether a pool may order one more machine: not while those before never served, nor more than a budget again and again.

use std::sync::Arc;

use navarch_proto::fleet::{FailureKind, PoolSpec};

use crate::{
    limits::LEAST_REPURCHASES,
    model::{BackoffKey, Instance, InstanceState, LaunchFailures, LaunchPlace, Pool},
    state::FleetState,
    time::LogTime,
};

const HOUR_MS: u64 = 3_600_000;
/// How long a flex-start machine can be `PENDING` before it boots. Source: "About Flex-start VMs", Compute Engine.
const FLEX_START_QUEUE_MS: u64 = 2 * HOUR_MS;

impl FleetState {
    /// How long the provider may take from the launch of an instance until it reports the machine as running, in milliseconds.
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

    /// What went wrong with the machines that a pool ordered last in a place; none: one served.
    pub fn launch_failures(&self, pool: &str, place: &LaunchPlace) -> Option<&LaunchFailures> {
        self.pool(pool)?.launch_failures.iter().find(|failures| failures.place == *place)
    }

    /// Why nothing may be ordered in a place for a pool now; none: it may.
    pub fn launch_hold(&self, pool: &str, place: &LaunchPlace, now: LogTime) -> Option<String> {
        let failures = self.launch_failures(pool, place)?;
        let LaunchFailures { reason, since, until, .. } = failures;
        let machines = failures.in_a_row();
        if *until > now {
            return Some(format!(
                "{machines} never served ({place}; the last: {reason}); the next is ordered after {}, or at \
                 once with `navarch pool retry {pool}`",
                until.to_timestamp()
            ));
        }
        let is_tried = |one: &&Arc<Instance>| {
            one.is_live()
                && !one.adopted
                && one.created_at >= *since
                && one.launch_place() == *place
        };
        let tried = self.instances_in_pool(pool).find(is_tried)?;
        Some(format!(
            "{} has to serve first: {machines} never served ({place}; the last: {reason})",
            tried.id
        ))
    }

    /// The machine that shows that a place sells good ones again: it has served for a while.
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
                && self.is_well(one)
                && one.launch_place() == failures.place
        })
    }

    /// How many machines a pool may order now: its target's growth, and what is left of the hour's budget for others.
    pub fn orders_left(&self, spec: &PoolSpec, now: LogTime) -> u32 {
        let Some(pool) = self.pool(&spec.name).filter(|_| self.level() > 0) else {
            return u32::MAX;
        };
        let growth = self.wanted_size(pool).saturating_sub(pool.grown_to);
        growth.saturating_add(self.repurchases_left(spec, now))
    }

    /// How many machines a pool may buy in the place of lost ones now.
    pub fn repurchases_left(&self, spec: &PoolSpec, now: LogTime) -> u32 {
        let Some(pool) = self.pool(&spec.name).filter(|_| self.level() > 0) else {
            return u32::MAX;
        };
        let used = u32::try_from(pool.repurchases(now)).unwrap_or(u32::MAX);
        repurchases_per_hour(spec, pool).saturating_sub(used)
    }

    /// What a provider said when it last refused an order of that kind, as long as its record is kept.
    pub fn last_refusal(&self, key: &BackoffKey) -> Option<&str> {
        let refused = self.last_refused(key).map(|one| &*one.status_message);
        refused.filter(|words| !words.is_empty())
    }

    /// Whether a provider sells no machine of that kind now, and would if another one were given back.
    pub fn is_sold_out(&self, key: &BackoffKey, now: LogTime) -> bool {
        let waits = self.backoff(key).is_some_and(|backoff| backoff.until > now);
        let refused = || self.last_refused(key).map(|one| one.failure);
        waits && matches!(refused(), Some(FailureKind::Capacity | FailureKind::Quota))
    }

    fn last_refused(&self, key: &BackoffKey) -> Option<&Arc<Instance>> {
        let is_refused = |one: &&Arc<Instance>| {
            one.provider_ref.is_none()
                && one.provider == key.provider
                && one.instance_type == key.instance_type
                && one.region == key.region
        };
        let refused = self.instances_in_state(InstanceState::Failed).filter(is_refused);
        refused.max_by_key(|one| one.state_since)
    }

    /// Whether its node works, as far as anybody knows.
    pub(crate) fn is_well(&self, instance: &Instance) -> bool {
        instance.state == InstanceState::Running
            && self
                .node_of_instance(instance.id.as_str())
                .is_some_and(|node| !node.health.latched && !node.is_lost())
    }
}

/// How many machines a pool may buy again within an hour.
pub(crate) fn repurchases_per_hour(spec: &PoolSpec, pool: &Pool) -> u32 {
    match spec.max_repurchases_per_hour {
        0 => pool.target.max(LEAST_REPURCHASES),
        limit => limit,
    }
}

impl Pool {
    /// Machines that were ordered within the last hour in place of others.
    pub fn repurchases(&self, now: LogTime) -> usize {
        self.repurchased_at.iter().filter(|at| at.plus_ms(HOUR_MS) > now).count()
    }
}

//! The view of the fleet for a caller that is restricted to some pools.

use std::sync::Arc;

use imbl::OrdMap;
use navarch_proto::{
    api::FleetPause,
    fleet::{FailureKind, FleetSpec},
};

use super::scope::Scope;
use crate::{
    breaker::model::{
        Breaker, BreakerCounts, BreakerKey, BreakerOverride, BreakerScope, BreakerTrip,
    },
    health::node_history::NodeHistory,
    ids::PoolName,
    operation::model::Operation,
    provider::model::{Backoff, Offering},
    state::FleetState,
};

impl FleetState {
    /// Returns the pool of an event subject such as `node/<id>`, or `None` if the subject is
    /// unknown or has no pool.
    pub fn pool_of<'a>(&'a self, subject: &'a str) -> Option<&'a str> {
        match subject.split_once('/')? {
            ("pool", name) => Some(name),
            ("node", id) => self.nodes.get(id)?.pool.as_ref().map(PoolName::as_str),
            ("instance", id) => Some(self.find_instance(id)?.pool.as_str()),
            ("rollout", id) => self.rollout(id.parse().ok()?)?.only_pool().map(PoolName::as_str),
            ("incident", id) => self.pool_of_incident(id),
            ("gpu", uuid) => self.pool_of_gpu(uuid).map(PoolName::as_str),
            _ => None,
        }
    }

    /// The pool of the machine that a quarantined GPU was in.
    pub(crate) fn pool_of_gpu(&self, uuid: &str) -> Option<&PoolName> {
        let quarantine = self.quarantined_gpus.get(uuid)?;
        let instance = || Some(&self.instances.get(&quarantine.gpu.instance_id)?.pool);
        quarantine.pool.as_ref().or_else(instance)
    }

    /// Returns a copy of the state restricted to `scope`, so that no list, count or error can
    /// reveal other pools. The event log is not filtered, but each event names its pool. The cost
    /// is proportional to the scope's size.
    #[must_use]
    pub fn within(&self, scope: &Scope) -> Self {
        if scope.is_all() {
            return self.clone();
        }
        let mut within = Self {
            level: self.level,
            log_time: self.log_time,
            session: self.session.clone(),
            machine_tag: Arc::clone(&self.machine_tag),
            adoption: self.adoption,
            pause: self.fleet_pause().map(redacted_pause),
            restored_ms: self.restored_ms,
            superseded_ms: self.superseded_ms,
            spec: self.spec.as_ref().map(|spec| Arc::new(spec_within(spec, scope))),
            settings: Arc::clone(&self.settings),
            spec_revision: self.spec_revision,
            policy_revision: self.policy_revision,
            gpu_records: self.gpu_records.clone(),
            journal: self.journal.clone(),
            audit: self.audit.clone(),
            jobs: self.jobs.within(scope),
            claims: self.claims.within(scope),
            incidents: self.incidents.within(scope),
            ..Self::default()
        };
        for pool in scope.pools() {
            self.copy_pool(pool, &mut within);
        }
        for (key, nano_dollars) in &self.spending {
            if scope.has(key.pool.as_str()) {
                within.spending.insert(key.clone(), *nano_dollars);
            }
        }
        for (key, alert) in &self.alerts {
            if within.pool_of(&alert.subject).is_some_and(|pool| scope.has(pool)) {
                within.alerts.insert(Arc::clone(key), Arc::clone(alert));
            }
        }
        self.copy_operations(scope, &mut within);
        self.copy_problems(scope, &mut within);
        self.copy_acknowledgments(scope, &mut within);
        within.backoffs = self.backoffs_caused_by(&within);
        for (uuid, quarantine) in &self.quarantined_gpus {
            if self.pool_of_gpu(uuid).is_some_and(|pool| scope.has(pool.as_str())) {
                within.quarantined_gpus.insert(Arc::clone(uuid), quarantine.clone());
            }
        }
        for (key, breaker) in &self.breakers {
            if key.scope == BreakerScope::Pool && within.is_affected_by(key) {
                within.breakers.insert(key.clone(), Arc::clone(breaker));
            } else if within.is_affected_by(key) {
                within.breakers.insert(key.clone(), Arc::new(redacted(breaker)));
            }
        }
        for (key, notice) in &self.rule_notices {
            if within.nodes.get(&notice.node_id).is_some() {
                within.rule_notices.insert(key.clone(), notice.clone());
            }
        }
        within
    }

    /// Copies the finished operations, the rollouts and the sweeps that `scope` covers.
    fn copy_operations(&self, scope: &Scope, into: &mut Self) {
        let is_visible =
            |one: &&Arc<Operation>| one.pool.as_ref().is_some_and(|pool| scope.has(pool.as_str()));
        let finished = self.finished_operations().filter(is_visible);
        into.finished_operations = finished.map(|one| (one.id, Arc::clone(one))).collect();
        let rollouts = self.rollouts().filter(|one| scope.has_rollout(one));
        into.rollouts = rollouts.map(|one| (one.id, Arc::clone(one))).collect();
        let sweeps = self.sweeps().filter(|one| scope.has(&one.pool));
        into.sweeps = sweeps.map(|one| (one.id, Arc::clone(one))).collect();
    }

    fn copy_pool(&self, name: &PoolName, into: &mut Self) {
        if let Some(pool) = self.pools.get(name) {
            into.pools.insert(name.clone(), Arc::clone(pool));
        }
        if let Some(metrics) = self.pool_metrics.get(name) {
            into.pool_metrics.insert(name.clone(), *metrics);
        }
        for instance in self.instances.in_pool(name.as_str()) {
            into.instances.insert(Arc::clone(instance));
        }
        for node in self.nodes.in_pool(name.as_str()) {
            into.nodes.insert_without_gpu_index(Arc::clone(node));
            if let Some(seen) = self.nodes.last_seen(node.number) {
                into.nodes.record_heartbeat(node.number, seen, self.level);
            }
            let came = |history: &&Arc<NodeHistory>| {
                history.events().first().is_some_and(|event| event.at >= node.pool_since)
            };
            if let Some(history) = self.histories.get(node.id.as_str()).filter(came) {
                into.histories.put(node.id.clone(), (**history).clone());
            }
            let commands = self.commands_of(node.id.as_str()).into_iter();
            for command in commands.filter(|command| command.issued_at >= node.pool_since) {
                into.commands.insert(command);
            }
        }
    }

    /// Returns the launch backoffs caused by the pools in `within`, counting only their failures.
    fn backoffs_caused_by(&self, within: &Self) -> OrdMap<Offering, Backoff> {
        let mut met = OrdMap::new();
        for refused in within.instances.iter().filter(|one| is_refusal(one.failure)) {
            let key = self.closed_by(refused, refused.failure);
            let Some(pause) = self.backoffs.get(&key) else { continue };
            let known = met.entry(key).or_insert(Backoff { failures: 0, ..*pause });
            known.failures = pause.failures.min(known.failures + 1);
        }
        met
    }

    /// Returns whether a breaker affects this view: the fleet breaker, or one for a visible pool or
    /// zone.
    fn is_affected_by(&self, key: &BreakerKey) -> bool {
        match key.scope {
            BreakerScope::Fleet => true,
            BreakerScope::Pool => self.pools.contains_key(&*key.name),
            BreakerScope::Zone => {
                self.nodes.zones().any(|(zone, _)| BreakerKey::zone(zone) == *key)
            }
            BreakerScope::Domain => self.group_size(key).is_some(),
        }
    }
}

/// Returns whether this kind of launch failure starts a provider backoff.
fn is_refusal(kind: FailureKind) -> bool {
    [
        FailureKind::Capacity,
        FailureKind::Quota,
        FailureKind::Invalid,
        FailureKind::Refused,
        FailureKind::BadGpu,
    ]
    .contains(&kind)
}

/// Returns a shared breaker with its counts, reasons and actor redacted. Its state and times are
/// kept.
fn redacted(breaker: &Breaker) -> Breaker {
    let reason: Arc<str> = Arc::from("too many nodes failed, including nodes of other pools");
    let opening = breaker.opening.as_ref().map(|opening| BreakerTrip {
        reason: Arc::clone(&reason),
        counts: BreakerCounts::default(),
        ..opening.clone()
    });
    let forced = breaker.forced.as_ref().map(|forced| BreakerOverride {
        reason: Arc::from("this override also applies to other pools"),
        actor: Arc::from("an operator"),
        ..forced.clone()
    });
    Breaker { opening, forced, ..breaker.clone() }
}

/// Returns the fleet's pause without its reason and actor, which may name other pools.
fn redacted_pause(pause: &FleetPause) -> Arc<FleetPause> {
    Arc::new(FleetPause { since: pause.since, until: pause.until, ..FleetPause::default() })
}

fn spec_within(spec: &FleetSpec, scope: &Scope) -> FleetSpec {
    let pools = spec.pools.iter().filter(|pool| scope.has(&pool.name)).cloned().collect();
    FleetSpec { pools, ..spec.clone() }
}

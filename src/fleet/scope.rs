//! The pools that somebody may see and change, and what a fleet is to whoever has only some of them.

use std::sync::Arc;

use imbl::OrdMap;
use navarch_proto::fleet::{FailureKind, FleetSpec};

use crate::{
    ids::PoolName,
    model::{
        Backoff, BackoffKey, Breaker, BreakerCounts, BreakerKey, BreakerOverride, BreakerScope,
        NodeHistory, Opening,
    },
    state::FleetState,
};

/// The pools that somebody may see and change: all, or those that it names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope(Option<Arc<[PoolName]>>);

impl Scope {
    /// Those pools, in order and each once; without any: all.
    pub(crate) fn new(mut pools: Vec<PoolName>) -> Self {
        pools.sort_unstable();
        pools.dedup();
        Self((!pools.is_empty()).then(|| pools.into()))
    }

    /// Whether it has all pools, and what belongs to none.
    pub fn is_all(&self) -> bool {
        self.0.is_none()
    }

    /// The pools that it names; none: all.
    pub fn pools(&self) -> &[PoolName] {
        self.0.as_deref().unwrap_or_default()
    }

    /// Whether it has what belongs to `pool`; an empty name is no pool.
    pub fn has(&self, pool: &str) -> bool {
        let named = self.0.as_ref();
        named.is_none_or(|pools| pools.binary_search_by(|one| one.as_str().cmp(pool)).is_ok())
    }
}

impl FleetState {
    /// The pool of a subject as events name it, like `node/<id>`; none: it belongs to none, or is not there.
    pub fn pool_of<'a>(&'a self, subject: &'a str) -> Option<&'a str> {
        match subject.split_once('/')? {
            ("pool", name) => Some(name),
            ("node", id) => self.nodes.get(id)?.pool.as_ref().map(PoolName::as_str),
            ("instance", id) => Some(self.find_instance(id)?.pool.as_str()),
            ("gpu", uuid) => self.pool_of_gpu(uuid).map(PoolName::as_str),
            _ => None,
        }
    }

    /// The pool of the machine that a quarantined GPU was in.
    pub(crate) fn pool_of_gpu(&self, uuid: &str) -> Option<&PoolName> {
        let quarantine = self.given_up_gpus.get(uuid)?;
        let instance = || Some(&self.instances.get(&quarantine.gpu.instance_id)?.pool);
        quarantine.pool.as_ref().or_else(instance)
    }

    /// The same fleet to whoever has `scope`: nothing that belongs to another pool is there, so that no list, count or error can tell
    /// of it. The journal is whole: each event names its pool. Costs as much as the scope is large.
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
            restored_ms: self.restored_ms,
            superseded_ms: self.superseded_ms,
            spec: self.spec.as_ref().map(|spec| Arc::new(spec_within(spec, scope))),
            settings: Arc::clone(&self.settings),
            spec_revision: self.spec_revision,
            policy_revision: self.policy_revision,
            gpu_records: self.gpu_records.clone(),
            journal: self.journal.clone(),
            audit: self.audit.clone(),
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
        within.backoffs = self.backoffs_met_by(&within);
        for (uuid, quarantine) in &self.given_up_gpus {
            if self.pool_of_gpu(uuid).is_some_and(|pool| scope.has(pool.as_str())) {
                within.given_up_gpus.insert(Arc::clone(uuid), quarantine.clone());
            }
        }
        for (key, breaker) in &self.breakers {
            if key.scope == BreakerScope::Pool && within.is_told_of(key) {
                within.breakers.insert(key.clone(), Arc::clone(breaker));
            } else if within.is_told_of(key) {
                within.breakers.insert(key.clone(), Arc::new(without_words(breaker)));
            }
        }
        for (key, remark) in &self.rule_remarks {
            if within.nodes.get(&remark.node_id).is_some() {
                within.rule_remarks.insert(key.clone(), remark.clone());
            }
        }
        within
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
            into.nodes.show(Arc::clone(node));
            if let Some(seen) = self.nodes.last_seen(node.number) {
                into.nodes.see(node.number, seen, self.level);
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

    /// The pauses after refusals that the orders of `within` met themselves, as if nobody else had been refused.
    fn backoffs_met_by(&self, within: &Self) -> OrdMap<BackoffKey, Backoff> {
        let mut met = OrdMap::new();
        for refused in within.instances.iter().filter(|one| is_refusal(one.failure)) {
            let key = BackoffKey {
                provider: refused.provider.clone(),
                region: Arc::clone(&refused.region),
                instance_type: Arc::clone(&refused.instance_type),
            };
            let Some(pause) = self.backoffs.get(&key) else { continue };
            let known = met.entry(key).or_insert(Backoff { failures: 0, ..*pause });
            known.failures = pause.failures.min(known.failures + 1);
        }
        met
    }

    /// Whatever stops losses and replacements of what is here has to be told: the fleet's breaker, those of its pools and of the
    /// zones of its nodes.
    fn is_told_of(&self, key: &BreakerKey) -> bool {
        match key.scope {
            BreakerScope::Fleet => true,
            BreakerScope::Pool => self.pools.contains_key(&*key.name),
            BreakerScope::Zone => {
                self.nodes.zones().any(|(zone, _)| BreakerKey::zone(zone) == *key)
            }
        }
    }
}

/// Whether a provider is left alone for a while after an order that failed so.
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

/// That a breaker which others share is open, and since when, but not what was counted among them or said of them.
fn without_words(breaker: &Breaker) -> Breaker {
    let reason: Arc<str> = Arc::from("too many nodes are in trouble, some of them of other pools");
    let opening = breaker.opening.as_ref().map(|opening| Opening {
        reason: Arc::clone(&reason),
        counts: BreakerCounts::default(),
        ..opening.clone()
    });
    let forced = breaker.forced.as_ref().map(|forced| BreakerOverride {
        reason: Arc::from("decided for more than your pools"),
        actor: Arc::from("an operator"),
        ..forced.clone()
    });
    Breaker { opening, forced, ..breaker.clone() }
}

fn spec_within(spec: &FleetSpec, scope: &Scope) -> FleetSpec {
    let pools = spec.pools.iter().filter(|pool| scope.has(&pool.name)).cloned().collect();
    FleetSpec { pools, ..spec.clone() }
}

use std::{collections::BTreeMap, fmt, sync::Arc};

use navarch_config::{BackupConfig, ExtraConfig};
use navarch_host::Clock;
use navarch_notify::{InstanceObserver, NodeHealthObserver, Notifier, Observers};
use navarch_proto::fleet::ProviderSpec;
use navarch_provider::{CustomProviders, Provider};
use navarch_scaling::{
    Autoscaler, Autoscalers, CustomNameError, check_custom_name, metrics_source::MetricsSource,
};

/// Extensions that an embedding application adds to a replica. Only the leader calls them, so all
/// replicas of a group should have the same plugins.
///
/// A leader that lacks a plugin reports it. A pool without its provider pauses launches and shows
/// the reason, a metric without its source has no data, and a pool without its autoscaler uses the
/// configured strategy.
///
/// A plugin that panics or times out is treated as absent: its pool holds its size, its metric has
/// no data, or its launch request is retried, and the reason is reported. See the crate
/// documentation for examples.
#[derive(Clone, Default)]
pub struct Plugins {
    autoscalers: BTreeMap<String, Arc<dyn Autoscaler>>,
    metrics: Vec<Arc<dyn MetricsSource>>,
    pub(super) providers: CustomProviders,
    pub(super) notifier: Option<Arc<dyn Notifier>>,
    pub(super) observers: Observers,
    pub(super) clock: Option<Clock>,
    pub(super) backup: Option<BackupConfig>,
    /// Settings from the configuration file that have no other field in the options.
    pub(super) extra: ExtraConfig,
}

/// An invalid plugin set, which prevents the replica from starting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginError {
    /// A plugin's name is invalid or could be confused with a built-in name.
    #[error(transparent)]
    Name(#[from] CustomNameError),
    /// Two metrics sources have the same name.
    #[error("two metrics sources are named {0:?}; rename one")]
    SameSource(String),
}

impl Plugins {
    /// Uses `autoscaler` for `pool` instead of the configured strategy. Size limits, cooldowns,
    /// manual targets and pauses still apply. The autoscaler's name must start with `x-`.
    #[must_use]
    pub fn autoscaler(mut self, pool: &str, autoscaler: Arc<dyn Autoscaler>) -> Self {
        self.autoscalers.insert(pool.to_owned(), autoscaler);
        self
    }

    /// Adds a pool metrics source. It is queried at its position in a pool's `metrics.order`, or
    /// after the built-in sources if the pool sets no order. The source's name must start with
    /// `x-`.
    #[must_use]
    pub fn metrics_source(mut self, source: Arc<dyn MetricsSource>) -> Self {
        self.metrics.push(source);
        self
    }

    /// Uses `provider` for the configured provider `name`, whose `type` must be `custom`.
    #[must_use]
    pub fn provider(self, name: &str, provider: Arc<dyn Provider>) -> Self {
        self.provider_built_by(name, move |_| Ok(Arc::clone(&provider)))
    }

    /// Builds the custom provider `name` from its configuration, and rebuilds it when that changes.
    /// If `build` fails, the pools that use the provider pause launches and show the error.
    #[must_use]
    pub fn provider_built_by(
        mut self,
        name: &str,
        build: impl Fn(&ProviderSpec) -> Result<Arc<dyn Provider>, String> + Send + Sync + 'static,
    ) -> Self {
        self.providers.add(name, Arc::new(build));
        self
    }

    /// Uses `notifier` to notify the workload system when `server.notifier.type` is `custom`.
    #[must_use]
    pub fn notifier(mut self, notifier: Arc<dyn Notifier>) -> Self {
        self.notifier = Some(notifier);
        self
    }

    /// Adds an observer that is notified when a node's health changes.
    #[must_use]
    pub fn health_observer(mut self, observer: Arc<dyn NodeHealthObserver>) -> Self {
        self.observers.health.push(observer);
        self
    }

    /// Adds an observer that is notified of stale and failed instances.
    #[must_use]
    pub fn instance_observer(mut self, observer: Arc<dyn InstanceObserver>) -> Self {
        self.observers.instances.push(observer);
        self
    }

    /// Uses `clock` for fleet logic: the replicated clock, controller intervals, and the timeouts
    /// of nodes, instances and calls. Raft and sockets keep using system time, so moving this clock
    /// does not affect leadership or disk I/O.
    ///
    /// Advance a fake clock in steps shorter than the heartbeat timeouts, and make a call between
    /// steps. The log and disk take real time, so the effects of one step may appear only after a
    /// later step.
    #[must_use]
    pub fn clock(mut self, clock: Clock) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Saves backups on `schedule` while this replica is the leader, instead of on the
    /// schedule in `server.backup`.
    #[must_use]
    pub fn backup(mut self, schedule: BackupConfig) -> Self {
        self.backup = Some(schedule);
        self
    }

    /// Returns the custom autoscalers by pool, after validating their names.
    pub(super) fn autoscalers(&self) -> Result<Autoscalers, PluginError> {
        Ok(Autoscalers::new(self.autoscalers.clone())?)
    }

    /// Returns the custom metrics sources, after checking that their names are valid and unique.
    pub(super) fn metrics(&self) -> Result<&[Arc<dyn MetricsSource>], PluginError> {
        for (position, source) in self.metrics.iter().enumerate() {
            check_custom_name("metrics source", source.name())?;
            if self.metrics[..position].iter().any(|other| other.name() == source.name()) {
                return Err(PluginError::SameSource(source.name().to_owned()));
            }
        }
        Ok(&self.metrics)
    }
}

impl fmt::Debug for Plugins {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |one: &Arc<dyn Autoscaler>| one.name().to_owned();
        let autoscalers: BTreeMap<_, _> =
            self.autoscalers.iter().map(|(pool, one)| (pool, named(one))).collect();
        let metrics: Vec<_> = self.metrics.iter().map(|source| source.name()).collect();
        formatter
            .debug_struct("Plugins")
            .field("autoscalers", &autoscalers)
            .field("metrics", &metrics)
            .field("providers", &self.providers)
            .field("notifier", &self.notifier.is_some())
            .field("observers", &self.observers)
            .field("clock", &self.clock)
            .field("backup", &self.backup)
            .field("extra", &self.extra)
            .finish()
    }
}

#[cfg(test)]
#[path = "plugins_test.rs"]
mod tests;

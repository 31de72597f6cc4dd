use std::sync::Arc;

use navarch_fleet::{FleetState, PoolName};
use navarch_host::{Clock, Mutex};
use navarch_notify::{
    Environment, NodeHealthObserver, NotificationTargets, Notifier, NotifyError,
    has_workload_system, is_scheduler, scheduler,
};
use navarch_proto::fleet::{NotifierSpec, ReplaceWebhook};
use navarch_scheduler::{Scheduler, SchedulerError};

/// Builds the notification targets for a notifier configuration.
pub type NotifierFactory =
    Box<dyn Fn(&NotifierSpec) -> Result<NotificationTargets, NotifyError> + Send + Sync>;

/// Builds the scheduler client for a notifier configuration.
pub type BuildScheduler =
    Box<dyn Fn(&NotifierSpec) -> Result<Arc<dyn Scheduler>, SchedulerError> + Send + Sync>;

/// A cache of built clients, keyed by their configuration.
type Built<T> = Mutex<Vec<(NotifierSpec, T)>>;

/// The configured notification targets and scheduler clients. Each is built on first use and
/// rebuilt when its configuration changes.
pub struct Notifiers {
    build: NotifierFactory,
    build_scheduler: BuildScheduler,
    built: Built<NotificationTargets>,
    schedulers: Built<Arc<dyn Scheduler>>,
}

impl Notifiers {
    /// Creates notifiers that are built from the configuration. `environment` supplies header
    /// values, and `custom` is the embedding application's notifier, if any.
    pub fn new(clock: Clock, environment: Environment, custom: Option<Arc<dyn Notifier>>) -> Self {
        let (its_clock, its_environment) = (clock.clone(), Arc::clone(&environment));
        let build: NotifierFactory = Box::new(move |spec| {
            NotificationTargets::build(spec, &clock, &environment, custom.as_ref())
        });
        let schedulers: BuildScheduler =
            Box::new(move |spec| scheduler(spec, &its_clock, &its_environment));
        Self::built_by(build).with_schedulers(schedulers)
    }

    /// Creates notifiers that are built by `build`, without scheduler support.
    pub fn built_by(build: NotifierFactory) -> Self {
        let no_scheduler: BuildScheduler = Box::new(|spec| {
            let message =
                format!("this binary does not support schedulers of type {}", spec.r#type);
            Err(SchedulerError::Refused(message))
        });
        let (built, schedulers) = (Mutex::default(), Mutex::default());
        Self { build, build_scheduler: no_scheduler, built, schedulers }
    }

    /// Sets the factory for scheduler clients.
    #[doc(hidden)]
    pub fn with_schedulers(self, build: BuildScheduler) -> Self {
        Self { build_scheduler: build, ..self }
    }

    /// Returns the notifier for a pool's workload system.
    pub(crate) fn notifier(
        &self,
        fleet: &FleetState,
        pool: Option<&PoolName>,
    ) -> Result<Arc<dyn Notifier>, NotifyError> {
        let channels = self.channels(fleet, fleet.notifier_of(pool));
        channels.map(|channels| channels.notifier)
    }

    /// Builds the client for the webhook that replaces an external pool's machines.
    pub(crate) fn owner(&self, webhook: &ReplaceWebhook) -> Result<Arc<dyn Notifier>, NotifyError> {
        (self.build)(&webhook.to_notifier()).map(|targets| targets.notifier)
    }

    /// Returns the configured observer of node health, if any.
    pub(crate) fn health(
        &self,
        fleet: &FleetState,
    ) -> Result<Option<Arc<dyn NodeHealthObserver>>, NotifyError> {
        let channels = self.channels(fleet, fleet.notifier_of(None));
        channels.map(|channels| channels.health)
    }

    /// Returns the client for the scheduler that `spec` configures.
    pub(crate) fn scheduler(
        &self,
        fleet: &FleetState,
        spec: &NotifierSpec,
    ) -> Result<Arc<dyn Scheduler>, SchedulerError> {
        built(&self.schedulers, fleet, spec, &self.build_scheduler)
    }

    fn channels(
        &self,
        fleet: &FleetState,
        spec: Option<&NotifierSpec>,
    ) -> Result<NotificationTargets, NotifyError> {
        match spec.filter(|spec| receives_notifications(spec)) {
            Some(spec) => built(&self.built, fleet, spec, &self.build),
            None => Ok(NotificationTargets::noop()),
        }
    }
}

/// Returns the cached client for `spec`, building it if needed. Building also evicts clients that
/// are no longer configured.
fn built<T: Clone, E>(
    built: &Built<T>,
    fleet: &FleetState,
    spec: &NotifierSpec,
    build: impl Fn(&NotifierSpec) -> Result<T, E>,
) -> Result<T, E> {
    let mut built = built.lock();
    if let Some((_, known)) = built.iter().find(|(known, _)| known == spec) {
        return Ok(known.clone());
    }
    let new = build(spec)?;
    built.retain(|(known, _)| notifiers(fleet).any(|named| named == known));
    built.push((spec.clone(), new.clone()));
    Ok(new)
}

/// Returns the fleet-wide notifier configuration and that of each pool, including duplicates.
fn notifiers(fleet: &FleetState) -> impl Iterator<Item = &NotifierSpec> {
    let pools = fleet.spec().map_or(&[][..], |spec| &spec.pools);
    let custom = pools.iter().filter_map(|pool| pool.notifier.as_ref());
    fleet.settings().notifier.iter().chain(custom)
}

/// Returns the distinct scheduler configurations.
pub(crate) fn schedulers(fleet: &FleetState) -> Vec<&NotifierSpec> {
    let mut all: Vec<&NotifierSpec> = Vec::new();
    for spec in notifiers(fleet).filter(|spec| is_scheduler(spec)) {
        if !all.contains(&spec) {
            all.push(spec);
        }
    }
    all
}

/// How a pool is integrated with a workload system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workloads {
    /// No workload system is configured, so drains do not wait.
    Unconfigured,
    /// The workload system receives notifications and is polled for drain status.
    Notified,
    /// A scheduler integration syncs node state and reads running work.
    Scheduler,
}

impl Workloads {
    /// Returns the integration for the nodes of `pool`, or for nodes without a pool.
    pub(crate) fn of(fleet: &FleetState, pool: Option<&PoolName>) -> Self {
        match fleet.notifier_of(pool) {
            Some(spec) if is_scheduler(spec) => Self::Scheduler,
            Some(spec) if receives_notifications(spec) => Self::Notified,
            Some(_) | None => Self::Unconfigured,
        }
    }
}

fn receives_notifications(spec: &NotifierSpec) -> bool {
    has_workload_system(Some(spec)) && !is_scheduler(spec)
}

use std::sync::{Arc, Mutex, PoisonError};

use navarch_fleet::{FleetState, PoolName};
use navarch_host::Clock;
use navarch_notify::{
    Channels, Environment, NodeHealthObserver, Notifier, NotifyError, is_scheduler, scheduler,
    tells_workloads,
};
use navarch_proto::fleet::NotifierSpec;
use navarch_scheduler::{Scheduler, SchedulerError};

/// Makes those whom a configuration has told, or says why that cannot be.
pub type BuildChannels = Box<dyn Fn(&NotifierSpec) -> Result<Channels, NotifyError> + Send + Sync>;

/// Makes the scheduler that a configuration names, or says why that cannot be.
pub type BuildScheduler =
    Box<dyn Fn(&NotifierSpec) -> Result<Arc<dyn Scheduler>, SchedulerError> + Send + Sync>;

/// What was built, by the part of the configuration that it was built from.
type Built<T> = Mutex<Vec<(NotifierSpec, T)>>;

/// Whom the fleet's configuration has told of nodes: built once, and again when its part of the
/// configuration changes.
pub struct Notifiers {
    build: BuildChannels,
    build_scheduler: BuildScheduler,
    built: Built<Channels>,
    schedulers: Built<Arc<dyn Scheduler>>,
}

impl Notifiers {
    /// Built as the configuration says; headers are filled in from `environment`, and `own` is the notifier of the
    /// program that this replica is part of.
    pub fn new(clock: Clock, environment: Environment, own: Option<Arc<dyn Notifier>>) -> Self {
        let (its_clock, its_environment) = (clock.clone(), Arc::clone(&environment));
        let build: BuildChannels =
            Box::new(move |spec| Channels::build(spec, &clock, &environment, own.as_ref()));
        let schedulers: BuildScheduler =
            Box::new(move |spec| scheduler(spec, &its_clock, &its_environment));
        Self::built_by(build).with_schedulers(schedulers)
    }

    /// Built by `build`.
    pub fn built_by(build: BuildChannels) -> Self {
        let no_scheduler: BuildScheduler = Box::new(|spec| {
            let message = format!("this program speaks to no scheduler of type {}", spec.r#type);
            Err(SchedulerError::Refused(message))
        });
        let (built, schedulers) = (Mutex::default(), Mutex::default());
        Self { build, build_scheduler: no_scheduler, built, schedulers }
    }

    /// The same with schedulers that `build` makes.
    #[doc(hidden)]
    pub fn with_schedulers(self, build: BuildScheduler) -> Self {
        Self { build_scheduler: build, ..self }
    }

    /// The workload system of a pool, or why it cannot be told.
    pub(crate) fn notifier(
        &self,
        fleet: &FleetState,
        pool: Option<&PoolName>,
    ) -> Result<Arc<dyn Notifier>, NotifyError> {
        let channels = self.channels(fleet, fleet.notifier_of(pool));
        channels.map(|channels| channels.notifier)
    }

    /// Who the configuration has told of nodes' health, if anybody.
    pub(crate) fn health(
        &self,
        fleet: &FleetState,
    ) -> Result<Option<Arc<dyn NodeHealthObserver>>, NotifyError> {
        let channels = self.channels(fleet, fleet.notifier_of(None));
        channels.map(|channels| channels.health)
    }

    /// The scheduler that `spec` names.
    pub(crate) fn scheduler(
        &self,
        fleet: &FleetState,
        spec: &NotifierSpec,
    ) -> Result<Arc<dyn Scheduler>, SchedulerError> {
        built(&self.schedulers, (fleet, spec), &self.build_scheduler)
    }

    /// Has the next call build the scheduler again, from its files as they are then.
    pub(crate) fn forget_scheduler(&self, spec: &NotifierSpec) {
        self.schedulers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|(known, _)| known != spec);
    }

    fn channels(
        &self,
        fleet: &FleetState,
        spec: Option<&NotifierSpec>,
    ) -> Result<Channels, NotifyError> {
        match spec.filter(|spec| is_told(spec)) {
            Some(spec) => built(&self.built, (fleet, spec), &self.build),
            None => Ok(Channels::noop()),
        }
    }
}

/// What was built for `spec`, or is now. What the configuration no longer names is forgotten.
fn built<T: Clone, E>(
    built: &Built<T>,
    (fleet, spec): (&FleetState, &NotifierSpec),
    build: impl Fn(&NotifierSpec) -> Result<T, E>,
) -> Result<T, E> {
    let mut built = built.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, known)) = built.iter().find(|(known, _)| known == spec) {
        return Ok(known.clone());
    }
    let new = build(spec)?;
    built.retain(|(known, _)| notifiers(fleet).any(|named| named == known));
    built.push((spec.clone(), new.clone()));
    Ok(new)
}

/// All that the configuration names, those of pools as often as they are named.
fn notifiers(fleet: &FleetState) -> impl Iterator<Item = &NotifierSpec> {
    let pools = fleet.spec().map_or(&[][..], |spec| &spec.pools);
    let own = pools.iter().filter_map(|pool| pool.notifier.as_ref());
    fleet.settings().notifier.iter().chain(own)
}

/// The schedulers that the configuration names, each once.
pub(crate) fn schedulers(fleet: &FleetState) -> Vec<&NotifierSpec> {
    let mut all: Vec<&NotifierSpec> = Vec::new();
    for spec in notifiers(fleet).filter(|spec| is_scheduler(spec)) {
        if !all.contains(&spec) {
            all.push(spec);
        }
    }
    all
}

/// Who learns what becomes of a node's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workloads {
    /// Nobody: there is nothing to wait for.
    Nobody,
    /// A workload system that is told, and asked whether a node is drained.
    Told,
    /// A scheduler whose nodes and work are looked at.
    Scheduler,
}

impl Workloads {
    /// Of the machines of a pool, and of those of none.
    pub(crate) fn of(fleet: &FleetState, pool: Option<&PoolName>) -> Self {
        match fleet.notifier_of(pool) {
            Some(spec) if is_scheduler(spec) => Self::Scheduler,
            Some(spec) if is_told(spec) => Self::Told,
            Some(_) | None => Self::Nobody,
        }
    }
}

fn is_told(spec: &NotifierSpec) -> bool {
    tells_workloads(Some(spec)) && !is_scheduler(spec)
}

//! The leader's control loops. Each controller plans a list of steps as a pure function of the
//! fleet state and then applies them. An intent is always committed to the log before the provider
//! is called.
//!
//! | module | purpose |
//! |---|---|
//! | `cloud` | rate-limited calls to cloud providers |
//! | `notify` | notifications to the workload system and observers |
//! | `scheduling` | syncs node state to Slurm and Kubernetes, and reads their demand |
//! | `breaker` | detects lost and failing nodes, and suspends remediation on mass failures |
//! | `bootstrap` | sets up new machines over SSH |
//! | `provisioning` | launches instances until each pool reaches its target |
//! | `operations` | repairs, replaces and removes machines, step by step |
//! | `replacement` | plans repairs and replacements below feature level 2 |
//! | `scaling` | sets pool sizes |
//! | `cleanup` | terminates instances and deletes old records |
//! | `periods`, `retries` | polling intervals and retry backoff |
//!
//! A module imports only from modules listed above it.

mod bootstrap;
mod breaker;
mod cleanup;
mod cloud;
mod notify;
mod operations;
mod periods;
mod provisioning;
mod replacement;
mod retries;
mod scaling;
mod scheduling;

#[cfg(test)]
mod autoscaling_metrics_test;
#[cfg(test)]
mod idle_test;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use navarch_breaker::MissingInstances;
use navarch_notify::Observers;
use navarch_scaling::{Autoscalers, metrics_source::Sources};
use navarch_store::{leader::Controller, liveness::Liveness};

#[doc(hidden)]
pub use self::{
    bootstrap::access::SshAccess,
    notify::{
        alert_sender::{AlertSender, BuildWebhook},
        notifiers::BuildScheduler,
    },
};
use self::{
    bootstrap::{bootstrapper::Bootstrapper, set_ups::SetUps},
    breaker::{breaker_controller::Breaker, lost_nodes::LostNodes},
    notify::keyed_calls::BusyKeys,
    provisioning::{stale_instances::StaleInstances, unresolved_launches::UnresolvedLaunches},
    scheduling::{scheduler_nodes, schedulers::Schedulers},
};
pub use self::{
    cloud::providers::{ProviderFactory, Providers},
    notify::notifiers::{NotifierFactory, Notifiers},
};
#[doc(hidden)]
pub use navarch_provider::launch::AgentDelivery;

/// The old name of [`ProviderFactory`].
#[deprecated(since = "0.3.0", note = "renamed to `ProviderFactory`")]
pub type Build = ProviderFactory;

/// The old name of [`NotifierFactory`].
#[deprecated(since = "0.3.0", note = "renamed to `NotifierFactory`")]
pub type BuildChannels = NotifierFactory;

/// The shared dependencies of the controllers.
#[derive(Clone)]
pub struct ControllerParts {
    /// The last heartbeat of each node.
    pub liveness: Arc<Liveness>,
    /// The configured cloud providers.
    pub providers: Arc<Providers>,
    /// The autoscaler's metrics sources: `metrics_source::built_in`, plus any that the application
    /// adds with [`Sources::with`].
    pub metrics: Arc<Sources>,
    /// Selects the autoscaler for each pool.
    pub autoscalers: Autoscalers,
    /// The notification targets defined in the configuration.
    pub notifiers: Arc<Notifiers>,
    /// Additional observers of node events.
    pub observers: Observers,
}

/// Creates all controllers for a new leader session.
#[expect(clippy::too_many_lines, reason = "a table with one entry for each controller")]
pub fn all(parts: &ControllerParts) -> Vec<Box<dyn Controller>> {
    let ControllerParts { liveness, providers, metrics, autoscalers, notifiers, observers } = parts;
    let (busy_keys, unresolved_launches, missing_instances) =
        (BusyKeys::default(), UnresolvedLaunches::default(), MissingInstances::default());
    let (set_ups, schedulers) = (SetUps::default(), Schedulers::new(Arc::clone(liveness)));
    let bootstrapper = providers.ssh().map(|ssh| -> Box<dyn Controller> {
        Box::new(
            Bootstrapper::new(Arc::clone(providers), Arc::clone(ssh), set_ups.clone())
                .with_schedulers(schedulers.clone()),
        )
    });
    let mut all: Vec<Box<dyn Controller>> = vec![
        Box::new(
            scheduler_nodes::SchedulerNodes::new(Arc::clone(notifiers), schedulers.clone())
                .with_rng(providers.rng().clone()),
        ),
        Box::new(notify::drainer::Drainer::new(
            Arc::clone(notifiers),
            Arc::clone(liveness),
            busy_keys.clone(),
        )),
        Box::new(
            scaling::autoscaler::Autoscaler::new(Arc::clone(metrics), autoscalers.clone())
                .with_schedulers(schedulers.clone()),
        ),
        Box::new(
            provisioning::provisioner::Provisioner::new(Arc::clone(providers))
                .with_unresolved_launches(unresolved_launches.clone()),
        ),
        Box::new(scaling::spares::Spares::new(Arc::clone(liveness), schedulers.clone())),
        Box::new(
            scaling::scale_down::ScaleDown::new(Arc::clone(liveness))
                .with_schedulers(schedulers.clone()),
        ),
        Box::new(cleanup::terminator::Terminator::new(Arc::clone(providers), schedulers.clone())),
        Box::new(
            StaleInstances::new(Arc::clone(liveness), Arc::clone(providers))
                .aware_of(set_ups)
                .with_schedulers(schedulers.clone()),
        ),
        Box::new(Breaker::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(LostNodes::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(
            replacement::replacer::Replacer::new(Arc::clone(providers), Arc::clone(liveness))
                .aware_of(missing_instances.clone())
                .with_schedulers(schedulers.clone()),
        ),
        Box::new(operations::machine_ends::MachineEnds::new(Arc::clone(providers))),
        Box::new(cloud::locations::Locations::new(Arc::clone(providers))),
        Box::new(scheduling::node_labels::NodeLabels(Arc::clone(notifiers), schedulers.clone())),
        Box::new(scheduling::job_results::JobResults(Arc::clone(notifiers), schedulers.clone())),
        Box::new(operations::rollouts::Rollouts(Arc::clone(liveness))),
        Box::new(navarch_checks::Checks::new(scheduling::workload::KnownWork(
            Arc::clone(liveness),
            schedulers.clone(),
        ))),
        Box::new(operations::controller::Operations {
            providers: Arc::clone(providers),
            liveness: Arc::clone(liveness),
            missing_instances: missing_instances.clone(),
            schedulers: schedulers.clone(),
        }),
        Box::new(operations::host_repairs::HostRepairs::new(
            Arc::clone(providers),
            schedulers.clone(),
        )),
        Box::new(operations::restarter::Restarter::new(Arc::clone(providers), schedulers.clone())),
        Box::new(
            cleanup::orphans::Orphans::new(Arc::clone(liveness), Arc::clone(providers))
                .with_unresolved_launches(unresolved_launches)
                .with_missing_instances(missing_instances)
                .with_schedulers(schedulers.clone()),
        ),
        Box::new(notify::cordon_notifier::CordonNotifier::new(Arc::clone(notifiers), busy_keys)),
        Box::new(notify::observer_dispatcher::ObserverDispatcher::new(
            observers.clone(),
            Arc::clone(notifiers),
        )),
        Box::new(breaker::digest::Digest::new(Arc::clone(liveness))),
        Box::new(cleanup::retention::Retention),
        Box::new(navarch_store::LevelController),
        Box::new(
            notify::alerts::Alerts::default()
                .with_source(Box::new(operations::waits::Waits(schedulers.clone())))
                .with_source(Box::new(schedulers))
                .with_source(Box::new(notify::alert_rules::Overload(Arc::clone(liveness))))
                .with_source(Box::new(Arc::clone(&providers.counts)))
                .with_source(Box::new(cleanup::orphans_limit::OrphanAlerts(Arc::clone(liveness)))),
        ),
        Box::new(scaling::retirement::Retirement::default()),
        Box::new(cleanup::adopter::Adopter::new(Arc::clone(providers))),
    ];
    all.extend(bootstrapper);
    all
}

//! The leader's control loops. Each plans purely, from a state of the fleet to a list of steps, and then
//! carries the steps out: intent into the log first, the provider called afterwards.
//!
//! | module | for |
//! |---|---|
//! | `cloud` | calls to the clouds, at the rate they allow |
//! | `notify` | telling the workload system and observers |
//! | `scheduling` | Slurm and Kubernetes: their nodes follow the fleet's, and their work says which machines are needed |
//! | `breaker` | silent and failing nodes, and when to stop acting on them |
//! | `bootstrap` | setting up new machines over SSH |
//! | `provisioning` | from a pool's target to running instances |
//! | `replacement` | replacing lost and unhealthy nodes |
//! | `scaling` | the size of pools |
//! | `cleanup` | instances and records that have to go |
//! | `level` | controller: the group goes to the level that all of its replicas know |
//! | `backup` | controller: each slot of the schedule has a snapshot in the leader's directory |
//! | `periods`, `retries` | how often controllers look, and when a failed call is made again |
//!
//! A module imports only from those above it.

mod backup;
mod bootstrap;
mod breaker;
mod cleanup;
mod cloud;
mod level;
mod notify;
mod periods;
mod provisioning;
mod replacement;
mod retries;
mod scaling;
mod scheduling;

#[cfg(test)]
mod figures_test;
#[cfg(test)]
mod idle_test;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use navarch_notify::Observers;
use navarch_scaling::{Autoscalers, metrics_source::Sources};
use navarch_store::{leader::Controller, liveness::Liveness};

#[doc(hidden)]
pub use self::{
    backup::{BackupParts, Backups},
    bootstrap::access::SshAccess,
    notify::{
        alert_sender::{AlertSender, BuildWebhook},
        notifiers::BuildScheduler,
    },
};
use self::{
    bootstrap::{bootstrapper::Bootstrapper, set_ups::SetUps},
    breaker::{
        breaker_controller::Breaker, lost_nodes::LostNodes, missing_instances::MissingInstances,
    },
    notify::keyed_calls::BusyKeys,
    provisioning::{stale_instances::StaleInstances, unresolved_orders::UnresolvedOrders},
    scheduling::{scheduler_nodes, schedulers::Schedulers},
};
pub use self::{
    cloud::providers::{Build, Providers},
    notify::notifiers::{BuildChannels, Notifiers},
};
#[doc(hidden)]
pub use cloud::providers::AgentDelivery;

/// What the controllers work with.
#[derive(Clone)]
pub struct ControllerParts {
    /// Who was heard from when.
    pub liveness: Arc<Liveness>,
    /// The clouds.
    pub providers: Arc<Providers>,
    /// Where the autoscaler's figures come from: `metrics_source::built_in`, and whatever sources a composition
    /// root adds to it with [`Sources::with`].
    pub metrics: Arc<Sources>,
    /// Which autoscaler each pool goes by.
    pub autoscalers: Autoscalers,
    /// Whom the configuration has told of nodes.
    pub notifiers: Arc<Notifiers>,
    /// Who else is told.
    pub observers: Observers,
}

/// Fresh controllers for a session.
pub fn all(parts: &ControllerParts) -> Vec<Box<dyn Controller>> {
    let ControllerParts { liveness, providers, metrics, autoscalers, notifiers, observers } = parts;
    let (busy_keys, unresolved_orders, missing_instances) =
        (BusyKeys::default(), UnresolvedOrders::default(), MissingInstances::default());
    let (set_ups, schedulers) = (SetUps::default(), Schedulers::default());
    let bootstrapper = providers.ssh().map(|ssh| -> Box<dyn Controller> {
        Box::new(Bootstrapper::new(Arc::clone(providers), Arc::clone(ssh), set_ups.clone()))
    });
    let mut all: Vec<Box<dyn Controller>> = vec![
        Box::new(scheduler_nodes::SchedulerNodes::new(Arc::clone(notifiers), schedulers.clone())),
        Box::new(
            scaling::autoscaler::Autoscaler::new(Arc::clone(metrics), autoscalers.clone())
                .asking(schedulers.clone()),
        ),
        Box::new(
            provisioning::provisioner::Provisioner::new(Arc::clone(providers))
                .telling(unresolved_orders.clone()),
        ),
        Box::new(scaling::spares::Spares::new(Arc::clone(liveness), schedulers.clone())),
        Box::new(
            scaling::scale_down::ScaleDown::new(Arc::clone(liveness)).asking(schedulers.clone()),
        ),
        Box::new(cleanup::terminator::Terminator::new(Arc::clone(providers))),
        Box::new(
            StaleInstances::new(Arc::clone(liveness), Arc::clone(providers))
                .aware_of(set_ups)
                .asking(schedulers.clone()),
        ),
        Box::new(Breaker::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(LostNodes::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(
            replacement::replacer::Replacer::new(Arc::clone(providers), Arc::clone(liveness))
                .aware_of(missing_instances.clone())
                .asking(schedulers.clone()),
        ),
        Box::new(replacement::host_repairs::HostRepairs::new(Arc::clone(providers))),
        Box::new(replacement::restarter::Restarter::new(Arc::clone(providers))),
        Box::new(
            cleanup::orphans::Orphans::new(Arc::clone(liveness), Arc::clone(providers))
                .told_by(unresolved_orders)
                .telling(missing_instances)
                .asking(schedulers.clone()),
        ),
        Box::new(notify::drainer::Drainer::new(Arc::clone(notifiers), busy_keys.clone())),
        Box::new(notify::cordon_notifier::CordonNotifier::new(Arc::clone(notifiers), busy_keys)),
        Box::new(notify::observer_dispatcher::ObserverDispatcher::new(
            observers.clone(),
            Arc::clone(notifiers),
        )),
        Box::new(breaker::digest::Digest::new(Arc::clone(liveness))),
        Box::new(cleanup::retention::Retention),
        Box::new(level::Level),
        Box::new(notify::alerts::Alerts::default().with_source(Box::new(schedulers))),
        Box::new(scaling::retirement::Retirement::default()),
        Box::new(cleanup::adopter::Adopter::new(Arc::clone(providers))),
    ];
    all.extend(bootstrapper);
    all
}

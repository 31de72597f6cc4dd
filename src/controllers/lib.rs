//! The leader's control loops. Each controller plans a list of steps as a pure function of the
//! fleet state and then applies them. An intent is always committed to the log before the provider
//! is called.
//!
//! | module | purpose |
//! |---|---|
//! | `alert` | raises and sends alerts |
//! | `breaker` | suspends remediation on mass failures |
//! | `check` | runs active checks on idle nodes |
//! | `cost` | the launches still allowed once a pool's cost budget is spent |
//! | `instance` | launches, sets up, adopts and terminates machines |
//! | `node` | detects lost nodes, and reports cordons |
//! | `operation` | drains, repairs, replaces and removes machines, step by step |
//! | `pool` | sets pool sizes, and manages spares |
//! | `provider` | rate-limited calls to cloud providers |
//! | `rollout` | creates the operations of rollouts |
//! | `scheduler` | syncs node state to Slurm and Kubernetes, and reads their demand |
//! | `topology` | records the locations of machines |
//! | `retention` | deletes old records and enforces expiry times |
//! | `notify`, `ssh` | notification targets and observers; the SSH client |
//! | `keyed_calls`, `periods`, `reasons`, `retries` | concurrent calls, intervals, limits and backoff |

mod alert;
mod breaker;
mod check;
mod cost;
mod instance;
mod keyed_calls;
mod node;
mod notify;
mod operation;
mod periods;
mod pool;
mod provider;
mod reasons;
mod retention;
mod retries;
mod rollout;
mod scheduler;
mod ssh;
mod topology;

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
    alert::alert_sender::{AlertSender, BuildWebhook},
    instance::launch::earlier_cluster::{EarlierBackup, FindEarlierBackup},
    notify::notifiers::BuildScheduler,
    ssh::access::SshAccess,
};
use self::{
    breaker::{breaker_controller::Breaker, missing_instances::MissingInstances},
    instance::{
        bootstrap::{bootstrapper::Bootstrapper, set_ups::SetUps},
        launch::{stale_instances::StaleInstances, unresolved_launches::UnresolvedLaunches},
        orphan::orphans_limit::OrphanAlerts,
    },
    keyed_calls::BusyKeys,
    node::lost_nodes::LostNodes,
    pool::{missing_metrics::MissingMetrics, unused_reservations::UnusedReservations},
    scheduler::{scheduler_nodes, schedulers::Schedulers},
};
pub use self::{
    notify::notifiers::{NotifierFactory, Notifiers},
    provider::providers::{ProviderFactory, Providers},
};
#[doc(hidden)]
pub use navarch_provider::launch::AgentDelivery;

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
        Box::new(Bootstrapper::new(
            Arc::clone(providers),
            Arc::clone(ssh),
            set_ups.clone(),
            schedulers.clone(),
        ))
    });
    let announcer =
        node::cordon_notifier::CordonNotifier::new(Arc::clone(notifiers), busy_keys.clone());
    let undelivered_notices = announcer.undelivered.clone();
    let mut all: Vec<Box<dyn Controller>> = vec![
        Box::new(
            scheduler_nodes::SchedulerNodes::new(Arc::clone(notifiers), schedulers.clone())
                .with_cluster_id(providers.cluster_id())
                .with_rng(providers.rng().clone()),
        ),
        Box::new(operation::drain::drainer::Drainer::new(
            Arc::clone(notifiers),
            Arc::clone(liveness),
            busy_keys,
        )),
        Box::new(pool::autoscaler::Autoscaler::new(
            Arc::clone(metrics),
            autoscalers.clone(),
            schedulers.clone(),
        )),
        Box::new(instance::launch::provisioner::Provisioner::new(
            Arc::clone(providers),
            unresolved_launches.clone(),
        )),
        Box::new(pool::launch_groups::LaunchGroupController {
            providers: Arc::clone(providers),
            schedulers: schedulers.clone(),
        }),
        Box::new(scheduler::members::Members(schedulers.clone())),
        Box::new(pool::spares::Spares::new(Arc::clone(liveness), schedulers.clone())),
        Box::new(pool::scale_down::ScaleDown::new(Arc::clone(liveness), schedulers.clone())),
        Box::new(instance::terminator::Terminator::new(Arc::clone(providers), schedulers.clone())),
        Box::new(StaleInstances::new(
            Arc::clone(liveness),
            Arc::clone(providers),
            set_ups,
            schedulers.clone(),
        )),
        Box::new(Breaker::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(LostNodes::new(Arc::clone(liveness), missing_instances.clone())),
        Box::new(scheduler::silences::Silences {
            providers: Arc::clone(providers),
            liveness: Arc::clone(liveness),
            missing_instances: missing_instances.clone(),
            schedulers: schedulers.clone(),
        }),
        Box::new(operation::machine_ends::MachineEnds::new(Arc::clone(providers))),
        Box::new(topology::locations::Locations::new(Arc::clone(providers))),
        Box::new(scheduler::node_labels::NodeLabels(Arc::clone(notifiers), schedulers.clone())),
        Box::new(scheduler::job_results::JobResults(Arc::clone(notifiers), schedulers.clone())),
        Box::new(rollout::rollouts::Rollouts(Arc::clone(liveness))),
        Box::new(check::controller::Checks::new(scheduler::workload::KnownWork(
            Arc::clone(liveness),
            schedulers.clone(),
        ))),
        Box::new(operation::power::Power {
            providers: Arc::clone(providers),
            schedulers: schedulers.clone(),
        }),
        Box::new(operation::controller::Operations {
            providers: Arc::clone(providers),
            liveness: Arc::clone(liveness),
            missing_instances: missing_instances.clone(),
            schedulers: schedulers.clone(),
        }),
        Box::new(operation::host_repairs::HostRepairs::new(
            Arc::clone(providers),
            schedulers.clone(),
        )),
        Box::new(operation::hand_overs::HandOvers::new(
            Arc::clone(providers),
            Arc::clone(notifiers),
            schedulers.clone(),
        )),
        Box::new(operation::restarter::Restarter::new(Arc::clone(providers), schedulers.clone())),
        Box::new(instance::orphan::orphans::Orphans::new(
            Arc::clone(liveness),
            Arc::clone(providers),
            unresolved_launches,
            missing_instances,
            schedulers.clone(),
        )),
        Box::new(announcer),
        Box::new(notify::observer_dispatcher::ObserverDispatcher::new(
            observers.clone(),
            Arc::clone(notifiers),
        )),
        Box::new(node::digest::Digest::new(Arc::clone(liveness))),
        Box::new(retention::Retention),
        Box::new(navarch_store::LevelController),
        Box::new(
            alert::alerts::Alerts::default()
                .with_source(Box::new(scheduler::problems::SchedulerProblems(schedulers.clone())))
                .with_source(Box::new(undelivered_notices))
                .with_source(Box::new(MissingMetrics(autoscalers.clone())))
                .with_source(Box::new(UnusedReservations(Arc::clone(providers))))
                .with_source(Box::<navarch_health::HealthEvaluator>::default())
                .with_source(Box::new(operation::waits::Waits(schedulers.clone())))
                .with_source(Box::new(scheduler::conflicts::Conflicts(schedulers.clone())))
                .with_source(Box::new(scheduler::dead_machines::StrandedPods(schedulers.clone())))
                .with_source(Box::new(schedulers))
                .with_source(Box::new(alert::sources::Agents(Arc::clone(liveness))))
                .with_source(Box::<alert::outdated_agents::OutdatedAgents>::default())
                .with_source(Box::new(Arc::clone(&providers.counts)))
                .with_source(Box::new(OrphanAlerts(Arc::clone(liveness)))),
        ),
        Box::new(pool::retirement::Retirement::default()),
        Box::new(instance::adopter::Adopter::new(Arc::clone(providers), Arc::clone(notifiers))),
    ];
    all.extend(bootstrapper);
    all
}

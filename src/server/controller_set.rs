use std::sync::{Arc, OnceLock};

use navarch_cluster::Replica;
use navarch_config::SecretRules;
use navarch_controllers::{
    AlertSender, BuildWebhook, ControllerParts, NotifierFactory, Notifiers, Providers,
};
use navarch_host::Clock;
use navarch_notify::{AlertWebhook, Environment, NotificationTargets, Notifier, NotifyError};
use navarch_provider::{CallCounts, power::SitePower, registry::BuildContext};
use navarch_scaling::{Autoscalers, metrics_source::Sources};
use navarch_scheduler::SchedulerError;
use navarch_store::{FleetStore, leader::ControllerSet, liveness::Liveness};
use tokio_util::sync::CancellationToken;

use super::{Options, agent_launcher::booter, host::Host, providers, voters};

/// The state that controllers keep from one leadership term of this replica to the next.
pub(super) struct ControllerHandles {
    pub(super) liveness: Arc<Liveness>,
    pub(super) metrics: Arc<Sources>,
    pub(super) autoscalers: Autoscalers,
    pub(super) provider_calls: Arc<CallCounts>,
}

/// Returns the factory that builds the controllers each time this replica becomes the leader.
/// Providers are built on the first such occasion, because they tag machines with the cluster id,
/// which is not known until the group is formed or restored.
pub(super) fn make(
    options: &Options,
    host: &Host,
    replica: &Replica,
    store: &FleetStore,
    handles: ControllerHandles,
    stopping: &CancellationToken,
) -> ControllerSet {
    let ControllerHandles { liveness, metrics, autoscalers, provider_calls } = handles;
    let providers = OnceLock::new();
    let (replica, store) = (replica.clone(), store.clone());
    let (clock, spawner) = (host.clock.clone(), Arc::clone(&host.spawner));
    let stopping = stopping.clone();
    let delivery = super::delivery::delivery(options, &replica);
    let own = options.config.replica.clone();
    let data_dir = options.data_dir.clone().unwrap_or_else(|| own.data_dir.clone());
    let plugins = options.plugins.clone();
    let environment: Environment = super::auth::outbound_environment();
    let notifier = plugins.notifier.clone();
    let rules = plugins.extra.secrets.clone();
    let channels = channels(clock.clone(), Arc::clone(&environment), rules.clone(), notifier);
    let schedulers = schedulers(clock.clone(), Arc::clone(&environment), rules.clone());
    let notifiers = Arc::new(Notifiers::built_by(channels).with_schedulers(schedulers));
    let webhook = webhook(clock.clone(), Arc::clone(&environment), rules.clone());
    Arc::new(move || {
        provider_calls.forget_failures();
        let providers = providers.get_or_init(|| {
            let context = BuildContext {
                clock: clock.clone(),
                spawner: Arc::clone(&spawner),
                booter: booter(&own, &clock, &spawner, &stopping),
                voters: voters(&replica),
                replica: own.name.clone(),
                environment: Arc::clone(&environment),
                own: plugins.providers.clone(),
            };
            // Controllers are built only after this replica becomes the leader, so the group id is
            // known.
            let group_id = replica.status().cluster_id.unwrap_or_default();
            let cluster_id = store.view().fleet.cluster_id(&group_id).to_owned();
            let power =
                SitePower::new(&context, plugins.extra.restart_command.clone(), rules.clone());
            let build = providers::build(context, rules.clone());
            let earlier_backup = super::backup::earlier_backup(replica.clone(), &cluster_id);
            let providers = Providers::built_by(build, cluster_id, clock.clone())
                .with_power(Arc::new(power))
                .minding_earlier_clusters(earlier_backup);
            let ssh = providers::ssh(&own, &data_dir, &replica, &clock);
            let providers = providers.with_ssh(ssh).delivering(delivery.clone());
            Arc::new(providers.counting(Arc::clone(&provider_calls)))
        });
        let mut all = navarch_controllers::all(&ControllerParts {
            liveness: Arc::clone(&liveness),
            providers: Arc::clone(providers),
            metrics: Arc::clone(&metrics),
            autoscalers: autoscalers.clone(),
            notifiers: Arc::clone(&notifiers),
            observers: plugins.observers.clone(),
        });
        let cluster = replica.status().cluster_id.unwrap_or_default();
        all.push(Box::new(AlertSender::new(Arc::clone(&webhook), cluster)));
        all
    })
}

/// Returns a factory for the alert webhook that first checks whether its secrets may be sent to its
/// URL.
fn webhook(clock: Clock, environment: Environment, rules: SecretRules) -> BuildWebhook {
    Arc::new(move |spec| {
        let secret_url = (!spec.url_env.is_empty()).then(|| environment(&spec.url_env)).flatten();
        rules.check_notifications(spec, secret_url.as_deref()).map_err(NotifyError::Failed)?;
        AlertWebhook::new(spec.clone(), clock.clone(), Arc::clone(&environment))
    })
}

/// Returns a factory for workload scheduler clients, which first checks whether the configured
/// token may be sent to the scheduler.
fn schedulers(
    clock: Clock,
    environment: Environment,
    rules: SecretRules,
) -> navarch_controllers::BuildScheduler {
    Box::new(move |spec| {
        rules.check_notifier(spec).map_err(SchedulerError::Refused)?;
        navarch_notify::scheduler(spec, &clock, &environment)
    })
}

/// Returns a notifier factory that first checks whether the configured headers may be sent to the
/// workload system.
fn channels(
    clock: Clock,
    environment: Environment,
    rules: SecretRules,
    own: Option<Arc<dyn Notifier>>,
) -> NotifierFactory {
    Box::new(move |spec| {
        rules.check_notifier(spec).map_err(NotifyError::Failed)?;
        NotificationTargets::build(spec, &clock, &environment, own.as_ref())
    })
}

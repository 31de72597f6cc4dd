use std::sync::{Arc, OnceLock};

use navarch_cluster::Replica;
use navarch_config::SecretRules;
use navarch_controllers::{
    AlertSender, BuildChannels, BuildWebhook, ControllerParts, Notifiers, Providers,
};
use navarch_host::Clock;
use navarch_notify::{AlertWebhook, Channels, Environment, Notifier, NotifyError};
use navarch_provider::{CallCounts, registry::BuildContext};
use navarch_scaling::{Autoscalers, metrics_source::Sources};
use navarch_scheduler::SchedulerError;
use navarch_store::{FleetStore, leader::ControllerSet, liveness::Liveness};
use tokio_util::sync::CancellationToken;

use super::{Options, booter::booter, clouds, host::Host, voters};

/// Makes the controllers of each session. The clouds are built with the first one, since machines bear the
/// id of the cluster, which a new group has not minted before and a restored one has from its snapshot.
pub(super) fn make(
    options: &Options,
    host: &Host,
    (replica, store): (&Replica, &FleetStore),
    (liveness, metrics, autoscalers, calls): (
        Arc<Liveness>,
        Arc<Sources>,
        Autoscalers,
        Arc<CallCounts>,
    ),
    stopping: &CancellationToken,
) -> ControllerSet {
    let providers = OnceLock::new();
    let (replica, store) = (replica.clone(), store.clone());
    let (clock, spawner) = (host.clock.clone(), Arc::clone(&host.spawner));
    let stopping = stopping.clone();
    let delivery = super::delivery::delivery(options, &replica);
    let own = options.config.replica.clone();
    let data_dir = options.data_dir.clone().unwrap_or_else(|| own.data_dir.clone());
    let plugins = options.plugins.clone();
    let environment: Environment = super::doors::outbound_environment();
    let notifier = plugins.notifier.clone();
    let rules = plugins.further.secrets.clone();
    let sent = (Arc::clone(&environment), rules.clone());
    let notifiers = Notifiers::built_by(channels(clock.clone(), sent.clone(), notifier));
    let notifiers = Arc::new(notifiers.with_schedulers(schedulers(clock.clone(), sent)));
    let webhook = webhook(clock.clone(), (Arc::clone(&environment), rules.clone()));
    Arc::new(move || {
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
            // A session is open, so the group is formed.
            let group_id = replica.status().cluster_id.unwrap_or_default();
            let cluster_id = store.view().fleet.cluster_id(&group_id).to_owned();
            let build = clouds::build(context, rules.clone());
            let providers = Providers::built_by(build, cluster_id, clock.clone());
            let ssh = clouds::ssh(&own, &data_dir, &replica, &clock);
            let providers = providers.with_ssh(ssh).delivering(delivery.clone());
            Arc::new(providers.counting(Arc::clone(&calls)))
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

/// Makes whoever is told of alerts, with what may be sent there.
fn webhook(clock: Clock, (environment, rules): (Environment, SecretRules)) -> BuildWebhook {
    Arc::new(move |spec| {
        let secret_url = (!spec.url_env.is_empty()).then(|| environment(&spec.url_env)).flatten();
        rules.check_notifications(spec, secret_url.as_deref()).map_err(NotifyError::Failed)?;
        AlertWebhook::new(spec.clone(), clock.clone(), Arc::clone(&environment))
    })
}

/// Makes schedulers to which their token may be sent.
fn schedulers(
    clock: Clock,
    (environment, rules): (Environment, SecretRules),
) -> navarch_controllers::BuildScheduler {
    Box::new(move |spec| {
        rules.check_notifier(spec).map_err(SchedulerError::Refused)?;
        navarch_notify::scheduler(spec, &clock, &environment)
    })
}

/// Makes workload systems whose headers may be sent to them.
fn channels(
    clock: Clock,
    (environment, rules): (Environment, SecretRules),
    own: Option<Arc<dyn Notifier>>,
) -> BuildChannels {
    Box::new(move |spec| {
        rules.check_notifier(spec).map_err(NotifyError::Failed)?;
        Channels::build(spec, &clock, &environment, own.as_ref())
    })
}

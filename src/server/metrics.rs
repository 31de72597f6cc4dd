use std::{sync::Arc, time::Duration};

use navarch_config::SecretRules;
use navarch_host::Environment;
use navarch_scaling::{
    Autoscalers,
    metrics_source::{self, AutoscalerPass, Heartbeats, MetricsSource, Prometheus, Sources},
};
use navarch_store::{FleetStore, liveness::Liveness};
use tokio_util::sync::CancellationToken;

use super::{Host, Options, PluginError};

/// Returns the pool metrics sources, and the task that samples utilization for them until `stop` is
/// canceled.
pub(super) fn build(
    options: &Options,
    host: &Host,
    store: &FleetStore,
    liveness: &Arc<Liveness>,
    autoscalers: &Autoscalers,
    stop: &CancellationToken,
) -> Result<(Arc<Sources>, impl Future<Output = ()> + use<>), PluginError> {
    let heartbeats = Arc::new(Heartbeats::new(Arc::clone(liveness)));
    let rules = options.plugins.extra.secrets.clone();
    let sources = sources(host, Arc::clone(&heartbeats), options.plugins.metrics()?, rules);
    let sampling = follow(store.clone(), heartbeats, Arc::clone(&sources), autoscalers.clone());
    let stop = stop.clone();
    Ok((sources, async move {
        stop.run_until_cancelled(sampling).await;
    }))
}

/// Returns the pool metrics sources: the built-in ones, followed by those of the embedding
/// application.
fn sources(
    host: &Host,
    heartbeats: Arc<Heartbeats>,
    own: &[Arc<dyn MetricsSource>],
    rules: SecretRules,
) -> Arc<Sources> {
    let (clock, spawner) = (host.clock.clone(), Arc::clone(&host.spawner));
    let environment: Environment = super::auth::outbound_environment();
    let prometheus = Prometheus::new(clock.clone(), spawner, environment).sending_by(rules);
    let built_in = metrics_source::built_in_with(heartbeats, prometheus, clock);
    Arc::new(own.iter().fold(built_in, |all, source| all.with(Arc::clone(source))))
}

/// Samples pool utilization while this replica is a follower. If it is then elected, a predictive
/// autoscaler already has the last minutes of history.
async fn follow(
    store: FleetStore,
    heartbeats: Arc<Heartbeats>,
    sources: Arc<Sources>,
    autoscalers: Autoscalers,
) {
    loop {
        let interval_ms = store.view().fleet.settings().autoscale_interval_ms;
        store.clock().sleep(Duration::from_millis(interval_ms)).await;
        if store.leadership_state().session().is_none() {
            let fleet = &store.view().fleet;
            let specs = fleet.spec().map_or(&[][..], |spec| &spec.pools);
            let pools: Vec<_> =
                specs.iter().filter(|pool| autoscalers.needs(pool).history).collect();
            let pass = AutoscalerPass { fleet, pools: &pools, now_ms: fleet.log_time_ms() };
            heartbeats.follow(pass);
            sources.follow(pass).await;
        }
    }
}

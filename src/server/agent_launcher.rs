use std::sync::Arc;

use navarch_config::ReplicaConfig;
use navarch_fake_cloud::agents::{AgentOptions, SimulatedAgents};
use navarch_host::{Clock, Spawner};
use navarch_provider::fake::{AgentLauncher, NoAgents};
use tokio_util::sync::CancellationToken;

use super::auth::tokens;

/// Returns a launcher that starts simulated agents for the `fake` provider's machines. The agents
/// connect to this replica.
pub(super) fn booter(
    own: &ReplicaConfig,
    clock: &Clock,
    spawner: &Arc<dyn Spawner>,
    stop: &CancellationToken,
) -> Arc<dyn AgentLauncher> {
    let local = match own.address.rsplit_once(':') {
        Some(("" | "0.0.0.0" | "[::]", port)) => format!("127.0.0.1:{port}"),
        _ => own.address.clone(),
    };
    let scheme = if own.public_tls.is_some() { "https" } else { "http" };
    let mut options = AgentOptions::new(vec![format!("{scheme}://{local}")]);
    // The simulated agents skip TLS verification, because they connect to the replica in the same
    // process, at an address that its certificate may not cover.
    options.insecure = true;
    options.token = tokens().agent.or_else(|| tokens().operator);
    let (clock, spawner) = (clock.clone(), Arc::clone(spawner));
    match SimulatedAgents::start(options, Arc::default(), clock, spawner, stop.clone()) {
        Ok(agents) => Arc::new(agents),
        Err(error) => {
            tracing::error!(%error, "failed to start the simulated agents, so the fake provider's machines will run \
                 without agents");
            Arc::new(NoAgents)
        }
    }
}

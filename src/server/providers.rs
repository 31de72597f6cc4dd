//! Builds this replica's provider clients and its SSH access to instances.

use std::{
    path::{Path, absolute},
    sync::Arc,
};

use navarch_api::ProviderSource;
use navarch_cluster::Replica;
use navarch_config::{ReplicaConfig, SecretRules};
use navarch_controllers::{ProviderFactory, SshAccess};
use navarch_host::Clock;
use navarch_provider::{
    fake::NoAgents,
    registry::{self, BuildContext},
};

use super::{Options, host::Host};

/// Returns a provider factory that first checks whether the provider's token may be sent to its
/// endpoint.
pub(super) fn build(context: BuildContext, rules: SecretRules) -> ProviderFactory {
    Box::new(move |spec| {
        rules.check_provider(spec)?;
        registry::build(spec, &context).map_err(|error| error.to_string())
    })
}

/// Returns the provider factory for operator requests, which never launch instances.
pub(super) fn for_operators(options: &Options, host: &Host) -> ProviderSource {
    let context = BuildContext {
        clock: host.clock.clone(),
        spawner: Arc::clone(&host.spawner),
        booter: Arc::new(NoAgents),
        voters: 1,
        replica: options.config.replica.name.clone(),
        environment: super::auth::outbound_environment(),
        own: options.plugins.providers.clone(),
    };
    build(context, options.plugins.extra.secrets.clone()).into()
}

/// Returns the SSH access that this replica uses to set up instances while it is the leader.
pub(super) fn ssh(
    own: &ReplicaConfig,
    data_dir: &Path,
    replica: &Replica,
    clock: &Clock,
) -> SshAccess {
    let folder = data_dir.join("ssh");
    let folder = absolute(&folder).unwrap_or(folder);
    let (own, replica) = (own.clone(), replica.clone());
    SshAccess::new(clock.clone(), folder, move || {
        let replicas = replica.status().replicas;
        control_plane(&own, replicas.into_iter().map(|one| one.public_address))
    })
}

/// Returns the comma-separated server URLs for agents: the configured external address, or else the
/// addresses of all replicas so that agents can fail over.
fn control_plane(own: &ReplicaConfig, all: impl Iterator<Item = String>) -> String {
    let scheme = if own.public_tls.is_some() { "https" } else { "http" };
    let url = |address: String| match address.contains("://") {
        true => address,
        false => format!("{scheme}://{address}"),
    };
    if own.external_address != own.address {
        return url(own.external_address.clone());
    }
    let all: Vec<_> = all.filter(|address| !address.is_empty()).map(url).collect();
    all.join(",")
}

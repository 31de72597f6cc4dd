//! How this replica reaches clouds and the machines that it rents there.

use std::{
    path::{Path, absolute},
    sync::Arc,
};

use navarch_api::ProviderSource;
use navarch_cluster::Replica;
use navarch_config::{ReplicaConfig, SecretRules};
use navarch_controllers::{Build, SshAccess};
use navarch_host::Clock;
use navarch_provider::{
    fake::NoAgents,
    registry::{self, BuildContext},
};

use super::{Options, host::Host};

/// Makes clouds whose token may be sent to them.
pub(super) fn build(context: BuildContext, rules: SecretRules) -> Build {
    Box::new(move |spec| {
        rules.check_provider(spec)?;
        registry::build(spec, &context).map_err(|error| error.to_string())
    })
}

/// How providers are called for people, who ask and buy nothing.
pub(super) fn for_people(options: &Options, host: &Host) -> ProviderSource {
    let context = BuildContext {
        clock: host.clock.clone(),
        spawner: Arc::clone(&host.spawner),
        booter: Arc::new(NoAgents),
        voters: 1,
        replica: options.config.replica.name.clone(),
        environment: super::doors::outbound_environment(),
        own: options.plugins.providers.clone(),
    };
    build(context, options.plugins.further.secrets.clone()).into()
}

/// How this replica sets up machines while it leads.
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

/// What agents are told to call, as URLs: the address that the file names for them, else those of all replicas, so that no agent is lost
/// with one of them.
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

//! Checks that a configuration's providers can launch instances for its pools. At run time,
//! launches are paused for a pool that fails these checks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_config::{Config, ProviderType};
use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use navarch_provider::{
    CustomProviders, InstanceType, Provider,
    catalogue::other_gpu,
    drift::{instance_type, wanted_type},
    fake::NoAgents,
    registry::{BuildContext, Environment, build},
};

use crate::invocation::Invocation;

/// Timeout for listing a provider's instance types.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a warning for each pool that none of its providers can launch instances for. Works
/// offline.
pub(crate) fn held_pools(config: &Config, invocation: &Invocation) -> Vec<String> {
    // The CLI cannot read the replicas' environment variables, so it assumes that every provider
    // secret is set.
    let context = context(config, invocation, Arc::new(|_| Some("secret".to_owned())));
    let held = |pool: &PoolSpec| {
        let reason = held(config, pool, &context)?;
        Some(format!("pools.{}: no instances can be launched: {reason}", pool.name))
    };
    config.fleet.pools.iter().filter_map(held).collect()
}

fn held(config: &Config, pool: &PoolSpec, context: &BuildContext) -> Option<String> {
    let mut reasons = Vec::new();
    for entry in &pool.providers {
        let spec = config.fleet.providers.iter().find(|spec| spec.name == entry.name)?;
        if let Err(reason) = instance_type(pool, entry, spec) {
            reasons.push(reason);
            continue;
        }
        let wanted = wanted_type(pool, entry);
        let kind = ProviderType::of(spec);
        if kind == Some(ProviderType::Static)
            && !spec.hosts.iter().any(|one| one.instance_type == wanted)
        {
            reasons.push(format!("provider {} has no host of instance type {wanted}", entry.name));
            continue;
        }
        // A failure to create the provider's client is ignored for custom providers, which an
        // embedding binary supplies, and for the in-process fake provider of a single replica.
        let is_custom = kind == Some(ProviderType::Custom);
        let is_fake = kind == Some(ProviderType::Fake);
        let alone = is_fake && spec.url.is_empty() && context.voters < 2;
        // The in-cluster Kubernetes configuration exists only inside a Pod, so a failure to load it
        // here is ignored.
        let in_pod =
            kind == Some(ProviderType::Kubernetes) && !spec.options.contains_key("kubeconfig");
        // Google's default credentials are in a file on the replica's host, which may not exist
        // here.
        let has_default_file = kind == Some(ProviderType::Gcp)
            && !["credentials", "credentials_file"]
                .iter()
                .any(|key| spec.options.contains_key(*key));
        match build(spec, context) {
            Err(error) if !(is_custom || alone || in_pod || has_default_file) => {
                reasons.push(error.to_string())
            }
            Ok(_) | Err(_) => return None,
        }
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Returns a warning for each pool whose machines have a different GPU model than the instance
/// type's name suggests.
pub(crate) fn gpu_model_mismatches(config: &Config) -> Vec<String> {
    let pools = config.fleet.pools.iter();
    let entries = pools.flat_map(|pool| pool.providers.iter().map(move |entry| (pool, entry)));
    let warnings = entries.filter_map(|(pool, entry)| {
        let spec = config.fleet.providers.iter().find(|spec| spec.name == entry.name)?;
        let other = other_gpu(spec.r#type.parse().ok()?, wanted_type(pool, entry))?;
        Some(format!("pools.{}: {other}", pool.name))
    });
    warnings.collect()
}

/// Queries the providers and returns a warning for each configured instance type that is not
/// offered.
pub(crate) async fn unavailable_types(config: &Config, invocation: &Invocation) -> Vec<String> {
    let context = context(config, invocation, Arc::new(|name| std::env::var(name).ok()));
    let (mut problems, mut offered) = (Vec::new(), BTreeMap::new());
    for spec in &config.fleet.providers {
        if spec.url.is_empty() {
            continue;
        }
        match list_instance_types(spec, &context).await {
            Ok(types) => drop(offered.insert(spec.name.as_str(), types)),
            Err(reason) => problems.push(format!("providers.{}: {reason}", spec.name)),
        }
    }
    for pool in &config.fleet.pools {
        for entry in &pool.providers {
            let Some(types) = offered.get(entry.name.as_str()) else { continue };
            let wanted = wanted_type(pool, entry);
            if !types.iter().any(|one| one.name == wanted) {
                let names: Vec<_> = types.iter().map(|one| one.name.as_str()).collect();
                problems.push(format!(
                    "pools.{}: {} does not offer `{wanted}`; available types: {}",
                    pool.name,
                    entry.name,
                    names.join(", ")
                ));
            }
        }
    }
    problems
}

async fn list_instance_types(
    spec: &ProviderSpec,
    context: &BuildContext,
) -> Result<Vec<InstanceType>, String> {
    let provider: Arc<dyn Provider> = build(spec, context).map_err(|error| error.to_string())?;
    match context.clock.timeout(LIST_TIMEOUT, provider.instance_types()).await {
        Ok(types) => types.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no response within {} s", LIST_TIMEOUT.as_secs())),
    }
}

fn context(config: &Config, invocation: &Invocation, environment: Environment) -> BuildContext {
    BuildContext {
        clock: invocation.clock.clone(),
        spawner: Arc::clone(&invocation.spawner),
        booter: Arc::new(NoAgents),
        voters: config.replica.initial_replicas.len().max(1),
        replica: "config-validate".to_owned(),
        environment,
        own: CustomProviders::default(),
    }
}

//! What a configuration file asks for and nobody would sell: such a pool is held at run time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_config::Config;
use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use navarch_provider::{
    CustomProviders, InstanceType, Provider,
    catalogue::{ProviderKind, other_gpu},
    drift::{instance_type, wanted_type},
    fake::NoAgents,
    registry::{BuildContext, Environment, build},
};

use super::invocation::Invocation;

/// How long a provider may take to say what it sells.
const PATIENCE: Duration = Duration::from_secs(20);

/// Pools that no provider would sell a machine for, and why; offline.
pub(crate) fn held_pools(config: &Config, invocation: &Invocation) -> Vec<String> {
    // Which secrets the replicas have is not known here.
    let context = context(config, invocation, Arc::new(|_| Some("secret".to_owned())));
    let held = |pool: &PoolSpec| {
        let reason = held(config, pool, &context)?;
        Some(format!("pools.{}: nothing would be bought for it: {reason}", pool.name))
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
        if spec.r#type == "static" && !spec.hosts.iter().any(|one| one.instance_type == wanted) {
            reasons.push(format!("no host of {} is of type {wanted}", entry.name));
            continue;
        }
        // What a program brings along, and machines in the process of a single replica, need no test.
        let own = spec.r#type == ProviderKind::Custom.name();
        let is_fake = spec.r#type == ProviderKind::Fake.name();
        let alone = is_fake && spec.url.is_empty() && context.voters < 2;
        // So is a cluster that only its own Pods know.
        let in_pod = spec.r#type == "kubernetes" && !spec.options.contains_key("kubeconfig");
        match build(spec, context) {
            Err(error) if !own && !alone && !in_pod => reasons.push(error.to_string()),
            Ok(_) | Err(_) => return None,
        }
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Pools whose machines have other GPUs than the type's name says.
pub(crate) fn other_gpus(config: &Config) -> Vec<String> {
    let pools = config.fleet.pools.iter();
    let entries = pools.flat_map(|pool| pool.providers.iter().map(move |entry| (pool, entry)));
    let told = entries.filter_map(|(pool, entry)| {
        let spec = config.fleet.providers.iter().find(|spec| spec.name == entry.name)?;
        let other = other_gpu(spec.r#type.parse().ok()?, wanted_type(pool, entry))?;
        Some(format!("pools.{}: {other}", pool.name))
    });
    told.collect()
}

/// Types that the providers of the file do not know, as they say themselves.
pub(crate) async fn unsold_types(config: &Config, invocation: &Invocation) -> Vec<String> {
    let context = context(config, invocation, Arc::new(|name| std::env::var(name).ok()));
    let (mut problems, mut sold) = (Vec::new(), BTreeMap::new());
    for spec in &config.fleet.providers {
        if spec.url.is_empty() {
            continue;
        }
        match ask(spec, &context).await {
            Ok(types) => drop(sold.insert(spec.name.as_str(), types)),
            Err(reason) => problems.push(format!("providers.{}: {reason}", spec.name)),
        }
    }
    for pool in &config.fleet.pools {
        for entry in &pool.providers {
            let Some(types) = sold.get(entry.name.as_str()) else { continue };
            let wanted = wanted_type(pool, entry);
            if !types.iter().any(|one| one.name == wanted) {
                let names: Vec<_> = types.iter().map(|one| one.name.as_str()).collect();
                problems.push(format!(
                    "pools.{}: {} sells no `{wanted}`; it sells {}",
                    pool.name,
                    entry.name,
                    names.join(", ")
                ));
            }
        }
    }
    problems
}

async fn ask(spec: &ProviderSpec, context: &BuildContext) -> Result<Vec<InstanceType>, String> {
    let provider: Arc<dyn Provider> = build(spec, context).map_err(|error| error.to_string())?;
    match context.clock.timeout(PATIENCE, provider.instance_types()).await {
        Ok(types) => types.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no answer within {} s", PATIENCE.as_secs())),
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

use std::collections::BTreeMap;

use navarch_config::{InstanceTypeNames, ProviderType, Yaml, market_of};
use navarch_fleet::price_or_on_demand;
use navarch_proto::fleet::{FleetSpec, PoolSpec, ProviderSpec};

/// A fleet configuration in a scenario.
#[derive(Clone, Debug)]
pub(crate) struct Configuration {
    /// The parsed configuration, including the text of its health policy.
    pub(crate) fleet: FleetSpec,
    /// The prices of the real providers, by provider and simulated instance type.
    pub(crate) prices: BTreeMap<(String, String), f64>,
    /// The original YAML.
    pub(crate) yaml: Yaml,
}

impl Configuration {
    /// Replaces real providers with fake ones, and removes everything that would reach a real system.
    pub(crate) fn simulated(self) -> Self {
        let mut fleet = self.fleet.clone();
        let settings = fleet.settings.get_or_insert_default();
        (settings.notifications, settings.issuers) = (None, Vec::new());
        if fleet.providers.iter().any(|one| ProviderType::of(one) != Some(ProviderType::Fake)) {
            (settings.notifier, settings.shared_agent_token_refused) = (None, false);
            fleet.providers = fleet.providers.into_iter().map(fake_provider).collect();
            fleet.pools.iter_mut().for_each(simulate_pool);
        }
        if fleet == self.fleet {
            self
        } else {
            Self { yaml: navarch_config::export(&fleet), fleet, prices: prices(&self.fleet) }
        }
    }
}

/// Returns the configured prices by provider and instance type. A fake cloud has one price per
/// type, so the most expensive purchase option in use (such as on demand or spot) applies.
fn prices(fleet: &FleetSpec) -> BTreeMap<(String, String), f64> {
    let mut prices = BTreeMap::new();
    for pool in &fleet.pools {
        for entry in &pool.providers {
            let is_own = !entry.instance_type.is_empty();
            let mut name = if is_own { &entry.instance_type } else { &pool.instance_type }.clone();
            let provider = fleet.providers.iter().find(|one| one.name == entry.name);
            let configured = provider.and_then(|provider| {
                let native = ProviderType::of(provider)?.native_instance_type(&name)?;
                price_or_on_demand(provider, native, market_of(&entry.market, &entry.reservation))
            });
            let Some(configured) = configured else { continue };
            make_abstract(&mut name);
            let known = prices.entry((entry.name.clone(), name)).or_insert(configured);
            *known = configured.max(*known);
        }
    }
    prices
}

fn fake_provider(real: ProviderSpec) -> ProviderSpec {
    let ProviderSpec { name, region, zone, gpu_count, mut options, .. } = real;
    options.retain(|key, _| key == "mode" || key == "launches_per_minute");
    ProviderSpec {
        r#type: ProviderType::Fake.name().to_owned(),
        name,
        region,
        zone,
        gpu_count,
        options,
        ..Default::default()
    }
}

fn simulate_pool(pool: &mut PoolSpec) {
    (pool.bootstrap, pool.notifier, pool.boot_disk, pool.launch_options) = Default::default();
    (pool.user_data, pool.join_script, pool.agent_delivery, pool.agent_package) =
        Default::default();
    make_abstract(&mut pool.instance_type);
    for entry in &mut pool.providers {
        (entry.boot_disk, entry.launch_options) = Default::default();
        make_abstract(&mut entry.instance_type);
    }
}

/// Converts a cloud's own instance type name to Navarch's generic name, such as `h100-8x`. A fake
/// cloud knows the GPUs and prices of generic types only.
fn make_abstract(instance_type: &mut String) {
    let is_native = |name: &&str| {
        [ProviderType::Aws, ProviderType::Gcp, ProviderType::Lambda]
            .iter()
            .any(|kind| kind.native_instance_type(name) == Some(instance_type))
    };
    if let Some(name) = InstanceTypeNames::ALL.iter().map(|one| one.name).find(is_native) {
        name.clone_into(instance_type);
    }
}

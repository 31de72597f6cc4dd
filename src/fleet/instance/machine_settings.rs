//! The image, disk, network and user data that a configuration gives a machine.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use navarch_proto::fleet::{
    BootDisk, FleetSpec, MachineSettings, PoolProvider, PoolSpec, ProviderSpec,
};

use super::model::Instance;
use crate::{replay::feature::Feature, state::FleetState};

/// The options that a provider, a pool and a pool's entry for a provider can all set.
pub const LAUNCH_OPTIONS: [&str; 9] = [
    "launch_template",
    "efa",
    "placement_group",
    "instance_template",
    "extra_nics",
    "placement_policy",
    "tags",
    "external_ip",
    "max_run_duration",
];

/// Merges launch options, in order of precedence: the pool's `entry`, the pool, the provider.
pub fn launch_options(
    pool: &PoolSpec,
    entry: &PoolProvider,
    provider: &ProviderSpec,
) -> BTreeMap<String, String> {
    let all = provider.options.iter().chain(&pool.launch_options).chain(&entry.launch_options);
    let known = all.filter(|(key, _)| LAUNCH_OPTIONS.contains(&key.as_str()));
    known.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Returns the entry of a pool's `providers` that best matches the instance's reservation, region,
/// type and market. The first entry wins a tie.
pub fn entry_of<'a>(pool: &'a PoolSpec, instance: &Instance) -> Option<&'a PoolProvider> {
    let region = instance.launch_place().region;
    let (name, marker) =
        instance.instance_type.split_once(':').unwrap_or((&instance.instance_type, ""));
    let fit = |entry: &&PoolProvider| {
        (
            !entry.reservation.is_empty() && entry.reservation == *instance.reservation,
            entry.regions.is_empty() || entry.regions.iter().any(|one| *one == *region),
            navarch_proto::InstanceTypeNames::is_same(&entry.instance_type, name),
            entry.instance_type.is_empty(),
            (entry.market == "spot") == (marker == "spot"),
            // An imported machine's market (such as spot or on-demand) is unknown.
            instance.adopted
                || entry.market == *instance.market && entry.reservation == *instance.reservation,
        )
    };
    let entries = pool.providers.iter().filter(|entry| entry.name == instance.provider.as_str());
    entries.rev().max_by_key(fit)
}

/// Returns the boot disk settings that a pool, or its entry for a provider, overrides.
pub fn boot_disk(pool: &PoolSpec, entry: &PoolProvider) -> BootDisk {
    let layers = [&entry.boot_disk, &pool.boot_disk];
    layers.into_iter().flatten().cloned().fold(BootDisk::default(), or)
}

fn or(first: BootDisk, second: BootDisk) -> BootDisk {
    let text = |first: String, second| if first.is_empty() { second } else { first };
    BootDisk {
        image: text(first.image, second.image),
        size_gb: if first.size_gb == 0 { second.size_gb } else { first.size_gb },
        r#type: text(first.r#type, second.r#type),
    }
}

/// Returns the settings with which `spec` would launch a replacement for the instance, or `None` if
/// `spec` lacks the pool or the provider.
pub fn machine_settings(spec: &FleetSpec, instance: &Instance) -> Option<MachineSettings> {
    let pool = spec.pools.iter().find(|pool| pool.name == instance.pool.as_str())?;
    let provider = spec.providers.iter().find(|one| one.name == instance.provider.as_str())?;
    let region = instance.launch_place().region;
    let option = |key: &str| provider.options.get(key).cloned();
    let of_provider = BootDisk {
        image: option(&format!("images.{region}")).or(option("image")).unwrap_or_default(),
        size_gb: option("disk_gb").and_then(|size| size.parse().ok()).unwrap_or(0),
        r#type: option("disk_type").unwrap_or_default(),
    };
    let entry = entry_of(pool, instance)?;
    let mut launch_options = launch_options(pool, entry, provider);
    // `max_run_duration` only limits a machine's lifetime, so it is not a machine setting.
    launch_options.remove("max_run_duration");
    let boot_disk = Some(or(boot_disk(pool, entry), of_provider));
    Some(MachineSettings { boot_disk, setup_digest: setup_digest(pool), launch_options })
}

fn setup_digest(pool: &PoolSpec) -> Bytes {
    let commands = pool.bootstrap.iter().flat_map(|bootstrap| &bootstrap.setup_commands);
    let mut hasher = blake3::Hasher::new();
    for text in [&pool.user_data, &pool.agent_package].into_iter().chain(commands) {
        hasher.update(&(text.len() as u64).to_le_bytes()).update(text.as_bytes());
    }
    // Without a script, the digest must equal the one that feature level 2 has stored.
    hasher.update(pool.join_script.as_bytes());
    Bytes::copy_from_slice(&hasher.finalize().as_bytes()[..16])
}

impl FleetState {
    /// Returns the settings that the instance's machine has, as far as they are known. A machine that
    /// was adopted, or launched below feature level 2, is taken to have those that were configured
    /// when it was adopted or the level was raised.
    pub fn settings_of(&self, instance: &Instance) -> Option<Arc<MachineSettings>> {
        let configured = || machine_settings(self.spec.as_ref()?, instance).map(Arc::new);
        instance.launched_with.clone().or_else(configured)
    }

    /// Saves the current settings of each machine that the configuration `next` would change.
    pub(crate) fn remember_machine_settings(&mut self, next: &FleetSpec) {
        let Some(spec) = self.spec.clone().filter(|_| self.supports(Feature::Drift)) else {
            return;
        };
        let is_changed =
            |pool: &&PoolSpec| spec.providers != next.providers || !next.pools.contains(pool);
        let pools = spec.pools.iter().filter(is_changed);
        let machines = pools.flat_map(|pool| self.instances_in_pool(&pool.name));
        let changed = machines.filter(|one| one.is_live() && one.launched_with.is_none());
        let changed = changed.filter_map(|one| {
            let settings = machine_settings(&spec, one)?;
            (machine_settings(next, one).as_ref() != Some(&settings))
                .then(|| (one.id.clone(), Arc::new(settings)))
        });
        for (id, settings) in changed.collect::<Vec<_>>() {
            self.instances.update(id.as_str(), |record| record.launched_with = Some(settings));
        }
    }
}

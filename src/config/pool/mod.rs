//! The `pools` and `defaults` blocks.

pub(crate) mod autoscaling;
pub(crate) mod boot_files;
mod bootstrap;
pub(crate) mod cloud_needs;
pub(crate) mod external;
#[cfg(test)]
mod external_test;
mod launch_options;
pub(crate) mod metrics;
pub(crate) mod providers;
pub(crate) mod replace;
pub(crate) mod restart;
pub(crate) mod setup_commands;
pub(crate) mod spares;

use navarch_fleet::needs_demand;
use navarch_proto::fleet::{Bootstrap, PoolSpec};

use self::{
    bootstrap::BOOTSTRAP,
    metrics::METRICS,
    providers::{MAX_NODES, POOL_PROVIDER},
};
use crate::{
    check::active::{self, ACTIVE_CHECK},
    cost::budget::BUDGET,
    health::{self, HEALTH},
    key::{
        block::keys,
        declaration::Key,
        field::Options,
        types::{
            MINUTE_MS, choice, duration_or_zero, file_text, flag, required_text, text, text_map,
            texts, whole,
        },
    },
    provider::{
        Providers,
        machine_options::{self, BOOT_DISK, LAUNCH},
    },
    rollout::{
        drift,
        windows::{self, MAINTENANCE_WINDOW},
    },
    scheduler::{self, POOL_SCHEDULER, notifier::NOTIFIER, workload::WORKLOAD},
    syntax::{address::check_url, document::Value, names::check_name, section::Section},
    topology::{self, TOPOLOGY},
};

const STRATEGIES: [&str; 4] = ["priority", "cost", "availability", "round-robin"];
const MAX_NODES_EXAMPLE: &str = "8";
/// Maximum number of labels per pool. Each label is applied to every machine.
const MAX_LABELS: usize = 64;
/// Prefix of the labels that are reserved for Navarch.
const RESERVED_LABEL_PREFIX: &str = "navarch.";

/// Maximum size of a user data file, in bytes. A launch request that contains it must fit in a Raft
/// log entry.
pub(crate) const MAX_USER_DATA: u64 = 48 * 1024;

/// The `defaults` block: values for pools that do not set them.
#[derive(Default)]
pub(crate) struct Defaults {
    ssh_keys: Vec<String>,
    bootstrap: Bootstrap,
    /// A pool in which only the fields of the `health` block are set.
    health: PoolSpec,
}

keys! {
    /// A set of machines of one type.
    pub(crate) static POOL: PoolSpec = "pool"
        .summary(|pool, path, leaves| machine_options::diff(&pool.launch_options, path, leaves))
        .reads(external::is_used)
        .writes(external::is_used)
    {
        /// Makes this a pool of existing machines, instead of `provider`. Such a pool has no
        /// `instance_type`, `max_nodes` or other keys for launches.
        external: external::key() => external;
        /// What Navarch may do. Default: `observe` for an external pool, and otherwise `repair`.
        mode: choice(["observe", "cordon", "repair"]) => mode;
        /// The name of its only provider.
        provider: Key::new("text").read(providers::read_single) => providers;
        /// Its providers, instead of `provider`.
        providers: POOL_PROVIDER.list().read(providers::read_list) => providers;
        /// How a provider is chosen.
        strategy: choice(STRATEGIES).default("priority".into()) => strategy;
        /// A provider's type, or an abstract one such as `h100-8x`. Required with a provider.
        instance_type: required_text("h100-8x") => instance_type;
        /// The region. Default: the provider's.
        region: text() => region;
        /// Machines are spread over these zones. Default: the provider's.
        zones: texts() => zones;
        /// Public keys, as registered with the provider. Default: `defaults.ssh_keys`.
        ssh_keys: texts().filter(|keys| !keys.is_empty()) => ssh_keys;
        /// Up to 64 labels for every machine.
        labels: text_map().read(read_labels) => labels;
        /// The smallest target.
        min_nodes: whole(0..=MAX_NODES).default(0).keeps_zero() => min_nodes;
        /// The largest number of machines. Required with a provider.
        max_nodes: whole(1..=MAX_NODES).required(MAX_NODES_EXAMPLE).keeps_zero() => max_nodes;
        /// Limits relaunches, not growth. Default: the target, and at least 10.
        max_repurchases_per_hour: whole(1..=MAX_NODES) => max_repurchases_per_hour;
        /// The cost budget. Default: unlimited.
        budget: BUDGET.optional() => budget;
        /// The shortest time between the autoscaler's changes.
        cooldown: duration_or_zero().default(5 * MINUTE_MS).keeps_zero() => cooldown_ms;
        /// The delay before a scale-up, after a change in either direction. Default: `cooldown`.
        scale_up_cooldown: duration_or_zero().optional() => scale_up_cooldown_ms;
        /// The delay before a scale-down, after a change or a fall in demand. Default: `cooldown`.
        scale_down_cooldown: duration_or_zero().optional() => scale_down_cooldown_ms;
        /// The scaling strategy. Default: the pool is scaled manually.
        autoscaling: autoscaling::key();
        /// Whether a machine is released if the others have room for its replicas. Default: `false`.
        consolidate: flag() => consolidates;
        /// The autoscaler's inputs.
        metrics: METRICS.optional() => metrics;
        /// Repairs and checks. Default: `defaults.health`, key by key.
        health: HEALTH.nested().read(health::read);
        include: BOOTSTRAP.optional_keys() => bootstrap;
        /// `agent` is a cloud-config that starts the agent. Default: `agent` on clouds.
        user_data: text().kind("agent,none").parsed(delivery) => agent_delivery;
        /// The path of custom user data. `${NAVARCH_JOIN}` is replaced with the machine's
        /// credential.
        user_data_file: Key::<String>::new("text")
            .diff(|text, path, leaves| leaves.put_size(path, text)) => user_data;
        /// The user data itself, instead of `user_data_file`.
        user_data_text: file_text(MAX_USER_DATA, &["user_data", "user_data_file"]).summarized()
            => user_data;
        /// The path of a script that the default user data runs after it has started the agent.
        join_script_file: Key::<String>::new("text")
            .diff(|text, path, leaves| leaves.put_size(path, text)) => join_script;
        /// The join script itself, instead of `join_script_file`.
        join_script_text: text().parsed(boot_files::read_join_script).summarized() => join_script;
        /// The URL that machines install the agent from. Default: a replica's binary.
        agent_package: text().valid(check_url) => agent_package;
        /// An older key for the connection in `scheduler`.
        notifier: NOTIFIER.optional().then(scheduler::check_of_pool).read_only() => notifier;
        /// An older key for the settings of jobs in `scheduler`.
        workload: WORKLOAD.optional().read_only() => workload;
        /// Standby machines beyond the target. They count toward `max_nodes`. Default: 0.
        spares: Key::new("integer or spares").read(spares::read).write(spares::write)
            .diff(spares::diff);
        /// Another pool with the same kind of machine, whose spares are also used.
        spares_from: text() => spares_from;
        /// Programs that measure idle nodes, by name. Default: none.
        active_checks: ACTIVE_CHECK.named(|one| &one.name).read(active::read) => active_checks;
        /// Where locations are read and published.
        topology: TOPOLOGY.optional().then(topology::drop_default) => topology;
        include: BOOT_DISK.optional_keys() => boot_disk;
        /// When rollouts and consolidation may work on the pool. Default: any time.
        maintenance_windows: MAINTENANCE_WINDOW.list()
            .then(|pool, key, all| windows::check_count(pool, key, all.len()))
            => maintenance_windows;
        /// Automatic rollouts. Default: drifted machines are only reported.
        drift: drift::key() => drift;
        /// Whether all machines are in one zone. Default: `true` only with a GPU network.
        single_zone: flag().exports_zero() => single_zone;
        include: LAUNCH.keys() => launch_options;
        /// The pool's scheduler and jobs.
        scheduler: POOL_SCHEDULER.nested().read(scheduler::read_of_pool)
            .write(scheduler::write_of_pool);
    }

    /// Values for pools that omit these keys.
    pub(crate) static POOL_DEFAULTS: Defaults = "defaults" {
        /// Public keys, as registered with the provider.
        ssh_keys: texts() => ssh_keys;
        /// The user for `setup_commands`.
        ssh_user: text().default("ubuntu".into()) => bootstrap.ssh_user;
        /// The key for `setup_commands`.
        ssh_private_key_path: text() => bootstrap.ssh_private_key_path;
        /// Repairs and checks.
        health: HEALTH.nested() => health;
    }
}

/// Reads the `pools` block and returns the pools sorted by name.
pub(crate) fn read(file: &Section<'_>, providers: &Providers) -> Vec<PoolSpec> {
    let mut defaults = Defaults { health: health::built_in(), ..Defaults::default() };
    POOL_DEFAULTS.read_under(file, "defaults", &mut defaults);
    let Some(block) = file.free_section("pools") else { return Vec::new() };
    let mut pools = Vec::new();
    for entry in block.entries() {
        let section = POOL.open_entry(&block, entry);
        pools.extend(section.map(|section| read_one(&section, &entry.key, providers, &defaults)));
    }
    pools.sort_by(|left, right| left.name.cmp(&right.name));
    pools
}

fn read_one(section: &Section<'_>, name: &str, known: &Providers, defaults: &Defaults) -> PoolSpec {
    let inherited = PoolSpec { name: name.to_owned(), ..defaults.health.clone() };
    if section.has("external") {
        return external::read(section, inherited);
    }
    let has_provider = section.has("provider") || section.has("providers");
    if !has_provider && section.entries().any(|entry| entry.key == "external") {
        section.problem("external", "has no value; write `external: {}`");
        return inherited;
    }
    let mut pool = PoolSpec {
        // An invalid `max_nodes` must not cause further errors.
        max_nodes: MAX_NODES,
        ssh_keys: defaults.ssh_keys.clone(),
        bootstrap: Some(defaults.bootstrap.clone()),
        ..inherited
    };
    // Among a pool's missing keys, `max_nodes` is reported first.
    if !section.has("max_nodes") {
        section.missing("max_nodes", MAX_NODES_EXAMPLE);
    }
    providers::check_defined(section, known);
    POOL.read_into(section, &mut pool);
    let (min, max) = (pool.min_nodes, pool.max_nodes);
    if min > max {
        section.problem("min_nodes", format!("{min} is more than `max_nodes`, which is {max}"));
    }
    if pool.consolidates && !pool.autoscaling.as_ref().is_some_and(needs_demand) {
        let message = "needs `autoscaling: {type: demand}`, alone or within another strategy; other strategies \
                       move replicas whenever they shrink the pool";
        section.problem("consolidate", message);
    }
    metrics::warn_if_queue_has_no_query(section, &pool);
    boot_files::check(section, &pool);
    bootstrap::check(section, &mut pool.bootstrap);
    pool.single_zone = launch_options::single_zone(section, &pool, &known.specs);
    cloud_needs::check(section, &pool, &known.specs);
    drift::check(section, &pool);
    launch_options::check(section, &pool, &known.specs);
    pool
}

/// Reads `user_data`, which selects how the agent is installed on new machines. If empty, the
/// provider type decides.
fn delivery(section: &Section<'_>, key: &str) -> Option<String> {
    let written = section.entry(key).map(|entry| &entry.node.value);
    if matches!(written, Some(Value::Scalar { text, .. }) if text.contains('\n')) {
        section.problem(key, "must be `agent` or `none`; put a script in `user_data_text`");
        return None;
    }
    let value = section.choice(key, &["agent", "none"])?;
    if section.has("user_data_file") {
        section.problem(key, "cannot be combined with `user_data_file`; keep one of them");
    }
    Some(value)
}

fn read_labels(section: &Section<'_>, _: &str, stored: &mut Options) {
    let labels = section.text_map("labels");
    if labels.len() > MAX_LABELS {
        let message = format!("has {} labels, but at most {MAX_LABELS} are allowed", labels.len());
        section.problem("labels", message);
    }
    for (key, _) in &labels {
        if check_name(key).is_err() {
            section.problem(
                "labels",
                "a label key must have 1 to 128 bytes and no whitespace or control characters",
            );
        }
        if key.starts_with(RESERVED_LABEL_PREFIX) {
            section.problem(
                "labels",
                format!(
                    "`{key}`: labels that start with `{RESERVED_LABEL_PREFIX}` are set by Navarch"
                ),
            );
        }
    }
    stored.extend(labels);
}

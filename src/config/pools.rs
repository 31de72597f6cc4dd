use navarch_proto::fleet::{
    Autoscaling, Bootstrap, PoolMetricsSpec, PoolProvider, PoolSpec, autoscaling::Strategy,
};

pub(super) use super::pool_keys::{KEYS, PROVIDER_KEYS};
use super::{
    address::check_url,
    autoscaling::{self, Limits},
    budget, cloud_needs,
    defaults::{Defaults, PoolHealth},
    drift, launch_options, metrics,
    nearest::nearest,
    notifier,
    providers::{Providers, check_name},
    schedulers,
    section::Section,
    setup_commands,
    values::Zero,
    windows,
};

pub(super) const MARKETS: [&str; 6] =
    ["on-demand", "spot", "reserved", "reservation-bound", "capacity-block", "flex"];
const STRATEGIES: [&str; 4] = ["priority", "cost", "availability", "round-robin"];

const MINUTE_MS: u64 = 60_000;
/// Upper bound for a pool's node counts.
const MAX_NODES: u32 = 1_000_000;
/// Maximum size of one setup command, in bytes.
const MAX_COMMAND: usize = 65_536;
/// Maximum number of labels per pool. Each label is applied to every machine.
const MAX_LABELS: usize = 64;
/// Prefix of the labels that are reserved for Navarch.
const RESERVED_LABEL_PREFIX: &str = "navarch.";

/// Reads the `pools` block and returns the pools sorted by name.
pub(crate) fn read(
    file: &Section<'_>,
    providers: &Providers,
    defaults: &Defaults,
) -> Vec<PoolSpec> {
    let Some(block) = file.free_section("pools") else {
        return Vec::new();
    };
    let mut pools = Vec::new();
    for entry in block.entries() {
        if let Err(message) = check_name(&entry.key) {
            block.report.problem(&block.key(&entry.key), entry.key_span.clone(), message);
        }
        let section = Section::open(
            block.report,
            block.key(&entry.key),
            entry.key_span.clone(),
            &entry.node,
            &KEYS,
        );
        pools.extend(section.map(|section| read_one(&section, &entry.key, providers, defaults)));
    }
    pools.sort_by(|left, right| left.name.cmp(&right.name));
    pools
}

/// Returns the pool name and path of each `user_data_file` setting.
pub(crate) fn user_data_files(file: &Section<'_>) -> Vec<(String, String)> {
    let Some(block) = file.free_section("pools") else { return Vec::new() };
    let named = block.entries().filter_map(|entry| {
        let section = Section::open_free(
            block.report,
            block.key(&entry.key),
            entry.key_span.clone(),
            &entry.node,
        )?;
        let name = section.text("user_data_file").filter(|name| !name.is_empty())?;
        Some((entry.key.clone(), name))
    });
    named.collect()
}

fn read_one(
    section: &Section<'_>,
    name: &str,
    providers: &Providers,
    defaults: &Defaults,
) -> PoolSpec {
    let limits = limits(section);
    let metrics = metrics::read(section);
    let autoscaling = autoscaling::read(section, "autoscaling", limits);
    if limits.min == 0 {
        warn_if_stuck_at_zero(section, autoscaling.as_ref(), metrics.as_ref());
    }
    let health = PoolHealth::read(section).unwrap_or_else(|| defaults.health.clone());
    let ssh_keys = section.texts("ssh_keys").filter(|keys| !keys.is_empty());
    let mut pool = PoolSpec {
        name: name.to_owned(),
        providers: choices(section, providers),
        strategy: section.choice("strategy", &STRATEGIES).unwrap_or_else(|| "priority".to_owned()),
        instance_type: section.required_text("instance_type", "h100-8x").unwrap_or_default(),
        region: section.text("region").unwrap_or_default(),
        zones: section.texts("zones").unwrap_or_default(),
        ssh_keys: ssh_keys.unwrap_or_else(|| defaults.ssh_keys.clone()),
        labels: labels(section).into_iter().collect(),
        min_nodes: limits.min,
        max_nodes: limits.max,
        cooldown_ms: section.duration_ms("cooldown", Zero::Allowed).unwrap_or(5 * MINUTE_MS),
        scale_up_cooldown_ms: section.duration_ms("scale_up_cooldown", Zero::Allowed),
        scale_down_cooldown_ms: section.duration_ms("scale_down_cooldown", Zero::Allowed),
        autoscaling,
        unhealthy_after: health.unhealthy_after,
        auto_replace: health.auto_replace,
        repair: health.repair,
        host_repair_timeout_ms: health.host_repair_timeout_ms,
        preflight: health.preflight,
        machine_checks: health.machine_checks,
        replace_at_once_percent: health.replace_at_once_percent,
        replace_per_hour_percent: health.replace_per_hour_percent,
        bootstrap: bootstrap(section, defaults),
        metrics,
        max_repurchases_per_hour: section
            .whole("max_repurchases_per_hour", 1..=MAX_NODES)
            .unwrap_or(0),
        user_data: section.inline_file(
            "user_data_text",
            &["user_data", "user_data_file"],
            super::load::MAX_USER_DATA,
        ),
        agent_delivery: delivery(section),
        agent_package: package(section),
        budget: budget::read(section),
        spares_from: section.text("spares_from").unwrap_or_default(),
        notifier: notifier::read_of_pool(section),
        workload: schedulers::read_workload(section),
        boot_disk: drift::read_boot_disk(section),
        maintenance_windows: windows::read(section),
        drift: drift::read(section),
        launch_options: launch_options::read(section),
        ..PoolSpec::default()
    };
    super::fabric::read(section, &mut pool);
    pool.single_zone = launch_options::single_zone(section, &pool, &providers.specs);
    for check in [cloud_needs::check, drift::check, launch_options::check] {
        check(section, &pool, &providers.specs);
    }
    pool
}

/// Reads `user_data`, which selects how the agent is installed on new machines. If empty, the
/// provider type decides.
fn delivery(section: &Section<'_>) -> String {
    let written = section.entry("user_data").map(|entry| &entry.node.value);
    if matches!(written, Some(super::DocumentValue::Scalar { text, .. }) if text.contains('\n')) {
        section.problem("user_data", "must be `agent` or `none`; put a script in `user_data_text`");
        return String::new();
    }
    let value = section.choice("user_data", &["agent", "none"]).unwrap_or_default();
    if !value.is_empty() && section.has("user_data_file") {
        section.problem("user_data", "cannot be combined with `user_data_file`; keep one of them");
    }
    value
}

/// Reads the URL of the agent package.
fn package(section: &Section<'_>) -> String {
    let url = section.text("agent_package").unwrap_or_default();
    if !url.is_empty()
        && let Err(message) = check_url(&url)
    {
        section.problem("agent_package", message);
    }
    url
}

/// Warns that a pool that scales on utilization cannot scale up from zero, because an empty pool
/// reports no utilization.
fn warn_if_stuck_at_zero(
    section: &Section<'_>,
    autoscaling: Option<&Autoscaling>,
    metrics: Option<&PoolMetricsSpec>,
) {
    let by_utilization = matches!(
        autoscaling.and_then(|autoscaling| autoscaling.strategy.as_ref()),
        Some(Strategy::Reactive(_))
    );
    let prometheus = metrics.and_then(|metrics| metrics.prometheus.as_ref());
    let has_query = prometheus.is_some_and(|spec| !spec.utilization_query.is_empty());
    if by_utilization && !has_query {
        let message = "is 0, but an empty pool reports no utilization, so a utilization-based strategy \
             cannot scale it up; only `navarch pool report` or `navarch pool scale` can launch \
             the first machine";
        section.warning("min_nodes", message);
    }
}

fn limits(section: &Section<'_>) -> Limits {
    let min = section.whole("min_nodes", 0..=MAX_NODES);
    if !section.has("max_nodes") {
        section.missing("max_nodes", "8");
    }
    let max = section.whole("max_nodes", 1..=MAX_NODES);
    if let (Some(min), Some(max)) = (min, max)
        && min > max
    {
        section.problem("min_nodes", format!("{min} is more than `max_nodes`, which is {max}"));
    }
    Limits { min: min.unwrap_or(0), max: max.unwrap_or(MAX_NODES) }
}

fn choices(section: &Section<'_>, known: &Providers) -> Vec<PoolProvider> {
    let single = section.has("provider");
    if single && section.has("providers") {
        section.problem("providers", "cannot be combined with `provider`; keep one of them");
        return Vec::new();
    }
    if single {
        let name = section.required_text("provider", "NAME").unwrap_or_default();
        check_known(section, "provider", &name, known);
        let weight = 1;
        return vec![PoolProvider { name, weight, ..PoolProvider::default() }];
    }
    let entries = section.sections("providers", &PROVIDER_KEYS);
    if entries.is_empty() {
        section.missing("provider", "NAME");
    }
    let mut choices: Vec<PoolProvider> = Vec::new();
    for entry in &entries {
        let choice = choice(entry, known);
        let same = |other: &PoolProvider| {
            (&other.name, &other.regions, &other.instance_type, &other.market)
                == (&choice.name, &choice.regions, &choice.instance_type, &choice.market)
                && other.reservation == choice.reservation
        };
        if choices.iter().any(same) {
            entry.problem(
                "name",
                format!("provider `{}` is listed twice with the same regions", choice.name),
            );
        }
        choices.push(choice);
    }
    choices
}

fn choice(entry: &Section<'_>, known: &Providers) -> PoolProvider {
    let name = entry.required_text("name", "NAME").unwrap_or_default();
    check_known(entry, "name", &name, known);
    let priority = entry.integer("priority", -1_000_000..=1_000_000).unwrap_or(0);
    let market = entry.choice("market", &MARKETS);
    if entry.has("on_demand_base") && market.as_deref() != Some("spot") {
        entry.problem(
            "on_demand_base",
            "applies only to `market: spot`, where it keeps some machines on demand",
        );
    }
    // The Go implementation treats a zero weight as unset.
    let weight = entry.whole("weight", 0..=1_000_000).unwrap_or(0).max(1);
    PoolProvider {
        name,
        priority: i32::try_from(priority).unwrap_or(0),
        weight,
        regions: entry.texts("regions").unwrap_or_default(),
        instance_type: entry.text("instance_type").unwrap_or_default(),
        market: market.filter(|market| market != "on-demand").unwrap_or_default(),
        reservation: entry.text("reservation").unwrap_or_default(),
        on_demand_base: entry.whole("on_demand_base", 1..=MAX_NODES).unwrap_or(0),
        boot_disk: drift::read_boot_disk(entry),
        launch_options: launch_options::read(entry),
    }
}

fn check_known(section: &Section<'_>, key: &str, name: &str, known: &Providers) {
    if name.is_empty() || known.names.iter().any(|other| other == name) {
        return;
    }
    let names: Vec<&str> = known.names.iter().map(String::as_str).collect();
    let hint = match (nearest(name, &names), names.is_empty()) {
        (Some(near), _) => format!("did you mean `{near}`?"),
        (None, true) => "the file has no `providers`".to_owned(),
        (None, false) => format!("configured providers: {}", names.join(", ")),
    };
    section.problem(key, format!("provider `{name}` is not defined in `providers`; {hint}"));
}

fn labels(section: &Section<'_>) -> Vec<(String, String)> {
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
    labels
}

/// Reads the SSH bootstrap settings. Returns `None` if the pool has no setup commands.
fn bootstrap(section: &Section<'_>, defaults: &Defaults) -> Option<Bootstrap> {
    let or_default = |key, default: &str| {
        let text = section.text(key).filter(|text| !text.is_empty());
        text.unwrap_or_else(|| default.to_owned())
    };
    let period = |key, default| section.duration_ms(key, Zero::Refused).unwrap_or(default);
    let bootstrap = Bootstrap {
        setup_commands: section.long_texts("setup_commands", MAX_COMMAND),
        ssh_user: or_default("ssh_user", &defaults.ssh_user),
        ssh_private_key_path: or_default("ssh_private_key_path", &defaults.ssh_private_key_path),
        ip_wait_timeout_ms: period("ip_wait_timeout", 15 * MINUTE_MS),
        ssh_timeout_ms: period("ssh_timeout", 10 * MINUTE_MS),
        ssh_connect_timeout_ms: period("ssh_connect_timeout", MINUTE_MS / 2),
        command_timeout_ms: period("command_timeout", 5 * MINUTE_MS),
    };
    if bootstrap.setup_commands.is_empty() {
        return None;
    }
    setup_commands::check(section, "setup_commands");
    if bootstrap.ssh_private_key_path.is_empty() {
        let message = "setup commands need `ssh_private_key_path` in this pool or in `defaults`";
        section.problem("setup_commands", message);
    }
    Some(bootstrap)
}

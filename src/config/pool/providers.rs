//! A pool's `provider` or `providers`.

use navarch_proto::fleet::PoolProvider;

use crate::{
    cost::prices::MARKETS,
    key::{
        block::keys,
        field::Field,
        types::{choice, required_text, text, texts, whole},
    },
    provider::{
        Providers,
        machine_options::{self, BOOT_DISK, LAUNCH},
    },
    syntax::{nearest::nearest, section::Section, yaml::Yaml},
};

/// Upper bound for a pool's node counts.
pub(crate) const MAX_NODES: u32 = 1_000_000;

keys! {
    /// One of a pool's providers.
    pub(crate) static POOL_PROVIDER: PoolProvider = "pool-provider"
        .summary(|entry, path, leaves| machine_options::diff(&entry.launch_options, path, leaves))
    {
        /// The provider's name.
        name: required_text("NAME") => name;
        /// Lower numbers are tried first.
        priority: Field::new("integer", read_priority, i32::to_string).default(0) => priority;
        // The Go implementation treats a zero weight as unset.
        /// Its share of the launches with `strategy: round-robin`.
        weight: whole(0..=1_000_000).filter(|weight| *weight > 0).default(1).key()
            .write(|weight| (*weight > 1).then(|| Yaml::Scalar(weight.to_string()))) => weight;
        /// The regions to try. Default: the pool's.
        regions: texts() => regions;
        /// The type at this provider. Default: the pool's.
        instance_type: text() => instance_type;
        /// How machines are paid for. Default: `on-demand`.
        market: choice(MARKETS).filter(|market| market != "on-demand") => market;
        /// The ID of a reservation.
        reservation: text() => reservation;
        /// With `market: spot`, the number of machines that are on demand. Default: 0.
        on_demand_base: whole(1..=MAX_NODES) => on_demand_base;
        include: BOOT_DISK.optional_keys() => boot_disk;
        include: LAUNCH.keys() => launch_options;
    }
}

fn read_priority(entry: &Section<'_>, key: &str) -> Option<i32> {
    entry.integer(key, -1_000_000..=1_000_000)?.try_into().ok()
}

pub(crate) fn read_single(pool: &Section<'_>, key: &str, choices: &mut Vec<PoolProvider>) {
    if pool.has(key) && pool.has("providers") {
        pool.problem("providers", "cannot be combined with `provider`; keep one of them");
    } else if pool.has(key) {
        let name = pool.required_text(key, "NAME").unwrap_or_default();
        choices.push(PoolProvider { name, ..POOL_PROVIDER.defaults() });
    }
}

pub(crate) fn read_list(section: &Section<'_>, key: &str, choices: &mut Vec<PoolProvider>) {
    if section.has("provider") {
        return;
    }
    let entries = POOL_PROVIDER.open_list(section, key);
    if entries.is_empty() {
        section.missing("provider", "NAME");
    }
    for entry in &entries {
        let choice = POOL_PROVIDER.read(entry);
        if entry.has("on_demand_base") && choice.market != "spot" {
            let message = "applies only to `market: spot`, where it keeps some machines on demand";
            entry.problem("on_demand_base", message);
        }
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
}

/// Reports the pool's providers that the configuration does not define.
pub(crate) fn check_defined(pool: &Section<'_>, known: &Providers) {
    if !pool.has("provider") {
        let entries = POOL_PROVIDER.open_list(pool, "providers");
        entries.iter().for_each(|entry| check_known(entry, "name", known));
    } else if !pool.has("providers") {
        check_known(pool, "provider", known);
    }
}

fn check_known(section: &Section<'_>, key: &str, known: &Providers) {
    let name = &section.text(key).unwrap_or_default();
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

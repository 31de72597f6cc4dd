//! A pool's spare nodes.

use navarch_proto::fleet::{FleetSpec, NotifierSpec, PoolSpec};

use crate::{
    key::{
        block::keys,
        leaves::Leaves,
        types::{switch, whole},
    },
    pool::providers::MAX_NODES,
    syntax::{document::Value, section::Section, yaml::Yaml},
};

keys! {
    /// The long form of a pool's `spares`.
    pub(crate) static SPARES: PoolSpec = "spares" {
        /// The number of spares.
        count: whole(0..=MAX_NODES).required("2").exports_zero().summarized() => spares;
        /// What the number applies to. Default: `pool`.
        per: switch("pool", "nvlink-domain") => spares_per_nvlink_domain;
    }
}

pub(crate) fn read(section: &Section<'_>, key: &str, pool: &mut PoolSpec) {
    match section.entry(key).map(|entry| &entry.node.value) {
        Some(Value::Map(_)) => SPARES.read_under(section, key, pool),
        _ => pool.spares = section.whole(key, 0..=MAX_NODES).unwrap_or(0),
    }
    pool.spares_per_nvlink_domain &= pool.spares > 0;
}

/// Writes the short form if only the count is set.
pub(crate) fn write(pool: &PoolSpec) -> Option<Yaml> {
    let mut block = SPARES.write(pool);
    match &block.entries_mut()[..] {
        [(_, count)] => (pool.spares > 0).then(|| count.clone()),
        _ => Some(block),
    }
}

pub(crate) fn diff(pool: &PoolSpec, path: &str, leaves: &mut Leaves) {
    if pool.spares > 0 {
        leaves.put(path, pool.spares);
    }
    SPARES.diff(pool, path, leaves);
}

/// Validates `spares` and `spares_from` in all pools.
pub(crate) fn check(file: &Section<'_>, fleet: &FleetSpec) {
    for pool in fleet.pools.iter().filter(|pool| pool.spares > 0 || !pool.spares_from.is_empty()) {
        let Some(section) =
            file.free_section("pools").and_then(|block| block.free_section(&pool.name))
        else {
            // With `apply --pool`, a pool may be absent from the file. Validate its `spares_from`
            // anyway, because the file may change the pool that provides the spare nodes.
            if !pool.spares_from.is_empty() && check_sharing(fleet, pool).is_err() {
                file.problem(
                    "pools",
                    "this change would prevent another pool from using this pool's spares; change \
                     both pools together",
                );
            }
            continue;
        };
        let least = pool.min_nodes + pool.spares;
        if pool.spares > 0 && pool.external.is_none() && least > pool.max_nodes {
            let (spares, max) = (pool.spares, pool.max_nodes);
            let message = format!(
                "`min_nodes` plus {spares} spares exceeds `max_nodes`, which is {max}; \
                 raise it to {least}"
            );
            section.problem("spares", message);
        }
        if !pool.spares_from.is_empty()
            && let Err(message) = check_sharing(fleet, pool)
        {
            section.problem("spares_from", message);
        }
    }
}

/// Checks that a pool can use the spare nodes of the pool in its `spares_from`. The two pools
/// exchange machines, so each pool's machines must be able to run the other's jobs.
fn check_sharing(fleet: &FleetSpec, pool: &PoolSpec) -> Result<(), String> {
    let name = &pool.spares_from;
    let lender =
        fleet.pools.iter().find(|one| one.name == *name && one.name != pool.name && one.spares > 0);
    let lender = lender.ok_or_else(|| {
        format!(
            "cannot use the spare nodes of `{name}`: the name must refer to a different pool \
             that sets `spares` above 0"
        )
    })?;
    let providers = |pool: &PoolSpec| {
        pool.providers
            .iter()
            .map(|one| {
                let machine = (one.boot_disk.clone(), one.launch_options.clone());
                (one.name.clone(), one.instance_type.clone(), machine)
            })
            .collect::<Vec<_>>()
    };
    let workload = |pool: &PoolSpec| {
        let workload = pool.workload.clone().unwrap_or_default();
        let by_name = workload.partition.is_empty()
            && notifier(fleet, pool).is_some_and(|one| one.slurm.is_some());
        (if by_name { pool.name.clone() } else { workload.partition }, workload.node_labels)
    };
    let disk = |pool: &PoolSpec| pool.boot_disk.clone().unwrap_or_default();
    let same = [
        ("instance_type", pool.instance_type == lender.instance_type),
        ("provider", providers(pool) == providers(lender)),
        ("image", disk(pool).image == disk(lender).image),
        ("disk_gb", disk(pool).size_gb == disk(lender).size_gb),
        ("disk_type", disk(pool).r#type == disk(lender).r#type),
        ("region", pool.region == lender.region),
        ("zones", pool.zones == lender.zones),
        ("notifier", notifier(fleet, pool) == notifier(fleet, lender)),
        ("workload", workload(pool) == workload(lender)),
    ];
    let options = navarch_fleet::LAUNCH_OPTIONS
        .map(|key| (key, pool.launch_options.get(key) == lender.launch_options.get(key)));
    // Single-zone pools choose their zones independently, and cannot use a spare in another zone.
    if pool.single_zone && pool.zones.len() != 1 {
        return Err(format!(
            "this pool stays in one zone, but pool {name} may use another; set `zones` to the \
             same single zone in both pools"
        ));
    }
    match same.iter().chain(&options).find(|(_, is_same)| !is_same) {
        Some((key, _)) => Err(format!(
            "pool {name} has a different `{key}`, so its machines cannot serve as spares for \
             this pool; use the same value in both pools, or set `spares` in this pool"
        )),
        None => Ok(()),
    }
}

fn notifier<'a>(fleet: &'a FleetSpec, pool: &'a PoolSpec) -> Option<&'a NotifierSpec> {
    pool.notifier.as_ref().or_else(|| fleet.settings.as_ref()?.notifier.as_ref())
}

#[cfg(test)]
mod tests {
    #[test]
    fn invalid_spare_node_settings_are_rejected() {
        let read = |keys: &str| {
            let pool = "provider: c, max_nodes: 4, instance_type";
            let text = format!(
                "providers: {{c: {{type: fake}}}}\npools:\n  a: {{{pool}: h100-8x, spares: 1}}\n  b: {{{pool}: {keys}}}\n"
            );
            crate::parse(&text, "fleet.yaml").map(drop).map_err(|error| error.to_string())
        };
        assert_eq!(read("h100-8x, spares_from: a"), Ok(()));
        for (keys, expected) in [
            ("h100-8x, min_nodes: 3, spares: 2", "raise it to 5"),
            ("h100-8x, spares: 1, spares_from: b", "cannot use the spare nodes of `b`"),
            ("a100-8x, spares_from: a", "a different `instance_type`"),
        ] {
            assert!(read(keys).unwrap_err().contains(expected), "{keys}");
        }
    }
}

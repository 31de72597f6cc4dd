//! A pool's `external` block.

use navarch_fleet::Mode;
use navarch_proto::fleet::{ExternalPool, FleetSpec, PoolSpec};
use navarch_util::excerpt;

use super::{
    POOL,
    replace::REPLACE,
    restart::{self, RESTART},
};
use crate::{
    key::{
        block::keys,
        declaration::{Key, KeyInfo},
        types::{number, text, text_map},
    },
    syntax::section::Section,
};

/// The keys of a pool that do not concern launches.
const SHARED_KEYS: [&str; 11] = [
    "external",
    "mode",
    "budget",
    "health",
    "notifier",
    "workload",
    "scheduler",
    "spares",
    "active_checks",
    "topology",
    "maintenance_windows",
];

keys! {
    /// Machines that another system owns. Nodes whose agents name the pool are always members.
    pub(crate) static EXTERNAL: ExternalPool = "external".check(restart::check) {
        /// Adds the Kubernetes Nodes that have all of these labels.
        node_selector: text_map() => node_selector;
        /// Adds the nodes of this Slurm partition.
        partition: text() => partition;
        /// The price of one node in US dollars per hour. Default: unknown.
        price_per_hour: number(0.001..=1e6) => price_per_hour;
        include: REPLACE.keys();
        include: RESTART.keys();
    }
}

/// Returns the key `external`, which appears in diffs even if its block is empty.
pub(super) fn key() -> Key<Option<ExternalPool>> {
    EXTERNAL.optional().diff(|external, path, leaves| {
        if let Some(external) = external {
            leaves.put(path, "true");
            EXTERNAL.diff(external, path, leaves);
        }
    })
}

/// Returns whether this kind of pool uses the key.
pub(super) fn is_used(pool: &PoolSpec, key: &KeyInfo) -> bool {
    pool.external.is_none() || SHARED_KEYS.contains(&key.name)
}

/// Reads an external pool over the values that it inherits.
pub(super) fn read(section: &Section<'_>, inherited: PoolSpec) -> PoolSpec {
    // Without a valid block, the kind of pool and its required keys are unknown.
    if section.free_section("external").is_none() {
        return inherited;
    }
    for key in POOL.names().into_iter().filter(|key| !SHARED_KEYS.contains(key)) {
        let message = match key {
            _ if !section.has(key) => continue,
            "provider" | "providers" => "cannot be combined with `external`; keep one of them",
            "labels" => {
                "applies only to machines that Navarch launches; to select nodes by their labels, \
                 use `external.node_selector`"
            }
            "spares_from" => {
                "moves machines between pools, which only the owner of an external pool can do; \
                 set `spares` in this pool"
            }
            _ => "does not apply to an external pool, which launches no machines; remove this key",
        };
        section.problem(key, message);
    }
    let pool = POOL.read_over(section, inherited);
    if pool.budget.as_ref().is_some_and(|budget| budget.hold) {
        let message = "`then: hold` stops launches, and an external pool has none; remove `then`";
        section.problem("budget", message);
    }
    pool
}

/// Checks that each selector and partition has the scheduler that evaluates it, and warns if a
/// pool's mode also stops the repairs of standalone nodes.
pub(crate) fn check_selectors(file: &Section<'_>, fleet: &FleetSpec) {
    let (Some(pools), Some(settings)) = (file.free_section("pools"), &fleet.settings) else {
        return;
    };
    for pool in fleet.pools.iter().filter(|pool| pool.selects_nodes()) {
        let block = pools.free_section(&pool.name).and_then(|one| one.free_section("external"));
        let Some((block, external)) = block.zip(pool.external.as_ref()) else { continue };
        let (key, kind) = match external.partition.is_empty() {
            true => ("node_selector", "kubernetes"),
            false => ("partition", "slurm"),
        };
        let scheduler = pool.notifier.as_ref().or(settings.notifier.as_ref());
        let is_list = |text: &&String| text.contains([',', '=', '*', '!', ' ']);
        let labels = external.node_selector.iter().flat_map(|(key, value)| [key, value]);
        if !external.partition.is_empty() && !external.node_selector.is_empty() {
            block.problem(key, "cannot be combined with `node_selector`; keep one of them");
        } else if scheduler.is_none_or(|one| one.r#type != kind) {
            let remedy = "set `scheduler` in `server` or in the pool";
            block.problem(key, format!("needs a scheduler with `type: {kind}`; {remedy}"));
        } else if let Some(text) = labels.chain([&external.partition]).find(is_list) {
            let remedy = "write one exact name or value, without lists or patterns";
            block.problem(key, format!("`{}` can never match; {remedy}", excerpt(text)));
        }
    }
    let is_restricted = |pool: &&PoolSpec| pool.external.is_some() && Mode::of(pool) < Mode::Repair;
    if !settings.standalone_repairs.is_empty()
        && let Some(pool) = fleet.pools.iter().find(is_restricted)
        && let Some(section) = pools.free_section(&pool.name)
    {
        let message = format!(
            "nodes without a configured pool also get this pool's mode, {}, so \
             `server.standalone_repair` has no effect; put them in an external pool",
            Mode::of(pool)
        );
        section.warning("external", message);
    }
}

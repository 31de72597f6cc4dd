//! What a caller that is limited to some pools may change in their configuration.

use std::collections::BTreeSet;

use navarch_fleet::Mode;
use navarch_proto::fleet::{FleetSpec, PoolSpec};
use tonic::Status;

/// Refuses a new pool, and a change that has an effect outside the changed pool.
pub(super) fn check(present: &FleetSpec, wanted: &FleetSpec) -> Result<(), Status> {
    for new in &wanted.pools {
        let (key, reason) = match present.pools.iter().find(|old| old.name == new.name) {
            Some(old) if !old.retiring => match outside_effect(old, new) {
                Some(effect) => effect,
                None => continue,
            },
            _ => ("", "the pool does not exist yet"),
        };
        return Err(Status::permission_denied(format!(
            "only an operator of all pools may add or change pools.{}{key}, because {reason}",
            new.name
        )));
    }
    Ok(())
}

/// Returns the first changed key that reaches beyond the pool, and how it does.
fn outside_effect(old: &PoolSpec, new: &PoolSpec) -> Option<(&'static str, &'static str)> {
    const SELECTS: &str = "it decides which nodes and jobs belong to the pool";
    let sources = |pool: &PoolSpec| -> BTreeSet<_> {
        pool.providers.iter().map(|one| (one.name.clone(), one.reservation.clone())).collect()
    };
    let keys = [
        (old.budget != new.budget, ".budget", "it limits what the pool may spend"),
        (old.external != new.external, ".external", SELECTS),
        (
            new.external.is_some() && Mode::of(old) != Mode::of(new),
            ".mode",
            "nodes without a pool get the lowest mode of all external pools",
        ),
        (old.spares_from != new.spares_from, ".spares_from", "it uses another pool's machines"),
        (old.workload != new.workload, ".workload (or `scheduler`)", SELECTS),
        (old.notifier != new.notifier, ".notifier (or `scheduler`)", SELECTS),
        (!sources(new).is_subset(&sources(old)), ".providers", "other pools share their capacity"),
    ];
    keys.into_iter().find_map(|(is_changed, key, reason)| is_changed.then_some((key, reason)))
}

#[cfg(test)]
#[path = "pool_operator_test.rs"]
mod tests;

//! Reports machines without a known price, which are excluded from costs and cost budgets.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance};

/// Returns how many of the instances have a machine that is billed at an unknown price.
pub(crate) fn count<'a>(instances: impl Iterator<Item = &'a Arc<Instance>>) -> usize {
    let billed = instances.filter(|one| one.may_have_machine() && one.provider_ref.is_some());
    billed.filter(|one| one.price_per_hour <= 0.0).count()
}

/// Returns a clause stating that a cost total excludes `count` machines without a price.
pub(crate) fn left_out(count: usize) -> String {
    match count {
        1 => "leaves out 1 machine that has no price".to_owned(),
        _ => format!("leaves out {count} machines that have no price"),
    }
}

/// Returns a warning for each pool that has a cost budget and also has machines without a price.
pub(crate) fn cost_warnings(fleet: &FleetState) -> Vec<String> {
    let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
    let counts = pools
        .filter(|pool| pool.budget.is_some())
        .map(|pool| (&pool.name, count(fleet.instances_in_pool(&pool.name))));
    let warning = |(name, count)| {
        let left_out = left_out(count);
        format!(
            "the cost budget of pool {name} {left_out}; set the provider's `prices` for new machines"
        )
    };
    counts.filter(|(_, count)| *count > 0).map(warning).collect()
}

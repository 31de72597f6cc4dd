//! Handlers for costs.

pub(super) mod get_costs;
#[cfg(test)]
mod upper_bound_test;

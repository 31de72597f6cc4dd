//! Cost budgets and configured prices.

pub(crate) mod budget;
pub(crate) mod prices;

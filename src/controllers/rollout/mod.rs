//! Applies a change to the nodes of a pool, a few at a time.

pub(crate) mod rollouts;

#[cfg(test)]
pub(crate) mod rollouts_test;

#[cfg(test)]
pub(crate) mod expected_driver_test;

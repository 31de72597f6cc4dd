//! Finds out where machines are in the network.

pub(crate) mod locations;

#[cfg(test)]
mod locations_test;

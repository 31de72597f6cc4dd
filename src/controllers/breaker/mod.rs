//! Detects lost and failing nodes, and suspends remediation when too many fail together.
//!
//! | file | contents |
//! |---|---|
//! | `breaker_controller` | the controller that opens and closes breakers |
//! | `lost_nodes` | the controller that declares silent nodes lost, except in a mass outage |
//! | `digest` | the controller that logs heartbeat digests for the next leader |

pub(super) mod breaker_controller;
pub(super) mod digest;
pub(super) mod lost_nodes;

#[cfg(test)]
mod breaker_check_test;

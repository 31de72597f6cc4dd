//! Detects lost and failing nodes, and suspends remediation when too many fail together.
//!
//! | file | contents |
//! |---|---|
//! | `missing_instances` | `MissingInstances`: instances that are absent from provider listings |
//! | `heartbeats` | `HeartbeatSnapshot`: each node's heartbeat status |
//! | `failure_ratios` | `FailureRatios`: the share of failing nodes per pool and zone |
//! | `domains` | the switches and NVLink domains that have an incident |
//! | `breaker_check` | `BreakerCheck`: whether a breaker blocks a loss or a replacement |
//! | `breaker_controller` | the controller that opens and closes breakers |
//! | `lost_nodes` | the controller that declares silent nodes lost, except in a mass outage |
//! | `digest` | the controller that logs heartbeat digests for the next leader |

pub(super) mod breaker_check;
pub(super) mod breaker_controller;
pub(super) mod digest;
mod domains;
pub(super) mod failure_ratios;
pub(super) mod heartbeats;
pub(super) mod lost_nodes;
pub(super) mod missing_instances;

#[cfg(test)]
mod breaker_check_test;

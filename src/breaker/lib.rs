//! Detects mass failures: counts the silent, lost and unhealthy nodes of each pool, zone and failure
//! domain, and decides whether a circuit breaker should open. The controllers act on the results.

mod breaker_check;
mod domains;
mod failure_ratios;
mod heartbeats;
mod missing_instances;

pub use self::{
    breaker_check::BreakerCheck,
    domains::describe_domain,
    failure_ratios::{BreakerAssessment, FEW, FailureRatios, Group},
    heartbeats::{HeartbeatSnapshot, NodeHeartbeat},
    missing_instances::MissingInstances,
};

//! Deterministic simulation of the real control plane. Replicas, agents and clients run on one
//! thread, and a seed controls the network, clocks, disks and cloud.
//!
//! | file | purpose |
//! |---|---|
//! | `seed_run` | [`run_seed`]: runs one seed from startup to verdict |
//! | `plan`, `fault`, `fault_filter` | the fault schedule, derived from the seed |
//! | `group_size` | the number of replicas |
//! | `cluster` | the simulated hosts, and fault injection into them |
//! | `replica` | one replica's environment and restarts |
//! | `network`, `tasks` | adapters from turmoil's network and executor to a replica's host traits |
//! | `cloud` | a cloud model with faults and an audit log |
//! | `partial_faults`, `firewall` | replicas that half work |
//! | `revocation` | checks that revoked tokens are rejected |
//! | `churn` | generates work for the controllers |
//! | `judge`, `recovery_phase` | the workload and checks; the wait for convergence |
//! | `regressions` | [`REGRESSIONS`]: seeds that once found a bug |
//! | `trace` | the hash used to compare two runs of a seed |
//! | `entropy` | replaces a process's randomness and wall clock, for determinism |
//!
//! A run has two phases. In the first, faults are injected into a group under load. In the second,
//! all faults are healed, and within a time limit the group must serve again, have lost no data,
//! and have every pool at its target.
//!
//! The simulation covers the network between replicas, agents and clients (delays, one-way and
//! two-way partitions, held messages), each replica's clocks and log (a crash loses unsynced data),
//! the cloud, and randomness. Snapshots and identities are real files, which crashes do not affect.
//! Threads, sled, sockets and TLS are not simulated; the runs with real processes cover them.

mod churn;
#[cfg(test)]
mod clocks_test;
mod cloud;
mod cluster;
mod entropy;
mod fault;
mod fault_filter;
mod firewall;
mod group_size;
mod judge;
mod network;
mod partial_faults;
mod plan;
mod recovery_phase;
mod regressions;
mod replica;
mod revocation;
mod seed_run;
mod tasks;
mod trace;

pub use entropy::Entropy;
pub use fault::{Fault, FaultKind};
pub use fault_filter::FaultFilter;
pub use plan::Plan;
pub use regressions::REGRESSIONS;
pub use seed_run::{SeedOptions, SeedOutcome, run_seed};

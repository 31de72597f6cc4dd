//! Integrations with workload schedulers, which run jobs and Pods on the fleet's machines.
//!
//! | module | purpose |
//! |---|---|
//! | `contract` | the [`Scheduler`] trait and its results: [`Snapshot`], [`SchedulerNode`], [`Work`], [`WaitingWork`] |
//! | `demand` | [`demands`]: how many machines each pool needs for pending work |
//! | `error` | [`SchedulerError`] |
//! | [`slurm`] | Slurm, through its REST API |
//! | [`kubernetes`] | Kubernetes |
//!
//! This crate does not know the fleet: the leader compares each snapshot with the fleet's nodes and
//! decides what to do. The crate does not retry either. The leader repeats a failed call if the
//! next snapshot still requires it, so every call must be idempotent.

mod contract;
mod demand;
mod error;
pub mod kubernetes;
pub mod slurm;

pub use self::{
    contract::{Eviction, OWN_REASON, Scheduler, SchedulerNode, Snapshot, WaitingWork, Work},
    demand::{Demand, PoolWork, demands},
    error::SchedulerError,
};

//! Integrations with workload schedulers, which run jobs and Pods on the fleet's machines.
//!
//! | module | purpose |
//! |---|---|
//! | `contract` | the [`Scheduler`] trait and its results: [`Snapshot`], [`SchedulerNode`] |
//! | `work` | [`Work`]: a running job or Pod, and how it wants to be ended |
//! | `gpu_clients` | [`GpuClients`]: the daemons that keep a node's GPUs open |
//! | `ownership` | [`Ownership`]: what other controllers do with a node, and requests to its owner |
//! | `marks` | the table of other controllers' labels, taints and states |
//! | `waiting` | [`WaitingWork`]: what pending work requires |
//! | `shape` | [`learn`]: what the scheduler can place on a pool's nodes |
//! | `fit` | whether pending work fits a pool |
//! | `unit` | which pending work starts together, and on how many machines |
//! | `demand`, `packing` | [`demands`]: how many machines each pool needs for pending work |
//! | `room` | [`Room`]: whether the present nodes can take the replicas of others |
//! | `idle_check` | [`IdleCheck`]: which work keeps waiting beside idle nodes |
//! | `finished` | [`count_results`]: the jobs and failures of each node |
//! | `error` | [`SchedulerError`] |
//! | [`slurm`] | Slurm, through its REST API |
//! | [`kubernetes`] | Kubernetes |
//!
//! This crate does not know the fleet: the leader compares each snapshot with the fleet's nodes and
//! decides what to do. The crate does not retry writes either. The leader repeats a failed call if
//! the next snapshot still requires it, so every call must be idempotent.

mod contract;
mod demand;
#[cfg(test)]
mod demand_test;
mod error;
mod finished;
mod fit;
#[cfg(test)]
mod fit_test;
mod gpu_clients;
mod idle_check;
#[cfg(test)]
mod idle_check_test;
pub mod kubernetes;
mod marks;
#[cfg(test)]
mod marks_test;
mod ownership;
mod packing;
mod room;
mod shape;
pub mod slurm;
mod unit;
mod waiting;
mod work;

pub use self::{
    contract::{
        Ending, Eviction, KeptNodes, LiftableCordon, OWN_REASON, Requeue, Scheduler, SchedulerNode,
        Snapshot, Spared,
    },
    demand::{Demand, demands},
    error::SchedulerError,
    finished::{FinishedWork, WorkResult, count_results},
    fit::PoolWork,
    gpu_clients::{DevicePlugin, GpuClients},
    idle_check::IdleCheck,
    marks::{Mark, Meaning},
    ownership::{DriverUpgrade, NodeConditions, NodeEvent, OutOfService, OwnerRequest, Ownership},
    room::Room,
    shape::learn,
    waiting::{Gang, Operator, Quota, Rank, Requirement, Resources, Toleration, WaitingWork},
    work::{EndedWork, GpuName, GpuSet, Owner, Signal, Work},
};

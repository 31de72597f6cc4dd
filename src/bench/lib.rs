//! The load generators and in-process benchmarks of `navarch bench`.
//!
//! | module | contents |
//! |---|---|
//! | `writes`, `heartbeats`, `reads`, `commands`, `reports` | load generators |
//! | `faults` | GPU faults injected into the agents' kernel logs |
//! | `policy` | in-process health policy evaluation |
//! | `controllers` | in-process passes of the leader's controllers |
//! | `gangs` | in-process planning for waiting multi-node jobs |
//! | `incidents` | in-process incidents and their report |
//! | `credentials` | in-process verification of node secrets |
//! | `target`, `load` | the group under load; closed-loop and open-loop request drivers |
//! | `measure`, `histogram`, `report` | recording results in bounded memory |

mod commands;
pub mod controllers;
mod credentials;
mod error;
mod faults;
mod gangs;
mod heartbeats;
mod histogram;
pub mod incidents;
mod load;
mod measure;
pub mod policy;
mod reads;
mod report;
mod reports;
mod target;
mod writes;

pub use self::{
    commands::Commands,
    credentials::verification_ns,
    error::Error,
    faults::Faults,
    gangs::gang_planning_time,
    heartbeats::Heartbeats,
    reads::Reads,
    report::{Latency, Outcome, Report},
    reports::Reports,
    target::{Console, PROVIDER, ProgressLine, Target},
    writes::Writes,
};

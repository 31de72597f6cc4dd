//! The swarm test. A seed draws a configuration, faults and operator commands. The real controllers
//! manage a simulated world on a fake clock, and an oracle judges them by that world's truth.
//!
//! | file | contents |
//! |---|---|
//! | `scenario`, `setup` | the input of a run, and its file format |
//! | `generate` | draws a scenario from a seed |
//! | `world/` | machines, their agents, the cloud and the workload system |
//! | `control_plane` | the state machine and the controllers, without tasks or timers |
//! | `faults`, `operator` | perform a scenario's events |
//! | `oracle/` | the invariants |
//! | `coverage` | counts the cells of the gate's table that runs reach |
//! | `run` | the loop that advances all of these |
//! | `shrink` | drops the events that a violation does not need |
//!
//! Everything runs on the caller's thread, so a scenario always has the same outcome.

mod control_plane;
mod coverage;
mod error;
mod faults;
mod generate;
mod operator;
mod oracle;
mod run;
mod scenario;
mod setup;
mod shrink;
#[cfg(test)]
mod swarm_test;
mod time;
mod world;

pub use self::{
    coverage::Coverage,
    error::SwarmError,
    oracle::{Invariant, Violation},
    run::{Outcome, Swarm},
    scenario::Scenario,
};

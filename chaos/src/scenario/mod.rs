//! Scenarios, which combine faults, their timing, a workload and the invariants to check.
//!
//! | file | purpose |
//! |---|---|
//! | `script` | [`Scenario`]: parses and validates a scenario file |
//! | `plan` | [`Plan`], [`ScheduledFault`]: the fault schedule, with random parts chosen by a seed |
//! | `setup` | starts a scenario's group with network, disk, clock and cloud fault injection |
//! | `scenario_run` | [`perform`](fn@perform): runs and checks one scenario |
//! | `load` | starts and stops the workload, and collects its results |
//! | `scaling_load` | the scaling workload for scenarios with instances |
//! | `cordons` | checks that an XID leads to a cordon during a fault |
//! | `convergence` | waits for a fleet to converge and collects the evidence |
//! | `load_points` | derives throughput and latency over time from a history |
//! | `suite` | [`suite`](fn@suite): runs many scenarios within a time limit |
//! | `coverage` | [`coverage`](fn@coverage): the faults and invariants that a set of runs covered |

mod convergence;
mod cordons;
mod coverage;
mod load;
mod load_points;
mod plan;
mod scaling_load;
mod scenario_run;
mod script;
mod setup;
mod suite;

pub use coverage::{Coverage, coverage};
pub use plan::{Plan, ScheduledFault};
pub use scenario_run::{ScenarioRun, perform};
pub use script::{Load, Machines, RandomFaults, Scenario, Step};
pub use setup::SuiteContext;
pub use suite::{ScenarioOptions, SuiteReport, suite};

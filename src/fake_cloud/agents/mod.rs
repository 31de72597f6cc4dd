//! Lightweight agents for simulated machines. They look like real nodes to the control plane, and
//! all of them run in one task.
//!
//! | item | purpose |
//! |---|---|
//! | [`SimulatedAgents`] (`fleet.rs`) | the task, which starts an agent for each machine |
//! | [`AgentOptions`] (`options.rs`) | the replicas to call and the sources of simulated metrics |
//! | [`Loads`] (`loads.rs`) | each pool's GPU utilization over time |
//! | [`NodeFaults`], [`NodeFault`] (`node_faults.rs`) | injected node faults |
//! | `shared.rs` | state shared by all agents |
//! | `credentials.rs` | join tokens from the machines' user data |
//! | `lifecycle.rs` | one agent's registration, heartbeat, health report and command loops |
//! | `command_executor.rs` | executes each command once, even if it is redelivered |
//! | [`Receipts`], [`Receipt`] (`receipts.rs`) | records received commands for invariant checks |
//! | [`HeartbeatLog`], [`HeartbeatPeriod`] (`heartbeat_log.rs`) | records uninterrupted heartbeat periods for invariant checks |
//! | `readings.rs` | builds a simulated node's requests |

mod command_executor;
mod credentials;
mod fleet;
mod heartbeat_log;
mod lifecycle;
mod loads;
mod node_faults;
mod options;
mod readings;
mod receipts;
mod shared;

pub(super) use credentials::Credentials;
pub use fleet::SimulatedAgents;
pub use heartbeat_log::{HeartbeatLog, HeartbeatPeriod};
pub use loads::Loads;
pub use node_faults::{NodeFault, NodeFaults};
pub use options::AgentOptions;
#[doc(hidden)]
pub use readings::health_report;
pub use receipts::{Receipt, Receipts};

/// The name of a simulated failing health check that requests a reboot and is cleared by one.
pub(super) const DEAD_PORT: &str = "port-down";

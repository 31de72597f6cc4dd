//! The parts of health reports and command results that the wire format does not define. Agents
//! write them, and replicas read them.

pub mod check_output;
pub mod command_failure;
pub mod dcgm;
pub mod driver_report;
pub mod machine_checks;

/// Name of the event metric that holds the ID of an earlier event about the same fault. The health
/// policy still evaluates an event that has this metric, but the node's event history counts both
/// events as one.
pub const REPEAT_OF: &str = "repeat_of";

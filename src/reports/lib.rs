//! The parts of a health report that the wire format does not define. Agents write them, and
//! replicas read them.

pub mod dcgm;
pub mod driver_report;

/// The metric that holds the ID of an earlier event of the same fault. The policy evaluates an
/// event that has this metric, and the history counts both events as one.
pub const REPEAT_OF: &str = "repeat_of";

//! The parts of health reports and command results that the wire format does not define. Agents
//! write them, and replicas read them.

pub mod check_output;
pub mod command_failure;
pub mod dcgm;
pub mod driver_report;
pub mod idle_wait;
pub mod machine_checks;
pub mod pci_address;
pub mod permit;
pub mod process_names;

/// Name of the event metric that holds the ID of an earlier event about the same fault. The health
/// policy still evaluates an event that has this metric, but the node's event history counts both
/// events as one.
pub const REPEAT_OF: &str = "repeat_of";

/// Name of the event metric that marks an event of this boot from before the agent's first start.
pub const EARLIER: &str = "earlier";

/// Name of the event metric with the ID of the boot in which the event was queued. An agent sends it only
/// if the machine has booted since.
pub const EARLIER_BOOT: &str = "earlier_boot";

/// Name of the event metric with the PCI address of a GPU that the agent could not identify.
pub const PCI_ADDRESS: &str = "pci_address";

/// Name of the command parameter that says why a repair must not start, such as a paused pool.
/// Replicas add it to the response of a poll, so it reaches an agent that waits for idle GPUs.
pub const STOP_REASON: &str = "stop_reason";

//! Decides when an agent stops waiting for idle GPUs, and starts a repair or a rollout's program.

/// What the driver says about the processes that use the GPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Processes {
    /// The driver lists this many.
    Listed(u32),
    /// The driver is not running, and nothing indicates that the machine has GPUs.
    NoGpus,
    /// The driver cannot list them.
    Unknown,
}

/// The state of one wait.
#[derive(Clone, Copy, Debug)]
pub struct IdleWait {
    /// Whether the leader saw the node free, and this wait has seen no process since.
    pub is_drained: bool,
    /// Whether the drain's deadline has passed.
    pub is_overdue: bool,
}

impl IdleWait {
    /// Returns why the wait ends, or `None` if it continues. Unknown processes count as work, unless
    /// the node is drained.
    pub fn end(self, processes: Processes) -> Option<&'static str> {
        match processes {
            Processes::Listed(0) => Some("the GPUs are idle"),
            Processes::NoGpus => Some("no GPUs are expected"),
            Processes::Unknown if self.is_drained => {
                Some("the node is drained; its GPU processes cannot be listed")
            }
            _ => self.is_overdue.then_some("the drain's deadline has passed"),
        }
    }
}

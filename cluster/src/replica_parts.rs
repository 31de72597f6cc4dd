use std::sync::Arc;

use navarch_host::{Clock, Network, Spawner};

use crate::{fatal::FatalHook, relay::RelayHandler, state_machine::StateMachine};

/// The dependencies that the host application passes to a replica.
pub struct ReplicaParts {
    /// The replicated state machine, in its initial empty state.
    pub state_machine: Box<dyn StateMachine>,
    /// Handles calls that other replicas relay to this replica.
    pub relay_handler: Arc<dyn RelayHandler>,
    /// The clock for callers' deadlines. It also supplies the wall time that this replica reports.
    pub clock: Clock,
    /// The clock for peer and disk timeouts. Raft elections always use system time, so this needs
    /// to differ from `clock` only when `clock` is advanced manually.
    pub timers: Clock,
    /// Runs relayed calls and creates Raft's dedicated runtime.
    pub spawner: Arc<dyn Spawner>,
    /// The network that connects this replica to its peers.
    pub network: Arc<dyn Network>,
    /// The handler for fatal faults.
    pub fatal: FatalHook,
}

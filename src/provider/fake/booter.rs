use tokio_util::sync::CancellationToken;

use crate::Machine;

/// Starts the agent on a simulated machine. It is called once per boot, when the machine becomes
/// `running`.
pub trait AgentLauncher: Send + Sync + 'static {
    /// Starts an agent for `machine`. The agent stops when the handle is dropped. This method must
    /// not block.
    fn boot(&self, machine: &Machine) -> AgentHandle;
}

/// Handle to a running agent. Dropping it stops the agent abruptly, as a power failure would.
#[derive(Debug)]
pub struct AgentHandle(CancellationToken);

impl AgentHandle {
    /// Creates a handle that cancels `stop` when it is dropped.
    pub fn new(stop: CancellationToken) -> Self {
        Self(stop)
    }
}

impl Drop for AgentHandle {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// A launcher that starts no agents.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoAgents;

impl AgentLauncher for NoAgents {
    fn boot(&self, _machine: &Machine) -> AgentHandle {
        AgentHandle::new(CancellationToken::new())
    }
}

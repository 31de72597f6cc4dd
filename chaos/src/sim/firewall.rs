use std::sync::Arc;

use navarch_host::Mutex;

/// The port on which simulated replicas serve their peers.
pub(super) const PEER_PORT: u16 = 50052;

/// Drops packets on the connections that a replica's peer port has accepted. Clones share the rule.
#[derive(Clone, Debug, Default)]
pub(super) struct Firewall(Arc<Mutex<Option<usize>>>);

impl Firewall {
    /// Drops the packets of more than `bytes`, or none.
    pub(super) fn drop_above(&self, bytes: Option<usize>) {
        *self.0.lock() = bytes;
    }

    pub(super) fn drops(&self, bytes: usize) -> bool {
        self.0.lock().is_some_and(|limit| bytes > limit)
    }
}

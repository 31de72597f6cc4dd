use std::collections::BTreeMap;

use navarch_host::{Mutex, MutexGuard};
use tokio::sync::watch;

/// The faults that a simulated agent reports for its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeFault {
    /// Name of a health check that fails until the fault is cleared.
    pub failing_check: Option<String>,
    /// An XID to include in the next health report only.
    pub xid: Option<u32>,
}

impl NodeFault {
    /// Returns whether the node has no faults.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

/// The injected faults of all simulated nodes. Nodes have no faults by default.
#[derive(Debug, Default)]
pub struct NodeFaults {
    /// Faults by node ID.
    by_node: Mutex<BTreeMap<String, NodeFault>>,
    /// A change counter that wakes agents so that they report changes immediately.
    changes: watch::Sender<u64>,
}

impl NodeFaults {
    /// Returns a node's current faults.
    pub fn of(&self, node_id: &str) -> NodeFault {
        self.lock().get(node_id).cloned().unwrap_or_default()
    }

    /// Replaces a node's faults. Its agent reports the change immediately.
    pub fn set(&self, node_id: &str, fault: NodeFault) {
        if fault.is_none() {
            self.lock().remove(node_id);
        } else {
            self.lock().insert(node_id.to_owned(), fault);
        }
        self.changes.send_modify(|count| *count += 1);
    }

    /// Clears an XID after it has been reported.
    pub(super) fn mark_reported(&self, node_id: &str, xid: u32) {
        let mut by_node = self.lock();
        if let Some(fault) = by_node.get_mut(node_id).filter(|one| one.xid == Some(xid)) {
            fault.xid = None;
            if fault.is_none() {
                by_node.remove(node_id);
            }
        }
    }

    /// Waits until the node's faults differ from `known`.
    pub(super) async fn wait_for_change(&self, node_id: &str, known: &NodeFault) {
        let mut changes = self.changes.subscribe();
        while self.of(node_id) == *known {
            // The wait cannot fail, because `self` keeps the watch channel open.
            let _ = changes.changed().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, NodeFault>> {
        self.by_node.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn injected_xid_is_cleared_once_reported_but_injected_failing_check_persists() {
        let faults = NodeFaults::default();
        let both = NodeFault { failing_check: Some("nvlink".to_owned()), xid: Some(79) };
        faults.set("n", both.clone());
        faults.wait_for_change("n", &NodeFault::default()).await;
        faults.mark_reported("n", 80);
        assert_eq!(faults.of("n"), both);
        faults.mark_reported("n", 79);
        assert_eq!(faults.of("n"), NodeFault { xid: None, ..both.clone() });
        faults.set("n", NodeFault::default());
        faults.wait_for_change("n", &both).await;
        assert!(faults.of("n").is_none());
    }
}

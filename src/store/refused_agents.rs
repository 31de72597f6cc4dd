use std::collections::BTreeMap;

use navarch_host::{Mutex, MutexGuard};

/// How long after its rejection an agent is expected to retry. Agents back off for a minute at
/// most.
const RETRY_WITHIN_MS: u64 = 90_000;

/// The nodes whose agent was recently refused because it lacks the node's secret. A restart of the
/// machine would not bring that secret back.
#[derive(Debug, Default)]
pub struct RefusedAgents(Mutex<BTreeMap<String, u64>>);

impl RefusedAgents {
    /// Records that the agent of a registered node was rejected for lacking the node's secret.
    pub fn record(&self, node_id: &str, now_ms: u64) {
        self.lock().insert(node_id.to_owned(), now_ms.saturating_add(RETRY_WITHIN_MS));
    }

    /// Forgets the refusals of a node that has a new secret.
    pub fn forget(&self, node_id: &str) {
        self.lock().remove(node_id);
    }

    /// Returns the nodes with a recent refusal, and forgets the others.
    pub fn recent(&self, now_ms: u64) -> Vec<String> {
        let mut refused = self.lock();
        refused.retain(|_, until_ms| now_ms < *until_ms);
        refused.keys().cloned().collect()
    }

    /// Returns whether the node's agent is about to register again.
    pub fn is_expected(&self, node_id: &str, now_ms: u64) -> bool {
        self.lock().get(node_id).is_some_and(|until_ms| now_ms < *until_ms)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.0.lock()
    }
}

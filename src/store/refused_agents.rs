use std::{collections::BTreeMap, sync::MutexGuard};

use navarch_host::Mutex;

/// How long after its rejection an agent is expected to retry. Agents back off for a minute at
/// most.
const RETRY_WITHIN_MS: u64 = 90_000;

/// The nodes whose agent was recently refused because it has lost its secret. Such an agent is
/// admitted once its node's heartbeats time out, so its machine needs no repair.
#[derive(Debug, Default)]
pub struct RefusedAgents(Mutex<BTreeMap<String, u64>>);

impl RefusedAgents {
    /// Records that the agent of a registered node was rejected for lacking the node's secret.
    pub fn record(&self, node_id: &str, now_ms: u64) {
        let mut refused = self.lock();
        refused.retain(|_, until_ms| now_ms < *until_ms);
        refused.insert(node_id.to_owned(), now_ms.saturating_add(RETRY_WITHIN_MS));
    }

    /// Returns whether the node's agent is about to register again.
    pub fn is_expected(&self, node_id: &str, now_ms: u64) -> bool {
        self.lock().get(node_id).is_some_and(|until_ms| now_ms < *until_ms)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.0.lock()
    }
}

//! An observer that records the notifications it receives.

use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use navarch::notify::{
    HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver, NotifyError,
};

/// A log of node health changes and instance failures.
#[derive(Clone, Default)]
pub(crate) struct EventRecorder(Arc<Mutex<Vec<String>>>);

impl EventRecorder {
    /// Returns whether any recorded line contains `text`.
    pub(crate) fn has(&self, text: &str) -> bool {
        let lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lines.iter().any(|line| line.contains(text))
    }

    fn note(&self, line: String) {
        println!("      observer: {line}");
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }
}

#[async_trait]
impl NodeHealthObserver for EventRecorder {
    async fn on_health_transition(&self, change: &HealthTransition) -> Result<(), NotifyError> {
        let HealthTransition { node_id, from, to, rule, .. } = change;
        let by = if rule.is_empty() { String::new() } else { format!(" by {rule}") };
        self.note(format!("{node_id} went from {from} to {to}{by}"));
        Ok(())
    }
}

#[async_trait]
impl InstanceObserver for EventRecorder {
    async fn on_stale_instance(&self, failure: &InstanceFailure) -> Result<(), NotifyError> {
        self.note(format!("{} is stale: {}", failure.provider_ref, failure.reason));
        Ok(())
    }

    async fn on_failed_instance(&self, failure: &InstanceFailure) -> Result<(), NotifyError> {
        self.note(format!("{} failed: {}", failure.provider_ref, failure.reason));
        Ok(())
    }
}

//! A custom workload system, which Navarch notifies to drain a node before terminating its machine.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use async_trait::async_trait;
use navarch::notify::{DrainStatus, Notice, Notifier, NotifyError};

/// A stub job scheduler whose drains complete immediately.
#[derive(Clone, Default)]
pub(crate) struct Scheduler(Arc<Mutex<BTreeSet<String>>>);

impl Scheduler {
    /// Returns whether the node has been drained.
    pub(crate) fn drained(&self, node_id: &str) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains(node_id)
    }
}

#[async_trait]
impl Notifier for Scheduler {
    async fn cordon(&self, _: &Notice) -> Result<(), NotifyError> {
        Ok(())
    }

    async fn uncordon(&self, _: &Notice) -> Result<(), NotifyError> {
        Ok(())
    }

    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError> {
        println!("      scheduler: draining {}", notice.node_id);
        let mut drained = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        drained.insert(notice.node_id.clone());
        Ok(())
    }

    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        Ok(DrainStatus { drained: self.drained(node_id), message: String::new() })
    }
}

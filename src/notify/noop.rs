use async_trait::async_trait;

use super::{DrainStatus, Notice, Notifier, NotifyError};

/// The notifier for fleets without a workload system. It sends nothing and reports every drain as
/// complete.
#[derive(Clone, Copy, Debug, Default)]
pub struct Noop;

#[async_trait]
impl Notifier for Noop {
    async fn cordon(&self, _: &Notice) -> Result<(), NotifyError> {
        Ok(())
    }

    async fn uncordon(&self, _: &Notice) -> Result<(), NotifyError> {
        Ok(())
    }

    async fn drain(&self, _: &Notice) -> Result<(), NotifyError> {
        Ok(())
    }

    async fn drain_status(&self, _: &str) -> Result<DrainStatus, NotifyError> {
        let message =
            "no workload system is configured, so the drain has nothing to wait for".to_owned();
        Ok(DrainStatus { drained: true, message })
    }
}

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_host::{Clock, guarded};

use super::{DrainStatus, Notice, Notifier, NotifyError};

/// The timeout for one call to a custom notifier.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Wraps a custom notifier, so that a panic or a timeout becomes a retryable failure.
pub(super) struct Guarded {
    pub(super) notifier: Arc<dyn Notifier>,
    pub(super) clock: Clock,
}

impl Guarded {
    async fn call<T: Send>(
        &self,
        call: impl Future<Output = Result<T, NotifyError>> + Send,
    ) -> Result<T, NotifyError> {
        let called = guarded(&self.clock, CALL_TIMEOUT, call).await;
        called.unwrap_or_else(|mishap| Err(NotifyError::Failed(format!("the notifier {mishap}"))))
    }
}

#[async_trait]
impl Notifier for Guarded {
    async fn cordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.call(async { self.notifier.cordon(notice).await }).await
    }

    async fn uncordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.call(async { self.notifier.uncordon(notice).await }).await
    }

    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.call(async { self.notifier.drain(notice).await }).await
    }

    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        self.call(async { self.notifier.drain_status(node_id).await }).await
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;
    use navarch_proto::fleet::NotifierSpec;

    use super::*;
    use crate::NotificationTargets;

    struct FaultyNotifier;

    #[async_trait]
    impl Notifier for FaultyNotifier {
        async fn cordon(&self, _: &Notice) -> Result<(), NotifyError> {
            panic!("no luck")
        }

        async fn uncordon(&self, _: &Notice) -> Result<(), NotifyError> {
            std::future::pending().await
        }

        async fn drain(&self, _: &Notice) -> Result<(), NotifyError> {
            Err(NotifyError::Refused("not now".to_owned()))
        }

        async fn drain_status(&self, _: &str) -> Result<DrainStatus, NotifyError> {
            Ok(DrainStatus::default())
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn missing_panicking_or_hanging_custom_notifier_yields_an_error() {
        let time = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&time));
        let spec = NotifierSpec { r#type: "custom".to_owned(), ..NotifierSpec::default() };
        let environment = Arc::new(|_: &str| None) as _;
        let none = NotificationTargets::build(&spec, &clock, &environment, None).err().unwrap();
        assert!(none.to_string().contains("the leader's binary has no custom notifier"), "{none}");

        let custom: Arc<dyn Notifier> = Arc::new(FaultyNotifier);
        let channels =
            NotificationTargets::build(&spec, &clock, &environment, Some(&custom)).unwrap();
        let (custom, notice) =
            (channels.notifier, Notice { node_id: "n".into(), reason: "".into(), at_ms: 0 });
        let failed = |why: &str| Err(NotifyError::Failed(why.to_owned()));
        assert_eq!(custom.cordon(&notice).await, failed("the notifier panicked, no luck"));
        let (late, ()) =
            tokio::join!(custom.uncordon(&notice), time.advance(Duration::from_secs(30)));
        assert_eq!(late, failed("the notifier did not answer within 30 s"));
        assert_eq!(custom.drain(&notice).await, Err(NotifyError::Refused("not now".to_owned())));
        assert!(custom.drain_status("n").await.is_ok());
    }
}

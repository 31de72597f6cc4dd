use std::{sync::Arc, time::Duration};

use navarch_host::{Clock, Environment};
use navarch_proto::fleet::NotifierSpec;

use super::{
    NodeHealthObserver, Noop, Notifier, NotifyError, Webhook, WebhookParts, guarded::Guarded,
    schedulers::is_scheduler,
};

/// The notifier `type` values for a webhook and for a notifier from the embedding application.
const WEBHOOK: &str = "webhook";
const CUSTOM: &str = "custom";

/// The default timeout for one webhook call.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns whether `spec` configures a workload system: a webhook, a custom notifier or a
/// scheduler.
pub fn has_workload_system(spec: Option<&NotifierSpec>) -> bool {
    spec.is_some_and(|spec| spec.r#type == WEBHOOK || spec.r#type == CUSTOM || is_scheduler(spec))
}

/// The configured recipients of node notifications.
#[derive(Clone)]
pub struct NotificationTargets {
    /// The notifier for the workload system.
    pub notifier: Arc<dyn Notifier>,
    /// The recipient of node health changes, if configured.
    pub health: Option<Arc<dyn NodeHealthObserver>>,
}

impl NotificationTargets {
    /// Returns targets that discard all notifications.
    pub fn noop() -> Self {
        Self { notifier: Arc::new(Noop), health: None }
    }

    /// Builds the targets from `spec` without connecting. `custom` is the embedding application's
    /// notifier, if it has one.
    ///
    /// # Errors
    ///
    /// Returns an error if `spec` requires a missing custom notifier, or the HTTP client cannot be
    /// created.
    pub fn build(
        spec: &NotifierSpec,
        clock: &Clock,
        environment: &Environment,
        custom: Option<&Arc<dyn Notifier>>,
    ) -> Result<Self, NotifyError> {
        if spec.r#type == CUSTOM {
            let Some(custom) = custom.cloned() else {
                return Err(NotifyError::Failed(
                    "server.scheduler is of type custom, but the leader's binary has no custom \
                     notifier; run a binary that has one on every replica, or set another type"
                        .to_owned(),
                ));
            };
            let notifier = Arc::new(Guarded { notifier: custom, clock: clock.clone() });
            return Ok(Self { notifier, health: None });
        }
        if spec.r#type != WEBHOOK {
            return Ok(Self::noop());
        }
        let webhook = Arc::new(Webhook::new(WebhookParts {
            cordon_url: spec.cordon_url.clone(),
            uncordon_url: spec.uncordon_url.clone(),
            drain_url: spec.drain_url.clone(),
            drain_status_url: spec.drain_status_url.clone(),
            health_url: spec.health_url.clone(),
            headers: spec.headers.clone(),
            timeout: match spec.timeout_ms {
                0 => DEFAULT_TIMEOUT,
                timeout_ms => Duration::from_millis(timeout_ms),
            },
            clock: clock.clone(),
            environment: Arc::clone(environment),
        })?);
        let health = (!spec.health_url.is_empty()).then(|| Arc::clone(&webhook) as _);
        Ok(Self { notifier: webhook, health })
    }
}

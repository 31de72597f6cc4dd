//! Notifications about nodes, for the workload system that runs jobs on them and for fleet
//! observers.
//!
//! | module | purpose |
//! |---|---|
//! | `notifier` | [`Notifier`]: sends cordon, uncordon and drain notices, and polls drain status |
//! | `noop` | [`Noop`]: no workload system, so drains complete immediately |
//! | `webhook` | [`Webhook`]: a workload system reached through HTTP webhooks |
//! | `alert_webhook`, `alert_message` | the webhook for alerts, and its message template |
//! | `exchange` | one webhook request, with time and size limits and no redirects |
//! | `headers` | headers in which `${VARIABLE}` is expanded for each request |
//! | `observer` | [`NodeHealthObserver`], [`InstanceObserver`]: callbacks for embedding applications |
//! | `error` | [`NotifyError`]: permanent rejections and retryable failures |
//! | `guarded` | panic and timeout protection for custom notifiers |
//! | `schedulers` | builds a Slurm or Kubernetes client from the configuration |
//! | `targets` | [`NotificationTargets`]: builds the notifier and health observer from the configuration |
//!
//! This module never retries. The caller decides from the [`NotifyError`] whether to try again
//! later.

mod alert_message;
mod alert_webhook;
mod error;
mod exchange;
mod guarded;
mod headers;
mod noop;
mod notifier;
mod observer;
mod schedulers;
mod targets;
mod webhook;

#[cfg(test)]
mod webhook_test;

pub use navarch_host::Environment;

#[doc(hidden)]
pub use self::{
    alert_message::AlertMessage,
    alert_webhook::AlertWebhook,
    notifier::ReplaceRequest,
    schedulers::{is_scheduler, scheduler},
};
pub use self::{
    error::NotifyError,
    noop::Noop,
    notifier::{DrainStatus, Notice, Notifier},
    observer::{
        HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver, Observers,
    },
    targets::{NotificationTargets, has_workload_system},
    webhook::{Webhook, WebhookParts},
};

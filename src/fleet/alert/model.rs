use std::sync::Arc;

use crate::time::LogTime;

/// A condition that needs an operator's attention, and its notification state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// The alert's unique key, such as `pool-short/training`.
    pub key: Arc<str>,
    /// A one-line description of the alert.
    pub text: Arc<str>,
    /// The resource that the alert is about, in the format of an event's `subject`.
    pub subject: Arc<str>,
    /// The time at which the alert started firing.
    pub since: LogTime,
    /// The time at which the alert resolved, or `None` while it is firing.
    pub over: Option<LogTime>,
    /// Whether the firing notification was sent.
    pub told: bool,
}

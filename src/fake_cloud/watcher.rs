use std::fmt;

use super::audit_log::Change;

/// Observes every change to a fake cloud's machines. Changes are delivered in order, before the
/// response to the request that caused them.
pub trait Watcher: fmt::Debug + Send + Sync {
    /// Called when a machine is launched, terminated or otherwise changed. `at_ms` is in
    /// milliseconds since the Unix epoch.
    fn changed(&self, change: &Change, at_ms: u64);
}

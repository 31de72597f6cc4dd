//! Deliberate bugs for verifying that the fault-injection tests detect real defects. They exist
//! only with the feature `planted-bugs`. In other builds [`is`] is constant false, so they are
//! compiled out.

/// The environment variable that selects which deliberate test bug a process enables.
pub const VARIABLE: &str = "NAVARCH_PLANTED_BUG";

/// Whether this build includes the deliberate test bugs.
pub const POSSIBLE: bool = cfg!(feature = "planted-bugs");

/// A deliberate bug that a test build can enable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Bug {
    /// The log acknowledges entries before syncing them.
    SkipSync,
    /// Controller proposals are not fenced, so a controller from an earlier leader session can
    /// still change the state.
    DropFence,
    /// A pool counts only registered nodes, ignoring provisioning and booting instances.
    CountOnlyRegistered,
    /// Idempotency is broken: a call that is retried with the same request ID takes effect again.
    ForgetRequestTable,
    /// A machine is launched before its launch request is in the log.
    BuyBeforeIntent,
    /// Heartbeat timeouts use the node's clock instead of the leader's.
    NodeClockExpiry,
}

impl Bug {
    /// All deliberate test bugs.
    pub const ALL: [Self; 6] = [
        Self::SkipSync,
        Self::DropFence,
        Self::CountOnlyRegistered,
        Self::ForgetRequestTable,
        Self::BuyBeforeIntent,
        Self::NodeClockExpiry,
    ];

    /// Returns the bug's name as used in [`VARIABLE`].
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Returns whether the deliberate test bug `bug` is enabled in this process.
#[cfg(not(feature = "planted-bugs"))]
#[inline(always)]
pub const fn is(_: Bug) -> bool {
    false
}

/// Returns whether the deliberate test bug `bug` is enabled in this process.
#[cfg(feature = "planted-bugs")]
pub fn is(bug: Bug) -> bool {
    static PLANTED: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    PLANTED.get_or_init(|| std::env::var(VARIABLE).ok()).as_deref() == Some(bug.name())
}

#[cfg(all(test, not(feature = "planted-bugs")))]
mod tests {
    use super::*;

    #[test]
    fn default_build_contains_no_active_mutation_testing_bugs() {
        const NONE: bool = is(Bug::SkipSync);
        const { assert!(!NONE) };
        assert!(Bug::ALL.iter().all(|bug| !is(*bug)));
    }
}

//! Lets a test disable one rule about jobs, to show that the test notices. A release build enforces
//! every rule.

/// A rule on which the promises about jobs depend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobRule {
    /// Only a recent answer shows that a node is free.
    Freshness,
    /// An operation does not inherit a deadline.
    Ownership,
    /// A deadline does not count down while its operation may not run.
    Suspension,
    /// A wait without a deadline raises an alert.
    Alert,
    /// A plan applies only to the revision of the node for which it was made.
    Revision,
    /// Only the leader permits the end of a job. Without this, an agent counts its own deadline.
    Permit,
    /// A repair ends only the faults that it covers, and for which it has not failed before.
    Coverage,
    /// A boot is a repair, whatever has caused it.
    Boot,
    /// A node is tested after a fault, before it returns.
    Test,
    /// A job is restarted once for a failure.
    SingleRestart,
    /// A planned eviction needs room for its replica.
    Room,
}

#[cfg(debug_assertions)]
thread_local! {
    static REMOVED: std::cell::Cell<Option<JobRule>> = const { std::cell::Cell::new(None) };
}

impl JobRule {
    /// Runs `test` with this rule disabled on the current thread.
    #[cfg(debug_assertions)]
    pub fn while_removed<T>(self, test: impl FnOnce() -> T) -> T {
        REMOVED.set(Some(self));
        let result = test();
        REMOVED.set(None);
        result
    }

    /// Returns whether the rule applies, which it always does outside [`Self::while_removed`].
    pub fn is_enforced(self) -> bool {
        cfg_select! {
            debug_assertions => REMOVED.get() != Some(self),
            _ => true,
        }
    }
}

//! Lets the swarm test remove one rule, to show that it notices. Optimized builds cannot do that.

use super::GateRule;

#[cfg(debug_assertions)]
thread_local! {
    static REMOVED: std::cell::Cell<Option<GateRule>> = const { std::cell::Cell::new(None) };
}

impl GateRule {
    /// Runs `test` with a gate that lacks this rule on the current thread.
    #[cfg(debug_assertions)]
    #[doc(hidden)]
    pub fn while_removed<T>(self, test: impl FnOnce() -> T) -> T {
        REMOVED.set(Some(self));
        let result = test();
        REMOVED.set(None);
        result
    }

    pub(super) fn is_enforced(self) -> bool {
        #[cfg(debug_assertions)]
        if REMOVED.get() == Some(self) {
            return false;
        }
        true
    }
}

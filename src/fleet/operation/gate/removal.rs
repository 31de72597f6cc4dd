//! Lets the randomized swarm test disable a safety rule, to prove that the test detects the missing
//! rule. Debug builds only.

use super::GateRule;

#[cfg(debug_assertions)]
thread_local! {
    static REMOVED: std::cell::Cell<Option<GateRule>> = const { std::cell::Cell::new(None) };
}

impl GateRule {
    /// Runs `test` with this safety rule disabled on the current thread.
    #[cfg(debug_assertions)]
    #[doc(hidden)]
    pub fn while_removed<T>(self, test: impl FnOnce() -> T) -> T {
        REMOVED.set(Some(self));
        let result = test();
        REMOVED.set(None);
        result
    }

    pub(super) fn is_enforced(self) -> bool {
        cfg_select! {
            debug_assertions => REMOVED.get() != Some(self),
            _ => true,
        }
    }
}

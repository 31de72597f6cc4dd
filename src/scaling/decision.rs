use super::view::{Limits, PoolView};

/// A strategy's recommended target and the reason for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// The desired number of nodes, which is always within `limits`.
    pub target: u32,
    /// The effective limits: the pool's, or those of the active schedule window.
    pub limits: Limits,
    /// The category of the decision.
    pub cause: Cause,
    /// A one-sentence explanation with the metric values, for status output and the event log.
    pub reason: String,
}

/// In the reason text of a "no data" decision, separates the description of the missing metrics
/// from the target size that is kept.
const HOLDING: &str = ": holding ";

/// The cause of a scaling decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Cause {
    /// Metrics are missing, so the target is unchanged.
    NoData,
    /// The metrics call for no change in the pool's size.
    Steady,
    /// The target was outside the limits. This change applies even during a cooldown or after
    /// manual scaling.
    Limits,
    /// The pool has too few healthy nodes. This change bypasses cooldowns.
    Repair,
    /// The load requires a change, which starts a cooldown.
    Demand,
    /// The load requires a size beyond the limit that the pool has already reached.
    AtLimit,
    /// The load requires a change, but a cooldown is active.
    Cooldown,
    /// An operator set the target, which suspends the strategy for a while.
    ByHand,
}

impl Cause {
    /// Returns the cause's name as recorded in the log.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Decision {
    /// Returns a decision that keeps the current target, clamped to the limits.
    pub fn within_limits(view: &PoolView) -> Self {
        let Limits { min, max } = view.limits;
        let (target, reason) = match view.target {
            target if target < min => (min, format!("target {target} is below the minimum {min}")),
            target if target > max => (max, format!("target {target} is above the maximum {max}")),
            target => (target, format!("target {target} is within the pool's limits")),
        };
        // Validation rejects a maximum below the minimum, but if it occurs the maximum wins.
        let target = view.limits.clamp(target);
        let cause = match target == view.target {
            true => Cause::Steady,
            false => Cause::Limits,
        };
        Self { target, limits: view.limits, cause, reason }
    }

    /// Returns a decision that keeps the target because metrics are missing. The limits still
    /// apply.
    pub fn no_data(view: &PoolView, missing: &str) -> Self {
        let held = Self::within_limits(view);
        match held.cause {
            Cause::Limits => held,
            Cause::NoData
            | Cause::Steady
            | Cause::Repair
            | Cause::Demand
            | Cause::AtLimit
            | Cause::Cooldown
            | Cause::ByHand => Self {
                cause: Cause::NoData,
                reason: format!("{missing}{HOLDING}{}", held.target),
                ..held
            },
        }
    }

    /// Returns the description of the missing metrics in a no-data decision.
    pub(super) fn missing(&self) -> &str {
        self.reason.split_once(HOLDING).map_or(&*self.reason, |(missing, _)| missing)
    }

    /// Returns a decision for `wanted` nodes, clamped to the limits. `metrics` describes the load
    /// for the reason.
    pub fn demand(view: &PoolView, wanted: u32, metrics: &str) -> Self {
        let target = view.limits.clamp(wanted);
        let Limits { min, max } = view.limits;
        let bound = match wanted {
            wanted if wanted > max => format!(", limited to the maximum {max}"),
            wanted if wanted < min => format!(", limited to the minimum {min}"),
            _ => String::new(),
        };
        let (cause, change) = match target == view.target {
            true if wanted != target => (Cause::AtLimit, format!("stay at {target}")),
            true => (Cause::Steady, format!("stay at {target}")),
            false => (Cause::Demand, format!("{} to {target}", view.target)),
        };
        Self { target, limits: view.limits, cause, reason: format!("{metrics}: {change}{bound}") }
    }

    /// Clamps a custom autoscaler's decision to the pool's limits and recomputes its cause, so that
    /// a false cause cannot bypass a cooldown or override a manually set target.
    pub(super) fn bounded(self, view: &PoolView) -> Self {
        let target = view.limits.clamp(self.target);
        let unchanged = target == view.target;
        let outside = view.limits.clamp(view.target) != view.target;
        let degraded = view.healthy.saturating_add(view.booting) < view.limits.min;
        let one_more = target == view.target.saturating_add(1);
        let cause = if unchanged {
            match self.cause {
                cause @ (Cause::NoData | Cause::AtLimit) => cause,
                Cause::Steady
                | Cause::Limits
                | Cause::Repair
                | Cause::Demand
                | Cause::Cooldown
                | Cause::ByHand => Cause::Steady,
            }
        } else if self.cause == Cause::Repair && degraded && one_more {
            Cause::Repair
        } else if outside && target == view.limits.clamp(view.target) {
            Cause::Limits
        } else {
            Cause::Demand
        };
        let reason = match self.reason.is_empty() {
            true => format!("the custom autoscaler chose target size {target} and gave no reason"),
            false => self.reason,
        };
        Self { target, limits: view.limits, cause, reason }
    }

    /// Returns whether this decision starts a cooldown.
    pub fn starts_cooldown(&self) -> bool {
        self.cause == Cause::Demand
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(target: u32, min: u32, max: u32) -> PoolView {
        PoolView { target, limits: Limits { min, max }, ..PoolView::default() }
    }

    #[test]
    fn target_pool_size_is_clamped_to_the_pool_minimum_and_maximum() {
        for (target, min, max, expected, cause) in [
            (3, 2, 8, 3, Cause::Steady),
            (2, 2, 8, 2, Cause::Steady),
            (8, 2, 8, 8, Cause::Steady),
            (1, 2, 8, 2, Cause::Limits),
            (0, 2, 8, 2, Cause::Limits),
            (9, 2, 8, 8, Cause::Limits),
            (9, 8, 2, 2, Cause::Limits),
            (0, 8, 2, 2, Cause::Limits),
        ] {
            let decision = Decision::within_limits(&view(target, min, max));
            assert_eq!(
                (decision.target, decision.cause),
                (expected, cause),
                "{target} {min} {max}"
            );
        }
    }

    #[test]
    fn autoscaler_decision_reason_includes_the_metric_the_size_change_and_any_pool_limit() {
        let demand = |wanted| Decision::demand(&view(4, 2, 8), wanted, "queue 70").reason;
        assert_eq!(demand(6), "queue 70: 4 to 6");
        assert_eq!(demand(4), "queue 70: stay at 4");
        assert_eq!(demand(12), "queue 70: 4 to 8, limited to the maximum 8");
        assert_eq!(demand(1), "queue 70: 4 to 2, limited to the minimum 2");
        assert_eq!(Decision::no_data(&view(4, 2, 8), "no queue").reason, "no queue: holding 4");
        assert_eq!(
            Decision::no_data(&view(1, 2, 8), "no queue").reason,
            "target 1 is below the minimum 2"
        );
    }
}

use navarch_fleet::LogTime;

use super::{
    Autoscaler,
    decision::{Cause, Decision},
    view::PoolView,
};

/// A pool's scaling cooldowns, and the suspension of autoscaling that follows manual scaling. Each
/// field is an end time in milliseconds on the replicated clock, or 0 if unset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScalingHolds {
    /// The end of the cooldown for scaling up.
    pub scale_up_after_ms: u64,
    /// The end of the cooldown for scaling down.
    pub scale_down_after_ms: u64,
    /// When autoscaling resumes after an operator has set the target size manually.
    pub hold_until_ms: u64,
}

/// Returns the autoscaler's decision after applying cooldowns and the suspension that follows
/// manual scaling. A cooldown blocks load-driven changes in its direction, but not scale-ups that
/// compensate for unhealthy nodes. The suspension blocks both. A target outside the pool's limits
/// is always corrected.
pub fn plan_target(autoscaler: &dyn Autoscaler, view: &PoolView, holds: ScalingHolds) -> Decision {
    let decision = autoscaler.decide(view);
    if view.now_ms < holds.hold_until_ms {
        let why =
            format!("the target was set manually and is held until {}", time(holds.hold_until_ms));
        return held(decision, view, Cause::ByHand, &why);
    }
    let passes = match decision.cause {
        Cause::Demand => false,
        Cause::NoData
        | Cause::Steady
        | Cause::Limits
        | Cause::Repair
        | Cause::AtLimit
        | Cause::Cooldown
        | Cause::ByHand => true,
    };
    let until_ms = match decision.target > view.target {
        true => holds.scale_up_after_ms,
        false => holds.scale_down_after_ms,
    };
    if passes || view.now_ms >= until_ms {
        return decision;
    }
    held(decision, view, Cause::Cooldown, &format!("cooling down until {}", time(until_ms)))
}

/// Formats a time, rounded up to whole seconds. Reasons use absolute times, because they are read
/// long after the decision.
fn time(ms: u64) -> String {
    LogTime::from_ms(ms.div_ceil(1_000).saturating_mul(1_000)).to_timestamp().to_string()
}

/// Keeps the current target, clamped to the decision's effective limits.
fn held(decision: Decision, view: &PoolView, cause: Cause, why: &str) -> Decision {
    let mut inner = view.clone();
    inner.limits = decision.limits;
    let kept = Decision::within_limits(&inner);
    if kept.cause == Cause::Limits {
        return kept;
    }
    let reason = format!("{why} ({})", decision.reason);
    Decision { reason, cause, ..kept }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;
    use navarch_proto::fleet::{Autoscaling, Reactive, autoscaling::Strategy};

    fn reactive() -> Autoscaling {
        Autoscaling {
            strategy: Some(Strategy::Reactive(Reactive { scale_up_at: 80.0, scale_down_at: 20.0 })),
        }
    }

    fn view(target: u32, healthy: u32, utilization: f64) -> PoolView {
        PoolView {
            target,
            size: target,
            healthy,
            limits: Limits { min: 2, max: 8 },
            utilization: Some(utilization),
            now_ms: 10_000,
            ..PoolView::default()
        }
    }

    const FREE: ScalingHolds = ScalingHolds {
        scale_up_after_ms: 10_000,
        scale_down_after_ms: 10_000,
        hold_until_ms: 10_000,
    };
    const COOLING: ScalingHolds =
        ScalingHolds { scale_up_after_ms: 10_001, scale_down_after_ms: 10_001, hold_until_ms: 0 };
    const HELD: ScalingHolds = ScalingHolds { hold_until_ms: 10_001, ..open() };

    const fn open() -> ScalingHolds {
        ScalingHolds { scale_up_after_ms: 0, scale_down_after_ms: 0, hold_until_ms: 0 }
    }

    #[test]
    fn unhealthy_nodes_trigger_a_scale_up_in_cooldown_but_not_while_autoscaling_is_paused() {
        let cases = [
            ("demand", view(4, 4, 90.0), [5, 4, 4]),
            ("steady", view(4, 4, 50.0), [4, 4, 4]),
            ("repair", view(4, 1, 50.0), [5, 5, 4]),
            ("below the minimum", view(1, 1, 50.0), [2, 2, 2]),
            ("above the maximum", view(9, 9, 90.0), [8, 8, 8]),
        ];
        for (what, view, expected) in cases {
            let seen = [FREE, COOLING, HELD]
                .map(|holds| plan_target(&Some(reactive()), &view, holds).target);
            assert_eq!(seen, expected, "{what}");
        }
    }

    #[test]
    fn scale_up_and_scale_down_cooldowns_are_independent() {
        let up = ScalingHolds { scale_up_after_ms: 10_001, ..open() };
        let down = ScalingHolds { scale_down_after_ms: 10_001, ..open() };
        for (what, utilization, holds, target, cause) in [
            ("scale-up blocked", 90.0, up, 4, Cause::Cooldown),
            ("scale-up allowed", 90.0, down, 5, Cause::Demand),
            ("scale-down blocked", 10.0, down, 4, Cause::Cooldown),
            ("scale-down allowed", 10.0, up, 3, Cause::Demand),
            ("nothing to do", 50.0, up, 4, Cause::Steady),
        ] {
            let plan = plan_target(&Some(reactive()), &view(4, 4, utilization), holds);
            assert_eq!((plan.target, plan.cause), (target, cause), "{what}: {}", plan.reason);
        }
    }

    #[test]
    fn pool_without_autoscaling_strategy_is_resized_only_to_stay_within_its_limits() {
        for (target, expected) in [(0, 2), (5, 5), (9, 8)] {
            assert_eq!(plan_target(&None, &view(target, 0, 99.0), FREE).target, expected);
        }
    }

    #[test]
    fn blocked_scaling_reason_names_the_cooldown_or_operator_pause_and_the_intended_change() {
        let plan = plan_target(&Some(reactive()), &view(4, 4, 90.0), COOLING);
        assert_eq!(
            plan.reason,
            "cooling down until 1970-01-01T00:00:11Z (utilization 90.0 % is above 80 %: 4 to 5)"
        );
        assert_eq!(plan.cause, Cause::Cooldown);
        let plan = plan_target(&Some(reactive()), &view(4, 4, 90.0), HELD);
        assert_eq!(
            plan.reason,
            "the target was set manually and is held until 1970-01-01T00:00:11Z (utilization 90.0 % is above 80 %: 4 to 5)"
        );
    }
}

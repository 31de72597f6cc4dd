use navarch_proto::fleet::{Autoscaling, Predictive};

use super::{
    capacity::Capacity,
    decision::{Cause, Decision},
    trend::{confirmed, slope},
    view::{PoolView, with_origin},
};

/// The forecast utilization above which nodes are added, in percent, as in the Go implementation.
const SCALE_UP_PERCENT: f64 = 80.0;
/// The utilization that a resize aims for, in percent, as in the Go implementation.
const TARGET_PERCENT: f64 = 70.0;

/// Sizes the pool for the load at the time when a machine launched now would be ready. The forecast
/// extends the trend of the recent samples, scaled by the growth factor.
///
/// A forecast above the pool's [`Capacity`] adds nodes. With `scale_down`, the pool gives up the
/// nodes that neither the forecast nor any recent sample needs, except the last. Otherwise, or
/// without a forecast, the fallback strategy decides, or the target is kept.
pub(super) fn decide(predictive: &Predictive, view: &PoolView) -> Decision {
    let window = usize::try_from(predictive.lookback_window).unwrap_or(usize::MAX).max(1);
    let fallback = predictive.fallback.as_deref();
    let Some(utilization) = view.utilization.filter(|value| value.is_finite()) else {
        let missing = with_origin("no recent utilization data", &view.origins.utilization);
        return without_forecast(fallback, view, &missing);
    };
    let first = view.history.len().checked_sub(window);
    let Some(recent) = first.and_then(|first| view.history.get(first..)) else {
        let missing = format!("fewer utilization samples than the {window} needed for a forecast");
        return without_forecast(fallback, view, &missing);
    };
    let per_ms = slope(recent);
    #[allow(clippy::cast_precision_loss, reason = "a delay in milliseconds is far below 2^52")]
    let delay = view.provisioning_delay_ms as f64;
    let level = confirmed(utilization, recent, per_ms);
    let forecast = (level + per_ms * delay * predictive.growth_factor).max(0.0);
    let (per_minute, seconds) = (per_ms * 60_000.0, view.provisioning_delay_ms / 1_000);
    let capacity = Capacity(view);
    let current =
        with_origin(&format!("utilization {utilization:.1} %"), &view.origins.utilization);
    let metrics = format!(
        "{current}, changing by {per_minute:+.2} per minute, is forecast to be {forecast:.1} \
             % in {seconds} s{}",
        capacity.outlook(forecast)
    );
    let needed = capacity.target_for(forecast, TARGET_PERCENT);
    let kept = if capacity.is_saturated() { u32::MAX } else { needed };
    let mut decision = match fallback {
        Some(fallback) => with_fallback(fallback, view, kept, &metrics),
        None => Decision::demand(view, view.target, &metrics),
    };
    // A schedule window in the fallback also limits the forecast.
    let inner = &PoolView { limits: decision.limits, ..view.clone() };
    if forecast.min(capacity.utilization_at(view.target, forecast)) > SCALE_UP_PERCENT {
        let is_urgent = decision.cause == Cause::Repair;
        return match is_urgent || decision.target > needed.max(view.target) {
            true => decision,
            false => Decision::demand(inner, needed.max(view.target), &metrics),
        };
    }
    let samples = recent.iter().map(|sample| sample.utilization).filter(|one| one.is_finite());
    let peak = samples.fold(forecast.max(utilization), f64::max);
    let enough = capacity.target_for(peak, TARGET_PERCENT).max(1);
    let may_shrink = matches!(decision.cause, Cause::Steady | Cause::AtLimit | Cause::Demand)
        && decision.target <= view.target
        && !capacity.is_saturated();
    if predictive.scale_down && may_shrink && view.healthy > 0 && enough < decision.target {
        let accepts = |target: &u32| {
            fallback
                .is_none_or(|one| super::decide(one, &capacity.resized(*target)).target <= *target)
        };
        let wanted = (enough..decision.target).find(accepts).unwrap_or(decision.target);
        let metrics = format!("{metrics}; the highest recent or expected value is {peak:.1} %");
        decision = Decision::demand(inner, wanted, &metrics);
    }
    decision
}

/// Returns the fallback strategy's decision, which may not remove machines that the forecast has
/// `needed`, because the forecast would add them again. Whether the last one goes is its decision.
fn with_fallback(fallback: &Autoscaling, view: &PoolView, needed: u32, metrics: &str) -> Decision {
    let decision = super::decide(fallback, view);
    let kept = needed.min(view.target);
    match decision.cause {
        // This reason omits the forecast, whose changing values would be logged on every run.
        Cause::NoData => decision,
        Cause::Demand if needed > 1 && decision.target < kept => {
            Decision::demand(&PoolView { limits: decision.limits, ..view.clone() }, kept, metrics)
        }
        _ => Decision { reason: format!("{metrics}; {}", decision.reason), ..decision },
    }
}

fn without_forecast(fallback: Option<&Autoscaling>, view: &PoolView, missing: &str) -> Decision {
    let Some(fallback) = fallback else { return Decision::no_data(view, missing) };
    let decision = super::decide(fallback, view);
    match decision.reason.contains(missing) {
        true => decision,
        false => Decision { reason: format!("{missing}; {}", decision.reason), ..decision },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Limits, Sample};
    use navarch_proto::fleet::{Reactive, autoscaling::Strategy};

    const MINUTE_MS: u64 = 60_000;

    /// Returns a view with one sample per minute, of which the last is the current utilization.
    fn view(samples: &[f64]) -> PoolView {
        let sample = |(minute, utilization): (usize, &f64)| Sample {
            at_ms: minute as u64 * MINUTE_MS,
            utilization: *utilization,
        };
        PoolView {
            target: 10,
            size: 10,
            healthy: 10,
            limits: Limits { min: 2, max: 20 },
            utilization: samples.last().copied(),
            history: samples.iter().enumerate().map(sample).collect(),
            provisioning_delay_ms: 5 * MINUTE_MS,
            now_ms: samples.len() as u64 * MINUTE_MS,
            ..PoolView::default()
        }
    }

    fn predictive(growth_factor: f64, fallback: bool) -> Predictive {
        let reactive = Reactive { scale_up_at: 80.0, scale_down_at: 20.0 };
        Predictive {
            lookback_window: 4,
            growth_factor,
            scale_down: false,
            fallback: fallback
                .then(|| Box::new(Autoscaling { strategy: Some(Strategy::Reactive(reactive)) })),
        }
    }

    #[test]
    fn predictive_autoscaler_sizes_pool_for_the_load_forecast_for_when_new_nodes_are_ready() {
        for (samples, growth, expected, cause) in [
            // Utilization of 62% that rises by 4 points per minute for 5 minutes reaches 82%. At
            // the 70% target, the pool needs 10 * 82 / 70 = 11.7 nodes.
            (&[50.0, 54.0, 58.0, 62.0][..], 1.0, 12, Cause::Demand),
            // With half the growth factor, the forecast utilization stays below the 80% scale-up
            // threshold.
            (&[50.0, 54.0, 58.0, 62.0], 0.5, 10, Cause::Steady),
            // With a growth factor of 1.5, the forecast utilization is 92%, which needs 13.1 nodes.
            (&[50.0, 54.0, 58.0, 62.0], 1.5, 14, Cause::Demand),
            // The forecast uses only the last four utilization samples.
            (&[99.0, 0.0, 50.0, 54.0, 58.0, 62.0], 1.0, 12, Cause::Demand),
            // With steeply rising utilization, the target size is clamped to the pool's maximum.
            (&[0.0, 30.0, 60.0, 90.0], 10.0, 20, Cause::Demand),
            // With falling or flat load, nodes are added only if the forecast utilization is above
            // 80%.
            (&[90.0, 80.0, 70.0, 60.0], 1.0, 10, Cause::Steady),
            (&[70.0, 70.0, 70.0, 70.0], 1.0, 10, Cause::Steady),
            (&[90.0, 90.0, 90.0, 90.0], 1.0, 13, Cause::Demand),
            (&[80.0, 80.0, 80.0, 80.0], 1.0, 10, Cause::Steady),
            // A single high sample adds no node, and a step is not extended.
            (&[60.0, 60.0, 60.0, 100.0], 1.0, 10, Cause::Steady),
            (&[60.0, 60.0, 90.0, 90.0], 1.0, 13, Cause::Demand),
            // With too few samples for a forecast, the decision is "no data".
            (&[90.0, 90.0, 90.0], 1.0, 10, Cause::NoData),
            (&[], 1.0, 10, Cause::NoData),
        ] {
            let decision = decide(&predictive(growth, false), &view(samples));
            assert_eq!(
                (decision.target, decision.cause),
                (expected, cause),
                "{samples:?}: {}",
                decision.reason
            );
        }
    }

    #[test]
    fn predictive_autoscaler_uses_fallback_strategy_with_short_history_or_low_forecast() {
        for (samples, expected) in [
            (&[90.0, 90.0, 90.0][..], 11),
            (&[10.0, 10.0, 10.0, 10.0], 9),
            (&[50.0, 50.0, 50.0, 50.0], 10),
        ] {
            assert_eq!(
                decide(&predictive(1.0, true), &view(samples)).target,
                expected,
                "{samples:?}"
            );
        }
        let mut silent = view(&[90.0, 90.0, 90.0, 90.0]);
        silent.utilization = None;
        assert_eq!(decide(&predictive(1.0, true), &silent).cause, Cause::NoData);
    }

    #[test]
    fn predictive_autoscaler_shrinks_by_itself_only_with_scale_down() {
        let shrinking = |fallback| Predictive { scale_down: true, ..predictive(1.0, fallback) };
        for (samples, expected) in [
            (&[35.0, 35.0, 35.0, 35.0][..], 5),
            (&[56.0, 35.0, 35.0, 35.0], 8),
            (&[26.0, 29.0, 32.0, 35.0], 8),
            (&[0.0, 0.0, 0.0, 0.0], 2),
            (&[35.0, 35.0, 35.0], 10),
        ] {
            assert_eq!(decide(&shrinking(false), &view(samples)).target, expected, "{samples:?}");
            assert_eq!(decide(&predictive(1.0, false), &view(samples)).target, 10, "{samples:?}");
        }
        let mut idle = view(&[0.0; 4]);
        idle.limits.min = 0;
        assert_eq!(decide(&shrinking(false), &idle).target, 1, "the last machine stays");
        let reactive = Reactive { scale_up_at: 50.0, scale_down_at: 20.0 };
        let fallback = Some(Box::new(Autoscaling { strategy: Some(Strategy::Reactive(reactive)) }));
        let decision = decide(&Predictive { fallback, ..shrinking(false) }, &view(&[35.0; 4]));
        assert_eq!(decision.target, 7, "the fallback would add a seventh machine again");
    }
}

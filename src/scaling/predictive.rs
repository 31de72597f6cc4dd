use navarch_proto::fleet::Predictive;

use super::{
    decision::{Cause, Decision},
    view::{PoolView, Sample, with_origin},
};

/// The forecast utilization above which nodes are added, in percent, as in the Go implementation.
const SCALE_UP_PERCENT: f64 = 80.0;
/// The utilization that a scale-up aims for, in percent, as in the Go implementation.
const TARGET_PERCENT: f64 = 70.0;

/// Extrapolates a linear fit of recent utilization samples to the time when a machine launched now
/// would be ready, with the slope scaled by the growth factor. A high forecast adds nodes
/// immediately. Otherwise, or with fewer samples than a forecast needs, the fallback strategy
/// decides. Without a fallback the target is kept.
pub(super) fn decide(predictive: &Predictive, view: &PoolView) -> Decision {
    let window = usize::try_from(predictive.lookback_window).unwrap_or(usize::MAX).max(1);
    let count = view.history.len();
    let Some(utilization) = view.utilization.filter(|value| value.is_finite()) else {
        let missing = with_origin("no recent utilization data", &view.origins.utilization);
        return fall_back(predictive, view, None, &missing);
    };
    let Some(recent) = count.checked_sub(window).and_then(|from| view.history.get(from..)) else {
        let missing = format!("fewer utilization samples than the {window} needed for a forecast");
        return fall_back(predictive, view, None, &missing);
    };
    let per_ms = slope(recent);
    #[allow(clippy::cast_precision_loss, reason = "a delay in milliseconds is far below 2^52")]
    let delay = view.provisioning_delay_ms as f64;
    let forecast = (utilization + per_ms * delay * predictive.growth_factor).max(0.0);
    let per_minute = per_ms * 60_000.0;
    let seconds = view.provisioning_delay_ms / 1_000;
    let current =
        with_origin(&format!("utilization {utilization:.1} %"), &view.origins.utilization);
    let metrics = format!(
        "{current}, changing by {per_minute:+.2} per minute, is forecast to be {forecast:.1} \
             % in {seconds} s"
    );
    if forecast.is_finite() && forecast > SCALE_UP_PERCENT {
        return Decision::demand(view, needed(view, forecast).max(view.target), &metrics);
    }
    fall_back(predictive, view, Some(()), &metrics)
}

/// Returns the fallback strategy's decision. Without a fallback, keeps the target and reports no
/// data only if there was no forecast.
fn fall_back(
    predictive: &Predictive,
    view: &PoolView,
    forecast: Option<()>,
    metrics: &str,
) -> Decision {
    match (&predictive.fallback, forecast) {
        (Some(fallback), _) => {
            let mut decision = super::decide(fallback, view);
            // The reason for a "no data" decision omits the forecast, whose changing values would
            // produce a new reason on every run of the autoscaler.
            if decision.cause != Cause::NoData || forecast.is_none() {
                decision.reason = format!("{metrics}; {}", decision.reason);
            }
            decision
        }
        (None, Some(())) => Decision::demand(view, view.target, metrics),
        (None, None) => Decision::no_data(view, metrics),
    }
}

fn needed(view: &PoolView, forecast: f64) -> u32 {
    let nodes = (f64::from(view.size) * forecast / TARGET_PERCENT).ceil();
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the conversion saturates, and the number is not negative"
    )]
    {
        nodes as u32
    }
}

/// Returns the least-squares slope in percent per millisecond, or 0 if the samples span no time.
fn slope(samples: &[Sample]) -> f64 {
    let origin = samples.first().map_or(0, |sample| sample.at_ms);
    #[allow(clippy::cast_precision_loss, reason = "spans of samples are far below 2^52 ms")]
    let points = samples
        .iter()
        .filter(|sample| sample.utilization.is_finite())
        .map(|sample| (sample.at_ms.saturating_sub(origin) as f64, sample.utilization));
    let (mut count, mut sum_x, mut sum_y) = (0.0, 0.0, 0.0);
    for (x, y) in points.clone() {
        count += 1.0;
        sum_x += x;
        sum_y += y;
    }
    if count < 2.0 {
        return 0.0;
    }
    let (mean_x, mean_y) = (sum_x / count, sum_y / count);
    let (mut products, mut squares) = (0.0, 0.0);
    for (x, y) in points {
        products += (x - mean_x) * (y - mean_y);
        squares += (x - mean_x) * (x - mean_x);
    }
    if squares > 0.0 { products / squares } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;
    use navarch_proto::fleet::{Autoscaling, Reactive, autoscaling::Strategy};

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
    fn utilization_trend_ignores_nan_and_is_zero_without_a_time_span() {
        let at = |points: &[(u64, f64)]| {
            let sample = |(at_ms, utilization): &(u64, f64)| Sample {
                at_ms: *at_ms,
                utilization: *utilization,
            };
            slope(&points.iter().map(sample).collect::<Vec<_>>())
        };
        let near = |left: f64, right: f64| (left - right).abs() < 1e-9;
        assert!(near(at(&[(0, 1.0), (10, 2.0), (20, 3.0)]), 0.1));
        assert!(near(at(&[(1_700_000_000_000, 1.0), (1_700_000_000_010, 2.0)]), 0.1));
        assert!(near(at(&[(0, 1.0), (10, 5.0), (20, 3.0)]), 0.1));
        assert!(near(at(&[(5, 1.0), (5, 9.0)]), 0.0));
        assert!(near(at(&[(5, 1.0)]), 0.0));
        assert!(near(at(&[]), 0.0));
        assert!(near(at(&[(0, 1.0), (5, f64::NAN), (10, 2.0)]), 0.1));
    }
}

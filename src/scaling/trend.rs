//! The trend of a pool's utilization.

use super::view::Sample;

/// How many standard errors of a slope count as noise. A forecast multiplies the noise of its
/// samples, so that a steady load would otherwise add machines.
const STANDARD_ERRORS: f64 = 3.0;

/// Returns the slope that all samples agree on, in percent per millisecond. A single step in the
/// load lies in only one half of them, and so is no trend.
pub(super) fn slope(samples: &[Sample]) -> f64 {
    let (whole, noise) = fit(samples);
    let halves = <[_; 2]>::from(samples.split_at(samples.len() / 2));
    let halves = halves.into_iter().filter(|_| samples.len() >= 4).map(|half| fit(half).0);
    let agreed = halves.fold(whole.abs() - noise, |least, half| least.min(half * whole.signum()));
    if agreed > 0.0 { agreed.copysign(whole) } else { 0.0 }
}

/// Returns `utilization`, but no more than one of the two samples before it confirms. A machine that
/// is away for seconds raises a single sample.
pub(super) fn confirmed(utilization: f64, samples: &[Sample], per_ms: f64) -> f64 {
    let Some((last, earlier)) = samples.split_last() else { return utilization };
    let advanced = |one: &Sample| one.utilization + per_ms * ms_between(one, last);
    let highest = earlier.iter().rev().take(2).map(advanced).reduce(f64::max);
    highest.map_or(utilization, |highest| utilization.min(highest))
}

#[allow(clippy::cast_precision_loss, reason = "spans of samples are far below 2^52 ms")]
fn ms_between(earlier: &Sample, later: &Sample) -> f64 {
    later.at_ms.saturating_sub(earlier.at_ms) as f64
}

/// Returns the least-squares slope, and how much of it may be noise. Both are 0 if the samples span
/// no time.
fn fit(samples: &[Sample]) -> (f64, f64) {
    let Some(first) = samples.first() else { return (0.0, 0.0) };
    let known = samples.iter().filter(|sample| sample.utilization.is_finite());
    let points = known.map(|sample| (ms_between(first, sample), sample.utilization));
    let sum = |term: &dyn Fn(f64, f64) -> f64| points.clone().map(|(x, y)| term(x, y)).sum::<f64>();
    let count = sum(&|_, _| 1.0);
    let (mean_x, mean_y) = (sum(&|x, _| x) / count, sum(&|_, y| y) / count);
    let squares = sum(&|x, _| (x - mean_x).powi(2));
    if squares <= 0.0 {
        return (0.0, 0.0);
    }
    let slope = sum(&|x, y| (x - mean_x) * (y - mean_y)) / squares;
    let residuals = sum(&|x, y| (y - mean_y - slope * (x - mean_x)).powi(2));
    let error = (residuals / (count - 2.0).max(1.0) / squares).sqrt();
    (slope, STANDARD_ERRORS * error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utilization_trend_ignores_noise_steps_and_nan_and_is_zero_without_a_time_span() {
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
        assert!(near(at(&[(0, 1.0), (10, 5.0), (20, 3.0)]), 0.0));
        assert!(near(at(&[(5, 1.0), (5, 9.0)]), 0.0));
        assert!(near(at(&[(5, 1.0)]), 0.0));
        assert!(near(at(&[]), 0.0));
        assert!(near(at(&[(0, 1.0), (5, f64::NAN), (10, 2.0)]), 0.1));
        let step: Vec<_> = (0..10).map(|run| (run, if run < 5 { 30.0 } else { 60.0 })).collect();
        assert!(near(at(&step), 0.0));
    }
}

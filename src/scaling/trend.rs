//! The trend of a pool's utilization.

use super::view::Sample;

/// How many standard errors of a slope count as noise. A forecast multiplies the noise of its
/// samples, so that a steady load would otherwise add machines.
const STANDARD_ERRORS: f64 = 3.0;

/// Returns the part of the least-squares slope that exceeds the noise of the samples, in percent
/// per millisecond. Returns 0 if the samples span no time.
pub(super) fn slope(samples: &[Sample]) -> f64 {
    let origin = samples.first().map_or(0, |sample| sample.at_ms);
    #[allow(clippy::cast_precision_loss, reason = "spans of samples are far below 2^52 ms")]
    let points = samples
        .iter()
        .filter(|sample| sample.utilization.is_finite())
        .map(|sample| (sample.at_ms.saturating_sub(origin) as f64, sample.utilization));
    let sum = |term: &dyn Fn(f64, f64) -> f64| points.clone().map(|(x, y)| term(x, y)).sum::<f64>();
    let count = sum(&|_, _| 1.0);
    let (mean_x, mean_y) = (sum(&|x, _| x) / count, sum(&|_, y| y) / count);
    let squares = sum(&|x, _| (x - mean_x).powi(2));
    if squares <= 0.0 {
        return 0.0;
    }
    let slope = sum(&|x, y| (x - mean_x) * (y - mean_y)) / squares;
    let residuals = sum(&|x, y| (y - mean_y - slope * (x - mean_x)).powi(2));
    let error = (residuals / (count - 2.0).max(1.0) / squares).sqrt();
    let noise = STANDARD_ERRORS * error;
    if slope.abs() > noise { slope - noise.copysign(slope) } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utilization_trend_ignores_noise_and_nan_and_is_zero_without_a_time_span() {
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
    }
}

//! Confidence intervals and percentiles.

/// The probability on each side of a 95% interval.
const TAIL: f64 = 0.025;

/// Returns the exact 95% confidence interval for the mean of a Poisson distribution, given one
/// observed `count`. It is known as the Garwood interval.
pub(super) fn poisson_interval(count: u32) -> (f64, f64) {
    let low = count.checked_sub(1).map_or(0.0, |fewer| mean_at(fewer, 1.0 - TAIL));
    (low, mean_at(count, TAIL))
}

/// Finds the mean at which a count of at most `count` has the given probability, by bisection.
fn mean_at(count: u32, probability: f64) -> f64 {
    let count = f64::from(count);
    let reach = 3.0 * count.sqrt() + 5.0;
    let (mut low, mut high) = ((count - reach).max(0.0), count + reach);
    for _ in 0..48 {
        let middle = f64::midpoint(low, high);
        (low, high) =
            if at_most(count, middle) > probability { (middle, high) } else { (low, middle) };
    }
    high
}

/// Returns the Poisson distribution function. Its terms are summed relative to that of `count`, so
/// that no factorial overflows.
fn at_most(count: f64, mean: f64) -> f64 {
    let (mut below, mut term, mut index) = (1.0, 1.0, count);
    while index > 0.0 && term > f64::EPSILON {
        term *= index / mean;
        (below, index) = (below + term, index - 1.0);
    }
    let (mut above, mut term, mut index) = (0.0, 1.0, count + 1.0);
    while term > f64::EPSILON {
        term *= mean / index;
        (above, index) = (above + term, index + 1.0);
    }
    below / (below + above)
}

/// Returns a percentile of sorted values, interpolated linearly between the two nearest.
pub(super) fn percentile(sorted: &[u64], percent: usize) -> Option<f64> {
    let rank = sorted.len().checked_sub(1)? * percent;
    let (low, high) = (sorted[rank / 100] as f64, sorted[rank.div_ceil(100)] as f64);
    Some(low + (high - low) * (rank % 100) as f64 / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poisson_intervals_match_scipy() {
        // SciPy 1.17: chi2.ppf(0.025, 2 * count) / 2 and chi2.ppf(0.975, 2 * count + 2) / 2.
        for (count, low, high) in [
            (0, 0.0, 3.688_879_5),
            (1, 0.025_317_8, 5.571_643_4),
            (582, 535.670_665, 631.264_017_1),
            (250_000, 249_020.965_504_3, 250_981.930_761),
        ] {
            let found = poisson_interval(count);
            assert!((found.0 - low).abs().max((found.1 - high).abs()) < 1e-6, "{count}: {found:?}");
        }
    }
}

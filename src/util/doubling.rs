use std::time::Duration;

/// Returns `first`, doubled `times` times. The result saturates, so callers only add their limit.
pub fn doubled(first: Duration, times: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(times))
}

/// Like [`doubled`], in milliseconds.
pub fn doubled_ms(first_ms: u64, times: u32) -> u64 {
    first_ms.saturating_mul(2_u64.saturating_pow(times))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_and_never_wraps_around() {
        assert_eq!(
            [0, 1, 5, 63, u32::MAX].map(|n| doubled_ms(3, n)),
            [3, 6, 96, u64::MAX, u64::MAX]
        );
        let second = Duration::from_secs(1);
        assert_eq!([0, 3].map(|times| doubled(second, times)), [second, second * 8]);
        assert!(doubled(second, u32::MAX) >= doubled(second, 31));
    }
}

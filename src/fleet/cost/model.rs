use crate::{
    ids::{PoolName, ProviderName},
    time::{DAY_MS, HOUR_MS, LogTime},
};

/// The day, pool and provider that a cost is recorded under.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpendingKey {
    /// UTC days since 1 January 1970.
    pub day: u32,
    /// The pool that the machines counted towards.
    pub pool: PoolName,
    /// The provider of the machines.
    pub provider: ProviderName,
}

/// Returns a machine's cost between two times, in nanodollars (USD) per day.
pub fn cost_by_day(
    price_per_hour: f64,
    (from, until): (LogTime, LogTime),
) -> impl Iterator<Item = (u32, u64)> {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "prices are not negative, and the cast saturates"
    )]
    let nano_an_hour = (price_per_hour * 1e9).round() as u64;
    let days = if nano_an_hour == 0 || from >= until { 0..0 } else { from.day()..until.day() + 1 };
    days.map(move |day| {
        let (begin, end) = (LogTime::of_day(day).max(from), LogTime::of_day(day + 1).min(until));
        let ms = end.as_ms().saturating_sub(begin.as_ms()).min(DAY_MS);
        let nano = u128::from(nano_an_hour) * u128::from(ms) / u128::from(HOUR_MS);
        (day, u64::try_from(nano).unwrap_or(u64::MAX))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cost_is_split_exactly_at_day_boundaries() {
        let at = LogTime::from_ms;
        let (from, until) = (at(DAY_MS / 2), at(DAY_MS * 3 + 3_600_000));
        let days: Vec<_> = cost_by_day(2.5, (from, until)).collect();
        assert_eq!(
            days,
            [(0, 30_000_000_000), (1, 60_000_000_000), (2, 60_000_000_000), (3, 2_500_000_000)]
        );
        assert_eq!(cost_by_day(2.5, (until, from)).count(), 0);
        assert_eq!(cost_by_day(0.0, (from, until)).count(), 0);
        assert_eq!(
            cost_by_day(f64::MAX, (from, until)).count(),
            4,
            "an absurd price does not overflow"
        );
    }
}

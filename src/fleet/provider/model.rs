use std::{fmt, sync::Arc};

use navarch_util::doubled_ms;

use crate::{
    ids::ProviderName,
    limits::{FIRST_BACKOFF_MS, LONGEST_BACKOFF_MS},
    time::LogTime,
};

/// The provider, region and instance type that a capacity backoff applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackoffKey {
    /// The provider that had no capacity.
    pub provider: ProviderName,
    /// The region that had no capacity.
    pub region: Arc<str>,
    /// The instance type, in the provider's naming.
    pub instance_type: Arc<str>,
}

/// Formats the key like `h100-8x in "eu"`.
impl fmt::Display for BackoffKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.instance_type)?;
        match &*self.region {
            "" => Ok(()),
            region => write!(formatter, " in {region:?}"),
        }
    }
}

/// A launch request's instance type, location and market. Launch backoffs apply per offering.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Offering {
    /// The provider, region and instance type.
    pub key: BackoffKey,
    /// The zone. Empty means any zone of the region.
    pub zone: Arc<str>,
    /// The purchasing option, such as spot or reserved. Empty means on demand.
    pub market: Arc<str>,
    /// The provider's ID of the reservation, if any.
    pub reservation: Arc<str>,
    /// The pool that requests the launch. Empty means every pool.
    pub pool: Arc<str>,
}

impl Offering {
    /// Returns whether a backoff for this offering also applies to `other`.
    pub fn covers(&self, other: &Self) -> bool {
        (&self.key, &self.market, &self.reservation)
            == (&other.key, &other.market, &other.reservation)
            && (self.zone.is_empty() || self.zone == other.zone)
            && (self.pool.is_empty() || self.pool == other.pool)
    }
}

/// Creates an offering with no zone, market, reservation or pool, as stored below feature level 2.
impl From<BackoffKey> for Offering {
    fn from(key: BackoffKey) -> Self {
        let (zone, market, reservation, pool) = Default::default();
        Self { key, zone, market, reservation, pool }
    }
}

/// Formats the offering like `h100-8x in "eu-a" from reservation r-1`.
impl fmt::Display for Offering {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.zone {
            "" => self.key.fmt(formatter)?,
            zone => write!(formatter, "{} in {zone:?}", self.key.instance_type)?,
        }
        match (&*self.reservation, &*self.market) {
            // The spot market is not printed, because the instance type's name already shows it.
            ("", "" | "spot") => Ok(()),
            ("", market) => write!(formatter, " on the {market} market"),
            (reservation, _) => write!(formatter, " from reservation {reservation}"),
        }
    }
}

/// A pause in launches after a provider reports no capacity, doubling from 30 s to 30 min. A
/// successful launch clears the pause. If a machine with a quarantined GPU caused the pause, only
/// an instance that reaches the running state clears it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The earliest time of the next launch request.
    pub until: LogTime,
    /// The number of consecutive failures.
    pub failures: u32,
    /// Whether the last failure was a machine with a quarantined GPU. If so, a successful launch
    /// does not prove recovery.
    pub bad_gpu: bool,
}

impl Backoff {
    /// Returns the backoff after one more failure.
    pub(crate) fn after(before: Option<Self>, bad_gpu: bool, now: LogTime) -> Self {
        let failures = before.map_or(1, |backoff| backoff.failures.saturating_add(1));
        let doubled = doubled_ms(FIRST_BACKOFF_MS, failures - 1);
        Self { until: now.plus_ms(doubled.min(LONGEST_BACKOFF_MS)), failures, bad_gpu }
    }

    /// Returns the time at which the failure count expires.
    pub(crate) fn forgotten_at(&self) -> LogTime {
        self.until.plus_ms(LONGEST_BACKOFF_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn launch_backoff_after_capacity_errors_doubles_up_to_30_minutes() {
        let mut backoff = None;
        let pauses: Vec<u64> = (0..9)
            .map(|_| {
                let next = Backoff::after(backoff, false, LogTime::from_ms(0));
                backoff = Some(next);
                next.until.as_ms() / 1000
            })
            .collect();
        assert_eq!(pauses, [30, 60, 120, 240, 480, 960, 1800, 1800, 1800]);
        let many = Backoff { until: LogTime::from_ms(0), failures: u32::MAX, bad_gpu: false };
        assert_eq!(Backoff::after(Some(many), false, LogTime::from_ms(0)).until.as_ms(), 1_800_000);
    }
}

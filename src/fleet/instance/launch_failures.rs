use std::{fmt, sync::Arc};

use navarch_util::doubled_ms;

use super::model::Instance;
use crate::{
    ids::{InstanceId, ProviderName},
    limits::LONGEST_LAUNCH_BACKOFF,
    time::LogTime,
};

/// The provider, location and instance type of a launch request, in the provider's naming.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaunchPlace {
    /// The provider that receives the request.
    pub provider: ProviderName,
    /// The requested region. Empty lets the provider choose.
    pub region: Arc<str>,
    /// The requested zone. Empty lets the provider choose.
    pub zone: Arc<str>,
    /// The requested instance type.
    pub instance_type: Arc<str>,
}

impl fmt::Display for LaunchPlace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", self.instance_type, self.provider)?;
        for place in [&self.region, &self.zone].into_iter().filter(|place| !place.is_empty()) {
            write!(formatter, " in {place}")?;
        }
        Ok(())
    }
}

/// A pool's consecutive launches at one location that never became ready: they did not register, or
/// soon became unhealthy or lost. The pool then tries one machine at a time, immediately at first
/// and then with growing backoff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaunchFailures {
    /// The location of the failed launches.
    pub place: LaunchPlace,
    /// The number of consecutive failed machines.
    pub machines: u32,
    /// The number of consecutive attempts. Machines launched before the same backoff count as one
    /// attempt.
    pub tries: u32,
    /// The start of the current backoff.
    pub since: LogTime,
    /// The earliest time of the next launch at this location.
    pub until: LogTime,
    /// The last instance that failed.
    pub last: InstanceId,
    /// The last instance's failure reason.
    pub reason: Arc<str>,
}

impl LaunchFailures {
    /// Formats the count as "1 machine" or "3 machines in a row".
    pub fn in_a_row(&self) -> String {
        match self.machines {
            1 => "1 machine".to_owned(),
            machines => format!("{machines} machines in a row"),
        }
    }

    /// Returns the failure counts and backoff after another machine failed to become ready.
    pub(crate) fn after(
        before: Option<&Self>,
        machine: &Instance,
        reason: Arc<str>,
        now: LogTime,
        first_pause_ms: u64,
    ) -> Self {
        let (machines, tries) = before.map_or((0, 0), |before| (before.machines, before.tries));
        let after = Self {
            place: machine.launch_place(),
            machines: machines.saturating_add(1),
            tries: tries.saturating_add(1),
            since: now,
            until: now,
            last: machine.id.clone(),
            reason,
        };
        match before {
            Some(before) if machine.created_at < before.since => {
                Self { tries, since: before.since, until: before.until, ..after }
            }
            Some(_) | None => {
                // The first failed launch may be a coincidence, so the backoff starts with the
                // second failure.
                let doublings = tries.checked_sub(1);
                let pauses = doublings.map_or(0, |doublings| doubled_ms(1, doublings));
                let pause_ms = first_pause_ms.saturating_mul(pauses.min(LONGEST_LAUNCH_BACKOFF));
                Self { until: now.plus_ms(pause_ms), ..after }
            }
        }
    }
}

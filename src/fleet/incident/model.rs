use std::{fmt, str::FromStr};

use navarch_proto::{
    api::{Incident, IncidentRepair},
    timestamp::to_unix_ms,
};
use prost_types::Timestamp;

use crate::limits::REPAIR_HOLDS_MS;

pub(super) const HOUR_MS: f64 = 3_600_000.0;

/// The upper bounds of the histogram of outage durations, from a minute to 30 days.
pub const OUTAGE_BUCKETS_SECONDS: [u64; 9] =
    [60, 300, 900, 3_600, 14_400, 86_400, 259_200, 604_800, 2_592_000];

/// The number of an incident, written `inc-17`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct IncidentId(pub u64);

impl fmt::Display for IncidentId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "inc-{}", self.0)
    }
}

impl FromStr for IncidentId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.trim_prefix("inc-").parse().map(Self).map_err(|_| {
            format!("{text:?} is not an incident ID such as inc-17; see `navarch incident list`")
        })
    }
}

named_enum! {
    /// Why a node is out of service, from least to most severe.
    IncidentClass {
        /// The agent is silent, and nothing confirms that the machine is down.
        Unobserved = "unobserved",
        /// An operator or a rollout has taken the node out of service.
        Maintenance = "maintenance",
        /// The cloud reclaims or reboots the machine.
        Interruption = "interruption",
        /// The health policy treats an application's XID as a fault.
        Application = "application",
        /// A full disk, a mount, the driver or the scheduler keeps jobs off the node.
        Software = "software",
        /// The agent is silent, and the scheduler or the provider confirms that the machine is down.
        Unreachable = "unreachable",
        /// A GPU or another part of the machine has a fault.
        Hardware = "hardware",
    }
}

impl IncidentClass {
    /// Returns the class of an incident.
    pub fn of(incident: &Incident) -> Self {
        Self::named(&incident.class).unwrap_or(Self::Unobserved)
    }

    /// Returns whether the machine has failed, which lowers availability.
    pub fn is_failure(self) -> bool {
        self >= Self::Unreachable
    }
}

named_enum! {
    /// Whether a repair lasted.
    RepairOutcome {
        /// The node had no failure for a week.
        Lasted = "lasted",
        /// The repair did not help, or the node failed again within a week.
        Failed = "failed",
        /// The week is not over, or the node is not back in service.
        Pending = "pending",
        /// The node left the fleet within the week.
        Unknown = "unknown",
    }
}

named_enum! {
    /// How the test before a node's return has ended.
    TestResult {
        /// The node passed all of its checks.
        Passed = "passed",
        /// A check found the node faulty.
        Failed = "failed",
        /// The node returned without a pass.
        Skipped = "skipped",
    }
}

impl RepairOutcome {
    /// Returns the stored outcome, which is never `Lasted`: no log entry marks the end of the week.
    pub fn stored(repair: &IncidentRepair) -> Self {
        Self::named(&repair.outcome).unwrap_or(Self::Pending)
    }

    /// Returns the outcome at `now_ms` of a repair whose incident ended at `ended_ms`.
    pub fn at(self, ended_ms: Option<u64>, now_ms: u64) -> Self {
        let is_over = ended_ms.is_some_and(|ms| ms.saturating_add(REPAIR_HOLDS_MS) <= now_ms);
        if self == Self::Pending && is_over { Self::Lasted } else { self }
    }
}

/// Converts a timestamp to Unix milliseconds, or to 0 if it is absent.
pub(super) fn ms(time: Option<Timestamp>) -> u64 {
    time.as_ref().map_or(0, to_unix_ms)
}

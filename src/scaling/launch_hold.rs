//! The reasons why a pool cannot launch machines, their text, and their metric label.

use std::fmt;

use navarch_fleet::{FleetState, LaunchPlace, LogTime, Offering, UPPER_BOUND_NOTE};
use navarch_proto::fleet::FailureKind;

/// The start of the text of [`LaunchHold::CostBudgetSpent`].
const COST_BUDGET: &str = "the monthly cost budget";

/// Why a pool cannot launch the instances that it needs.
#[derive(Clone, Debug)]
pub enum LaunchHold {
    /// An operator paused the pool or the fleet. Contains [`navarch_fleet::Pause::cause`].
    Paused(&'static str),
    /// A breaker is open, and the pool already has its minimum size.
    BreakerOpen,
    /// The pool's instances, including terminating ones, have reached `max_nodes`.
    AtMaxNodes,
    /// The pool has reached its hourly limit of replacement launches.
    RelaunchLimit {
        /// The pool's name.
        pool: String,
    },
    /// The pool has spent its cost budget for this month.
    CostBudgetSpent {
        /// The pool's name.
        pool: String,
        /// The monthly cost budget, in US dollars.
        dollars: f64,
        /// Whether the pool's cost includes machines at the on-demand price, as an upper bound.
        is_upper_bound: bool,
    },
    /// The pool or a provider is configured incorrectly. Contains the error message.
    Misconfigured(String),
    /// A provider cannot be used because of a capacity reservation, or because of the pool's mode
    /// or single zone. Contains the reason.
    Excluded(String),
    /// None of the pool's locations is usable. Contains the reason for each location, and is empty
    /// if the pool has no provider.
    NoLocation(Vec<LaunchHold>),
    /// A provider rejected a recent launch request, so launches of this type are backing off.
    ProviderBackoff {
        /// The instance type, location and purchase option that the provider refused.
        offering: Box<Offering>,
        /// The provider's last error, if it is still recorded.
        error: Option<String>,
        /// The kind of that error.
        kind: FailureKind,
    },
    /// Instances at a location never became ready. Contains the fleet's description of the backoff.
    LaunchBackoff(String),
    /// Instances at a location never became ready, and the provisioner is already launching one
    /// trial instance there.
    TrialLaunch(LaunchPlace),
    /// A provider is in observe mode.
    ObserveMode {
        /// The provider's name.
        provider: String,
        /// The number of instances that would be launched.
        count: u32,
        /// The provider's name for the instance type.
        instance_type: String,
    },
    /// A provider needs a zone, but has not listed one that offers the instance type.
    NoZoneOffered {
        /// The provider's name.
        provider: String,
        /// The provider's name for the instance type.
        instance_type: String,
        /// The regions that were searched.
        regions: Vec<String>,
    },
    /// None of the pool's zones is in one of a provider's regions.
    ZonesOutsideRegions {
        /// The provider's name.
        provider: String,
        /// The regions that were searched.
        regions: Vec<String>,
    },
    /// A launch request is still unconfirmed after several attempts.
    Unconfirmed {
        /// The provider's name.
        provider: String,
        /// The provider's last error.
        error: String,
        /// The kind of that error.
        kind: FailureKind,
    },
}

impl LaunchHold {
    /// Returns the `kind` label of the hold in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::CostBudgetSpent { .. } => "budget",
            Self::ProviderBackoff { kind, .. } | Self::Unconfirmed { kind, .. } => match kind {
                FailureKind::Capacity => "capacity",
                FailureKind::Quota => "quota",
                FailureKind::Refused => "unauthorized",
                _ => "other",
            },
            Self::NoLocation(holds) => {
                let mut labels = ["capacity", "quota", "unauthorized"].into_iter();
                labels
                    .find(|label| holds.iter().any(|one| one.label() == *label))
                    .unwrap_or("other")
            }
            _ => "other",
        }
    }

    /// Returns the hold of a pool that has spent a cost budget that stops its growth.
    pub fn of_cost_budget(fleet: &FleetState, pool: &str, now: LogTime) -> Option<Self> {
        let budget = fleet.pool_spec(pool)?.budget.as_ref()?;
        fleet.is_held_by_cost(pool, now).then(|| Self::CostBudgetSpent {
            pool: pool.to_owned(),
            dollars: budget.dollars_a_month,
            is_upper_bound: fleet.has_upper_bound(pool),
        })
    }
}

fn cost_budget_spent(pool: &str, dollars: f64, is_upper_bound: bool) -> String {
    let note = if is_upper_bound { format!(" ({UPPER_BOUND_NOTE})") } else { String::new() };
    format!(
        "{COST_BUDGET} of ${dollars:.0} is spent{note}: until next month, the pool replaces \
         machines but does not grow; raise pools.{pool}.budget.dollars_a_month to continue"
    )
}

fn joined(holds: &[LaunchHold]) -> String {
    match holds {
        [] => "the pool has no provider configured".to_owned(),
        _ => holds.iter().map(LaunchHold::to_string).collect::<Vec<_>>().join("; "),
    }
}

impl fmt::Display for LaunchHold {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused(cause) => out.write_str(cause),
            Self::BreakerOpen => out.write_str(
                "a circuit breaker is open because too many nodes failed or an operator opened \
                 it: until the breaker closes, the pool is refilled only up to min_nodes",
            ),
            Self::AtMaxNodes => out.write_str(
                "max_nodes is reached, counting instances that are being replaced or terminated",
            ),
            Self::RelaunchLimit { pool } => write!(
                out,
                "the hourly limit of replacement launches (max_repurchases_per_hour) is reached; \
                 check why instances are being lost, then run `navarch pool retry {pool}`"
            ),
            Self::CostBudgetSpent { pool, dollars, is_upper_bound } => {
                out.write_str(&cost_budget_spent(pool, *dollars, *is_upper_bound))
            }
            Self::Misconfigured(text) | Self::Excluded(text) | Self::LaunchBackoff(text) => {
                out.write_str(text)
            }
            Self::NoLocation(holds) => out.write_str(&joined(holds)),
            Self::ProviderBackoff { offering, error, .. } => {
                write!(out, "{} cannot launch {offering} now", offering.key.provider)?;
                error.iter().try_for_each(|error| write!(out, ": {error}"))
            }
            Self::TrialLaunch(location) => {
                write!(
                    out,
                    "launching one instance as a trial ({location}), because earlier instances \
                     failed soon after launch"
                )
            }
            Self::ObserveMode { provider, count, instance_type } => {
                write!(out, "{provider} is in observe mode: would launch {count} {instance_type}")
            }
            Self::NoZoneOffered { provider, instance_type, regions } => {
                let regions = regions.join(", ");
                write!(out, "{provider} lists no zone that offers {instance_type} in {regions}")
            }
            Self::ZonesOutsideRegions { provider, regions } => {
                write!(
                    out,
                    "none of the pool's zones is in the configured regions ({}) of {provider}",
                    regions.join(", ")
                )
            }
            Self::Unconfirmed { provider, error, .. } => {
                write!(out, "{provider} has not confirmed a launch request: {error}")
            }
        }
    }
}

/// Returns the label of a hold that was stored below feature level 5, which has only its text.
pub fn hold_label(reason: &str) -> &'static str {
    // "no capacity", "quota exceeded" and "refused:" are the prefixes of `ProviderError` messages,
    // which `reason` may quote.
    if reason.contains("no capacity") {
        "capacity"
    } else if reason.contains("quota exceeded") {
        "quota"
    } else if reason.contains("refused:") {
        "unauthorized"
    } else if reason.starts_with(COST_BUDGET) || reason.contains("its budget") {
        // Release 0.2.0 described an exhausted cost budget with the words "its budget".
        "budget"
    } else {
        "other"
    }
}

#[cfg(test)]
#[path = "launch_hold_test.rs"]
mod tests;

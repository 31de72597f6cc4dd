//! Fault injection for the fake cloud. Faults depend only on the plan's seed and on the number of
//! requests since the plan was set, so the same request sequence always gets the same faults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Maximum number of faults in a plan.
const FAULT_LIMIT: usize = 32;

/// Maximum value of `delay_ms`.
const DELAY_LIMIT_MS: u64 = 600_000;

/// Maximum age of the data in a stale listing.
pub const STALE_LIMIT: Duration = Duration::from_secs(60);

/// The body of `PUT /v1/faults`. An empty list clears all faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultPlan {
    /// The seed that determines which requests get faults.
    #[serde(default)]
    pub seed: u64,
    /// The faults to inject, each drawn independently. If several hit one request, all `slow`
    /// faults and the first other fault apply.
    pub faults: Vec<Fault>,
}

/// One entry of a fault plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The kind of fault to inject.
    pub kind: FaultKind,
    /// The fraction of applicable requests that get the fault, from 0 to 1.
    #[serde(default = "always")]
    pub rate: f64,
    /// A delay in milliseconds, whose meaning depends on the fault kind.
    #[serde(default)]
    pub delay_ms: u64,
}

fn always() -> f64 {
    1.0
}

/// A kind of fault that can be injected into a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// A launch or termination takes effect, and after `delay_ms` the connection is closed without
    /// a response.
    SuccessThenTimeout,
    /// A launch returns 500 but takes effect `delay_ms` later. An earlier retry with the same key
    /// makes it take effect immediately.
    DelayedCommit,
    /// Returns 429, with `retry-after` set to `delay_ms` in whole seconds (at least 1).
    RateLimited,
    /// Returns 500 without executing the request.
    ErrorBefore,
    /// Executes the request and then returns 500.
    ErrorAfter,
    /// A launch fails with `insufficient_capacity`, unless its key already has a machine.
    NoCapacity,
    /// A listing shows the state from `delay_ms` ago, at most 60 s.
    StaleList,
    /// `GET` and `DELETE` return 404 for a machine that exists.
    #[serde(rename = "spurious_404")]
    Spurious404,
    /// The request takes `delay_ms` longer.
    Slow,
}

impl FaultKind {
    /// All fault kinds.
    pub const ALL: [Self; 9] = [
        Self::SuccessThenTimeout,
        Self::DelayedCommit,
        Self::RateLimited,
        Self::ErrorBefore,
        Self::ErrorAfter,
        Self::NoCapacity,
        Self::StaleList,
        Self::Spurious404,
        Self::Slow,
    ];

    /// Returns whether this fault can be injected into the given operation.
    pub fn applies_to(self, operation: Operation) -> bool {
        match self {
            Self::SuccessThenTimeout => {
                matches!(operation, Operation::Order | Operation::Terminate)
            }
            Self::DelayedCommit | Self::NoCapacity => operation == Operation::Order,
            Self::StaleList => operation == Operation::List,
            Self::Spurious404 => matches!(operation, Operation::Get | Operation::Terminate),
            Self::RateLimited | Self::ErrorBefore | Self::ErrorAfter | Self::Slow => true,
        }
    }
}

/// The operations of the HTTP provider protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// `POST /v1/instances`.
    Order,
    /// `GET /v1/instances`.
    List,
    /// `GET /v1/instances/{id}`.
    Get,
    /// `DELETE /v1/instances/{id}`.
    Terminate,
    /// `GET /v1/instance-types`.
    Types,
}

/// The reason that a fault plan is invalid.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum InvalidFaultPlan {
    /// A rate is outside `0..=1`.
    #[error("a fault's rate is {0}; it must be between 0 and 1")]
    Rate(f64),
    /// A fault's `delay_ms` exceeds the maximum.
    #[error("delay_ms is {0}; the limit is {DELAY_LIMIT_MS}")]
    Delay(u64),
    /// The plan has too many faults.
    #[error("the fault injection plan has {0} faults; the limit is {FAULT_LIMIT}")]
    TooMany(usize),
}

impl FaultPlan {
    /// Validates the plan's size, rates and delays.
    ///
    /// # Errors
    ///
    /// Fails with the first value that is out of range.
    pub fn check(&self) -> Result<(), InvalidFaultPlan> {
        if self.faults.len() > FAULT_LIMIT {
            return Err(InvalidFaultPlan::TooMany(self.faults.len()));
        }
        for fault in &self.faults {
            if !(0.0..=1.0).contains(&fault.rate) {
                return Err(InvalidFaultPlan::Rate(fault.rate));
            }
            if fault.delay_ms > DELAY_LIMIT_MS {
                return Err(InvalidFaultPlan::Delay(fault.delay_ms));
            }
        }
        Ok(())
    }

    /// Returns the faults for the request with sequence number `request`.
    fn draw(&self, request: u64, operation: Operation) -> InjectedFault {
        let mut hit = InjectedFault::default();
        for (index, fault) in (0_u64..).zip(&self.faults) {
            let applies = fault.kind.applies_to(operation);
            if !applies || random_fraction(self.seed, request, index) >= fault.rate {
                continue;
            }
            let delay = Duration::from_millis(fault.delay_ms);
            if fault.kind == FaultKind::Slow {
                hit.slow += delay;
            } else if hit.fault.is_none() {
                hit.fault = Some((fault.kind, delay));
            }
        }
        hit
    }
}

/// Returns a pseudorandom number in `0..1` that depends only on the arguments and is stable across
/// versions.
#[allow(clippy::cast_precision_loss, reason = "53 bits fit a double without loss")]
fn random_fraction(seed: u64, request: u64, index: u64) -> f64 {
    let mut hasher = blake3::Hasher::new();
    for part in [seed, request, index] {
        hasher.update(&part.to_le_bytes());
    }
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    (u64::from_le_bytes(bytes) >> 11) as f64 / (1_u64 << 53) as f64
}

/// The faults injected into one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InjectedFault {
    /// The total added latency.
    pub slow: Duration,
    /// The fault other than `slow`, if any, with its delay.
    pub fault: Option<(FaultKind, Duration)>,
}

impl InjectedFault {
    /// Returns the fault's delay if the injected fault is of the given kind.
    pub fn of(&self, kind: FaultKind) -> Option<Duration> {
        self.fault.filter(|(hit, _)| *hit == kind).map(|(_, delay)| delay)
    }
}

/// The active fault plan and its request counter.
#[derive(Debug, Default)]
pub struct Faults {
    plan: FaultPlan,
    requests: u64,
}

impl Faults {
    /// Activates `plan` and resets the request counter.
    pub fn set(&mut self, plan: FaultPlan) {
        self.plan = plan;
        self.requests = 0;
    }

    /// Returns the active fault injection plan.
    pub fn plan(&self) -> &FaultPlan {
        &self.plan
    }

    /// Selects the faults to inject into the next request.
    pub fn next(&mut self, operation: Operation) -> InjectedFault {
        let request = self.requests;
        self.requests += 1;
        self.plan.draw(request, operation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPERATIONS: [Operation; 5] =
        [Operation::Order, Operation::List, Operation::Get, Operation::Terminate, Operation::Types];

    fn plan(seed: u64, rate: f64) -> FaultPlan {
        FaultPlan {
            seed,
            faults: FaultKind::ALL
                .into_iter()
                .map(|kind| Fault { kind, rate, delay_ms: 1 })
                .collect(),
        }
    }

    fn run(seed: u64, rate: f64) -> Vec<InjectedFault> {
        let mut faults = Faults::default();
        faults.set(plan(seed, rate));
        (0..1_000).map(|request| faults.next(OPERATIONS[request % OPERATIONS.len()])).collect()
    }

    #[test]
    fn injected_faults_are_determined_by_the_seed() {
        assert_eq!(run(1, 0.2), run(1, 0.2));
        assert_ne!(run(1, 0.2), run(2, 0.2));
        assert!(run(1, 0.0).iter().all(|hit| *hit == InjectedFault::default()));
    }

    #[test]
    fn fault_injection_rate_sets_the_fraction_of_requests_that_are_affected() {
        let faults = vec![Fault { kind: FaultKind::Slow, rate: 0.2, delay_ms: 1 }];
        let plan = FaultPlan { seed: 7, faults };
        let hits = (0..10_000)
            .filter(|&request| !plan.draw(request, Operation::Get).slow.is_zero())
            .count();
        assert!((1_800..2_200).contains(&hits), "{hits}");
    }

    #[test]
    fn invalid_fault_plans_are_rejected() {
        let parse = |text| serde_json::from_str::<FaultPlan>(text);
        assert_eq!(parse(r#"{"faults":[]}"#).unwrap(), FaultPlan::default());
        for text in [
            r#"{"faults":[{"kind":"sharks"}]}"#,
            r#"{"faults":[{"kind":"slow","delay":1}]}"#,
            r"{}",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(matches!(plan(0, 1.1).check(), Err(InvalidFaultPlan::Rate(_))));
        assert!(matches!(plan(0, f64::NAN).check(), Err(InvalidFaultPlan::Rate(_))));
        assert_eq!(plan(0, 1.0).check(), Ok(()));
    }

    #[test]
    fn fault_kinds_serialize_to_documented_names() {
        let names: Vec<String> = FaultKind::ALL
            .into_iter()
            .map(|kind| serde_json::to_value(kind).unwrap().as_str().unwrap().to_owned())
            .collect();
        let contract = "success_then_timeout delayed_commit rate_limited error_before error_after \
                        no_capacity stale_list spurious_404 slow";
        assert_eq!(names.join(" "), contract);
    }
}

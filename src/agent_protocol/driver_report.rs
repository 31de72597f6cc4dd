//! Encodes the GPU driver's state in the details of check results. Only a replica knows whether the
//! machine should have GPUs, so the agent reports the state and the replica evaluates it. Replicas
//! of earlier releases ignore the details.

use std::{collections::HashMap, time::Duration};

use navarch_proto::api::HealthCheckResult;

/// The name of the result with which an agent says that it has closed the driver of a drained node.
pub const DRIVER_CLOSED: &str = "driver-closed";
/// Time that the GPU driver is given to start. It applies after a boot, during a GPU check, and
/// before a missing driver triggers a repair.
pub const DRIVER_GRACE: Duration = Duration::from_secs(600);

const STATE: &str = "gpu_driver";
const REASON: &str = "gpu_driver_error";
const EXPECTED: &str = "expected_gpus";
const BOOTING: &str = "booting";

/// The GPU driver's state as reported by an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverReport {
    /// The driver is loaded and responds.
    Running,
    /// The driver is missing or has failed.
    Down(DriverDown),
}

/// Details of a GPU driver that is not running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverDown {
    /// The error that the agent received when it tried to use the driver.
    pub reason: String,
    /// Whether the driver's library is present.
    pub is_installed: bool,
    /// Whether the machine booted, or the driver began to restart, less than [`DRIVER_GRACE`] ago.
    pub is_booting: bool,
    /// Number of GPUs that the agent expects, or 0 if unknown.
    pub expected_gpus: usize,
}

impl DriverReport {
    /// Encodes the report as the details of a health check result.
    pub fn details(&self) -> HashMap<String, String> {
        let Self::Down(down) = self else {
            return [(STATE.to_owned(), "running".to_owned())].into();
        };
        let state = if down.is_installed { "failed" } else { "not-installed" };
        let details = [
            (STATE, state.to_owned()),
            (REASON, down.reason.clone()),
            (EXPECTED, down.expected_gpus.to_string()),
            (BOOTING, down.is_booting.to_string()),
        ];
        details.map(|(key, value)| (key.to_owned(), value)).into()
    }

    /// Parses the driver state from a check result. Returns `None` for other checks and for agents
    /// that do not report the driver state.
    pub fn of(result: &HealthCheckResult) -> Option<Self> {
        let detail = |key: &str| result.details.get(key).map_or("", String::as_str);
        let is_installed = match detail(STATE) {
            "running" => return Some(Self::Running),
            "failed" => true,
            "not-installed" => false,
            _ => return None,
        };
        Some(Self::Down(DriverDown {
            reason: detail(REASON).to_owned(),
            is_installed,
            is_booting: detail(BOOTING) == "true",
            expected_gpus: detail(EXPECTED).parse().unwrap_or(0),
        }))
    }
}

impl DriverDown {
    /// Returns the health check message for a driver that is not running, on a machine that should
    /// have `expected` GPUs.
    pub fn message(&self, expected: usize) -> String {
        let booting =
            if self.is_booting { " so far (the driver may still be starting)" } else { "" };
        format!("0 of {expected} expected GPUs found{booting}: {}", self.reason)
    }
}

use std::{path::Path, process::Stdio};

use serde::{Deserialize, de::DeserializeOwned};
use tokio::process::Command;

use crate::error::ChaosError;

/// The subset of `navarch bench -o json` output that the runs use.
#[derive(Deserialize)]
pub(super) struct Bench {
    /// The number of failed calls.
    pub(super) failed: u64,
    /// Successful calls per second.
    pub(super) rate_per_s: f64,
    pub(super) latency_ms: BenchLatency,
}

/// Latency percentiles, in milliseconds.
#[derive(Deserialize)]
pub(super) struct BenchLatency {
    pub(super) p50: f64,
    pub(super) p99: f64,
}

/// Runs `navarch bench` against the replicas at `addresses` and parses its JSON output.
pub(super) async fn bench<T: DeserializeOwned>(
    program: &Path,
    addresses: &[String],
    arguments: &[String],
) -> Result<T, ChaosError> {
    let failed =
        |problem: String| ChaosError::Tool { program: "navarch bench".to_owned(), problem };
    let output = Command::new(program)
        .arg("bench")
        .args(arguments)
        // Listing a large fleet first would disturb what is measured at the same time.
        .args(arguments.first().filter(|name| *name != "controllers").map(|_| "--force"))
        .args(["--output", "json", "--server", &addresses.join(",")])
        .env_remove("NAVARCH_AUTH_TOKEN")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await
        .map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| failed(error.to_string()))
}

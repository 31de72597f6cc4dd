//! Runs the script that measures the cost of heartbeats in Nomad and etcd, for comparison.

use std::path::Path;

use serde::Deserialize;
use tokio::process::Command;

use super::{
    options::{AgentsOptions, INTERVAL, Peer},
    report::{Metric, Metrics},
};
use crate::error::ChaosError;

const PYTHON: &str = "target/peers/bin/python";
const SCRIPT: &str = "tests/peers/heartbeat_cost.py";

#[derive(Deserialize)]
struct Measured {
    cpu_seconds: f64,
    seconds: f64,
    heartbeats: f64,
    failed: f64,
    memory_bytes: f64,
}

/// Fails early if `peers` lists a comparison system but Python or the measuring script is missing.
pub(super) fn require(peers: &[Peer]) -> Result<(), ChaosError> {
    let remedy = "not found; run tests/peers/install.sh, then use --peers from the repository root";
    match [PYTHON, SCRIPT].into_iter().find(|file| !peers.is_empty() && !Path::new(file).exists()) {
        Some(missing) => Err(ChaosError::tool(missing, remedy)),
        None => Ok(()),
    }
}

pub(super) async fn measure(peer: Peer, options: &AgentsOptions) -> Result<Metrics, ChaosError> {
    let output = Command::new(PYTHON)
        .args([SCRIPT, peer.name()])
        .arg(format!("--nodes={}", options.agents))
        .arg(format!("--interval={}", INTERVAL.as_secs()))
        .arg(format!("--duration={}", options.duration.as_secs()))
        .kill_on_drop(true)
        .output()
        .await
        .map_err(ChaosError::system(format!("run {SCRIPT}")))?;
    let measured = serde_json::from_slice(&output.stdout).ok().filter(|_| output.status.success());
    let measured: Measured = measured
        .ok_or_else(|| ChaosError::tool(SCRIPT, String::from_utf8_lossy(&output.stderr)))?;
    let nodes = f64::from(options.agents);
    let node_minutes = nodes * measured.seconds / 60.0;
    Ok(Metrics::from([
        (Metric::CpuMs, measured.cpu_seconds * 1e3 / node_minutes),
        (Metric::Calls, measured.heartbeats / node_minutes),
        (Metric::MemoryKib, measured.memory_bytes / 1024.0 / nodes),
        (Metric::FailedCalls, measured.failed),
    ]))
}

//! Collects at once what a running agent learns about its GPUs over time.

use std::{collections::BTreeSet, time::Duration};

use navarch_agent_protocol::machine_checks::{Action, problem, result};
use navarch_fleet::CoverageState;
use navarch_host::Clock;
use navarch_proto::api::{HealthCheckResult, HealthStatus};

use super::{
    MachineReport,
    coverage::Coverage,
    gpu_coverage::{self, GPUS},
};
use crate::{
    AgentConfig,
    checks::check_gpus,
    gpu::{Counters, GpuEvents, GpuProbe},
};

/// The name under which the worse result of the `boot` and `nvml` checks is shown.
const CHECK: &str = "nvml";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the driver's watcher may take to read every GPU.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// Adds the results, events and coverage of the GPUs.
pub(super) async fn inspect(
    probe: &GpuProbe,
    config: &AgentConfig,
    clock: &Clock,
    report: &mut MachineReport,
    coverage: &mut Coverage,
) {
    if let Some(result) = check(probe, config).await {
        report.results.insert(0, result);
    }
    // Only NVML's source has a watcher, which provides readings.
    let wanted = probe.last_sample().ok().filter(|_| probe.source().name() == "nvml").unwrap_or(0);
    let (mut counters, mut read) = (Counters::default(), BTreeSet::new());
    let deadline = clock.now() + READ_TIMEOUT;
    loop {
        let GpuEvents { events, readings, .. } = probe.source().take_news();
        report.events.extend(events);
        for reading in readings.iter().filter(|reading| read.insert(reading.gpu_index)) {
            report.events.extend(counters.read(reading));
            report.earlier_events.extend(Counters::earlier_errors(reading));
        }
        if read.len() >= wanted {
            break;
        }
        if clock.now() >= deadline {
            let reason = "NVML did not return the error counters of every GPU";
            coverage.note(GPUS, CoverageState::Unreadable, reason);
            break;
        }
        clock.sleep(POLL_INTERVAL).await;
    }
    gpu_coverage::note(coverage, probe, config);
}

/// Returns `None` if there is no GPU to check. The coverage says why.
async fn check(probe: &GpuProbe, config: &AgentConfig) -> Option<HealthCheckResult> {
    let checks = check_gpus(probe, config, 0).await;
    // As with all delays, a driver gets no time to start.
    let lacks_driver = checks.lacks_driver();
    let (status, message) =
        if checks.boot.0 == HealthStatus::Healthy { checks.nvml } else { checks.boot };
    if lacks_driver || status == HealthStatus::Unhealthy {
        return Some(problem((CHECK, ""), &message, Action::Reboot, false));
    }
    let has_gpus = probe.last_sample().is_ok_and(|count| count > 0);
    (has_gpus || status != HealthStatus::Healthy).then(|| result(CHECK, "", status, &message))
}

use std::time::Duration;

use navarch_agent_protocol::driver_report::{DRIVER_GRACE, DriverDown, DriverReport};
use navarch_proto::{
    api::{GpuMetrics, HealthCheckResult, HealthStatus},
    timestamp::from_unix_ms,
};

use super::{
    AgentConfig, closed_driver,
    gpu::{DriverFault, DriverFaultKind, GpuError, GpuProbe, XidWatch},
    kernel_log::LogWatch,
    shared::{Settings, Shared},
    system::uptime,
};

/// Inputs of the `xid` health check.
struct XidView {
    driver: XidWatch,
    log: LogWatch,
    /// Number of health events that are queued for reporting.
    waiting: usize,
    dropped: u64,
}

/// The results of the `boot` and `nvml` checks.
pub(super) struct GpuChecks {
    pub(super) boot: (HealthStatus, String),
    pub(super) nvml: (HealthStatus, String),
    report: Option<DriverReport>,
}

impl GpuChecks {
    /// Returns whether GPUs are expected, and their driver is not running.
    pub(super) fn lacks_driver(&self) -> bool {
        matches!(&self.report, Some(DriverReport::Down(down)) if down.expected_gpus > 0)
    }
}

/// Checks that the expected GPUs respond. `registered` is their number in the last registration.
pub(super) async fn check_gpus(
    probe: &GpuProbe,
    config: &AgentConfig,
    registered: usize,
) -> GpuChecks {
    let source = probe.source();
    // Query the driver's state both before and after reading GPU metrics. The driver may start or
    // stop in between, and a driver failure must not be blamed on a GPU.
    let fault = source.driver_fault();
    let sample = probe.sample().await;
    let hung_for = probe.hung_for();
    let fault = source.driver_fault().or(fault);
    // With `--expected-gpus 0`, the driver's state is omitted, so that the control plane does not
    // apply its own expected GPU count.
    let report = |report| (config.expected_gpus != Some(0)).then_some(report);
    let both = |result: (HealthStatus, String), report| GpuChecks {
        boot: result.clone(),
        nvml: result,
        report,
    };
    let expected = config.expected_gpus.unwrap_or_else(|| registered.max(source.installed()));
    match fault {
        Some(_) if probe.bus().needs_no_driver() => {
            both(foreign_gpus(probe.bus().foreign(), config.expected_gpus), None)
        }
        Some(_)
            if let Some(count) = probe
                .without_library()
                .filter(|count| config.expected_gpus.is_none_or(|expected| expected <= *count)) =>
        {
            let text = format!(
                "the kernel drives {}, but NVML is not found, so no GPU is checked; set --root-dir, \
                 or add the folder of libnvidia-ml.so.1 to LD_LIBRARY_PATH",
                navarch_util::counted(count, "GPU")
            );
            both((HealthStatus::Healthy, text), None)
        }
        Some(fault) => {
            let down = driver_down(probe, config, &fault, expected);
            both(no_driver(fault.kind, &down), report(DriverReport::Down(down)))
        }
        None if let Some(result) = unknown_while_slow(&sample, hung_for) => both(result, None),
        None => GpuChecks {
            boot: boot(&sample, expected),
            nvml: driver(&sample, source.name(), expected),
            // The state of a driver that hangs is unknown.
            report: report(DriverReport::Running).filter(|_| hung_for.is_none()),
        },
    }
}

/// Runs every health check that the control plane has configured and returns the results.
pub(super) async fn check_all(shared: &Shared, settings: &Settings) -> Vec<HealthCheckResult> {
    let source = shared.probe.source();
    let is_closed = shared.closed_driver.is_closed();
    let unknown = || (HealthStatus::Unknown, closed_driver::MESSAGE.to_owned());
    let gpus = match is_closed {
        true => GpuChecks { boot: unknown(), nvml: unknown(), report: None },
        false => check_gpus(&shared.probe, &shared.config, settings.gpus).await,
    };
    let (waiting, dropped) = shared.outbox.counts();
    let log = shared.kernel_log.watch();
    let view = XidView { driver: source.xid_watch(), log, waiting, dropped };
    let checks = settings.checks.iter().map(|name| {
        let (status, message) = match name.as_str() {
            "boot" => gpus.boot.clone(),
            "nvml" => gpus.nvml.clone(),
            "xid" => xid(&view),
            _ => (
                HealthStatus::Unknown,
                format!("unknown check {name:?}; this agent supports boot, nvml and xid"),
            ),
        };
        let mut details = vec![("gpu_source".to_owned(), source.name().to_owned())];
        if name == "boot" || name == "nvml" {
            details.extend(gpus.report.iter().flat_map(DriverReport::details));
        }
        if name == "xid" {
            details.push(("events_waiting".to_owned(), waiting.to_string()));
            details.push(("events_dropped".to_owned(), dropped.to_string()));
        }
        HealthCheckResult {
            check_name: name.clone(),
            status: status.into(),
            message,
            timestamp: Some(from_unix_ms(shared.clock.wall_ms())),
            details: details.into_iter().collect(),
        }
    });
    checks.chain(is_closed.then(closed_driver::note)).collect()
}

/// Returns the check result for a machine that has `found` GPUs, none of them for NVIDIA's driver.
/// A missing one is only a warning, because a vendor may count GPUs differently from the bus.
fn foreign_gpus(found: usize, expected: Option<usize>) -> (HealthStatus, String) {
    match expected {
        Some(expected) if found < expected => (
            HealthStatus::Degraded,
            format!("{found} of {expected} expected GPUs found on the PCI bus"),
        ),
        _ => (HealthStatus::Healthy, "no GPU needs NVIDIA's driver".to_owned()),
    }
}

fn driver_down(
    probe: &GpuProbe,
    config: &AgentConfig,
    fault: &DriverFault,
    expected_gpus: usize,
) -> DriverDown {
    // A restart gets as much time as a boot, because a taint would keep the driver's new Pod out.
    let waited = probe.source().restarting_for().or_else(|| uptime(&config.proc_dir));
    DriverDown {
        reason: fault.reason.clone(),
        is_installed: fault.kind != DriverFaultKind::NotInstalled,
        is_booting: waited.is_some_and(|waited| waited < DRIVER_GRACE),
        expected_gpus,
    }
}

/// Returns the check result for a driver that is not running, based on the agent's expected GPU
/// count. A replica that expects more GPUs overrides the result.
fn no_driver(kind: DriverFaultKind, down: &DriverDown) -> (HealthStatus, String) {
    match down.expected_gpus {
        0 if kind == DriverFaultKind::VersionMismatch => {
            (HealthStatus::Degraded, down.reason.clone())
        }
        0 => (HealthStatus::Healthy, format!("no GPUs, none expected: {}", down.reason)),
        expected if down.is_booting => (HealthStatus::Degraded, down.message(expected)),
        expected => (HealthStatus::Unhealthy, down.message(expected)),
    }
}

/// Returns an `Unknown` result for the `boot` and `nvml` checks if GPU queries have been timing out
/// for less than [`DRIVER_GRACE`]. A busy driver can be slow, so a timeout alone is not a fault.
fn unknown_while_slow(
    sample: &Result<Vec<GpuMetrics>, GpuError>,
    hung_for: Option<Duration>,
) -> Option<(HealthStatus, String)> {
    let error =
        sample.as_ref().err().filter(|_| hung_for.is_some_and(|time| time < DRIVER_GRACE))?;
    Some((HealthStatus::Unknown, error.to_string()))
}

/// The `boot` check: passes if at least the expected number of GPUs is present.
fn boot(sample: &Result<Vec<GpuMetrics>, GpuError>, expected: usize) -> (HealthStatus, String) {
    let found = sample.as_ref().map_or(0, Vec::len);
    let message = format!("{found} of {expected} expected GPUs found");
    match (sample, expected) {
        (Err(error), 1..) => {
            (HealthStatus::Unhealthy, format!("not all {expected} expected GPUs respond: {error}"))
        }
        _ if found < expected => (HealthStatus::Unhealthy, message),
        _ => (HealthStatus::Healthy, message),
    }
}

/// The `nvml` check: passes if the driver responds for every GPU.
fn driver(
    sample: &Result<Vec<GpuMetrics>, GpuError>,
    source: &str,
    expected: usize,
) -> (HealthStatus, String) {
    match sample {
        Ok(gpus) if gpus.is_empty() && expected == 0 => {
            (HealthStatus::Healthy, "no GPUs, none expected".to_owned())
        }
        Ok(gpus) if gpus.is_empty() => (
            HealthStatus::Unhealthy,
            format!("no GPU driver found, but {expected} GPUs are expected"),
        ),
        Ok(gpus) => {
            (HealthStatus::Healthy, format!("{source} reports metrics for {} GPUs", gpus.len()))
        }
        Err(error) => (HealthStatus::Unhealthy, error.to_string()),
    }
}

/// The `xid` check: reports whether the agent can observe XIDs. The XIDs themselves are sent as
/// events and evaluated by the health policy.
fn xid(view: &XidView) -> (HealthStatus, String) {
    let XidView { driver, log, waiting, dropped } = view;
    let (mut watched, mut unwatched) = (Vec::new(), Vec::new());
    match driver {
        XidWatch::Watching => watched.push("driver events".to_owned()),
        XidWatch::Blind(reason) => unwatched.push(format!("driver events: {reason}")),
        XidWatch::NoGpus => {}
    }
    match log {
        LogWatch::Watching { lost: 0 } => watched.push("the kernel log".to_owned()),
        LogWatch::Watching { lost } => {
            watched.push(format!(
                "the kernel log ({lost} lines were overwritten before they were read)"
            ));
        }
        LogWatch::Blind(reason) => unwatched.push(format!("the kernel log: {reason}")),
        LogWatch::Off => {}
    }
    let mut text = match (watched.is_empty(), *driver == XidWatch::NoGpus) {
        (false, _) => format!("watching {}", watched.join(" and ")),
        (true, true) => "no GPUs".to_owned(),
        (true, false) => "XIDs are not monitored on this node".to_owned(),
    };
    if !unwatched.is_empty() && *driver != XidWatch::NoGpus {
        text.push_str(&format!("; cannot watch {}", unwatched.join(", ")));
    }
    if *waiting > 0 || *dropped > 0 {
        text.push_str(&format!("; {waiting} events queued, {dropped} dropped"));
    }
    let is_monitored = !watched.is_empty() || *driver == XidWatch::NoGpus;
    (if is_monitored { HealthStatus::Healthy } else { HealthStatus::Unknown }, text)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn gpus(count: usize) -> Result<Vec<GpuMetrics>, GpuError> {
        Ok(vec![GpuMetrics::default(); count])
    }

    fn hung() -> Result<Vec<GpuMetrics>, GpuError> {
        Err(GpuError("the driver hangs".to_owned()))
    }

    #[rstest]
    #[case(gpus(0), 0, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(8), 8, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(8), 0, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(7), 8, HealthStatus::Unhealthy, HealthStatus::Healthy)]
    #[case(gpus(0), 8, HealthStatus::Unhealthy, HealthStatus::Unhealthy)]
    #[case(hung(), 8, HealthStatus::Unhealthy, HealthStatus::Unhealthy)]
    #[case(hung(), 0, HealthStatus::Healthy, HealthStatus::Unhealthy)]
    fn boot_and_nvml_health_checks_compare_detected_gpu_count_with_expected_count(
        #[case] sample: Result<Vec<GpuMetrics>, GpuError>,
        #[case] expected: usize,
        #[case] boot_status: HealthStatus,
        #[case] driver_status: HealthStatus,
    ) {
        assert_eq!(boot(&sample, expected).0, boot_status);
        assert_eq!(driver(&sample, "nvml", expected).0, driver_status);
    }

    #[rstest]
    #[case(None, HealthStatus::Healthy)]
    #[case(Some(7), HealthStatus::Healthy)]
    #[case(Some(8), HealthStatus::Degraded)]
    fn missing_gpu_of_another_vendor_is_a_warning(
        #[case] expected: Option<usize>,
        #[case] status: HealthStatus,
    ) {
        assert_eq!(foreign_gpus(7, expected).0, status);
    }

    #[rstest]
    #[case(None, None)]
    #[case(Some(0), Some(HealthStatus::Unknown))]
    #[case(Some(599), Some(HealthStatus::Unknown))]
    #[case(Some(600), None)]
    fn driver_timeouts_count_as_unknown_gpu_health_until_they_have_lasted_ten_minutes(
        #[case] hung_seconds: Option<u64>,
        #[case] status: Option<HealthStatus>,
    ) {
        let result = unknown_while_slow(&hung(), hung_seconds.map(Duration::from_secs));
        assert_eq!(result.map(|(status, _)| status), status);
    }

    #[rstest]
    #[case(DriverFaultKind::NotInstalled, 0, false, HealthStatus::Healthy)]
    #[case(DriverFaultKind::NotRunning, 0, false, HealthStatus::Healthy)]
    #[case(DriverFaultKind::VersionMismatch, 0, false, HealthStatus::Degraded)]
    #[case(DriverFaultKind::NotRunning, 8, true, HealthStatus::Degraded)]
    #[case(DriverFaultKind::NotRunning, 8, false, HealthStatus::Unhealthy)]
    fn missing_gpu_driver_is_unhealthy_only_on_a_gpu_node_that_has_finished_booting(
        #[case] kind: DriverFaultKind,
        #[case] expected_gpus: usize,
        #[case] is_booting: bool,
        #[case] status: HealthStatus,
    ) {
        let reason = "the cause".to_owned();
        let down = DriverDown { reason, is_installed: true, is_booting, expected_gpus };
        let (actual, message) = no_driver(kind, &down);
        assert_eq!(actual, status);
        assert!(message.ends_with("the cause"), "{message}");
    }

    #[test]
    fn xid_health_check_reports_unreadable_driver_events_or_kernel_log_and_dropped_events() {
        use HealthStatus::{Healthy, Unknown};
        let denied = || "permission denied".to_owned();
        let table = [
            (XidWatch::NoGpus, LogWatch::Off, 0, Healthy, "no GPUs"),
            (XidWatch::NoGpus, LogWatch::Blind(denied()), 0, Healthy, "no GPUs"),
            (XidWatch::Watching, LogWatch::Off, 0, Healthy, "watching driver events"),
            (
                XidWatch::Watching,
                LogWatch::Blind(denied()),
                0,
                Healthy,
                "watching driver events; cannot watch the kernel log: permission denied",
            ),
            (
                XidWatch::Blind(denied()),
                LogWatch::Watching { lost: 5 },
                2,
                Healthy,
                "watching the kernel log (5 lines were overwritten before they were read); \
                 cannot watch driver events: permission denied; 3 events queued, 2 dropped",
            ),
            (
                XidWatch::Blind(denied()),
                LogWatch::Off,
                0,
                Unknown,
                "XIDs are not monitored on this node; cannot watch driver events: permission \
                 denied",
            ),
        ];
        for (driver, log, dropped, status, text) in table {
            let waiting = if dropped > 0 { 3 } else { 0 };
            let view = XidView { driver, log, waiting, dropped };
            assert_eq!(xid(&view), (status, text.to_owned()));
        }
    }
}

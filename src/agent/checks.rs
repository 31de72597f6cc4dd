use navarch_proto::{
    api::{GpuMetrics, HealthCheckResult, HealthStatus},
    timestamp::from_unix_ms,
};
use navarch_reports::driver_report::{DRIVER_GRACE, DriverDown, DriverReport};

use super::{
    gpu::{DriverFault, DriverFaultKind, GpuError, XidWatch},
    kernel_log::LogWatch,
    shared::{Settings, Shared},
    system::uptime,
};

/// What the agent says of the XIDs of its node.
struct XidView {
    driver: XidWatch,
    log: LogWatch,
    /// Events that wait for a report, and events dropped so far.
    waiting: usize,
    dropped: u64,
}

/// The result of every check that the group asks for.
pub(super) async fn check_all(shared: &Shared, settings: &Settings) -> Vec<HealthCheckResult> {
    let source = shared.probe.source();
    // The driver may start or stop during the sample. Either way its failure must not be blamed on a GPU.
    let fault = source.driver_fault();
    let sample = shared.probe.sample().await;
    let fault = source.driver_fault().or(fault);
    let expected = shared.config.expected_gpus.unwrap_or(settings.gpus);
    let down = fault.as_ref().map(|fault| driver_down(shared, fault, expected));
    let without_driver = fault.zip(down.as_ref()).map(|(fault, down)| no_driver(fault.kind, down));
    // With `--expected-gpus 0` the operator overrides what the group knows about the machine.
    let report = (shared.config.expected_gpus != Some(0))
        .then(|| down.map_or(DriverReport::Running, DriverReport::Down));
    let (waiting, dropped) = shared.outbox.counts();
    let log = shared.kernel_log.watch();
    let view = XidView { driver: source.xid_watch(), log, waiting, dropped };
    let checks = settings.checks.iter().map(|name| {
        let (status, message) = match name.as_str() {
            "boot" | "nvml" if let Some(result) = &without_driver => result.clone(),
            "boot" => boot(&sample, expected),
            "nvml" => driver(&sample, source.name(), expected),
            "xid" => xid(&view),
            _ => (
                HealthStatus::Unknown,
                format!("this agent has no check {name:?}; it has boot, nvml and xid"),
            ),
        };
        let mut details = vec![("gpu_source".to_owned(), source.name().to_owned())];
        if name == "boot" || name == "nvml" {
            details.extend(report.iter().flat_map(DriverReport::details));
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
    checks.collect()
}

fn driver_down(shared: &Shared, fault: &DriverFault, expected_gpus: usize) -> DriverDown {
    DriverDown {
        reason: fault.reason.clone(),
        is_installed: fault.kind != DriverFaultKind::NotInstalled,
        is_booting: uptime(&shared.config.proc_dir).is_some_and(|uptime| uptime < DRIVER_GRACE),
        expected_gpus,
    }
}

/// Judges a driver that is not running by what the agent knows. A replica that knows of more GPUs corrects the result.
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

/// All GPUs that should be there are there; none are needed where none are expected.
fn boot(sample: &Result<Vec<GpuMetrics>, GpuError>, expected: usize) -> (HealthStatus, String) {
    let found = sample.as_ref().map_or(0, Vec::len);
    let message = format!("{found} of {expected} expected GPUs found");
    match (sample, expected) {
        (Err(error), 1..) => (HealthStatus::Unhealthy, format!("{message}: {error}")),
        _ if found < expected => (HealthStatus::Unhealthy, message),
        _ => (HealthStatus::Healthy, message),
    }
}

/// The driver answers for every GPU.
fn driver(
    sample: &Result<Vec<GpuMetrics>, GpuError>,
    source: &str,
    expected: usize,
) -> (HealthStatus, String) {
    match sample {
        Ok(gpus) if gpus.is_empty() && expected == 0 => {
            (HealthStatus::Healthy, "no GPUs, none expected".to_owned())
        }
        Ok(gpus) if gpus.is_empty() => {
            (HealthStatus::Unhealthy, format!("no driver for {expected} expected GPUs"))
        }
        Ok(gpus) => (HealthStatus::Healthy, format!("{source} answers for {} GPUs", gpus.len())),
        Err(error) => (HealthStatus::Unhealthy, error.to_string()),
    }
}

/// Whether XIDs are seen at all. What they mean is for the policy, which gets them as events.
fn xid(view: &XidView) -> (HealthStatus, String) {
    let XidView { driver, log, waiting, dropped } = view;
    let (mut eyes, mut blind) = (Vec::new(), Vec::new());
    match driver {
        XidWatch::Watching => eyes.push("the driver's events".to_owned()),
        XidWatch::Blind(reason) => blind.push(format!("the driver's events: {reason}")),
        XidWatch::NoGpus => {}
    }
    match log {
        LogWatch::Watching { lost: 0 } => eyes.push("the kernel log".to_owned()),
        LogWatch::Watching { lost } => {
            eyes.push(format!("the kernel log ({lost} lines were overwritten unread)"));
        }
        LogWatch::Blind(reason) => blind.push(format!("the kernel log: {reason}")),
        LogWatch::Off => {}
    }
    let mut words = match (eyes.is_empty(), *driver == XidWatch::NoGpus) {
        (false, _) => format!("watching {}", eyes.join(" and ")),
        (true, true) => "no GPUs".to_owned(),
        (true, false) => "XIDs of this node go unseen".to_owned(),
    };
    if !blind.is_empty() && *driver != XidWatch::NoGpus {
        words.push_str(&format!("; not {}", blind.join(", ")));
    }
    if *waiting > 0 || *dropped > 0 {
        words.push_str(&format!("; {waiting} events wait, {dropped} were dropped"));
    }
    let sees = !eyes.is_empty() || *driver == XidWatch::NoGpus;
    (if sees { HealthStatus::Healthy } else { HealthStatus::Unknown }, words)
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

    /// Without it a node without GPUs would be replaced for ever, or one that lost a GPU kept.
    #[rstest]
    #[case(gpus(0), 0, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(8), 8, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(8), 0, HealthStatus::Healthy, HealthStatus::Healthy)]
    #[case(gpus(7), 8, HealthStatus::Unhealthy, HealthStatus::Healthy)]
    #[case(gpus(0), 8, HealthStatus::Unhealthy, HealthStatus::Unhealthy)]
    #[case(hung(), 8, HealthStatus::Unhealthy, HealthStatus::Unhealthy)]
    #[case(hung(), 0, HealthStatus::Healthy, HealthStatus::Unhealthy)]
    fn judges_gpus(
        #[case] sample: Result<Vec<GpuMetrics>, GpuError>,
        #[case] expected: usize,
        #[case] boot_status: HealthStatus,
        #[case] driver_status: HealthStatus,
    ) {
        assert_eq!(boot(&sample, expected).0, boot_status);
        assert_eq!(driver(&sample, "nvml", expected).0, driver_status);
    }

    #[rstest]
    #[case(DriverFaultKind::NotInstalled, 0, false, HealthStatus::Healthy)]
    #[case(DriverFaultKind::NotRunning, 0, false, HealthStatus::Healthy)]
    #[case(DriverFaultKind::VersionMismatch, 0, false, HealthStatus::Degraded)]
    #[case(DriverFaultKind::NotRunning, 8, true, HealthStatus::Degraded)]
    #[case(DriverFaultKind::NotRunning, 8, false, HealthStatus::Unhealthy)]
    fn missing_driver_is_unhealthy_only_if_gpus_are_expected_and_boot_is_over(
        #[case] kind: DriverFaultKind,
        #[case] expected_gpus: usize,
        #[case] is_booting: bool,
        #[case] status: HealthStatus,
    ) {
        let reason = "the cause".to_owned();
        let down = DriverDown { reason, is_installed: true, is_booting, expected_gpus };
        let (judged, message) = no_driver(kind, &down);
        assert_eq!(judged, status);
        assert!(message.ends_with("the cause"), "{message}");
    }

    /// Without it a node whose XIDs go unseen would be called healthy, or lost events stay a secret.
    #[test]
    fn is_honest_about_xids() {
        use HealthStatus::{Healthy, Unknown};
        let no_right = || "no right to".to_owned();
        let table = [
            (XidWatch::NoGpus, LogWatch::Off, 0, Healthy, "no GPUs"),
            (XidWatch::NoGpus, LogWatch::Blind(no_right()), 0, Healthy, "no GPUs"),
            (XidWatch::Watching, LogWatch::Off, 0, Healthy, "watching the driver's events"),
            (
                XidWatch::Watching,
                LogWatch::Blind(no_right()),
                0,
                Healthy,
                "watching the driver's events; not the kernel log: no right to",
            ),
            (
                XidWatch::Blind(no_right()),
                LogWatch::Watching { lost: 5 },
                2,
                Healthy,
                "watching the kernel log (5 lines were overwritten unread); not the driver's events: no right to; \
                 3 events wait, 2 were dropped",
            ),
            (
                XidWatch::Blind(no_right()),
                LogWatch::Off,
                0,
                Unknown,
                "XIDs of this node go unseen; not the driver's events: no right to",
            ),
        ];
        for (driver, log, dropped, status, words) in table {
            let waiting = if dropped > 0 { 3 } else { 0 };
            let view = XidView { driver, log, waiting, dropped };
            assert_eq!(xid(&view), (status, words.to_owned()));
        }
    }
}

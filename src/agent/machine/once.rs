//! Runs the machine checks once, without a control plane.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use navarch_agent_protocol::machine_checks::{Action, problem, result};
use navarch_host::{Clock, Spawner};
use navarch_proto::api::{
    GetMachineChecksResponse, HealthCheckResult, HealthStatus, MachineChecks,
};

use super::{
    MachineOptions, custom,
    inspector::{Inspector, Paths, Round},
    scan::{Finding, rule},
    sensors::bmc,
};
use crate::{
    AgentConfig,
    gpu::{DriverFaultKind, GpuProbe},
};

/// The state file for one-time checks. A running agent uses a different name, so that both can
/// share a state directory.
const STATE_FILE: &str = "machine-check.json";
/// The number of readings, a second apart, that are taken to confirm an unhealthy result.
const READINGS: usize = 3;

/// The results of running the machine checks once.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MachineReport {
    /// One result per check and component, such as a port or a drive.
    pub results: Vec<HealthCheckResult>,
    /// The machine's software and firmware versions, and its counts of working devices.
    pub facts: BTreeMap<String, String>,
}

/// Inspects the machine once. Only the GPU settings and the paths in `config` are used.
///
/// # Errors
/// Fails if a thread cannot be started.
pub async fn check_once(
    config: &AgentConfig,
    options: &MachineOptions,
    checks: MachineChecks,
    (clock, spawner): (&Clock, &Arc<dyn Spawner>),
) -> io::Result<MachineReport> {
    let settings = GetMachineChecksResponse { checks: Some(checks), ..Default::default() };
    let probe = GpuProbe::start(Arc::clone(&config.gpus), clock.clone(), &**spawner)?;
    let mut custom: Vec<Finding> = Vec::new();
    for (name, program) in
        options.checks.iter().filter(|(name, _)| rule(&settings, name).action != Action::Off)
    {
        custom.push(custom::run((name, program), &custom::settings(&settings, name), clock).await);
    }
    let paths = Paths {
        sys_dir: options.sys_dir.clone(),
        proc_dir: config.proc_dir.clone(),
        kernel_log: config.kernel_log.clone(),
        state_file: config.state_dir.as_ref().map(|folder| folder.join(STATE_FILE)),
    };
    let mut inspector = Inspector::open(paths, Arc::clone(spawner), true);
    inspector.bmc = bmc::read(options, &settings, clock, bmc::ONCE_TIMEOUT).await;
    inspector.settings = settings;
    let mut readings = 0;
    loop {
        let (gpus, custom) = (Some(probe.links().await), custom.clone());
        let round = Round { now_ms: clock.wall_ms(), gpus, custom, waits: false };
        let done = spawner.on_thread("machine checks", move || {
            let found = inspector.inspect(&round);
            (inspector, found)
        });
        let (results, facts);
        (inspector, (results, facts)) = done?.await.map_err(io::Error::other)?;
        readings += 1;
        let needs_recheck = |one: &HealthCheckResult| {
            one.status() == HealthStatus::Unhealthy && !options.checks.contains_key(&one.check_name)
        };
        if readings == READINGS || !results.iter().any(needs_recheck) {
            let gpus = check_gpus(&probe, config.expected_gpus).await;
            return Ok(MachineReport { results: gpus.into_iter().chain(results).collect(), facts });
        }
        clock.sleep(Duration::from_secs(1)).await;
    }
}

async fn check_gpus(probe: &GpuProbe, expected: Option<usize>) -> Option<HealthCheckResult> {
    const CHECK: &str = "nvml";
    let (fault, expected) =
        (probe.source().driver_fault(), expected.unwrap_or_else(|| probe.source().installed()));
    let failed = |message: &str| Some(problem((CHECK, ""), message, Action::Reboot, false));
    let unknown = |message: &str| Some(result(CHECK, "", HealthStatus::Unknown, message));
    match (fault, probe.sample().await) {
        (Some(fault), _) if expected > 0 => failed(&fault.reason),
        (Some(fault), _) if fault.kind == DriverFaultKind::NotInstalled => None,
        (Some(fault), _) => unknown(&fault.reason),
        (None, Err(error)) if probe.hung_for().is_some() => unknown(&error.0),
        (None, Err(error)) => failed(&error.0),
        (None, Ok(gpus)) if gpus.len() < expected => {
            failed(&format!("{} of {expected} expected GPUs respond", gpus.len()))
        }
        (None, Ok(gpus)) => (!gpus.is_empty()).then(|| {
            result(CHECK, "", HealthStatus::Healthy, &format!("{} GPUs respond", gpus.len()))
        }),
    }
}

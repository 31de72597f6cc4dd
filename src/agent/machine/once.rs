//! Runs the machine checks once, without a control plane.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use navarch_agent_protocol::machine_checks::Action;
use navarch_host::{Clock, Spawner};
use navarch_proto::api::{
    GetMachineChecksResponse, HealthCheckResult, HealthEvent, HealthStatus, MachineChecks,
    SourceCoverage,
};

use super::{
    MachineOptions,
    coverage::KERNEL_LOG,
    custom, gpus_once,
    inspector::{Inspector, Paths, Round},
    scan::{Finding, rule},
    sensors::bmc,
};
use crate::{
    AgentConfig,
    gpu::{GpuMap, GpuProbe},
    kernel_log::earlier_events,
};

/// The state file for one-time checks. A running agent uses a different name, so that both can
/// share a state directory.
const STATE_FILE: &str = "machine-check.json";
/// The number of readings, a second apart, that are taken to confirm an unhealthy result.
const READINGS: usize = 3;

/// The results of running the machine checks once.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MachineReport {
    /// One result per check and component, such as a port or a drive.
    pub results: Vec<HealthCheckResult>,
    /// The machine's software and firmware versions, and its counts of working devices.
    pub facts: BTreeMap<String, String>,
    /// The sources that could and could not be read.
    pub coverage: Vec<SourceCoverage>,
    /// Events for the present state of the GPUs. A health policy decides which are faults.
    pub events: Vec<HealthEvent>,
    /// Events from earlier in this boot, whose causes may have been repaired since.
    pub earlier_events: Vec<HealthEvent>,
}

/// Inspects the machine once. Only the GPU settings and the paths in `config` are used.
///
/// # Errors
/// Fails if a thread cannot be started, or the kernel log fails while it is read.
pub async fn check_once(
    config: &AgentConfig,
    options: &MachineOptions,
    checks: MachineChecks,
    (clock, spawner): (&Clock, &Arc<dyn Spawner>),
) -> io::Result<MachineReport> {
    let settings = GetMachineChecksResponse { checks: Some(checks), ..Default::default() };
    let probe = GpuProbe::start(Arc::clone(&config.gpus), clock.clone(), &**spawner)?;
    let probe = probe.with_bus(options.sys_dir.clone(), config.expected_gpus);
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
    let mut report = loop {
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
            break MachineReport { results, facts, ..MachineReport::default() };
        }
        clock.sleep(Duration::from_secs(1)).await;
    };
    let mut coverage = inspector.coverage;
    if coverage.is_watched(KERNEL_LOG) {
        report.earlier_events = logged_events(&probe, config, spawner).await?;
    }
    gpus_once::inspect(&probe, config, clock, &mut report, &mut coverage).await;
    Ok(MachineReport { coverage: coverage.to_messages(), ..report })
}

async fn logged_events(
    probe: &GpuProbe,
    config: &AgentConfig,
    spawner: &Arc<dyn Spawner>,
) -> io::Result<Vec<HealthEvent>> {
    let Some(path) = config.kernel_log.clone() else { return Ok(Vec::new()) };
    let (gpus, proc_dir) = (GpuMap::default(), config.proc_dir.clone());
    gpus.learn(&probe.describe().await.unwrap_or_default());
    let done = spawner.on_thread("kernel log", move || earlier_events(&path, &proc_dir, &gpus));
    done?.await.map_err(io::Error::other)?
}

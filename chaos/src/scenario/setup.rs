use std::path::PathBuf;

use navarch_host::SharedRng;

use super::{Machines, Scenario, cordons::Cordons};
use crate::{
    error::ChaosError,
    faults::{TestCluster, WorkInProgress},
    host::Host,
    load::registers::RegisterFleet,
    proc::{FleetFile, Group, GroupOptions},
    shim::Shim,
};

/// Name of the pool in scenarios that launch cloud instances.
pub(super) const POOL: &str = "crew";

/// The binaries and options shared by all scenario runs of a suite.
#[derive(Clone, Debug)]
pub struct SuiteContext {
    /// The base options for each scenario's group.
    pub group: GroupOptions,
    /// Other builds for mixed-version groups, in the order in which a group upgrades to them.
    pub other_program: Option<PathBuf>,
    /// The preloaded library that injects disk and clock faults, or the reason why it is
    /// unavailable.
    pub shim: Result<Shim, String>,
}

/// Starts a scenario's group with network, disk and clock fault injection enabled.
pub(super) async fn set(
    host: &Host,
    means: &SuiteContext,
    scenario: &Scenario,
    seed: u64,
    cordons: Option<&Cordons>,
) -> Result<(TestCluster, RegisterFleet, tempfile::TempDir), ChaosError> {
    let folder = tempfile::tempdir().map_err(ChaosError::system("create a temporary directory"))?;
    let crash_points = folder.path().join("crash-points");
    let made = std::fs::create_dir_all(&crash_points);
    made.map_err(ChaosError::system("create the directory for crash injection points"))?;
    let crash_variable = ("NAVARCH_CRASH_POINTS".to_owned(), crash_points.display().to_string());
    let registers = scenario.load.as_ref().map_or(0, |load| load.registers);
    let quiet = RegisterFleet::new(FleetFile::quiet(), registers);
    let mut fleet = match &scenario.machines {
        Some(machines) => fleet_file(machines, means.other_program.is_none()),
        None => quiet.file(),
    };
    let cloud = ["--boot-delay", "200ms", "--shutdown-delay", "200ms"].map(str::to_owned);
    let has_cloud = scenario.machines.is_some();
    if has_cloud && scenario.steps.iter().any(|step| step.fault == WorkInProgress::NAME) {
        fleet.sections.push_str(WorkInProgress::POOLS);
    }
    fleet.server.extend(cordons.map(|cordons| cordons.notifier.clone()));
    let has_crash_points = has_cloud || cordons.is_some();
    let options = GroupOptions {
        replicas: scenario.replicas,
        fleet,
        cloud: has_cloud.then(|| cloud.into()),
        environment: if has_crash_points { vec![crash_variable] } else { Vec::new() },
        linked: true,
        shim: means.shim.clone().ok(),
        ..means.group.clone()
    };
    let program = options.program.clone();
    let group = Group::start(host, options).await?;
    let cluster = TestCluster {
        host: host.clone(),
        group,
        rng: SharedRng::seeded(seed),
        other_program: means.other_program.clone(),
        program,
        crash_points: has_crash_points.then_some(crash_points),
        has_cloud,
        violations: Vec::new(),
        no_shim: means.shim.as_ref().err().cloned().unwrap_or_default(),
    };
    Ok((cluster, quiet, folder))
}

/// Returns the configuration for one fake cloud pool, with timeouts short enough to expire during
/// the run. Records of terminated instances are retained until the final check. Launch backoff keys
/// are set only if `alone` (the group runs a single build), because the first release does not
/// support them.
fn fleet_file(machines: &Machines, alone: bool) -> FleetFile {
    let launches = if alone { ", min_ready_time: 1s, launch_backoff: 100ms" } else { "" };
    let budget = if alone { "\n    max_repurchases_per_hour: 100000" } else { "" };
    let Machines { least, most, .. } = machines;
    let server = [
        "heartbeat_interval: 500ms",
        "heartbeat_timeout: 5s",
        "autoscale_interval: 500ms",
        // A fault may open a circuit breaker, which keeps the pool below its target size. The
        // breaker's `window` is short, so that it closes again before the run times out.
        "breaker: {window: 30s}",
    ];
    let sections = format!(
        "
instance_manager: {{registration_timeout: 10s, stale_check_interval: 1s, retain_terminated: 1h, orphan_sweep_interval: 5s, orphan_min_age: 10s{launches}}}
providers:
  cloud: {{type: http, url: \"http://{{cloud}}\"}}
pools:
  {POOL}:
    provider: cloud
    instance_type: h100-8x
    min_nodes: {least}
    max_nodes: {most}{budget}
    health: {{unhealthy_after: 2, auto_replace: true}}
"
    );
    FleetFile { server: server.map(str::to_owned).into(), sections }
}

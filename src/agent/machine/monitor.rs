//! Inspects the machine while the agent runs, and hands the results to its health reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use navarch_agent_protocol::machine_checks::{Action, COMPONENT, HOLD};
use navarch_client::{CallOptions, rpc::GetMachineChecks};
use navarch_host::{Instant, Mutex, MutexGuard, Spawner};
use navarch_proto::api::{
    GetMachineChecksRequest, GetMachineChecksResponse, HealthCheckResult, HealthStatus,
    ReportHealthRequest,
};

use super::{
    MachineOptions,
    coverage::Coverage,
    custom, gpu_coverage,
    inspector::{Inspector, Paths, Round, SCAN_MS, SLOW_SCAN_MS},
    results,
    scan::{BOOT_GRACE, Finding, State, rule},
    sensors::{Readout, bmc},
    settled_coverage::SettledCoverage,
    versions::Facts,
};
use crate::{
    AgentConfig, closed_driver,
    gpu::{GpuError, GpuLinks},
    jitter::jittered,
    shared::Shared,
    system::uptime,
};

const STATE_FILE: &str = "machine.json";
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Monitor {
    options: MachineOptions,
    spawner: Arc<dyn Spawner>,
    /// The wall-clock time and monotonic instant at startup. Times are derived from them, so that a
    /// clock jump cannot end a delay early.
    origin: (u64, Instant),
    /// The scan state, which is locked during an inspection. `None` before the first inspection.
    inspector: tokio::sync::Mutex<Option<Inspector>>,
    latest: Mutex<Latest>,
}

#[derive(Default)]
struct Latest {
    /// The hash of this node's check settings on the control plane, used to detect changes. 0 means
    /// that the control plane accepts no machine check results.
    digest: u64,
    settings: Option<GetMachineChecksResponse>,
    results: Vec<HealthCheckResult>,
    facts: Facts,
    bmc: Readout,
    /// The last reading of the GPUs, which stands while the driver is closed.
    links: Option<Vec<GpuLinks>>,
    coverage: Coverage,
    settled: SettledCoverage,
    /// The last result of each custom check, with the sequence number of the repair that preceded
    /// it.
    custom: BTreeMap<String, (u64, Finding)>,
    /// The sequence number of the repair that preceded the last full inspection, and the time of
    /// that inspection.
    inspected: Option<(u64, u64)>,
}

/// Inspects the machine until the agent stops.
pub(crate) async fn run(shared: &Shared) {
    let Some(monitor) = &shared.machine else { return };
    let scans = async {
        loop {
            monitor.inspect(shared, false).await;
            // Jitter keeps the agents on a job's machines from all waking at the same time.
            shared.clock.sleep(jittered(Duration::from_millis(SCAN_MS), 0.8)).await;
        }
    };
    shared
        .until_stopped(async {
            tokio::join!(scans, monitor.run_custom(shared), monitor.read_bmc(shared))
        })
        .await;
}

/// Returns the failed checks that make the node unschedulable.
fn holds(results: &[HealthCheckResult]) -> BTreeSet<(String, Option<String>, bool)> {
    let key = |one: &HealthCheckResult| {
        (
            one.check_name.clone(),
            one.details.get(COMPONENT).cloned(),
            one.details.contains_key(HOLD),
        )
    };
    results.iter().filter(|one| one.status() == HealthStatus::Unhealthy).map(key).collect()
}

impl Monitor {
    pub(crate) fn new(
        options: MachineOptions,
        spawner: Arc<dyn Spawner>,
        origin: (u64, Instant),
    ) -> Self {
        // If there is no BMC to wait for, the first report has the whole coverage.
        let bmc = bmc::program_of(&options).err().unwrap_or_default();
        let latest = Mutex::new(Latest { bmc, ..Latest::default() });
        Self { options, spawner, origin, inspector: Default::default(), latest }
    }

    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock()
    }

    fn now_ms(&self, shared: &Shared) -> u64 {
        let elapsed = shared.clock.now().since(self.origin.1).as_millis();
        self.origin.0.saturating_add(elapsed.try_into().unwrap_or(u64::MAX))
    }

    /// Records the hash of the check settings from a control plane response. Returns whether the
    /// hash has changed.
    pub(crate) fn set_digest(&self, digest: u64) -> bool {
        std::mem::replace(&mut self.latest().digest, digest) != digest
    }

    /// Makes the next health report wait for a full inspection.
    pub(crate) fn inspect_again(&self) {
        self.latest().inspected = None;
    }

    /// Adds the check results, the machine facts and the coverage to a health report that follows
    /// repair number `repair`.
    pub(crate) async fn add_to_report(
        &self,
        shared: &Shared,
        repair: u64,
        report: &mut ReportHealthRequest,
    ) {
        if self.latest().digest == 0 {
            return;
        }
        let has_new_settings = self.fetch_settings(shared).await;
        if has_new_settings || self.latest().inspected.is_none_or(|(known, _)| known != repair) {
            self.inspect(shared, true).await;
        }
        let mut latest = self.latest();
        report.results.extend(results::to_report(&latest.results));
        report.machine_facts.clone_from(&latest.facts);
        let mut coverage = latest.coverage.clone();
        gpu_coverage::note(&mut coverage, &shared.probe, &shared.config);
        gpu_coverage::note_dcgm(&mut coverage, shared);
        report.coverage = latest.settled.next(coverage.to_messages());
    }

    /// Fetches the check settings from the control plane if the local copy is outdated, and returns
    /// whether new settings arrived. After a failure, the next health report tries again.
    async fn fetch_settings(&self, shared: &Shared) -> bool {
        let is_current = |latest: &Latest| {
            latest.settings.as_ref().is_some_and(|one| one.digest == latest.digest)
        };
        if is_current(&self.latest()) {
            return false;
        }
        let request = GetMachineChecksRequest { node_id: shared.config.node_id.clone() };
        match shared
            .client()
            .call::<GetMachineChecks>(request, &CallOptions::within(CALL_TIMEOUT))
            .await
        {
            Ok(answer) => {
                let mut latest = self.latest();
                latest.digest = answer.message.digest;
                latest.settings = Some(answer.message);
                true
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot fetch the machine check settings from the control plane"
                );
                false
            }
        }
    }

    fn paths(&self, config: &AgentConfig) -> Paths {
        Paths {
            sys_dir: self.options.sys_dir.clone(),
            proc_dir: config.proc_dir.clone(),
            kernel_log: config.kernel_log.clone(),
            state_file: config.state_dir.as_ref().map(|folder| folder.join(STATE_FILE)),
        }
    }

    /// Inspects the machine, and requests a health report if the set of failed checks has changed.
    /// If `is_for_report` is set, it does a full inspection and requests no report.
    async fn inspect(&self, shared: &Shared, is_for_report: bool) {
        let mut slot = self.inspector.lock().await;
        let (repair, now_ms) = (shared.check_requests.repair(), self.now_ms(shared));
        let is_due = self
            .latest()
            .inspected
            .is_none_or(|(_, at_ms)| at_ms + SLOW_SCAN_MS <= now_ms + SCAN_MS / 2);
        let gpus = match is_for_report || is_due {
            true if shared.is_resetting_gpus() => {
                Some(Err(GpuError("the GPUs are being reset".to_owned())))
            }
            true if shared.closed_driver.is_closed() => {
                let closed = || GpuError(closed_driver::MESSAGE.to_owned());
                Some(self.latest().links.clone().ok_or_else(closed))
            }
            true => {
                let links = shared.probe.links().await;
                Some(links.inspect(|links| self.latest().links = Some(links.clone())))
            }
            false => None,
        };
        let (settings, custom) = {
            let latest = self.latest();
            // Ignore custom check results from before the latest repair, because they do not show
            // whether the repair helped.
            let current = latest.custom.iter().filter(|(_, (after, _))| *after == repair);
            let findings = current.map(|(name, (_, finding))| (name.clone(), finding.clone()));
            (latest.settings.clone(), findings.collect())
        };
        let (inspector, paths, spawner) =
            (slot.take(), self.paths(&shared.config), Arc::clone(&self.spawner));
        let (names, is_slow): (Vec<String>, _) =
            (self.options.checks.keys().cloned().collect(), gpus.is_some());
        let bmc = self.latest().bmc.clone();
        let body = move || {
            let mut inspector = inspector.unwrap_or_else(|| Inspector::open(paths, spawner, false));
            if let Some(settings) = settings {
                inspector.settings = settings;
            }
            inspector.bmc = bmc;
            let custom = with_pending(custom, &names, &inspector, now_ms);
            let found = inspector.inspect(&Round { now_ms, gpus, custom, waits: true });
            (inspector, found)
        };
        let Ok(done) = self.spawner.on_thread("machine checks", body) else { return };
        let Ok((inspector, (results, facts))) = done.await else { return };
        let mut latest = self.latest();
        latest.settings.get_or_insert_with(|| inspector.settings.clone());
        latest.coverage = inspector.coverage.clone();
        *slot = Some(inspector);
        if is_slow {
            latest.inspected = Some((repair, now_ms));
        }
        if holds(&results) != holds(&latest.results) && latest.digest != 0 && !is_for_report {
            shared.check_requests.request();
        }
        (latest.results, latest.facts) = (results, facts);
    }

    /// Reads the BMC periodically, once the pool's settings are known. Scans use the latest result.
    async fn read_bmc(&self, shared: &Shared) {
        let clock = &shared.clock;
        loop {
            let settings = self.latest().settings.clone().filter(|all| all.digest != 0);
            let (started, mut pause) = (clock.now(), Duration::from_millis(SCAN_MS));
            if let Some(settings) = settings {
                let readout = bmc::read(&self.options, &settings, clock, bmc::TIMEOUT).await;
                self.latest().bmc = readout;
                pause = bmc::pause(clock.now().since(started));
            }
            clock.sleep(jittered(pause, 0.8)).await;
        }
    }

    /// Runs the custom checks, one at a time.
    async fn run_custom(&self, shared: &Shared) {
        let mut runs: BTreeMap<&str, CustomRun> = BTreeMap::new();
        while !self.options.checks.is_empty() {
            shared.clock.sleep(jittered(Duration::from_secs(1), 0.5)).await;
            for (name, program) in &self.options.checks {
                // No custom check runs until the agent has the pool's settings, which enable and
                // schedule it.
                let Some(all) = self.latest().settings.clone().filter(|all| all.digest != 0) else {
                    break;
                };
                if rule(&all, name).action == Action::Off {
                    // Discard a disabled check's last result, so that the result cannot keep the
                    // node unschedulable if the check is re-enabled.
                    runs.remove(&**name);
                    self.latest().custom.remove(name);
                    continue;
                }
                let (settings, repair) =
                    (custom::settings(&all, name), shared.check_requests.repair());
                let last = runs.get(&**name).copied().filter(|last| last.repair == repair);
                let interval = custom::interval(&settings);
                if last.is_some_and(|last| !last.is_due(interval, shared.clock.now()))
                    || shared.is_resetting_gpus()
                {
                    continue;
                }
                let (mut failures, mut is_final) =
                    last.map_or((0, false), |last| (last.failures, last.is_final));
                if !settings.idle_only || shared.probe.processes().await == Ok(0) {
                    let is_booting =
                        uptime(&shared.config.proc_dir).is_some_and(|up| up < BOOT_GRACE);
                    let mut finding = custom::run((name, program), &settings, &shared.clock).await;
                    failures = if finding.state == State::Bad { failures + 1 } else { 0 };
                    is_final = !downgrade_failure(&mut finding, failures, is_booting);
                    finding.at_ms = self.now_ms(shared);
                    self.latest().custom.insert(name.clone(), (repair, finding));
                }
                runs.insert(name, CustomRun { at: shared.clock.now(), repair, failures, is_final });
            }
        }
    }
}

/// The last attempt to run a custom check.
#[derive(Clone, Copy)]
struct CustomRun {
    at: Instant,
    /// The sequence number of the node's latest repair at the time of this attempt.
    repair: u64,
    /// The number of consecutive failures of the check.
    failures: u32,
    /// Whether the check has a confirmed result. If not, it reruns ahead of its normal interval.
    is_final: bool,
}

impl CustomRun {
    fn is_due(self, interval: Duration, now: Instant) -> bool {
        let pause = if self.is_final { interval } else { interval.min(custom::CONFIRM_AFTER) };
        now.since(self.at) >= pause
    }
}

/// Downgrades a custom check's first failure, and any failure while the machine boots, so that no
/// repair starts. Returns whether the result was downgraded.
fn downgrade_failure(finding: &mut Finding, failures: u32, is_booting: bool) -> bool {
    match failures {
        1 => {
            finding.state = State::Unknown;
            finding.message = format!(
                "the check failed once and will rerun shortly to confirm: {}",
                finding.message
            );
        }
        2.. if is_booting => finding.state = State::Starting,
        _ => return false,
    }
    true
}

/// Adds an `Unknown` result for each custom check that failed before a repair or an agent restart
/// and has not run since.
fn with_pending(
    mut findings: BTreeMap<String, Finding>,
    names: &[String],
    inspector: &Inspector,
    at_ms: u64,
) -> Vec<Finding> {
    for check in inspector.open_checks().into_iter().filter(|check| names.contains(check)) {
        let message = "the check failed earlier, and has not run again yet".to_owned();
        let (id, component, state) = (String::new(), String::new(), State::Unknown);
        findings.entry(check.clone()).or_insert(Finding {
            check,
            id,
            component,
            state,
            message,
            at_ms,
        });
    }
    findings.into_values().collect()
}

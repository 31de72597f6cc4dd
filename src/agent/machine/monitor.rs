//! Inspects the machine while the agent runs, and hands the results to its health reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use navarch_client::{CallOptions, rpc::GetMachineChecks};
use navarch_host::{Instant, Spawner};
use navarch_proto::api::{
    GetMachineChecksRequest, GetMachineChecksResponse, HealthCheckResult, HealthStatus,
};
use navarch_reports::machine_checks::{Action, COMPONENT, HOLD, result};

use super::{
    MachineOptions, custom,
    inspector::{Inspector, Paths, Round, SCAN_MS, SLOW_SCAN_MS},
    scan::{Sign, State, rule},
    versions::Facts,
};
use crate::{
    AgentConfig,
    gpu::GpuError,
    shared::{Shared, jittered},
};

const STATE_FILE: &str = "machine.json";
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Monitor {
    options: MachineOptions,
    spawner: Arc<dyn Spawner>,
    /// The wall clock at the start. Delays are measured from it, so that a step of the clock ends
    /// none.
    origin: (u64, Instant),
    /// Locked during an inspection. Empty before the first one.
    inspector: tokio::sync::Mutex<Option<Inspector>>,
    latest: Mutex<Latest>,
}

#[derive(Default)]
struct Latest {
    /// The digest of the settings that the group has for this node. 0 means that it accepts no
    /// results.
    digest: u64,
    settings: Option<GetMachineChecksResponse>,
    results: Vec<HealthCheckResult>,
    facts: Facts,
    custom: BTreeMap<String, Sign>,
    /// The number of the repair before the last complete inspection, and the time of that inspection.
    inspected: Option<(u64, u64)>,
}

/// Inspects the machine until the agent stops.
pub(crate) async fn run(shared: &Shared) {
    let Some(monitor) = &shared.machine else { return };
    let scans = async {
        loop {
            monitor.inspect(shared, false).await;
            // The agents of a job's machines must not wake at the same time.
            shared.clock.sleep(jittered(Duration::from_millis(SCAN_MS), 0.8)).await;
        }
    };
    shared.until_stopped(async { tokio::join!(scans, monitor.run_custom(shared)) }).await;
}

/// Returns what keeps work away from the node.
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
        Self { options, spawner, origin, inspector: Default::default(), latest: Mutex::default() }
    }

    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self, shared: &Shared) -> u64 {
        let elapsed = shared.clock.now().since(self.origin.1).as_millis();
        self.origin.0.saturating_add(elapsed.try_into().unwrap_or(u64::MAX))
    }

    /// Records the digest from a response of the group. Returns whether it has changed.
    pub(crate) fn set_digest(&self, digest: u64) -> bool {
        std::mem::replace(&mut self.latest().digest, digest) != digest
    }

    /// Returns the results and the facts for a health report that follows repair number `repair`.
    pub(crate) async fn report(
        &self,
        shared: &Shared,
        repair: u64,
    ) -> (Vec<HealthCheckResult>, Facts) {
        if self.latest().digest == 0 {
            return Default::default();
        }
        let has_new_settings = self.fetch_settings(shared).await;
        if has_new_settings || self.latest().inspected.is_none_or(|(known, _)| known != repair) {
            self.inspect(shared, true).await;
        }
        let latest = self.latest();
        // This result lets the group withdraw the others, even if no other check is enabled.
        let summary = result("machine", "", HealthStatus::Healthy, "the machine was inspected");
        let problems = latest.results.iter().filter(|one| one.status() != HealthStatus::Healthy);
        (problems.cloned().chain([summary]).collect(), latest.facts.clone())
    }

    /// Returns whether new settings have arrived. After a failure, the next report tries again.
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
                tracing::warn!(%error, "cannot get the settings of the machine checks");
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

    /// Inspects the machine, and requests a report if a hold or a fault has begun or ended. An
    /// inspection for a report reads everything, and requests none.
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
            true => Some(shared.probe.links().await),
            false => None,
        };
        let (settings, custom) = {
            let latest = self.latest();
            (latest.settings.clone(), latest.custom.clone())
        };
        let (inspector, paths, spawner) =
            (slot.take(), self.paths(&shared.config), Arc::clone(&self.spawner));
        let (names, is_slow): (Vec<String>, _) =
            (self.options.checks.keys().cloned().collect(), gpus.is_some());
        let body = move || {
            let mut inspector = inspector.unwrap_or_else(|| Inspector::open(paths, spawner, false));
            if let Some(settings) = settings {
                inspector.settings = settings;
            }
            let custom = with_pending(custom, &names, &inspector, now_ms);
            let found = inspector.inspect(&Round { now_ms, gpus, custom, waits: true });
            (inspector, found)
        };
        let Ok(done) = self.spawner.on_thread("machine checks", body) else { return };
        let Ok((inspector, (results, facts))) = done.await else { return };
        let mut latest = self.latest();
        latest.settings.get_or_insert_with(|| inspector.settings.clone());
        *slot = Some(inspector);
        if is_slow {
            latest.inspected = Some((repair, now_ms));
        }
        if holds(&results) != holds(&latest.results) && latest.digest != 0 && !is_for_report {
            shared.check_requests.request();
        }
        (latest.results, latest.facts) = (results, facts);
    }

    /// Runs the custom checks, one at a time.
    async fn run_custom(&self, shared: &Shared) {
        // When each check last ran, and how often it has failed in a row.
        let mut runs: BTreeMap<&str, (Instant, u32)> = BTreeMap::new();
        while !self.options.checks.is_empty() {
            shared.clock.sleep(jittered(Duration::from_secs(1), 0.5)).await;
            for (name, program) in &self.options.checks {
                // Nothing runs until the pool has said whether and when it may.
                let Some(all) = self.latest().settings.clone().filter(|all| all.digest != 0) else {
                    break;
                };
                let (settings, last) = (custom::settings(&all, name), runs.get(&**name).copied());
                let interval = match (custom::interval(&settings), last) {
                    (interval, Some((_, 1))) => interval.min(custom::CONFIRM_AFTER),
                    (interval, _) => interval,
                };
                let is_due = last.is_none_or(|(at, _)| shared.clock.now().since(at) >= interval);
                if rule(&all, name).action == Action::Off {
                    // An old result must not hold the node when the check is enabled again.
                    runs.remove(&**name);
                    self.latest().custom.remove(name);
                    continue;
                }
                if !is_due || shared.is_resetting_gpus() {
                    continue;
                }
                let mut failures = last.map_or(0, |(_, failures)| failures);
                if !settings.idle_only || shared.probe.processes().await == Ok(0) {
                    let mut sign = custom::run((name, program), &settings, &shared.clock).await;
                    failures = if sign.state == State::Bad { failures + 1 } else { 0 };
                    if failures == 1 {
                        sign.state = State::Unknown;
                        sign.message =
                            format!("failed once, and runs again shortly: {}", sign.message);
                    }
                    sign.at_ms = self.now_ms(shared);
                    self.latest().custom.insert(name.clone(), sign);
                }
                runs.insert(name, (shared.clock.now(), failures));
            }
        }
    }
}

/// Adds an unknown sign for each custom check that failed before the agent restarted, and has not
/// run since.
fn with_pending(
    mut signs: BTreeMap<String, Sign>,
    names: &[String],
    inspector: &Inspector,
    at_ms: u64,
) -> Vec<Sign> {
    for check in inspector.open_checks().into_iter().filter(|check| names.contains(check)) {
        let message = "the check has not run since the agent started".to_owned();
        let (id, component, state) = (String::new(), String::new(), State::Unknown);
        signs.entry(check.clone()).or_insert(Sign { check, id, component, state, message, at_ms });
    }
    signs.into_values().collect()
}

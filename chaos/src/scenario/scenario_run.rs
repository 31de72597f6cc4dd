use std::time::Duration;

use navarch_host::{Instant, SharedRng};
use serde::Serialize;

use super::{
    Plan, Scenario, ScheduledFault, SuiteContext,
    cordons::Cordons,
    load::{CheckResults, ScenarioLoad, StoppedLoad},
    load_points::load_points,
    setup,
};
use crate::{
    error::ChaosError,
    faults::{EffectCheck, Fault, InjectOutcome, TestCluster, catalog},
    host::Host,
    invariants,
    load::Counts,
    record::{FaultRecord, Injection, InvariantRecord, LoadPoint, RunRecord, Verdict},
    report::millis_of,
    runs::Build,
    trial::Trial,
};

/// Timeout for all replicas to become ready after all faults are healed.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// The results of one scenario run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ScenarioRun {
    /// The scenario's name.
    pub name: String,
    /// The random seed.
    pub seed: u64,
    /// The duration of the run, in milliseconds.
    pub took_ms: u64,
    /// The start time, in milliseconds since the Unix epoch.
    pub started_unix_ms: u64,
    /// The record of each fault.
    pub faults: Vec<FaultRecord>,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
    /// Client throughput and latency over time.
    pub load: Vec<LoadPoint>,
    /// The counts of client calls.
    pub counts: Counts,
    /// The violations found.
    pub violations: Vec<String>,
}

/// A fault that has been injected but not yet healed.
struct ActiveFault {
    fault: Box<dyn Fault>,
    until: Duration,
    /// The position of this fault in the run's list of fault records.
    record: usize,
}

struct Run {
    host: Host,
    cluster: TestCluster,
    start: Instant,
    records: Vec<FaultRecord>,
    open: Vec<ActiveFault>,
}

/// Runs `scenario` with `seed`: starts the group, injects and heals the faults, and checks the
/// invariants.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn perform(
    host: &Host,
    means: &SuiteContext,
    scenario: &Scenario,
    seed: u64,
) -> Result<ScenarioRun, ChaosError> {
    let (started, started_unix_ms) = (host.clock.now(), host.clock.wall_ms());
    let cordons = match scenario.cordon_trials.is_empty() {
        true => None,
        false => Some(Cordons::listen(host).await?),
    };
    let (cluster, fleet, _folder) =
        setup::set(host, means, scenario, seed, cordons.as_ref()).await?;
    let rng = SharedRng::seeded(!seed);
    let workload = ScenarioLoad::start(host, &cluster.group, scenario, &fleet, &rng).await?;
    let (records, open) = (Vec::new(), Vec::new());
    let mut run = Run { host: host.clone(), cluster, start: host.clock.now(), records, open };
    run.run_schedule(&Plan::of(scenario, seed).acts, scenario.length).await;
    let back = run.recover().await;
    let has_recovered = back.is_ok();
    let mut trials = match (&workload, &scenario.load) {
        (ScenarioLoad::Clients { workload, .. }, Some(load)) if has_recovered => {
            let trial =
                Trial::new(host, run.cluster.group.client()?, workload.history(), load.clients);
            run.run_trials(&scenario.trials, trial).await?
        }
        _ => Vec::new(),
    };
    let stopped = workload.stop().await;
    let mut performance = ScenarioRun {
        name: scenario.name.clone(),
        seed,
        started_unix_ms,
        load: load_points(&stopped.events()),
        counts: stopped.counts(),
        ..ScenarioRun::default()
    };
    performance.judge(&mut run, back, stopped, scenario).await?;
    if let Some(cordons) = cordons.filter(|_| has_recovered) {
        trials.push(run.run_cordon_trials(&scenario.cordon_trials, cordons).await?);
        performance.violations.append(&mut run.cluster.violations);
    }
    performance.violations.extend(invariants::unmet(&trials));
    performance.invariants.extend(trials);
    performance.faults = run.records;
    performance.require_an_injected_fault();
    performance.took_ms = millis_of(host.clock.now().since(started));
    if !performance.violations.is_empty() {
        let kept = run.cluster.group.keep_files();
        eprintln!("{}: the group's files are kept in {}", scenario.name, kept.display());
    }
    Ok(performance)
}

impl Run {
    /// Injects and heals each fault at its scheduled time.
    async fn run_schedule(&mut self, acts: &[ScheduledFault], length: Duration) {
        for act in acts {
            self.heal_until(act.at).await;
            self.wait_for(act.at).await;
            self.begin(&act.fault, act.until).await;
        }
        self.heal_until(length).await;
        self.wait_for(length).await;
        self.heal_until(Duration::MAX).await;
    }

    /// Runs `trial` with each of `faults`. Returns no results if all were skipped.
    async fn run_trials(
        &mut self,
        faults: &[String],
        mut trial: Trial,
    ) -> Result<Vec<InvariantRecord>, ChaosError> {
        let mut results = Vec::new();
        for fault in faults {
            self.begin(fault, Duration::ZERO).await;
            let Some(open) = self.open.pop() else { continue };
            let (victims, cluster) = (&self.records[open.record].targets, &mut self.cluster);
            let mut crashed = None;
            let crash = async {
                let (leader, others) = cluster.leader_and_others().await?;
                let is_healthy =
                    |index: &usize| victims.iter().all(|name| name != cluster.group.name(*index));
                let healthy = [leader].into_iter().chain(others).find(is_healthy);
                cluster.group.kill(*crashed.insert(healthy.unwrap_or(leader))).await
            };
            trial.check(fault, crash).await?;
            self.cluster.revive(crashed.as_slice())?;
            self.heal(open).await;
            trial.expect_recovery(fault).await;
            results = trial.records().into();
        }
        Ok(results)
    }

    /// Checks during and after each of `faults` that an XID leads to a cordon.
    async fn run_cordon_trials(
        &mut self,
        faults: &[String],
        mut cordons: Cordons,
    ) -> Result<InvariantRecord, ChaosError> {
        for fault in faults {
            self.begin(fault, Duration::ZERO).await;
            let Some(open) = self.open.pop() else { continue };
            let victims = &self.records[open.record].targets;
            cordons.check_during(fault, victims, &mut self.cluster).await?;
            self.heal(open).await;
            if let Err(error) = self.recover().await {
                self.cluster.violations.push(format!("no recovery after {fault}: {error}"));
                break;
            }
            cordons.check(&format!("after {fault}"), &self.cluster).await?;
        }
        Ok(cordons.record())
    }

    /// Heals every fault that is due by `limit`, each at its scheduled time.
    async fn heal_until(&mut self, limit: Duration) {
        loop {
            let next = self.open.iter().enumerate().min_by_key(|(_, open)| open.until);
            let Some((index, until)) = next.map(|(index, open)| (index, open.until)) else {
                return;
            };
            if until > limit {
                return;
            }
            self.wait_for(until).await;
            let open = self.open.remove(index);
            self.heal(open).await;
        }
    }

    async fn wait_for(&self, at: Duration) {
        self.host.clock.sleep_until(self.start + at).await;
    }

    fn now_ms(&self) -> u64 {
        millis_of(self.host.clock.now().since(self.start))
    }

    async fn begin(&mut self, name: &str, until: Duration) {
        // The fault is always found, because its name was validated when the scenario file was
        // parsed.
        let Some(mut fault) = catalog::find(name) else { return };
        let from_ms = self.now_ms();
        let begun = fault.inject(&mut self.cluster).await;
        let (targets, injection, why) = match begun {
            Ok(InjectOutcome::Injected(targets)) => {
                (targets, Injection::Indeterminate, String::new())
            }
            Ok(InjectOutcome::Skipped(why)) => (Vec::new(), Injection::Skipped, why),
            Err(error) => (Vec::new(), Injection::Indeterminate, error.to_string()),
        };
        let skipped = injection == Injection::Skipped;
        let (fault_name, until_ms) = (name.to_owned(), None);
        let record = FaultRecord { fault: fault_name, targets, from_ms, until_ms, injection, why };
        self.records.push(record);
        if !skipped {
            let record = self.records.len() - 1;
            self.open.push(ActiveFault { fault, until, record });
        }
    }

    async fn heal(&mut self, ActiveFault { mut fault, record, .. }: ActiveFault) {
        let healed = fault.heal(&mut self.cluster).await;
        let until_ms = self.now_ms();
        let Some(record) = self.records.get_mut(record) else { return };
        record.until_ms = Some(until_ms);
        let why = match healed {
            Ok(EffectCheck::Yes) => String::new(),
            Ok(EffectCheck::No(sought)) => format!("did not observe {sought}"),
            Err(error) => error.to_string(),
        };
        if record.why.is_empty() && why.is_empty() {
            record.injection = Injection::Injected;
        } else if record.why.is_empty() {
            record.why = why;
        } else if !why.is_empty() {
            record.why = format!("{}; {why}", record.why);
        }
    }

    /// Removes all network rules, restarts stopped replicas, and waits until all are ready.
    async fn recover(&mut self) -> Result<(), ChaosError> {
        if let Some(links) = self.cluster.group.links() {
            links.clear();
        }
        let deadline = self.host.clock.now() + RECOVERY_TIMEOUT;
        let all: Vec<_> = self.cluster.indices().collect();
        loop {
            self.cluster.revive(&all)?;
            let back = self.cluster.group.wait_all_ready(Duration::from_secs(20)).await;
            if back.is_ok() || self.host.clock.now() >= deadline {
                return back;
            }
        }
    }
}

impl ScenarioRun {
    async fn judge(
        &mut self,
        run: &mut Run,
        back: Result<(), ChaosError>,
        stopped: StoppedLoad,
        scenario: &Scenario,
    ) -> Result<(), ChaosError> {
        self.violations.append(&mut run.cluster.violations);
        if let Err(error) = back {
            // A group that fails to recover is a violation, not a harness error.
            self.violations.push(format!("the group did not recover: {error}"));
            return Ok(());
        }
        let results = stopped.judge(&run.host, &run.cluster.group).await?;
        let CheckResults { invariants, violations } = results;
        self.violations.extend(violations);
        self.violations.extend(invariants::unmet(&invariants));
        for wanted in &scenario.invariants {
            if !invariants.iter().any(|record| record.invariant == *wanted) {
                let what = "this workload cannot check this invariant; remove it from `invariants`";
                self.violations.push(format!("{wanted}: unknown: {what}"));
            }
        }
        self.invariants = invariants;
        Ok(())
    }

    /// Adds a violation if faults were attempted but none had an observed effect, since such a run
    /// proves nothing.
    fn require_an_injected_fault(&mut self) {
        let count = |kind| self.faults.iter().filter(|fault| fault.injection == kind).count();
        let (injected, tried) = (count(Injection::Injected), count(Injection::Indeterminate));
        if injected == 0 && tried > 0 {
            let why: Vec<_> =
                self.faults.iter().map(|one| format!("{}: {}", one.fault, one.why)).collect();
            let what = format!("none of {tried} faults had an observed effect: {}", why.join("; "));
            self.violations.push(what);
        }
    }

    /// Returns the numbers of faults that were injected, were skipped, and had no observed effect.
    pub fn injections(&self) -> [usize; 3] {
        [Injection::Injected, Injection::Skipped, Injection::Indeterminate]
            .map(|kind| self.faults.iter().filter(|fault| fault.injection == kind).count())
    }

    /// Returns whether the run found no violations.
    pub fn passed(&self) -> bool {
        self.violations.is_empty()
    }

    /// Returns the number of invariants that held.
    pub fn held(&self) -> usize {
        self.invariants.iter().filter(|record| record.verdict == Verdict::Held).count()
    }

    /// Converts the results to a run record for the report.
    pub(crate) fn record(&self, command: String, build: &Build) -> RunRecord {
        RunRecord {
            run: "scenario".to_owned(),
            name: self.name.clone(),
            command,
            started_unix_ms: self.started_unix_ms,
            took_ms: self.took_ms,
            faults: self.faults.clone(),
            invariants: self.invariants.clone(),
            load: self.load.clone(),
            ..build.record()
        }
    }
}

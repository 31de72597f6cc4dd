use std::{path::PathBuf, sync::Arc, time::Duration};

use navarch_fake_cloud::agents::{AgentOptions, SimulatedAgents};
use navarch_host::{Clock, Mutex, SharedRng, planted::Bug};
use navarch_store::OPERATING_LEVEL;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use turmoil::{Builder, Sim};

use super::{
    cloud::CloudModel,
    cluster::{CLIENTS, LATENCY, NODES, SimCluster},
    fault_filter::FaultFilter,
    group_size::REPLICAS,
    judge::{CheckResults, Judge, address},
    network::{SimulatedNetwork, replica_host},
    plan::Plan,
    replica::Replica,
    tasks::OneThread,
    trace::Trace,
};
use crate::{
    error::ChaosError,
    host::Host,
    record::{FaultRecord, InvariantRecord},
    report::{Report, millis_of},
};

/// Length of one simulation step. Messages that arrive within a step are handled together.
const TICK: Duration = Duration::from_millis(4);
/// The simulated time during which faults are injected.
const FAULTS: Duration = Duration::from_secs(60);
/// Limit on simulated time, after which a run counts as hung.
const END: Duration = Duration::from_secs(900);
/// Interval between checks for instances that have finished booting.
const BOOT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Options for simulating one seed.
#[derive(Clone, Debug, Default)]
pub struct SeedOptions {
    /// The seed from which all randomness is derived.
    pub seed: u64,
    /// Which of the seed's scheduled faults to inject, or `None` for all.
    pub only: Option<FaultFilter>,
    /// The deliberate bug to enable, in a build with the `planted-bugs` feature.
    pub bug: Option<Bug>,
    /// Whether to log notable events to stderr.
    pub verbose: bool,
    /// The file that receives the full trace, one event per line.
    pub trace: Option<PathBuf>,
}

/// The results of simulating one seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SeedOutcome {
    /// The seed that was simulated.
    pub seed: u64,
    /// The hash and the number of all simulated events, which are compared between runs to verify
    /// determinism.
    pub trace: (String, u64),
    /// The duration of the run, in simulated milliseconds.
    pub simulated_ms: u64,
    /// The numbers of successful writes and reads.
    pub calls: (u64, u64),
    /// The number of entries in the simulated cloud's audit log.
    pub machines: usize,
    /// The record of each fault.
    pub faults: Vec<FaultRecord>,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
    /// The violations found. Empty if the run passed.
    pub violations: Vec<String>,
}

/// Simulates one seed on the calling thread. The run is deterministic only if the process's
/// randomness is seeded too; see [`Entropy`](super::Entropy).
///
/// # Errors
///
/// Fails if the snapshot directory cannot be created or the simulation itself fails.
pub fn run_seed(options: &SeedOptions) -> Result<SeedOutcome, ChaosError> {
    let folder = tempfile::tempdir().map_err(ChaosError::system("create a temporary directory"))?;
    let plan = Plan::draw(options.seed, FAULTS);
    let plan = match &options.only {
        Some(kept) => plan.only(kept),
        None => plan,
    };
    let trace = Trace::new(options.verbose, options.trace.as_deref())
        .map_err(ChaosError::system("create the trace file"))?;
    let rng = SharedRng::seeded(options.seed ^ 0x5eed);
    let cloud_model = CloudModel::new(rng.clone(), trace.clone());
    let replicas: Vec<_> = (0..REPLICAS)
        .map(|index| Replica::new(index, REPLICAS, folder.path(), &cloud_model, &trace))
        .collect();
    if !plan.upgrades.is_empty() {
        replicas.iter().for_each(|replica| replica.set_feature_level(OPERATING_LEVEL));
    }
    let mut sim = simulation(options.seed, &replicas, &cloud_model, &trace);
    let (healed, healing) = watch::channel(false);
    let verdict = Arc::new(Mutex::new(None));
    sim.client(
        CLIENTS,
        clients(
            replicas.clone(),
            cloud_model.clone(),
            trace.clone(),
            rng,
            healing,
            Arc::clone(&verdict),
        ),
    );
    let mut cluster = SimCluster::new(sim, replicas, cloud_model, trace.clone());
    let simulated = run_to_completion(&mut cluster, &plan, &healed, &verdict)?;
    let results = verdict.lock().take();
    let results = results
        .ok_or_else(|| tool("the invariant check at the end of the simulation did not finish"))??;
    Ok(outcome(options.seed, &trace, simulated, results, cluster))
}

/// Builds a simulation with one host per replica and one host for all nodes.
pub(super) fn simulation<'a>(
    seed: u64,
    replicas: &[Replica],
    cloud_model: &CloudModel,
    trace: &Trace,
) -> Sim<'a> {
    let mut sim = Builder::new()
        .rng_seed(seed)
        .tick_duration(TICK)
        .simulation_duration(END)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(LATENCY)
        .tcp_capacity(4_096)
        .enable_random_order()
        .build();
    for replica in replicas {
        let replica = replica.clone();
        sim.host(replica.name.clone(), move || {
            let replica = replica.clone();
            async move {
                replica.run().await;
                Ok(())
            }
        });
    }
    let (cloud_model, trace) = (cloud_model.clone(), trace.clone());
    sim.host(NODES, move || nodes(cloud_model.clone(), trace.clone()));
    sim
}

type Verdict = Arc<Mutex<Option<Result<CheckResults, ChaosError>>>>;

/// Advances the simulation until the final check completes, and returns the elapsed simulated time.
fn run_to_completion(
    cluster: &mut SimCluster<'_>,
    plan: &Plan,
    healed: &watch::Sender<bool>,
    verdict: &Verdict,
) -> Result<Duration, ChaosError> {
    let mut faults = plan.faults.iter().peekable();
    cluster.plan_upgrades(&plan.upgrades);
    loop {
        let now = cluster.sim.elapsed();
        while let Some(fault) = faults.next_if(|fault| fault.from <= now) {
            cluster.start_fault(fault);
        }
        if now >= plan.heals && !*healed.borrow() {
            cluster.heal_all();
            healed.send_replace(true);
        }
        if verdict.lock().is_some() {
            return Ok(now);
        }
        cluster.step().map_err(tool)?;
    }
}

fn tool(problem: impl Into<String>) -> ChaosError {
    ChaosError::Tool { program: "simulation".to_owned(), problem: problem.into() }
}

fn outcome(
    seed: u64,
    trace: &Trace,
    simulated: Duration,
    results: CheckResults,
    cluster: SimCluster<'_>,
) -> SeedOutcome {
    let (faults, stopped) = cluster.into_findings();
    let mut violations = results.violations;
    violations.extend(stopped);
    SeedOutcome {
        seed,
        trace: trace.hash(),
        simulated_ms: millis_of(simulated),
        calls: (results.writes, results.reads),
        machines: results.machines,
        faults,
        invariants: results.invariants,
        violations,
    }
}

/// Runs the simulated host on which the agents of all running instances execute.
async fn nodes(cloud_model: CloudModel, trace: Trace) -> turmoil::Result {
    let clock = Clock::system();
    let options = AgentOptions {
        network: Arc::new(SimulatedNetwork::new(NODES, trace)),
        provider: "cloud".to_owned(),
        ..AgentOptions::new((0..REPLICAS).map(address).collect())
    };
    let agents = SimulatedAgents::start(
        options,
        Arc::default(),
        clock.clone(),
        Arc::new(OneThread),
        CancellationToken::new(),
    )?;
    loop {
        cloud_model.run_due_tasks(&agents);
        clock.sleep(BOOT_POLL_INTERVAL).await;
    }
}

/// Runs the host that generates the workload and checks the invariants.
async fn clients(
    hosts: Vec<Replica>,
    cloud_model: CloudModel,
    trace: Trace,
    rng: SharedRng,
    healed: watch::Receiver<bool>,
    verdict: Verdict,
) -> turmoil::Result {
    let host = Host {
        clock: Clock::system(),
        spawner: Arc::new(OneThread),
        network: Arc::new(SimulatedNetwork::new(CLIENTS, trace.clone())),
    };
    let client = |index| Ok((replica_host(index), host.client(&[address(index)])?));
    let replicas = (0..REPLICAS).map(client).collect::<Result<_, ChaosError>>()?;
    let judge = Judge { host: host.clone(), replicas, hosts, cloud_model, rng, trace, healed };
    let results = judge.run().await;
    *verdict.lock() = Some(results);
    Ok(())
}

impl Report for SeedOutcome {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, text: String| vec![name.to_owned(), text];
        let (writes, reads) = self.calls;
        let mut rows = vec![
            row("trace", format!("{} over {} events", self.trace.0, self.trace.1)),
            row(
                "simulated",
                format!("{:.1} s", Duration::from_millis(self.simulated_ms).as_secs_f64()),
            ),
            row("calls", format!("{writes} writes, {reads} reads")),
            row("ledger", format!("{} entries", self.machines)),
        ];
        for (number, fault) in self.faults.iter().enumerate() {
            let FaultRecord { fault, targets, from_ms, .. } = fault;
            rows.push(row(
                &format!("fault {number}"),
                format!("{fault} on {targets:?} at {from_ms} ms"),
            ));
        }
        for record in &self.invariants {
            let verdict = format!("{:?}", record.verdict).to_lowercase();
            rows.push(row(&record.invariant, format!("{verdict}: {}", record.evidence)));
        }
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

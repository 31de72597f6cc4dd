use std::time::Duration;

use navarch_client::{
    CallOptions, Client,
    rpc::{ChangeLevel, ListPools},
};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_host::{Mutex, SharedRng};
use navarch_proto::api;
use tokio::sync::watch;

use super::{
    churn::Churn,
    cloud::CloudModel,
    fault::FaultKind,
    network::address_of,
    partial_faults,
    recovery_phase::RecoveryPhase,
    replica::{MAXIMA, PORT, Replica},
    revocation::{RevocationCheck, RevocationResults},
    trace::Trace,
};
use crate::{
    error::ChaosError,
    evidence::{Evidence, group},
    host::Host,
    invariants::{self, Invariant},
    load::{EventWatcher, Workload, WorkloadOptions, conclude},
    members::Members,
    operator::Operator,
    record::InvariantRecord,
    trial::{Trial, WRITE_LIMIT},
    wait::until,
};

/// Timeout for a new group to start serving.
const FORM_LIMIT: Duration = Duration::from_secs(30);
/// Interval between attempts to raise the feature level.
const RAISE_EVERY: Duration = Duration::from_secs(4);
/// How long the workload continues after all faults are healed.
const LOAD_AFTER_HEALING: Duration = Duration::from_secs(3);
/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(10);

/// The fleet invariants, which are checked in addition to those on client writes.
const FLEET_INVARIANTS: [&dyn Invariant; 9] = [
    &invariants::LaunchedOnce,
    &invariants::IntentFirst,
    &invariants::LaunchesPaused,
    &invariants::NoMassReplacement,
    &invariants::NothingLeaks,
    &invariants::OneSessionActs,
    &invariants::RequestedWithinTarget,
    &invariants::TerminateReason,
    &invariants::WithinMaximum,
];

/// The results of checking one simulation run.
#[derive(Clone, Debug, Default)]
pub(super) struct CheckResults {
    pub(super) writes: u64,
    pub(super) reads: u64,
    pub(super) machines: usize,
    pub(super) invariants: Vec<InvariantRecord>,
    /// The violations found.
    pub(super) violations: Vec<String>,
}

/// The client load during a simulation.
const WORKLOAD: WorkloadOptions = WorkloadOptions {
    writers: 3,
    write_pause: Duration::from_millis(250),
    // The test clients must not register nodes, which would have no agent to send heartbeats.
    // Navarch declares nodes lost at a limited rate, so they would delay the detection of the node
    // failures that the simulation injects.
    new_nodes: 0,
    read_pause: Duration::from_millis(150),
};

/// Runs a simulation's workload and checks on a dedicated simulated host.
pub(super) struct Judge {
    pub(super) host: Host,
    /// Each replica's name and a client that connects only to it.
    pub(super) replicas: Vec<(String, Client)>,
    /// The simulated hosts of the replicas.
    pub(super) hosts: Vec<Replica>,
    pub(super) cloud_model: CloudModel,
    pub(super) rng: SharedRng,
    pub(super) trace: Trace,
    /// Becomes true when all faults are healed.
    pub(super) healed: watch::Receiver<bool>,
}

impl Judge {
    /// Runs the workload until all faults are healed, then checks the invariants.
    pub(super) async fn run(self) -> Result<CheckResults, ChaosError> {
        let client = self.connect().await?;
        let watcher = EventWatcher::start(&self.host, client.clone(), 0);
        let workload = Workload::start(&self.host, &self, WORKLOAD)?;
        let churn = Churn {
            operator: Operator::new(client.clone()),
            cloud_model: self.cloud_model.clone(),
            clock: self.host.clock.clone(),
            rng: self.rng.clone(),
        };
        let seen = Mutex::default();
        let revocation = RevocationCheck { judge: &self, client: &client, seen: &seen };
        let mut healed = self.healed.clone();
        tokio::select! {
            // Waiting for the signal that all faults are healed cannot fail, because the channel's
            // sender lives as long as the simulation.
            _ = healed.wait_for(|healed| *healed) => {}
            () = churn.run() => {}
            () = self.raise_levels(&client) => {}
            () = revocation.run() => {}
        }
        until(&self.host, "upgrade to the highest feature level", FORM_LIMIT, || {
            self.raise_level(&client)
        })
        .await?;
        let trial = Trial::new(&self.host, client.clone(), workload.history(), WORKLOAD.writers);
        let trial = try_partial_fault(&self, trial).await?;
        self.host.clock.sleep(LOAD_AFTER_HEALING).await;
        let history = workload.stop().await;
        self.trace.log(format_args!("clients have stopped"));
        let (host, cloud_model, trace) = (&self.host, &self.cloud_model, &self.trace);
        let operator = Operator::new(client.clone());
        let settled = RecoveryPhase { host, operator, cloud_model, trace }.settle().await;
        let checked = conclude(&self.host, &self, &history, watcher).await?;
        self.trace.log(format_args!("state {} at {}", checked.state_hash, checked.applied_index));
        let evidence = self.evidence(&client).await?;
        for event in evidence.journal() {
            self.trace.record(format_args!("{event:?}"));
        }
        let counts = history.counts();
        let mut fleet_results = invariants::judge(&FLEET_INVARIANTS, &evidence);
        let seen: RevocationResults = seen.into_inner();
        fleet_results.extend(trial.into_iter().chain([seen.into_record()]));
        let mut violations = checked.beside(&history);
        // The invariants on client calls always have data to check, so an inconclusive result
        // counts as a failure. The fleet invariants may legitimately have nothing to check.
        violations.extend(invariants::unmet(&checked.invariants));
        violations.extend(invariants::violation_messages(&fleet_results));
        violations.extend(settled.err().map(|error| error.to_string()));
        Ok(CheckResults {
            writes: counts.writes,
            reads: counts.reads,
            machines: evidence.ledger.as_ref().map_or(0, Vec::len),
            invariants: [checked.invariants, fleet_results].concat(),
            violations,
        })
    }

    /// Returns a client once the new group serves requests.
    async fn connect(&self) -> Result<Client, ChaosError> {
        let client = self.client()?;
        until(&self.host, "the first API response from the replica group", FORM_LIMIT, || async {
            let response = client.call::<ListPools>(api::ListPoolsRequest {}, &options()).await;
            response.map(drop).map_err(|error| error.to_string())
        })
        .await?;
        self.trace.log(format_args!("the replica group is serving requests"));
        Ok(client)
    }

    /// Keeps trying to raise the feature level during faults. The request is rejected until all
    /// replicas support the level.
    async fn raise_levels(&self, client: &Client) {
        loop {
            self.host.clock.sleep(RAISE_EVERY).await;
            // A failure to raise the feature level is temporary, so the next iteration retries.
            let _ = self.raise_level(client).await;
        }
    }

    async fn raise_level(&self, client: &Client) -> Result<(), String> {
        let change = api::LevelChange::Raise.into();
        let request = api::ChangeLevelRequest { change, ..Default::default() };
        let answer = client.call::<ChangeLevel>(request, &options()).await;
        match answer.map_err(|error| error.to_string())?.message.level {
            HIGHEST_LEVEL => Ok(()),
            level => Err(format!("the group is still at feature level {level}")),
        }
    }

    async fn evidence(&self, client: &Client) -> Result<Evidence, ChaosError> {
        Ok(Evidence {
            journals: group::journals(self).await?,
            ledger: Some(self.cloud_model.ledger()),
            machines: Some(self.cloud_model.live().into_keys().collect()),
            instances: Some(group::instances(client).await?),
            pools: Some(group::pools(client).await?),
            maxima: MAXIMA.map(|(pool, most)| (pool.to_owned(), most)).into(),
            ..Evidence::default()
        })
    }
}

/// Returns the client address of replica `index`.
pub(super) fn address(index: usize) -> String {
    format!("{}:{PORT}", address_of(index))
}

impl Members for Judge {
    fn count(&self) -> usize {
        self.replicas.len()
    }

    fn name(&self, index: usize) -> &str {
        &self.replicas[index].0
    }

    fn client_of(&self, index: usize) -> Client {
        self.replicas[index].1.clone()
    }

    fn client(&self) -> Result<Client, ChaosError> {
        let addresses: Vec<_> = (0..self.count()).map(address).collect();
        self.host.client(&addresses)
    }
}

fn options() -> CallOptions {
    CallOptions::within(LIMIT)
}

/// Runs `trial` with one random partial fault.
async fn try_partial_fault(
    judge: &Judge,
    mut trial: Trial,
) -> Result<[InvariantRecord; 2], ChaosError> {
    let Judge { hosts, rng, trace, .. } = judge;
    trial.expect_recovery("all faults").await;
    let kind = FaultKind::PARTIAL_FAULTS[rng.below(FaultKind::PARTIAL_FAULTS.len())];
    let leader = hosts.iter().position(Replica::leads).unwrap_or(0);
    // Half of the victims are leaders.
    let victim = (leader + rng.below(2)) % hosts.len();
    let fault = format!(
        "{kind} on {:?} while {} leads",
        partial_faults::start(kind, hosts, victim),
        hosts[leader].name
    );
    trace.log(format_args!("trial of {fault}"));
    let crash = async {
        let healthy = hosts.iter().filter(|other| other.index != victim);
        healthy.max_by_key(|other| other.leads()).inspect(|other| other.request_crash(WRITE_LIMIT));
        Ok(())
    };
    trial.check(&fault, crash).await?;
    partial_faults::end(hosts);
    trial.expect_recovery(&fault).await;
    Ok(trial.records())
}

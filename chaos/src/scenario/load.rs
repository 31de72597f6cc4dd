use std::sync::Arc;

use navarch_host::{SharedRng, TaskHandle};
use tokio_util::sync::CancellationToken;

use super::{
    Machines, Scenario, convergence,
    scaling_load::{Issued, ScalingLoad},
};
use crate::{
    error::ChaosError,
    history::{Event, Recorder, Stopwatch},
    host::Host,
    invariants,
    load::{
        ClientRecorder, Counts, EventWatcher, History, Workload, WorkloadOptions, conclude,
        registers::{RegisterClients, RegisterFleet, Registers, RegistersOptions},
    },
    proc::Group,
    record::InvariantRecord,
};

/// A scenario's running workload.
pub(super) enum ScenarioLoad {
    Clients {
        workload: Workload,
        registers: Option<Registers>,
        follower: EventWatcher,
    },
    ScalingLoad {
        recorder: Recorder,
        issued: Issued,
        machines: Machines,
        stop: CancellationToken,
        task: TaskHandle,
    },
}

/// A scenario's workload after it has stopped.
pub(super) enum StoppedLoad {
    Clients { history: Arc<History>, follower: EventWatcher },
    ScalingLoad { recorder: Recorder, issued: Vec<(String, String)>, machines: Machines },
}

/// The results of checking a scenario.
pub(super) struct CheckResults {
    pub(super) invariants: Vec<InvariantRecord>,
    /// Violations that are not already reported in the per-invariant results.
    pub(super) violations: Vec<String>,
}

impl ScenarioLoad {
    /// Starts the workload that `scenario` specifies.
    pub(super) async fn start(
        host: &Host,
        group: &Group,
        scenario: &Scenario,
        fleet: &RegisterFleet,
        rng: &SharedRng,
    ) -> Result<Self, ChaosError> {
        if let Some(machines) = scenario.machines.clone() {
            return Self::demand(host, group, machines, rng);
        }
        let writers = scenario.load.as_ref().map_or(0, |load| load.clients);
        let follower = EventWatcher::start(host, group.client()?, 0);
        let options = WorkloadOptions { writers, ..WorkloadOptions::default() };
        let workload = Workload::start(host, group, options)?;
        let mut registers = None;
        if scenario.load.as_ref().is_some_and(|load| load.registers > 0) {
            let (clients, history) = (RegisterClients::of(group)?, workload.history());
            let options = RegistersOptions::default();
            registers = Some(
                Registers::start(
                    host,
                    &clients,
                    fleet,
                    history.recorder(),
                    workload.stopwatch(),
                    options,
                )
                .await?,
            );
        }
        Ok(Self::Clients { workload, registers, follower })
    }

    fn demand(
        host: &Host,
        group: &Group,
        machines: Machines,
        rng: &SharedRng,
    ) -> Result<Self, ChaosError> {
        let (recorder, issued, stop) =
            (Recorder::default(), Issued::default(), CancellationToken::new());
        let demand = ScalingLoad {
            host: host.clone(),
            client: group.client()?,
            recorder: ClientRecorder::new(recorder.clone(), Stopwatch::start(&host.clock), 0),
            rng: rng.clone(),
            machines: machines.clone(),
            issued: Arc::clone(&issued),
        };
        let task = host.spawner.spawn("demand", demand.run(stop.clone()));
        Ok(Self::ScalingLoad { recorder, issued, machines, stop, task })
    }

    /// Stops the workload and waits for its in-flight calls.
    pub(super) async fn stop(self) -> StoppedLoad {
        match self {
            Self::Clients { workload, registers, follower } => {
                if let Some(registers) = registers {
                    registers.stop().await;
                }
                StoppedLoad::Clients { history: workload.stop().await, follower }
            }
            Self::ScalingLoad { recorder, issued, machines, stop, task } => {
                stop.cancel();
                task.join().await;
                let issued = issued.lock().clone();
                StoppedLoad::ScalingLoad { recorder, issued, machines }
            }
        }
    }
}

impl StoppedLoad {
    /// Returns the history of client calls.
    pub(super) fn events(&self) -> Vec<Event> {
        match self {
            Self::Clients { history, .. } => history.recorder().events(),
            Self::ScalingLoad { recorder, .. } => recorder.events(),
        }
    }

    /// Returns the counts of client reads and writes. They are zero for the workload that scales a
    /// pool.
    pub(super) fn counts(&self) -> Counts {
        match self {
            Self::Clients { history, .. } => history.counts(),
            Self::ScalingLoad { .. } => Counts::default(),
        }
    }

    /// Checks the invariants, first waiting for the fleet to converge if it has instances. All
    /// replicas must be serving.
    pub(super) async fn judge(
        self,
        host: &Host,
        group: &Group,
    ) -> Result<CheckResults, ChaosError> {
        match self {
            Self::Clients { history, follower } => {
                let checked = conclude(host, group, &history, follower).await?;
                let violations = checked.beside(&history);
                Ok(CheckResults { invariants: checked.invariants, violations })
            }
            Self::ScalingLoad { recorder, issued, machines } => {
                let evidence = convergence::wait_for_convergence(
                    host,
                    group,
                    &machines,
                    recorder.events(),
                    issued,
                )
                .await?;
                let invariants = invariants::judge(&convergence::INVARIANTS, &evidence);
                Ok(CheckResults { invariants, violations: Vec::new() })
            }
        }
    }
}

//! Starts the agents faster than the replicas can admit them, and checks that the overload ends.

use std::time::Duration;

use navarch_client::{
    CallOptions,
    rpc::{GetFleetStatus, ListEvents},
};
use navarch_proto::api::ListEventsRequest;

use super::{
    fleet::Fleet,
    options::INTERVAL,
    report::{Metric, Metrics},
    sample::Sample,
};
use crate::{error::ChaosError, proc::CpuLimit, runs::progress::print_step};

/// How long all agents may take to register.
const ADMISSION_LIMIT: Duration = Duration::from_mins(10);
/// The pause between two runs of `navarch status`.
const STATUS_INTERVAL: Duration = Duration::from_secs(3);

/// What an operator sees who keeps running `navarch status`.
#[derive(Default)]
struct Observations {
    registered: u32,
    failures: u32,
    slowest: Duration,
}

/// Observes the start and then `duration`. The cost of the agents is measured after that.
pub(super) async fn measure(
    fleet: &mut Fleet,
    percent: u32,
    duration: Duration,
) -> Result<Metrics, ChaosError> {
    let before = Sample::take(fleet).await?;
    let replicas = (0..fleet.group.len()).filter_map(|index| fleet.group.process_id(index));
    let limits: Result<Vec<_>, _> = replicas.map(|id| CpuLimit::set(id, percent)).collect();
    let limits = limits.map_err(ChaosError::system("limit the replicas with control groups"))?;
    fleet.start_generators()?;
    let (clock, mut seen) = (fleet.host.clock.clone(), Observations::default());
    let started = clock.now();
    while seen.registered < fleet.agents() && clock.now().since(started) < ADMISSION_LIMIT {
        seen.run_status(fleet).await?;
        seen.count_nodes(fleet).await?;
        let progress = format!("agents have registered after {:.0?}", clock.now().since(started));
        print_step(seen.registered as usize, fleet.agents() as usize, &progress);
    }
    let took = clock.now().since(started);
    while clock.now().since(started) < took + duration {
        seen.run_status(fleet).await?;
    }
    // Replicas that are still overloaded may not answer. The report then lacks these metrics.
    let mut metrics = final_cost(fleet).await.unwrap_or_default();
    drop(limits);
    let allowed_ms = 600.0 * f64::from(percent) * fleet.group.len() as f64;
    let used = metrics.get(&Metric::CpuMs).map(|ms| ms * f64::from(fleet.agents()) / allowed_ms);
    let after = Sample::take(fleet).await?;
    let connections = after.increase(&before, "connections_accepted_total");
    metrics.extend(Metric::known([
        (Metric::AdmissionSeconds, Some(took.as_secs_f64())),
        (Metric::AdmissionRate, Some(fleet.plan.ramp.div_duration_f64(took))),
        (Metric::Unregistered, Some((fleet.agents() - seen.registered).into())),
        (Metric::FailedStatus, Some(seen.failures.into())),
        (Metric::StatusMs, Some(seen.slowest.as_secs_f64() * 1e3)),
        (Metric::LostNodes, Some(lost_nodes(fleet).await? as f64)),
        (Metric::CpuShare, used),
        (Metric::Handshakes, connections.map(|count| count / f64::from(fleet.agents()))),
        (Metric::LeaderChanges, after.leader_changes(&before)),
    ]));
    Ok(metrics)
}

impl Observations {
    async fn run_status(&mut self, fleet: &mut Fleet) -> Result<(), ChaosError> {
        fleet.host.clock.sleep(STATUS_INTERVAL).await;
        let started = fleet.host.clock.now();
        let ended = fleet.group.command_line().arg("status").output().await;
        let ended = ended.map_err(ChaosError::system("run `navarch status`"))?;
        self.slowest = self.slowest.max(fleet.host.clock.now().since(started));
        if !ended.status.success() {
            self.failures += 1;
            let error = String::from_utf8_lossy(&ended.stderr);
            print_step(self.failures as usize, 0, &format!("status failed: {}", error.trim()));
        }
        fleet.check_running()
    }

    async fn count_nodes(&mut self, fleet: &Fleet) -> Result<(), ChaosError> {
        let options = CallOptions { stale: true, ..CallOptions::within(STATUS_INTERVAL) };
        let status =
            fleet.group.client()?.call::<GetFleetStatus>(Default::default(), &options).await;
        let count = status.map_or(0, |status| status.message.nodes_by_status.values().sum());
        self.registered = self.registered.max(count);
        Ok(())
    }
}

async fn final_cost(fleet: &Fleet) -> Result<Metrics, ChaosError> {
    let before = Sample::take(fleet).await?;
    fleet.host.clock.sleep(INTERVAL).await;
    Ok(Sample::take(fleet).await?.cost_since(&before, fleet))
}

/// Counts the losses of nodes, up to one page of events.
async fn lost_nodes(fleet: &Fleet) -> Result<usize, ChaosError> {
    let request = ListEventsRequest { kind: "node-lost".to_owned(), ..Default::default() };
    let listed = fleet.group.client()?.call::<ListEvents>(request, &CallOptions::default()).await;
    Ok(listed.map_err(ChaosError::call("list the lost nodes"))?.message.events.len())
}

use std::{sync::Arc, time::Duration};

use navarch_client::{Client, rpc::ReportHealth};
use navarch_proto::api;

use super::{
    error::Error,
    heartbeats::{node_id, register},
    load::{Load, Schedule, Spacing},
    report::Outcome,
    target::Target,
};

/// Maximum number of reports in flight. Further reports are queued, and the wait counts toward
/// their latency.
const REPORTS: usize = 1_024;
/// Default number of HTTP/2 connections to each replica.
const CONNECTIONS: usize = 4;

/// A benchmark of health reports.
#[derive(Debug)]
pub struct Reports {
    /// Number of nodes to register and send reports for.
    pub nodes: usize,
    /// Reports per second.
    pub rate: usize,
    /// Number of health events per report, in addition to three check results.
    pub events: usize,
    /// Duration of the benchmark.
    pub duration: Duration,
    /// HTTP/2 connections to each replica, or `None` for the default.
    pub connections: Option<usize>,
}

impl Reports {
    /// Runs the benchmark.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let connections = self.connections.unwrap_or(CONNECTIONS);
        let load = Load::new(target, REPORTS, Some(connections))?;
        let nodes = self.nodes as u64;
        register(&load, nodes).await?;
        let replicas = Arc::new(each_replica(target, connections)?);
        let spacing = Spacing { interval: Duration::from_secs(1), parts: self.rate as u64 };
        let schedule =
            Schedule { total: spacing.within(self.duration), spacing, in_flight: REPORTS };
        load.message(&format!("sending {} reports in {:?}", schedule.total, self.duration));
        let (events, options) = (self.events, Arc::new(load.options().clone()));
        let took = load
            .open_loop_of(schedule, move |number| {
                let (replicas, options) = (Arc::clone(&replicas), Arc::clone(&options));
                async move {
                    let count = replicas.len() as u64;
                    let index = usize::try_from(number % count).unwrap_or(0);
                    let request = report(number % nodes, number, events);
                    replicas[index].call::<ReportHealth>(request, &options).await.map(drop)
                }
            })
            .await;
        let report = load.measure().report("reports", self.nodes, took);
        Ok(load.outcome(report))
    }
}

/// Creates a separate client for each replica, because real agents stay connected to one replica
/// regardless of which is the leader.
fn each_replica(target: &Target, connections: usize) -> Result<Vec<Client>, Error> {
    let clients = target.endpoints.iter().map(|endpoint| {
        let mut options = target.client_options.clone();
        options.connections_per_replica = connections;
        Client::new(std::slice::from_ref(endpoint), options).map_err(Error::Client)
    });
    clients.collect()
}

/// Builds a realistic health report. Its events are benign, so every rule is evaluated and no node
/// is marked unhealthy.
fn report(node: u64, number: u64, events: usize) -> api::ReportHealthRequest {
    let result = |name: &str| api::HealthCheckResult {
        check_name: name.to_owned(),
        status: api::HealthStatus::Healthy.into(),
        message: "8 of 8 expected GPUs found".to_owned(),
        ..api::HealthCheckResult::default()
    };
    let event = |index: usize| {
        use api::{HealthEventType as Kind, HealthWatchSystem as System};
        let (kind, system, metric, value) = [
            (Kind::EccSbe, System::Mem, "ecc_sbe_count", "3"),
            (Kind::Thermal, System::Thermal, "temperature", "71"),
            (Kind::Memory, System::Mem, "ecc_dbe_count", "0"),
            (Kind::DriverError, System::Driver, "code", "7"),
        ][index % 4];
        let gpu_index = i32::try_from(index % 8).unwrap_or(0);
        api::HealthEvent {
            gpu_index,
            gpu_uuid: format!("GPU-{node:08x}-bench-{gpu_index}"),
            event_type: kind.into(),
            system: system.into(),
            metrics: [(metric.to_owned(), value.to_owned())].into(),
            message: "bench".to_owned(),
            event_id: format!("bench-{number}-{index}"),
            ..api::HealthEvent::default()
        }
    };
    api::ReportHealthRequest {
        machine_facts: Default::default(),
        coverage: Default::default(),
        node_id: node_id(node),
        results: ["boot", "nvml", "xid"].map(result).into(),
        events: (0..events).map(event).collect(),
        notices: None,
        memo: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use navarch_health::Policy;

    use super::*;

    #[test]
    fn benchmark_health_report_is_evaluated_as_healthy() {
        let policy = Policy::compile("", 0).unwrap();
        let request = report(7, 1, 8);
        assert_eq!((request.results.len(), request.events.len()), (3, 8));
        let verdict = policy.judge(&request).unwrap();
        assert_eq!(verdict.overall, api::HealthStatus::Healthy);
        assert_eq!(verdict.failures, []);
    }
}

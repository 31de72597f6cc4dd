use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{IssueCommand, RegisterNode, ReportHealth},
};
use navarch_host::TaskHandle;
use navarch_proto::api::{self, HealthStatus, NodeCommandType};
use tokio_util::sync::CancellationToken;

use crate::{error::ChaosError, host::Host};

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(25);
/// Delay between health changes.
const PAUSE: Duration = Duration::from_millis(50);

/// A background task that reports nodes as unhealthy and then uncordons them, one after another.
pub(super) struct FaultyNodes {
    stop: CancellationToken,
    task: TaskHandle,
    failures: Arc<AtomicUsize>,
}

impl FaultyNodes {
    /// Registers `nodes` nodes and starts the task.
    pub(super) async fn start(
        host: &Host,
        client: Client,
        nodes: usize,
    ) -> Result<Self, ChaosError> {
        for number in 0..nodes {
            let request =
                api::RegisterNodeRequest { node_id: node_id(number), ..Default::default() };
            let registered =
                client.call::<RegisterNode>(request, &CallOptions::within(LIMIT)).await;
            registered.map_err(ChaosError::call("register a node"))?;
        }
        let (stop, failures) = (CancellationToken::new(), Arc::<AtomicUsize>::default());
        let (host, stopped, failed) = (host.clone(), stop.clone(), Arc::clone(&failures));
        let spawner = Arc::clone(&host.spawner);
        let task = spawner.spawn("patients", async move {
            for number in (0..nodes).cycle().take_while(|_| !stopped.is_cancelled()) {
                let node_id = node_id(number);
                let changed = async {
                    report(&client, &node_id, HealthStatus::Unhealthy).await?;
                    clear(&client, &node_id).await?;
                    // After an uncordon, Navarch ignores the failing health check until it passes
                    // once. This healthy report lets the next failure take effect.
                    report(&client, &node_id, HealthStatus::Healthy).await
                };
                if changed.await.is_err() {
                    failed.fetch_add(1, Ordering::Relaxed);
                }
                host.clock.sleep(PAUSE).await;
            }
        });
        Ok(Self { stop, task, failures })
    }

    /// Stops the task and returns how many attempts to change a node's health failed.
    pub(super) async fn stop(self) -> usize {
        self.stop.cancel();
        self.task.join().await;
        self.failures.load(Ordering::Relaxed)
    }
}

fn node_id(number: usize) -> String {
    format!("patient-{number}")
}

async fn report(client: &Client, node_id: &str, status: HealthStatus) -> Result<(), CallError> {
    let result = api::HealthCheckResult {
        check_name: "nvml".to_owned(),
        status: status.into(),
        message: "no answer".to_owned(),
        ..Default::default()
    };
    let request = api::ReportHealthRequest {
        node_id: node_id.to_owned(),
        results: vec![result],
        ..Default::default()
    };
    client.call::<ReportHealth>(request, &CallOptions::within(LIMIT)).await.map(drop)
}

async fn clear(client: &Client, node_id: &str) -> Result<(), CallError> {
    let request = api::IssueCommandRequest {
        node_id: node_id.to_owned(),
        command_type: NodeCommandType::Uncordon.into(),
        parameters: [("clear_faults".to_owned(), "true".to_owned())].into(),
    };
    client.call::<IssueCommand>(request, &CallOptions::within(LIMIT)).await.map(drop)
}

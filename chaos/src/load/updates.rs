use std::{sync::Arc, time::Duration};

use navarch_client::{CallOptions, Client, rpc::RegisterNode};
use navarch_host::{Instant, Mutex, TaskHandle};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;

use crate::{error::ChaosError, host::Host, proc::Group};

/// Timeout for a write.
const LIMIT: Duration = Duration::from_secs(25);

/// Closed-loop clients that each re-register one node repeatedly, so that the fleet size stays
/// constant.
pub struct Updates {
    results: Arc<Mutex<UpdateResults>>,
    stop: CancellationToken,
    tasks: Vec<TaskHandle>,
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
pub struct Update {
    /// When the write was sent.
    pub begun: Instant,
    /// When the write was acknowledged.
    pub ended: Instant,
}

#[derive(Default)]
struct UpdateResults {
    updates: Vec<Update>,
    failure: Option<String>,
}

impl Updates {
    /// Starts `clients` writers that share one load-balancing client.
    ///
    /// # Errors
    ///
    /// Fails if a replica address is invalid.
    pub fn start(host: &Host, group: &Group, clients: usize) -> Result<Self, ChaosError> {
        let (stop, results) = (CancellationToken::new(), Arc::<Mutex<UpdateResults>>::default());
        let client = group.client()?;
        let tasks = (0..clients).map(|number| {
            let (host, stop) = (host.clone(), stop.clone());
            let (client, results) = (client.clone(), Arc::clone(&results));
            async move {
                while !stop.is_cancelled() {
                    let begun = host.clock.now();
                    let outcome = register(&client, number).await;
                    let ended = host.clock.now();
                    let mut results = results.lock();
                    match outcome {
                        Ok(()) => results.updates.push(Update { begun, ended }),
                        Err(error) => {
                            results.failure.get_or_insert(error);
                        }
                    }
                }
            }
        });
        let tasks: Vec<_> = tasks.map(|task| host.spawner.spawn("updates", task)).collect();
        Ok(Self { results, stop, tasks })
    }

    /// Stops the writers and returns all acknowledged writes.
    ///
    /// # Errors
    ///
    /// Fails if any write failed.
    pub async fn stop(self) -> Result<Vec<Update>, ChaosError> {
        self.stop.cancel();
        for task in self.tasks {
            task.join().await;
        }
        let results = std::mem::take(&mut *self.results.lock());
        match results.failure {
            None => Ok(results.updates),
            Some(problem) => Err(ChaosError::Tool { program: "a writer".to_owned(), problem }),
        }
    }
}

async fn register(client: &Client, number: usize) -> Result<(), String> {
    let request = api::RegisterNodeRequest {
        node_id: format!("chaos-updates-{number}"),
        provider: "chaos".to_owned(),
        ..Default::default()
    };
    let answer = client.call::<RegisterNode>(request, &CallOptions::within(LIMIT)).await;
    answer.map(drop).map_err(|error| error.to_string())
}

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use navarch_client::{CallOptions, rpc::PausePool};
use navarch_host::TaskHandle;
use navarch_proto::api;
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;

use super::{client::RegisterClient, fleet::RegisterFleet, register_clients::RegisterClients};
use crate::{
    error::ChaosError,
    history::{Recorder, Stopwatch},
    host::Host,
    load::ClientRecorder,
};

/// Timeout for pausing each pool that the workload uses.
const LIMIT: Duration = Duration::from_secs(25);

/// Options for the register workload.
#[derive(Clone, Copy, Debug)]
pub struct RegistersOptions {
    /// The number of clients per register. Keep it small, because the linearizability search grows
    /// with the number of overlapping calls.
    pub clients: usize,
    /// The delay between one client's calls.
    pub pause: Duration,
    /// The lowest client ID that this workload uses in the shared call history. Other workloads
    /// must use lower IDs.
    pub first_client: u32,
}

impl Default for RegistersOptions {
    /// Returns options that make about 100 calls per second across five registers.
    fn default() -> Self {
        Self { clients: 3, pause: Duration::from_millis(100), first_client: 1_000 }
    }
}

/// A running register workload.
pub struct Registers {
    stop: CancellationToken,
    tasks: Vec<TaskHandle>,
}

impl Registers {
    /// Pauses the pools of `fleet`, so that changing their sizes launches no instances, and starts
    /// the clients. The group must have been started with `fleet`.
    ///
    /// # Errors
    ///
    /// Fails if a pool cannot be paused.
    pub async fn start(
        host: &Host,
        clients: &RegisterClients,
        fleet: &RegisterFleet,
        recorder: &Recorder,
        stopwatch: &Stopwatch,
        options: RegistersOptions,
    ) -> Result<Self, ChaosError> {
        let (stop, mut tasks) = (CancellationToken::new(), Vec::new());
        let mut client = options.first_client;
        for register in fleet.registers() {
            let request = api::PausePoolRequest {
                name: register.pool(),
                paused: true,
                reason: "paused because the test uses the pool's target as a read/write register"
                    .to_owned(),
                duration_ms: 0,
            };
            let paused = clients.all.call::<PausePool>(request, &CallOptions::within(LIMIT)).await;
            paused.map_err(ChaosError::call(
                "pause the pool whose target serves as a test register",
            ))?;
            let (writes, calls) = (Arc::<AtomicU64>::default(), Arc::<RwLock<()>>::default());
            for number in 0..options.clients {
                let one = RegisterClient {
                    host: host.clone(),
                    clients: clients.clone(),
                    fleet: fleet.clone(),
                    register,
                    recorder: ClientRecorder::new(recorder.clone(), stopwatch.clone(), client),
                    writes: Arc::clone(&writes),
                    calls: Arc::clone(&calls),
                    number,
                    pause: options.pause,
                };
                client += 1;
                tasks.push(host.spawner.spawn("register", one.run(stop.clone())));
            }
        }
        Ok(Self { stop, tasks })
    }

    /// Stops the clients and waits for their in-flight calls.
    pub async fn stop(mut self) {
        self.stop.cancel();
        for task in std::mem::take(&mut self.tasks) {
            task.join().await;
        }
    }
}

impl Drop for Registers {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

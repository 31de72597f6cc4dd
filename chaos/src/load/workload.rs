use std::{sync::Arc, time::Duration};

use navarch_host::TaskHandle;
use tokio_util::sync::CancellationToken;

use super::{ClientRecorder, history::History, reader::Reader, writer::Writer};
use crate::{error::ChaosError, history::Stopwatch, host::Host, members::Members};

/// The size and rate of a workload.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadOptions {
    /// The number of writing clients.
    pub writers: usize,
    /// The delay between one client's writes.
    pub write_pause: Duration,
    /// How many of every ten writes register a new node, at most nine. These nodes never send
    /// heartbeats.
    pub new_nodes: u64,
    /// The delay between the reads sent to each replica.
    pub read_pause: Duration,
}

impl Default for WorkloadOptions {
    /// Returns a load of a few hundred calls per second, which does not saturate two cores.
    fn default() -> Self {
        Self {
            writers: 8,
            write_pause: Duration::from_millis(20),
            new_nodes: 6,
            read_pause: Duration::from_millis(5),
        }
    }
}

/// Writers that balance across all replicas, plus one dedicated reader per replica.
pub struct Workload {
    history: Arc<History>,
    stopwatch: Stopwatch,
    stop: CancellationToken,
    tasks: Vec<TaskHandle>,
}

impl Workload {
    /// Starts the writers and readers.
    ///
    /// # Errors
    ///
    /// Fails if a replica address is invalid.
    pub fn start(
        host: &Host,
        group: &impl Members,
        options: WorkloadOptions,
    ) -> Result<Self, ChaosError> {
        let (history, stop) = (Arc::<History>::default(), CancellationToken::new());
        let stopwatch = Stopwatch::start(&host.clock);
        let mut clients = (0_u32..).map(|client| {
            ClientRecorder::new(history.recorder().clone(), stopwatch.clone(), client)
        });
        let run = format!("{:x}-{:x}", host.clock.wall_ms(), rand::random::<u32>());
        let mut tasks = Vec::new();
        for (number, recorder) in clients.by_ref().take(options.writers).enumerate() {
            let writer = Writer {
                host: host.clone(),
                client: group.client()?,
                history: Arc::clone(&history),
                recorder,
                prefix: format!("{run}-{number}"),
                new_nodes: options.new_nodes,
                pause: options.write_pause,
            };
            tasks.push(host.spawner.spawn("writer", writer.run(stop.clone())));
        }
        for (index, recorder) in clients.take(group.count()).enumerate() {
            let reader = Reader {
                host: host.clone(),
                client: group.client_of(index),
                replica: group.name(index).to_owned(),
                history: Arc::clone(&history),
                recorder,
                pause: options.read_pause,
            };
            tasks.push(host.spawner.spawn("reader", reader.run(stop.clone())));
        }
        Ok(Self { history, stopwatch, stop, tasks })
    }

    /// Returns the history that the clients are recording.
    pub fn history(&self) -> Arc<History> {
        Arc::clone(&self.history)
    }

    /// Returns the stopwatch that timestamps the history.
    pub fn stopwatch(&self) -> &Stopwatch {
        &self.stopwatch
    }

    /// Waits for in-flight calls to finish and returns the history.
    pub async fn stop(mut self) -> Arc<History> {
        self.stop.cancel();
        for task in std::mem::take(&mut self.tasks) {
            task.join().await;
        }
        Arc::clone(&self.history)
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

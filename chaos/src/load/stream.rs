use std::{
    process,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use navarch_client::{CallOptions, Client, rpc::RegisterNode};
use navarch_host::{Instant, Mutex, MutexGuard, TaskHandle};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;

use crate::{error::ChaosError, host::Host, proc::Group};

/// Timeout for a write.
const LIMIT: Duration = Duration::from_secs(25);

/// A function that writes a unique key and resolves when the write is acknowledged or has failed.
pub type Write = Arc<dyn Fn(String) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Closed-loop writers, each of which sends its next write as soon as the previous one completes.
pub struct Stream {
    host: Host,
    write: Write,
    /// The prefix of all keys that this stream writes.
    run: String,
    shared: Arc<Shared>,
    stop: CancellationToken,
    tasks: Vec<TaskHandle>,
}

/// The acknowledged and failed writes since the last call to `Stream::take`.
#[derive(Clone, Debug, Default)]
pub struct Acknowledged {
    /// The acknowledged writes, in order of acknowledgment.
    pub writes: Vec<Written>,
    /// The time and error message of each failed write.
    pub failures: Vec<(Instant, String)>,
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
pub struct Written {
    /// When the write was acknowledged.
    pub at: Instant,
    /// The latency of the write.
    pub took: Duration,
}

#[derive(Default)]
struct Shared {
    results: Mutex<Acknowledged>,
    next: AtomicU64,
}

impl Stream {
    /// Starts `clients` writers that share one load-balancing client.
    ///
    /// # Errors
    ///
    /// Fails if a replica address is invalid.
    pub fn start(host: &Host, group: &Group, clients: usize) -> Result<Self, ChaosError> {
        let client = group.client()?;
        let write = move |key: String| -> BoxFuture<'static, _> {
            let client = client.clone();
            Box::pin(async move { register(&client, key).await })
        };
        Ok(Self::of(host, clients, Arc::new(write)))
    }

    /// Starts `clients` writers that each call `write` in a loop.
    pub fn of(host: &Host, clients: usize, write: Write) -> Self {
        let (stop, shared) = (CancellationToken::new(), Arc::<Shared>::default());
        let run = format!("{:x}-{:x}", host.clock.wall_ms(), process::id());
        let tasks = (0..clients).map(|_| {
            let (host, stop) = (host.clone(), stop.clone());
            let (write, shared, run) = (Arc::clone(&write), Arc::clone(&shared), run.clone());
            async move {
                while !stop.is_cancelled() {
                    let key = format!("{run}-{}", shared.next.fetch_add(1, Ordering::Relaxed));
                    let begun = host.clock.now();
                    let result = write(key).await;
                    let at = host.clock.now();
                    let mut results = shared.lock();
                    match result {
                        Ok(()) => results.writes.push(Written { at, took: at.since(begun) }),
                        Err(error) => results.failures.push((at, error)),
                    }
                }
            }
        });
        let tasks: Vec<_> = tasks.map(|task| host.spawner.spawn("stream", task)).collect();
        Self { host: host.clone(), write, run, shared, stop, tasks }
    }

    /// Sends one write alongside those of the background writers, and returns its latency.
    ///
    /// # Errors
    ///
    /// Fails if the write fails.
    pub async fn probe(&self) -> Result<Duration, ChaosError> {
        let begun = self.host.clock.now();
        let key = format!("{}-{}", self.run, self.shared.next.fetch_add(1, Ordering::Relaxed));
        let failed = |problem| ChaosError::Tool { program: "a write".to_owned(), problem };
        (self.write)(key).await.map_err(failed)?;
        Ok(self.host.clock.now().since(begun))
    }

    /// Returns and clears the results collected so far.
    pub fn take(&self) -> Acknowledged {
        std::mem::take(&mut *self.shared.lock())
    }

    /// Waits for in-flight writes to finish and returns the remaining results.
    pub async fn stop(mut self) -> Acknowledged {
        self.stop.cancel();
        for task in std::mem::take(&mut self.tasks) {
            task.join().await;
        }
        self.take()
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Acknowledged> {
        self.results.lock()
    }
}

impl Acknowledged {
    /// Appends results that were collected later.
    pub fn extend(&mut self, later: Self) {
        self.writes.extend(later.writes);
        self.failures.extend(later.failures);
    }
}

async fn register(client: &Client, node_id: String) -> Result<(), String> {
    let request =
        api::RegisterNodeRequest { node_id, provider: "chaos".to_owned(), ..Default::default() };
    let answer = client.call::<RegisterNode>(request, &CallOptions::within(LIMIT)).await;
    answer.map(drop).map_err(|error| error.to_string())
}

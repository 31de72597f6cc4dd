use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use http::{Request, header};
use navarch_host::{Mutex, Spawner, TaskHandle};
use navarch_proto::{api, frame};
use rustix::{process, thread};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use crate::{error::ChaosError, host::Host, proc::Group, wait::until};

/// Timeout for all watches to start.
const LIMIT: Duration = Duration::from_secs(60);
/// The nice value for the watcher thread. It is the lowest priority, because real watchers would
/// not compete with the replicas for CPU.
const PRIORITY: i32 = 19;

/// Number of watchers per connection. A replica accepts about 200 concurrent calls on each.
const PER_CONNECTION: usize = 100;
/// HTTP/2 flow control window for each connection, in bytes.
const WINDOW: u32 = 16 << 20;

/// Many event log watchers, spread across all replicas. They count received bytes without decoding
/// them, to leave the CPU to the replicas.
pub(super) struct WatcherLoad {
    shared: Arc<Shared>,
    tasks: Vec<TaskHandle>,
    /// The watchers' runtime, whose thread stops on drop.
    _thread: Arc<dyn Spawner>,
}

#[derive(Default)]
struct Shared {
    open: AtomicUsize,
    received_bytes: AtomicU64,
    failure: Mutex<Option<String>>,
    stop: CancellationToken,
}

impl WatcherLoad {
    /// Starts `watchers` event log watches. `subject` returns the event subject, such as a node,
    /// that each watch filters on. An empty subject matches all events.
    pub(super) async fn gather(
        host: &Host,
        group: &Group,
        watchers: usize,
        subject: impl Fn(usize) -> String,
    ) -> Result<Self, ChaosError> {
        let thread = host.spawner.runtime("watchers");
        let thread = thread.map_err(ChaosError::system("start a thread for watchers"))?;
        let low = thread.spawn("priority", async {
            // A failure to lower the watcher thread's priority is ignored. The watchers then take
            // CPU time from the replicas, so the measurements are pessimistic but valid.
            let _ = process::setpriority_process(Some(thread::gettid()), PRIORITY);
        });
        low.join().await;
        let (shared, addresses) = (Arc::<Shared>::default(), group.addresses());
        let mut tasks = Vec::new();
        for first in (0..watchers).step_by(PER_CONNECTION) {
            let subjects = (first..watchers.min(first + PER_CONNECTION)).map(&subject).collect();
            let address = addresses[first / PER_CONNECTION % addresses.len()].clone();
            let watching = Arc::clone(&shared).watch(address, subjects);
            tasks.push(thread.spawn("watchers", watching));
        }
        until(host, "startup of all event log watches", LIMIT, || async {
            if let Some(failure) = shared.failure() {
                return Err(failure);
            }
            match shared.open.load(Ordering::Relaxed) {
                open if open == watchers => Ok(()),
                open => Err(format!("{open} of {watchers} have started")),
            }
        })
        .await?;
        Ok(Self { shared, tasks, _thread: thread })
    }

    /// Stops the watchers and returns the number of event bytes that they received.
    ///
    /// # Errors
    ///
    /// Fails if a watch ended early.
    pub(super) async fn leave(self) -> Result<u64, ChaosError> {
        self.shared.stop.cancel();
        for task in self.tasks {
            task.join().await;
        }
        match self.shared.failure() {
            None => Ok(self.shared.received_bytes.load(Ordering::Relaxed)),
            Some(problem) => Err(ChaosError::Tool { program: "a watcher".to_owned(), problem }),
        }
    }
}

impl Shared {
    /// Opens one connection and runs a watch on it for each of `subjects`.
    async fn watch(self: Arc<Self>, address: String, subjects: Vec<String>) {
        let watched = async {
            let socket = TcpStream::connect(&address).await.map_err(|error| error.to_string())?;
            let mut builder = Builder::new();
            builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
            let opened = builder.handshake::<_, Bytes>(socket).await;
            let (calls, connection) = opened.map_err(|error| error.to_string())?;
            let streams =
                subjects.into_iter().map(|subject| self.follow(&address, calls.clone(), subject));
            let streams = futures::future::try_join_all(streams);
            let driven = async {
                let ended = connection.await;
                let why = ended
                    .err()
                    .map_or("the connection closed".to_owned(), |error| error.to_string());
                Err::<(), String>(why)
            };
            futures::future::try_join(streams, driven).await.map(drop)
        };
        let ended: Option<Result<(), String>> = self.stop.run_until_cancelled(watched).await;
        if let Some(Err(why)) = ended {
            self.failure.lock().get_or_insert(why);
        }
    }

    async fn follow(
        &self,
        address: &str,
        calls: SendRequest<Bytes>,
        subject: String,
    ) -> Result<(), String> {
        let to_message = |error: h2::Error| error.to_string();
        let message = api::WatchEventsRequest { subject, ..Default::default() };
        let body = frame::encode(&message).map_err(|bytes| format!("{bytes} bytes"))?;
        let request =
            Request::post(format!("http://{address}/navarch.OperatorService/WatchEvents"))
                .header(header::CONTENT_TYPE, "application/grpc")
                .header(header::TE, "trailers")
                .body(())
                .map_err(|error| error.to_string())?;
        let mut calls = calls.ready().await.map_err(to_message)?;
        let (answer, mut sending) = calls.send_request(request, false).map_err(to_message)?;
        sending.send_data(body, true).map_err(to_message)?;
        let mut events = answer.await.map_err(to_message)?.into_body();
        self.open.fetch_add(1, Ordering::Relaxed);
        while let Some(data) = events.data().await {
            let data = data.map_err(to_message)?;
            self.received_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
            events.flow_control().release_capacity(data.len()).map_err(to_message)?;
        }
        Err("an event log watch ended before the run finished".to_owned())
    }

    fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }
}

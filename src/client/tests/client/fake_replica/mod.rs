//! A mock replica that serves the public gRPC services over real sockets, with scripted responses.
#![allow(
    dead_code,
    missing_docs,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "a helper of several test files, each of which uses a part"
)]

use std::{
    collections::VecDeque,
    net::{SocketAddr, TcpListener as StdListener},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use navarch_client::{Client, ClientOptions};
use navarch_host::{Clock, SystemSpawner};
use navarch_proto::api::{
    NodeCommand, control_plane_service_server::ControlPlaneServiceServer,
    operator_service_server::OperatorServiceServer,
};
use tokio::{
    net::TcpListener,
    runtime::{Builder, Runtime},
    sync::{Notify, oneshot},
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{
    Status,
    metadata::{Ascii, MetadataMap, MetadataValue},
    transport::{Identity, ServerTlsConfig},
};

pub mod control_plane;
mod operator;

/// The recorded calls and scripted responses of mock replicas. Several replicas can share one
/// script.
#[derive(Default)]
pub struct Script {
    state: Mutex<State>,
    /// Notified when a command is queued.
    pub queued: Notify,
}

/// The mutable contents of a [`Script`].
#[derive(Default)]
pub struct State {
    /// All received calls.
    pub calls: Vec<Call>,
    /// Errors to return for the next calls, each with the address of the replica that returns it.
    pub errors: VecDeque<(String, Status)>,
    /// The leader address that every replica reports.
    pub leader: Option<String>,
    /// Latency added to each call.
    pub delay: Duration,
    /// IDs of the registered nodes.
    pub nodes: Vec<String>,
    /// Queued commands, which are redelivered until acknowledged.
    pub commands: Vec<NodeCommand>,
    /// Received acknowledgments as (command ID, result, output, error).
    pub acknowledged: Vec<(String, i32, String, String)>,
    /// IDs of the acknowledged commands that could not run.
    pub could_not_run: Vec<String>,
    /// IDs of the commands whose repair has begun.
    pub begun: Vec<String>,
    /// Number of upcoming acknowledgments that fail without taking effect.
    pub lose_acknowledgements: usize,
    /// If set, the number of command polls that succeed before polls start to fail.
    pub polls_until_failure: Option<usize>,
    /// The interval returned in heartbeat responses.
    pub next_interval_ms: u32,
    /// The heartbeat interval returned at registration, in seconds.
    pub heartbeat_interval: i32,
    /// The health check interval returned at registration, in seconds.
    pub check_interval: i32,
    /// Health reports that took effect.
    pub reports: Vec<navarch_proto::api::ReportHealthRequest>,
    /// Health reports that were ignored because their request ID was a duplicate.
    pub duplicate_reports: Vec<navarch_proto::api::ReportHealthRequest>,
    /// The request IDs of all received health reports.
    pub report_ids: Vec<MetadataValue<Ascii>>,
    /// Number of upcoming health reports that take effect but return an error.
    pub lose_reports: usize,
    /// Received registration requests.
    pub registrations: Vec<navarch_proto::api::RegisterNodeRequest>,
    /// Received heartbeats.
    pub heartbeats: Vec<navarch_proto::api::HeartbeatRequest>,
}

/// A call received by a mock replica.
pub struct Call {
    pub replica: String,
    pub method: &'static str,
    pub metadata: MetadataMap,
}

impl Call {
    /// Returns a metadata value, or an empty string if the key is absent.
    pub fn text(&self, key: &str) -> &str {
        self.metadata.get(key).map_or("", |value| value.to_str().unwrap())
    }
}

impl Script {
    pub fn new() -> Arc<Self> {
        let script = Self::default();
        {
            let mut state = script.lock();
            (state.heartbeat_interval, state.check_interval) = (30, 60);
        }
        Arc::new(script)
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Counts the calls of `method` at `replica`, or at all replicas if `replica` is empty.
    pub fn count(&self, replica: &str, method: &str) -> usize {
        let here = |call: &&Call| replica.is_empty() || call.replica == replica;
        let state = self.lock();
        state.calls.iter().filter(here).filter(|call| call.method == method).count()
    }

    /// Waits until `ready` returns true. Panics after 20 s of real time.
    pub async fn until(&self, what: &str, ready: impl Fn(&State) -> bool) {
        for _ in 0..4_000 {
            if ready(&self.lock()) {
                return;
            }
            Clock::system().sleep(Duration::from_millis(5)).await;
        }
        panic!("timed out after 20 s waiting for: {what}");
    }
}

/// A running mock replica. Dropping it closes its runtime and all sockets abruptly, like `kill -9`.
pub struct MockReplica {
    pub address: String,
    runtime: Option<Runtime>,
    stop: Option<oneshot::Sender<()>>,
}

impl MockReplica {
    pub fn start(script: &Arc<Script>) -> Self {
        Self::start_at("127.0.0.1:0".parse().unwrap(), script, None)
    }

    pub fn start_tls(script: &Arc<Script>, identity: Identity) -> Self {
        Self::start_at("127.0.0.1:0".parse().unwrap(), script, Some(identity))
    }

    pub fn start_at(at: SocketAddr, script: &Arc<Script>, identity: Option<Identity>) -> Self {
        let listener = StdListener::bind(at).unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (stop, stopped) = oneshot::channel();
        let service =
            control_plane::Service { replica: address.clone(), script: Arc::clone(script) };
        let watcher = operator::Service;
        runtime.spawn(async move {
            let incoming = TcpListenerStream::new(TcpListener::from_std(listener).unwrap());
            let mut server = tonic::transport::Server::builder();
            if let Some(identity) = identity {
                server = server.tls_config(ServerTlsConfig::new().identity(identity)).unwrap();
            }
            server
                .add_service(ControlPlaneServiceServer::new(service))
                .add_service(OperatorServiceServer::new(watcher))
                .serve_with_incoming_shutdown(incoming, async {
                    let _ = stopped.await;
                })
                .await
                .unwrap();
        });
        Self { address, runtime: Some(runtime), stop: Some(stop) }
    }

    /// Shuts down like a replica on SIGTERM: new calls are refused and in-flight calls complete.
    pub fn stop_gracefully(&mut self) {
        let _ = self.stop.take().unwrap().send(());
    }

    pub fn kill(mut self) -> SocketAddr {
        let address = self.address.parse().unwrap();
        self.end();
        address
    }

    fn end(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for MockReplica {
    fn drop(&mut self) {
        self.end();
    }
}

pub fn options() -> ClientOptions {
    ClientOptions::new(Clock::system(), SystemSpawner::current())
}

pub fn client(mocks: &[&MockReplica], options: ClientOptions) -> Client {
    let endpoints: Vec<_> = mocks.iter().map(|mock| mock.address.clone()).collect();
    Client::new(&endpoints, options).unwrap()
}

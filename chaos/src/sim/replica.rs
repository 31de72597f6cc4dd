use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering},
    },
    time::Duration,
};

use navarch_cluster::{FatalHook, Leadership, Limits, MemoryDisk, StorageKind};
use navarch_host::{Clock, Mutex};
use navarch_server::{Host, Options, Plugins, Server};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    cloud::{CloudClient, CloudModel, now_ms},
    firewall::{Firewall, PEER_PORT},
    network::{SimulatedNetwork, address_of, replica_host},
    tasks::OneThread,
    trace::Trace,
};

/// The port on which simulated replicas serve clients.
pub(super) const PORT: u16 = 50051;

/// Number of log entries between snapshots, small enough that every run builds and sends them.
const SNAPSHOT_EVERY: u64 = 80;

/// Latency of a sync on a healthy simulated disk.
pub(super) const SYNC_TIME: Duration = Duration::from_millis(2);

/// Server settings for a fleet of about 20 nodes, with timeouts short enough to expire during a
/// run. Node records are retained for longer, because nodes registered by the test clients send no
/// heartbeats and would otherwise be removed before the final check. The simulated network has no
/// TLS, and backups would use the real disk and threads.
const FLEET: &str = "
  require_token: false
  backup: {every: 0s}
  heartbeat_interval: 2s
  heartbeat_timeout: 10s
  health_check_interval: 10s
  autoscale_interval: 1s
  breaker: {open_above_percent: 100, window: 20s, losses_a_minute_percent: 40}
";
const SECTIONS: &str = "
instance_manager: {registration_timeout: 8s, stale_check_interval: 1s, retain_terminated: 1h, orphan_sweep_interval: 8s, orphan_min_age: 15s}
providers:
  cloud: {type: custom}
pools:
  by-hand:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 8
    max_nodes: 16
    health: {unhealthy_after: 2, auto_replace: true, replace_at_once_percent: 100, replace_per_hour_percent: 10000}
  busy:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 4
    max_nodes: 10
    cooldown: 2s
    autoscaling: {type: reactive, scale_up_at: 60, scale_down_at: 20}
    health: {unhealthy_after: 2, auto_replace: true, replace_at_once_percent: 100, replace_per_hour_percent: 10000}
";

/// The maximum size of each pool.
pub(super) const MAXIMA: [(&str, u32); 2] = [("by-hand", 16), ("busy", 10)];

/// A simulated replica, including the state that survives its crashes.
#[derive(Clone)]
pub(super) struct Replica {
    pub(super) index: usize,
    pub(super) name: String,
    directory: PathBuf,
    disk: MemoryDisk,
    initial: String,
    cloud_model: CloudModel,
    trace: Trace,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// The offset of the replica's wall clock, in milliseconds.
    wall_ms: AtomicI64,
    /// The highest feature level that the replica's build supports.
    feature_level: AtomicU32,
    /// Set when the replica hits a fatal error, so that the simulation crashes its host.
    died: AtomicBool,
    /// The reason why the server stopped unexpectedly, if it did.
    stopped: Mutex<Option<String>>,
    /// How long a check wants the replica to be down, until the simulation has crashed it.
    crash_request: Mutex<Option<Duration>>,
    firewall: Firewall,
    leadership: Mutex<Option<watch::Receiver<Leadership>>>,
}

impl Replica {
    /// Creates replica `index` of `count`, with its data in a subdirectory of `directory`.
    pub(super) fn new(
        index: usize,
        count: usize,
        directory: &Path,
        cloud_model: &CloudModel,
        trace: &Trace,
    ) -> Self {
        let mut initial = String::new();
        for other in 0..count {
            let (name, address) = (replica_host(other), address_of(other));
            let _ = writeln!(initial, "    - {{name: {name}, address: \"{address}:{PEER_PORT}\"}}");
        }
        let disk = MemoryDisk::default();
        disk.set_sync_time(SYNC_TIME);
        Self {
            index,
            name: replica_host(index),
            directory: directory.join(replica_host(index)),
            disk,
            initial,
            cloud_model: cloud_model.clone(),
            trace: trace.clone(),
            state: Arc::new(State { feature_level: u32::MAX.into(), ..State::default() }),
        }
    }

    /// Runs the replica on the current host until the host crashes or the server stops.
    pub(super) async fn run(self) {
        let stopped = match self.options() {
            Ok(options) => self.serve(options).await,
            Err(error) => error,
        };
        self.trace.log(format_args!("{} stopped: {stopped}", self.name));
        *self.state.stopped.lock() = Some(stopped);
    }

    async fn serve(&self, options: Options) -> String {
        let server = match Server::start(options).await {
            Ok(server) => server,
            Err(error) => return error.to_string(),
        };
        *self.state.leadership.lock() = Some(server.leadership());
        match server.serve(CancellationToken::new()).await {
            Ok(()) => "shutdown was requested".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    fn options(&self) -> Result<Options, String> {
        let address = address_of(self.index);
        let text = format!(
            "server:\n  address: \"{address}:{PORT}\"\n  external_address: \"{address}:{PORT}\"{FLEET}\
             cluster:\n  replica: {}\n  data_dir: {}\n  peer_address: \"{address}:{PEER_PORT}\"\n  initial_replicas:\n{}{SECTIONS}",
            self.name,
            serde_json::Value::from(self.directory.to_string_lossy()),
            self.initial,
        );
        let config =
            navarch_config::parse(&text, "simulation.yaml").map_err(|error| error.to_string())?;
        let clock = self.clock();
        let access = CloudClient {
            cloud_model: self.cloud_model.clone(),
            replica: (self.index, self.name.clone()),
            clock: clock.clone(),
        };
        let host = Host {
            clock: clock.clone(),
            timers: clock,
            spawner: Arc::new(OneThread),
            network: Arc::new(
                SimulatedNetwork::new(&self.name, self.trace.clone())
                    .behind(self.firewall().clone()),
            ),
            storage: StorageKind::Memory(self.disk.clone()),
            limits: Limits {
                snapshot_every: SNAPSHOT_EVERY,
                feature_level: self.state.feature_level.load(Ordering::Relaxed),
                ..Limits::default()
            },
            fatal: self.fatal(),
        };
        let plugins = Plugins::default().provider("cloud", Arc::new(access));
        Ok(Options { plugins, host: Some(host), ..Options::new(config) })
    }

    /// Returns the replica's clock, including its wall clock offset.
    fn clock(&self) -> Clock {
        let state = Arc::clone(&self.state);
        Clock::with_wall(move || {
            now_ms().saturating_add_signed(state.wall_ms.load(Ordering::Relaxed))
        })
    }

    fn fatal(&self) -> FatalHook {
        let (state, trace, name) = (Arc::clone(&self.state), self.trace.clone(), self.name.clone());
        FatalHook::new(move |fault| {
            trace.log(format_args!("{name} must stop: {fault}"));
            state.died.store(true, Ordering::Relaxed);
        })
    }

    /// Returns the in-memory disk that holds the replica's log.
    pub(super) fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    /// Returns the firewall of the replica's peer port.
    pub(super) fn firewall(&self) -> &Firewall {
        &self.state.firewall
    }

    /// Asks the simulation to crash the replica, and to restart it after `downtime`.
    pub(super) fn request_crash(&self, downtime: Duration) {
        *self.state.crash_request.lock() = Some(downtime);
    }

    pub(super) fn take_crash_request(&self) -> Option<Duration> {
        self.state.crash_request.lock().take()
    }

    /// Sets the offset of the replica's wall clock, in milliseconds.
    pub(super) fn set_wall_ms(&self, wrong_by_ms: i64) {
        self.state.wall_ms.store(wrong_by_ms, Ordering::Relaxed);
    }

    /// Limits the replica to feature level `highest` from its next start.
    pub(super) fn set_feature_level(&self, highest: u32) {
        self.state.feature_level.store(highest, Ordering::Relaxed);
    }

    /// Returns and clears the flag that indicates a fatal error.
    pub(super) fn take_died(&self) -> bool {
        self.state.died.swap(false, Ordering::Relaxed)
    }

    /// Returns and clears the reason for an unexpected stop.
    pub(super) fn take_stopped(&self) -> Option<String> {
        self.state.stopped.lock().take()
    }

    /// Returns whether the replica considers itself the leader.
    pub(super) fn leads(&self) -> bool {
        let leadership = self.state.leadership.lock();
        leadership.as_ref().is_some_and(|leadership| leadership.borrow().local)
    }

    /// Clears the replica's volatile state after its host has crashed.
    pub(super) fn crashed(&self) {
        *self.state.leadership.lock() = None;
    }
}

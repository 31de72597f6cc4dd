//! An in-process test harness with real loopback TCP, real files and a simple state machine.
//! Killing a replica drops all its tasks immediately, like killing a process.

#![allow(unreachable_pub, reason = "the whole binary may use these helpers")]
#![allow(clippy::unwrap_used, reason = "a panic in a helper fails the test")]

use std::{
    io::{self, Read, Write},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use navarch_cluster::{
    ApplyFault, FatalHook, InitialReplica, InstallError, RelayHandler, Replica, ReplicaConfig,
    ReplicaId, ReplicaParts, StartError, StateMachine, StateSnapshot, StoreError,
};
use navarch_host::{Clock, Instant, Network, Spawner, SystemNetwork, TaskHandle};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

/// A state machine that stores every payload and responds with the number stored. The payload
/// `panic` makes it panic.
#[derive(Default)]
pub struct PayloadLog {
    entries: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl StateMachine for PayloadLog {
    fn apply(&mut self, _index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault> {
        assert_ne!(payload, b"panic");
        let mut entries = self.entries.lock().unwrap();
        entries.push(payload.to_vec());
        Ok(Bytes::from(entries.len().to_string()))
    }

    fn batch_applied(&mut self, _last_index: u64) {}

    fn image(&self) -> Box<dyn StateSnapshot> {
        Box::new(PayloadLogSnapshot(self.entries.lock().unwrap().clone()))
    }

    fn install(&mut self, _last_index: u64, reader: &mut dyn Read) -> Result<(), InstallError> {
        let mut text = String::new();
        reader.read_to_string(&mut text).map_err(|error| InstallError::new(error.to_string()))?;
        let lines = text.lines().map(|line| line.as_bytes().to_vec());
        *self.entries.lock().unwrap() = lines.collect();
        Ok(())
    }
}

struct PayloadLogSnapshot(Vec<Vec<u8>>);

impl StateSnapshot for PayloadLogSnapshot {
    fn write_to(&self, writer: &mut dyn Write) -> io::Result<()> {
        for entry in &self.0 {
            writer.write_all(entry)?;
            writer.write_all(b"\n")?;
        }
        Ok(())
    }
}

/// A relay handler that responds with the sender's ID and the request body.
pub struct Echo;

#[async_trait]
impl RelayHandler for Echo {
    async fn relayed(&self, from: ReplicaId, body: Bytes, _timeout: Duration) -> Bytes {
        Bytes::from(format!("{from}:{}", String::from_utf8_lossy(&body)))
    }
}

/// A Tokio runtime that can be shut down abruptly to simulate a crash.
pub struct Machine {
    runtime: Mutex<Option<Runtime>>,
}

impl Machine {
    pub fn new() -> Arc<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        Arc::new(Self { runtime: Mutex::new(Some(runtime)) })
    }

    pub fn kill(&self) {
        if let Some(runtime) = self.runtime.lock().unwrap().take() {
            runtime.shutdown_background();
        }
    }
}

/// A spawner that runs all tasks on one [`Machine`].
struct OnMachine {
    machine: Arc<Machine>,
    starved_task: Option<&'static str>,
}

/// Runs a task as a busy machine does, which schedules it long after it was woken.
async fn starve(mut task: BoxFuture<'static, ()>) {
    while futures::poll!(&mut task).is_pending() {
        futures::pending!();
        Clock::system().sleep(Duration::from_millis(20)).await;
    }
}

impl Spawner for OnMachine {
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        let task = if self.starved_task == Some(name) { Box::pin(starve(task)) } else { task };
        match self.machine.runtime.lock().unwrap().as_ref() {
            Some(runtime) => runtime.handle().spawn(task).into(),
            None => tokio::spawn(async {}).into(),
        }
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        std::thread::Builder::new().name(name.to_owned()).spawn(body).map(drop)
    }

    fn runtime(&self, _name: &str) -> io::Result<Arc<dyn Spawner>> {
        Ok(Arc::new(OnMachine { machine: Arc::clone(&self.machine), ..*self }))
    }
}

/// Returns a loopback address that no other test or process uses. The host is derived from the
/// process ID and a counter, within 127.0.0.0/8.
pub fn fresh_address() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    let process = std::process::id();
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    format!(
        "127.{}.{}.{}:{}",
        (process >> 8 & 0x7f) + 64,
        process & 0xff,
        number % 250 + 1,
        7_000 + number / 250
    )
}

/// The name, address and data directory of a test replica, which persist across restarts.
pub struct ReplicaSetup {
    pub name: String,
    pub address: String,
    pub dir: TempDir,
    pub network: Arc<dyn Network>,
    pub initial_replicas: Vec<InitialReplica>,
    /// The name of a task that runs late.
    pub starved_task: Option<&'static str>,
}

impl ReplicaSetup {
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            address: fresh_address(),
            dir: TempDir::new_in(navarch_testing::quiet_temp_dir()).unwrap(),
            network: SystemNetwork::shared(),
            initial_replicas: Vec::new(),
            starved_task: None,
        }
    }

    pub fn config(&self) -> ReplicaConfig {
        let mut config = ReplicaConfig::new(&self.name, self.dir.path(), &self.address);
        config.initial_replicas = self.initial_replicas.clone();
        config.public_address = format!("{}-public:1", self.name);
        config
    }

    pub async fn start(&self) -> TestReplica {
        self.restart_with(self.config()).await
    }

    /// Starts the replica, retrying until a killed instance has released the port and directory.
    pub async fn restart_with(&self, config: ReplicaConfig) -> TestReplica {
        let clock = Clock::system();
        let deadline = clock.now() + Duration::from_secs(10);
        loop {
            match self.start_with(config.clone()).await {
                Ok(live) => return live,
                Err(StartError::Listen { .. } | StartError::Storage(StoreError::InUse { .. }))
                    if clock.now() < deadline =>
                {
                    clock.sleep(Duration::from_millis(5)).await;
                }
                Err(error) => panic!("{} did not start: {error}", self.name),
            }
        }
    }

    pub async fn start_with(&self, config: ReplicaConfig) -> Result<TestReplica, StartError> {
        self.start_with_clock(config, Clock::system()).await
    }

    /// Starts the replica with `clock` as the clock for request deadlines and wall time.
    pub async fn start_with_clock(
        &self,
        config: ReplicaConfig,
        clock: Clock,
    ) -> Result<TestReplica, StartError> {
        let machine = Machine::new();
        let payload_log = PayloadLog::default();
        let entries = Arc::clone(&payload_log.entries);
        let parts = ReplicaParts {
            network: Arc::clone(&self.network),
            state_machine: Box::new(payload_log),
            relay_handler: Arc::new(Echo),
            clock: clock.clone(),
            timers: Clock::system(),
            spawner: Arc::new(OnMachine {
                machine: Arc::clone(&machine),
                starved_task: self.starved_task,
            }),
            fatal: FatalHook::new(|fault| eprintln!("fatal: {fault}")),
        };
        let replica = Replica::start(config, parts).await;
        match replica {
            Ok(replica) => Ok(TestReplica { replica, entries, machine, clock }),
            Err(error) => {
                machine.kill();
                Err(error)
            }
        }
    }
}

/// Returns the setups of the named replicas, configured to form one group.
pub fn setups(names: &[&str]) -> Vec<ReplicaSetup> {
    let mut setups: Vec<ReplicaSetup> = names.iter().map(|name| ReplicaSetup::new(name)).collect();
    let list: Vec<_> = setups
        .iter()
        .map(|setup| InitialReplica { name: setup.name.clone(), address: setup.address.clone() })
        .collect();
    for setup in &mut setups {
        setup.initial_replicas = list.clone();
    }
    setups
}

/// A running test replica.
pub struct TestReplica {
    pub replica: Replica,
    pub entries: Arc<Mutex<Vec<Vec<u8>>>>,
    pub machine: Arc<Machine>,
    pub clock: Clock,
}

impl TestReplica {
    pub fn default_deadline(&self) -> Instant {
        self.clock.now() + Duration::from_secs(5)
    }

    pub async fn write(&self, text: &str) -> u64 {
        let payload = Bytes::copy_from_slice(text.as_bytes());
        self.replica.propose(payload, self.default_deadline()).await.unwrap().index
    }

    /// Returns the applied payloads after a linearizable read.
    pub async fn read(&self) -> Vec<String> {
        self.replica.read_index(self.default_deadline()).await.unwrap();
        let entries = self.entries.lock().unwrap();
        entries.iter().map(|entry| String::from_utf8_lossy(entry).into_owned()).collect()
    }

    pub fn id(&self) -> ReplicaId {
        self.replica.status().local.unwrap()
    }

    /// Drops all of the replica's tasks immediately and keeps its files.
    pub fn kill(self) {
        self.machine.kill();
    }
}

impl Drop for TestReplica {
    fn drop(&mut self) {
        self.machine.kill();
    }
}

/// Starts all the given replicas concurrently.
pub async fn start_all(setups: &[ReplicaSetup]) -> Vec<TestReplica> {
    futures::future::join_all(setups.iter().map(ReplicaSetup::start)).await
}

/// Waits for a leader and returns its index in `replicas`.
pub async fn leader(replicas: &[TestReplica]) -> usize {
    within(Duration::from_secs(10), "no leader", async || {
        replicas.iter().position(|live| live.replica.leadership().borrow().local)
    })
    .await
}

/// Polls `probe` until it returns a value, and panics after `limit`.
pub async fn within<T>(limit: Duration, what: &str, probe: impl AsyncFn() -> Option<T>) -> T {
    let clock = Clock::system();
    let deadline = clock.now() + limit;
    loop {
        if let Some(found) = probe().await {
            return found;
        }
        assert!(clock.now() < deadline, "{what} within {limit:?}");
        clock.sleep(Duration::from_millis(10)).await;
    }
}

/// Deletes a directory's contents to simulate a lost disk.
pub fn wipe(dir: &Path) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            std::fs::remove_dir_all(path).unwrap();
        } else {
            std::fs::remove_file(path).unwrap();
        }
    }
}

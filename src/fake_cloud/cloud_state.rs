use std::{collections::HashSet, sync::Arc, time::Duration};

use navarch_host::{Clock, Mutex, MutexGuard, Spawner};
use navarch_provider::{
    InstanceType, Machine,
    fake::{
        AgentLauncher, CloudFault, Filter, MachineHost, MachineIds, Ordered, Page, Refusal,
        SimulatedCloud, Terminated,
    },
    timestamp::millis,
};
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::{
    FakeCloudError, FakeCloudOptions, Watcher,
    agents::Credentials,
    audit_log::{AuditLogClosed, AuditLogFile, AuditLogWriter, Change, Effect},
    faults::{FaultPlan, InjectedFault, Operation},
    inner::{Inner, Note, RequestInfo, agent_note},
};

/// What happens to a machine when its agent is killed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kill {
    /// The agent stops, but the machine keeps running.
    #[default]
    Stays,
    /// The agent stops, and no restart or repair finishes until the machine is revived.
    Breaks,
    /// The cloud terminates the machine.
    Terminates,
    /// The machine disappears from the API without a record.
    Vanishes,
}

/// The fake cloud's shared state. Every request is written to the audit log before its response is
/// sent.
pub(super) struct CloudState {
    inner: Mutex<Inner>,
    writer: AuditLogWriter,
    watcher: Option<Arc<dyn Watcher>>,
    host: MachineHost,
    credentials: Credentials,
    pub(super) clock: Clock,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) stop: CancellationToken,
}

impl CloudState {
    /// Opens the audit log and rebuilds the state by replaying it.
    pub(super) fn open(
        options: &FakeCloudOptions,
        ids: MachineIds,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        booter: Arc<dyn AgentLauncher>,
        credentials: Credentials,
        stop: CancellationToken,
    ) -> Result<Arc<Self>, FakeCloudError> {
        let mut inner = Inner::new(options.cloud.clone(), ids);
        let mut silent = HashSet::new();
        let (file, replay) =
            AuditLogFile::open(&options.ledger, |line| inner.replay(line, &mut silent))?;
        let machines = inner.cloud.live(inner.at_ms).count();
        tracing::info!(
            ledger = %options.ledger.display(),
            lines = replay.last_seq,
            torn_bytes = replay.torn_bytes,
            machines,
            "loaded the fake cloud's ledger file"
        );
        let writer = AuditLogWriter::start(file, &*spawner)?;
        let cloud_state = Arc::new(Self {
            host: MachineHost::new(clock.clone(), Arc::clone(&spawner), booter),
            credentials,
            inner: Mutex::new(inner),
            writer,
            watcher: options.watcher.clone(),
            clock,
            spawner,
            stop,
        });
        cloud_state.resume(&silent);
        Ok(cloud_state)
    }

    /// Restarts the agents that were running and reschedules delayed launches.
    fn resume(self: &Arc<Self>, silent: &HashSet<String>) {
        let mut inner = self.lock();
        let now_ms = inner.advance(&self.clock);
        let live: Vec<Machine> = inner.cloud.live(now_ms).collect();
        for machine in live.iter().filter(|machine| !silent.contains(&machine.id)) {
            self.power_on(&inner.cloud, &machine.id, now_ms);
        }
        for (key, delayed) in inner.delayed.clone() {
            self.schedule(key, delayed, now_ms);
        }
    }

    fn power_on(&self, cloud: &SimulatedCloud, id: &str, now_ms: u64) {
        let up_ms = cloud.running_from_ms(id).unwrap_or(now_ms).max(now_ms);
        if let Some(machine) = cloud.get(id, up_ms) {
            self.credentials.learn(id, cloud.user_data(id).unwrap_or_default());
            let delay = Duration::from_millis(up_ms - now_ms);
            self.host.power_on(machine, delay);
        }
    }

    /// Applies a change and appends its audit log entry atomically. If the caller is canceled,
    /// either both happen or neither does.
    pub(super) async fn record<T>(
        &self,
        request_info: &RequestInfo,
        act: impl FnOnce(&mut Inner, u64) -> (T, Note),
    ) -> Result<T, AuditLogClosed> {
        let slot = self.writer.slot().await?;
        let (result, written) = {
            let mut inner = self.lock();
            let now_ms = inner.advance(&self.clock);
            let (result, note) = act(&mut inner, now_ms);
            if let (Some(watcher), Some(change)) = (&self.watcher, &note.change) {
                watcher.changed(change, now_ms);
            }
            (result, slot.send(inner.line(request_info, note)))
        };
        written.wait().await?;
        Ok(result)
    }

    /// Executes a launch request.
    pub(super) async fn order(
        &self,
        request_info: &RequestInfo,
        body: &[u8],
    ) -> Result<Result<Ordered, Refusal>, AuditLogClosed> {
        let ordered = self
            .record(request_info, |inner, now_ms| {
                self.launch_now(inner, request_info, body, now_ms)
            })
            .await?;
        if let Ok(Ordered { machine, created: true }) = &ordered
            && self.has_fault(CloudFault::SellsDead)
            && let Some(machine) = self.kill(request_info, &machine.id, Kill::Terminates).await?
        {
            return Ok(Ok(Ordered { machine, created: true }));
        }
        Ok(ordered)
    }

    fn launch_now(
        &self,
        inner: &mut Inner,
        request_info: &RequestInfo,
        body: &[u8],
        now_ms: u64,
    ) -> (Result<Ordered, Refusal>, Note) {
        let key = request_info.key.clone().unwrap_or_default();
        let result = inner.cloud.order(&key, body, now_ms);
        let was_delayed = inner.delayed.remove(&key).is_some();
        let mut note = Note::default();
        match &result {
            Ok(ordered) => {
                let id = &ordered.machine.id;
                note.instance_id = Some(id.clone());
                if ordered.created {
                    if !inner.cloud.has_fault(CloudFault::NeverBoots) {
                        self.power_on(&inner.cloud, id, now_ms);
                    }
                    note.effect = Effect::Created;
                    note.change = inner
                        .cloud
                        .record(id)
                        .map(|(machine, body)| Change::Bought { machine: Box::new(machine), body });
                }
            }
            Err(_) if was_delayed => note.change = Some(Change::Dropped { key }),
            Err(_) => {}
        }
        (result, note)
    }

    /// Terminates a machine.
    pub(super) async fn terminate(
        &self,
        request_info: &RequestInfo,
        id: &str,
    ) -> Result<Terminated, AuditLogClosed> {
        self.record(request_info, |inner, now_ms| self.terminate_now(inner, id, now_ms, false))
            .await
    }

    fn terminate_now(
        &self,
        inner: &mut Inner,
        id: &str,
        now_ms: u64,
        vanish: bool,
    ) -> (Terminated, Note) {
        let ended =
            if vanish { inner.cloud.vanish(id, now_ms) } else { inner.cloud.terminate(id, now_ms) };
        let mut note = Note::default();
        match &ended {
            Terminated::Now(machine) | Terminated::Before(machine) => {
                self.host.power_off(id);
                note.key = Some(machine.idempotency_key.clone());
                let ends = matches!(ended, Terminated::Now(_));
                if ends {
                    note.effect = Effect::Terminated;
                }
                if ends || vanish {
                    note.change = Some(Change::Ended { id: id.to_owned(), vanished: vanish });
                }
            }
            Terminated::Unknown => {}
        }
        (ended, note)
    }

    /// Kills a machine or its agent. Returns the machine, or `None` if the ID is unknown.
    pub(super) async fn kill(
        &self,
        request_info: &RequestInfo,
        id: &str,
        kill: Kill,
    ) -> Result<Option<Machine>, AuditLogClosed> {
        self.record(request_info, |inner, now_ms| match kill {
            Kill::Terminates | Kill::Vanishes => {
                let vanish = kill == Kill::Vanishes;
                let (ended, note) = self.terminate_now(inner, id, now_ms, vanish);
                match ended {
                    Terminated::Now(machine) | Terminated::Before(machine) => (Some(machine), note),
                    Terminated::Unknown => (None, note),
                }
            }
            Kill::Stays | Kill::Breaks => {
                let machine = inner.cloud.get(id, now_ms);
                if kill == Kill::Breaks && machine.is_some() {
                    inner.broken.insert(id.to_owned());
                }
                let off = machine.is_some() && self.host.power_off(id);
                (machine, agent_note(id, off, false))
            }
        })
        .await
    }

    /// Restarts the agent if the machine is live and not broken. Returns the machine in any state, or
    /// `None` if the ID is unknown.
    pub(super) async fn revive(
        &self,
        request_info: &RequestInfo,
        id: &str,
    ) -> Result<Option<Machine>, AuditLogClosed> {
        self.record(request_info, |inner, now_ms| {
            let machine = inner.cloud.get(id, now_ms);
            let live = machine.as_ref().is_some_and(|machine| machine.state.is_live())
                && !inner.broken.contains(id);
            if live {
                self.power_on(&inner.cloud, id, now_ms);
            }
            (machine, agent_note(id, live, true))
        })
        .await
    }

    /// Returns the machine with the given ID.
    pub(super) async fn get(
        &self,
        request_info: &RequestInfo,
        id: &str,
    ) -> Result<Option<Machine>, AuditLogClosed> {
        self.record(request_info, |inner, now_ms| {
            let machine = inner.cloud.get(id, now_ms);
            let note = Note {
                key: machine.as_ref().map(|machine| machine.idempotency_key.clone()),
                ..Note::default()
            };
            (machine, note)
        })
        .await
    }

    /// Lists machines as they were `ago` in the past.
    pub(super) async fn list(
        &self,
        request_info: &RequestInfo,
        filter: &Filter,
        ago: Duration,
    ) -> Result<Page, AuditLogClosed> {
        self.record(request_info, |inner, now_ms| {
            let page = inner.cloud.list(filter, now_ms.saturating_sub(millis(ago)));
            (page, Note::default())
        })
        .await
    }

    /// Returns the instance types. A type with no remaining capacity is marked unavailable.
    pub(super) async fn types(
        &self,
        request_info: &RequestInfo,
    ) -> Result<Vec<InstanceType>, AuditLogClosed> {
        self.record(request_info, |inner, _| (inner.cloud.types(), Note::default())).await
    }

    /// Records a request that had no effect.
    pub(super) async fn note(&self, request_info: &RequestInfo) -> Result<(), AuditLogClosed> {
        self.record(request_info, |_, _| ((), Note::default())).await
    }

    /// Returns whether `key` already has a machine or a delayed launch. A retry with that key
    /// returns the same machine.
    pub(super) fn has_launch_for(&self, key: &str) -> bool {
        let inner = self.lock();
        inner.cloud.knows(key) || inner.delayed.contains_key(key)
    }

    /// Returns the first machine ID that matches the predicate.
    pub(super) fn find(&self, fits: impl Fn(&str) -> bool) -> Option<String> {
        self.lock().cloud.ids().find(|id| fits(id)).map(ToOwned::to_owned)
    }

    /// Returns whether a machine with this ID is visible through the API.
    pub(super) fn shows(&self, id: &str) -> bool {
        self.lock().cloud.get(id, self.clock.wall_ms()).is_some()
    }

    /// Returns whether the machine's agent is running or booting, or `None` if there is no such
    /// live machine.
    pub(super) fn is_on(&self, id: &str) -> Option<bool> {
        let machine = self.lock().cloud.get(id, self.clock.wall_ms())?;
        machine.state.is_live().then(|| self.host.is_on(id))
    }

    /// Returns whether the given cloud-wide fault is active.
    pub(super) fn has_fault(&self, fault: CloudFault) -> bool {
        self.lock().cloud.has_fault(fault)
    }

    /// Selects the faults to inject into the next request.
    pub(super) fn next_fault(&self, operation: Operation) -> InjectedFault {
        self.lock().faults.next(operation)
    }

    /// Activates a validated fault plan.
    pub(super) fn set_faults(&self, plan: FaultPlan) {
        self.lock().faults.set(plan);
    }

    /// Returns the active fault plan.
    pub(super) fn faults(&self) -> FaultPlan {
        self.lock().faults.plan().clone()
    }

    /// Returns the audit log writer.
    pub(super) fn writer(&self) -> &AuditLogWriter {
        &self.writer
    }

    /// Returns the clock used for delays.
    pub(super) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Stops all agents without writing to the audit log. The machines stay live.
    pub(super) fn power_off_all(&self) {
        self.host.power_off_all();
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }
}

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use navarch_fake_cloud::{
    audit_log::{AuditLogEntry, Effect},
    faults::FaultKind,
};
use navarch_host::{Mutex, MutexGuard, SharedRng};
use navarch_provider::{
    Machine, MachineState, ProviderError, Termination,
    fake::{
        AgentHandle, AgentLauncher, CloudFault, CloudOptions, Filter, SimulatedCloud, Terminated,
    },
    labels,
};

use super::super::trace::{Trace, now};
use crate::report::millis_of;

/// Start of simulated time, 2026-01-01, in milliseconds since the Unix epoch.
pub(in crate::sim) const EPOCH_MS: u64 = 1_767_225_600_000;

/// Of the instances that the cloud terminates on its own, the fraction that disappears from
/// listings instead of showing as terminated.
const VANISHING: f64 = 0.25;

/// The active request faults, as (kind, probability, delay in milliseconds).
pub(in crate::sim) type CloudFaults = Vec<(FaultKind, f64, u64)>;

/// The simulated cloud's instances and its audit log of launches and terminations, which are the
/// run's ground truth.
#[derive(Clone)]
pub(in crate::sim) struct CloudModel {
    inner: Arc<Mutex<Inner>>,
    trace: Trace,
}

struct Inner {
    cloud: SimulatedCloud,
    rng: SharedRng,
    request_faults: CloudFaults,
    /// The indices of replicas that cannot reach the cloud.
    cut_off: BTreeSet<usize>,
    ledger: Vec<AuditLogEntry>,
    live_by_pool: BTreeMap<String, u32>,
    /// When each pending agent is due to boot, in milliseconds since the Unix epoch.
    booting: BTreeMap<String, u64>,
    agents: BTreeMap<String, AgentHandle>,
    /// Delayed launch requests, by idempotency key, with their due time and body.
    delayed: BTreeMap<String, (u64, Bytes)>,
}

/// The replica that sent a cloud API request, and the period of leadership in which it did.
#[derive(Clone, Copy)]
pub(in crate::sim) struct Requester<'a> {
    pub(in crate::sim) replica: &'a str,
    pub(in crate::sim) session: u64,
}

/// Returns the true simulated wall-clock time, in milliseconds since the Unix epoch.
pub(in crate::sim) fn now_ms() -> u64 {
    EPOCH_MS + millis_of(now())
}

impl CloudModel {
    /// Creates a cloud without instances.
    pub(in crate::sim) fn new(rng: SharedRng, trace: Trace) -> Self {
        let delay = Duration::from_millis(500);
        let options =
            CloudOptions { boot_delay: delay, shutdown_delay: delay, ..CloudOptions::default() };
        let inner = Inner {
            cloud: SimulatedCloud::new(options),
            rng,
            request_faults: Vec::new(),
            cut_off: BTreeSet::new(),
            ledger: Vec::new(),
            live_by_pool: BTreeMap::new(),
            booting: BTreeMap::new(),
            agents: BTreeMap::new(),
            delayed: BTreeMap::new(),
        };
        Self { inner: Arc::new(Mutex::new(inner)), trace }
    }

    /// Replaces the active request faults.
    pub(in crate::sim) fn set_request_faults(&self, request_faults: CloudFaults) {
        self.lock().request_faults = request_faults;
    }

    /// Sets or clears a fault that affects the whole cloud rather than single requests, such as
    /// instances that never boot.
    pub(in crate::sim) fn set_fault(&self, fault: Option<CloudFault>) {
        self.lock().cloud.set_fault(fault);
    }

    /// Returns whether the cloud rejects all requests as unauthorized.
    pub(super) fn refuses(&self) -> bool {
        self.lock().cloud.has_fault(CloudFault::Refuses)
    }

    /// Disconnects a replica from the cloud, or reconnects it.
    pub(in crate::sim) fn cut_off(&self, replica: usize, cut_off: bool) {
        let mut inner = self.lock();
        match cut_off {
            true => inner.cut_off.insert(replica),
            false => inner.cut_off.remove(&replica),
        };
    }

    /// Records an event in the trace.
    pub(super) fn record(&self, what: fmt::Arguments<'_>) {
        self.trace.record(what);
    }

    pub(super) fn reaches(&self, replica: usize) -> bool {
        !self.lock().cut_off.contains(&replica)
    }

    /// Randomly chooses the faults for one request, with their delays in milliseconds, and the
    /// request's base latency.
    pub(super) fn draw_faults(
        &self,
        applies: impl Fn(FaultKind) -> bool,
    ) -> (Vec<(FaultKind, u64)>, Duration) {
        let inner = self.lock();
        let takes = Duration::from_millis(5) + Duration::from_millis(95).mul_f64(inner.rng.share());
        let drawn = inner
            .request_faults
            .iter()
            .filter(|(kind, share, _)| applies(*kind) && inner.rng.share() < *share);
        (drawn.map(|(kind, _, ms)| (*kind, *ms)).collect(), takes)
    }

    /// Launches an instance, or returns the one already launched with the same idempotency key.
    pub(super) fn order(
        &self,
        requester: Requester<'_>,
        key: &str,
        body: &Bytes,
    ) -> Result<Machine, ProviderError> {
        let mut inner = self.lock();
        inner.delayed.remove(key);
        let ordered = inner.cloud.order(key, body, now_ms())?;
        if ordered.created {
            inner.record_launch(&ordered.machine, requester);
            self.trace.log(format_args!(
                "{} launches {} in session {}",
                requester.replica, ordered.machine.id, requester.session
            ));
            if inner.cloud.has_fault(CloudFault::SellsDead)
                && let Terminated::Now(machine) =
                    inner.cloud.terminate(&ordered.machine.id, now_ms())
            {
                inner.ended(&machine, "POST", Requester { replica: "", session: 0 });
                return Ok(machine);
            }
        }
        Ok(ordered.machine)
    }

    /// Returns whether a launch with idempotency key `key` has happened or is pending.
    pub(super) fn has_launched(&self, key: &str) -> bool {
        let inner = self.lock();
        inner.cloud.knows(key) || inner.delayed.contains_key(key)
    }

    /// Schedules a launch request to take effect after `after_ms`.
    pub(super) fn launch_later(&self, key: &str, body: &Bytes, after_ms: u64) {
        self.lock().delayed.insert(key.to_owned(), (now_ms() + after_ms, body.clone()));
    }

    /// Terminates an instance at a replica's request.
    pub(super) fn terminate(&self, requester: Requester<'_>, id: &str) -> Termination {
        let mut inner = self.lock();
        match inner.cloud.terminate(id, now_ms()) {
            Terminated::Now(machine) => {
                inner.ended(&machine, "DELETE", requester);
                self.trace.log(format_args!(
                    "{} terminates {id} in session {}",
                    requester.replica, requester.session
                ));
                Termination::Accepted
            }
            Terminated::Before(machine) if machine.state == MachineState::Terminated => {
                Termination::Gone
            }
            Terminated::Before(_) => Termination::Accepted,
            Terminated::Unknown => Termination::NeverExisted,
        }
    }

    pub(super) fn get(&self, id: &str) -> Option<Machine> {
        self.lock().cloud.get(id, now_ms())
    }

    /// Lists the instances that have `label`, as they were `ago_ms` milliseconds ago.
    pub(super) fn list(&self, label: (&str, &str), ago_ms: u64) -> Vec<Machine> {
        let labels = vec![(label.0.to_owned(), label.1.to_owned())];
        let filter = Filter { labels, after: None, limit: usize::MAX };
        let cloud = &self.lock().cloud;
        let mut machines = cloud.list(&filter, now_ms().saturating_sub(ago_ms)).machines;
        // Instances with a malformed list entry are omitted, as a real provider client would do.
        machines.retain(|machine| !cloud.lists_oddly(&machine.id));
        machines
    }

    pub(super) fn types(&self) -> Vec<navarch_provider::InstanceType> {
        self.lock().cloud.types()
    }

    /// Terminates an instance on the cloud's initiative, without a request from Navarch. Usually
    /// the instance is listed as terminated for a while. Sometimes it disappears from the list, and
    /// Navarch then waits a minute before treating it as terminated.
    pub(in crate::sim) fn reclaim(&self, id: &str) {
        let mut inner = self.lock();
        let ended = match inner.rng.share() < VANISHING {
            true => inner.cloud.vanish(id, now_ms()),
            false => inner.cloud.terminate(id, now_ms()),
        };
        if let Terminated::Now(machine) = ended {
            inner.ended(&machine, "POST", Requester { replica: "", session: 0 });
            self.trace.log(format_args!("the cloud reclaims {id}"));
        }
    }

    /// Terminates `count` instances that have running agents, without a request from Navarch.
    pub(in crate::sim) fn reclaim_some(&self, count: usize) {
        self.running_agents().iter().take(count).for_each(|id| self.reclaim(id));
    }

    /// Stops an instance's agent abruptly, and returns whether it was running.
    pub(in crate::sim) fn silence(&self, id: &str) -> bool {
        let silenced = self.lock().agents.remove(id).is_some();
        if silenced {
            self.trace.log(format_args!("the simulated agent of machine {id} stops"));
        }
        silenced
    }

    /// Restarts the agent of a live instance.
    pub(in crate::sim) fn revive(&self, id: &str) {
        let mut inner = self.lock();
        let live = inner.cloud.get(id, now_ms()).is_some_and(|machine| machine.state.is_live());
        if live && !inner.agents.contains_key(id) {
            inner.booting.insert(id.to_owned(), now_ms());
        }
    }

    /// Boots the agents and applies the delayed launches that are due. Must be called frequently.
    pub(in crate::sim) fn run_due_tasks(&self, booter: &dyn AgentLauncher) {
        let now_ms = now_ms();
        let mut inner = self.lock();
        for key in due(&inner.delayed, |(at, _)| *at <= now_ms) {
            let Some((_, body)) = inner.delayed.remove(&key) else { continue };
            if let Ok(ordered) = inner.cloud.order(&key, &body, now_ms)
                && ordered.created
            {
                inner.record_launch(&ordered.machine, Requester { replica: "delayed", session: 0 });
                self.trace.log(format_args!(
                    "a delayed launch request creates machine {}",
                    ordered.machine.id
                ));
            }
        }
        for id in due(&inner.booting, |at| *at <= now_ms) {
            inner.booting.remove(&id);
            let machine = inner.cloud.get(&id, now_ms);
            if let Some(machine) = machine.filter(|machine| machine.state.is_live()) {
                let agent = booter.boot(&machine);
                inner.agents.insert(id, agent);
            }
        }
    }

    /// Returns the pool of each live instance, keyed by instance ID.
    pub(in crate::sim) fn live(&self) -> BTreeMap<String, String> {
        let inner = self.lock();
        let live = inner.cloud.live(now_ms());
        let pool =
            |machine: &Machine| machine.labels.get(labels::POOL).cloned().unwrap_or_default();
        live.filter(|machine| machine.state.is_live())
            .map(|machine| (machine.id.clone(), pool(&machine)))
            .collect()
    }

    /// Returns the IDs of instances whose agent is running.
    pub(in crate::sim) fn running_agents(&self) -> Vec<String> {
        self.lock().agents.keys().cloned().collect()
    }

    /// Returns a copy of the cloud's audit log.
    pub(in crate::sim) fn ledger(&self) -> Vec<AuditLogEntry> {
        self.lock().ledger.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }
}

fn due<T>(waiting: &BTreeMap<String, T>, is_due: impl Fn(&T) -> bool) -> Vec<String> {
    waiting.iter().filter(|(_, one)| is_due(one)).map(|(key, _)| key.clone()).collect()
}

impl Inner {
    fn record_launch(&mut self, machine: &Machine, requester: Requester<'_>) {
        let up_ms = self.cloud.running_from_ms(&machine.id).unwrap_or_else(now_ms);
        if !self.cloud.has_fault(CloudFault::NeverBoots) {
            self.booting.insert(machine.id.clone(), up_ms);
        }
        *self.live_by_pool.entry(pool_of(machine)).or_default() += 1;
        self.enter(machine, "POST", Effect::Created, requester);
    }

    fn ended(&mut self, machine: &Machine, method: &str, requester: Requester<'_>) {
        self.booting.remove(&machine.id);
        self.agents.remove(&machine.id);
        if let Some(live) = self.live_by_pool.get_mut(&pool_of(machine)) {
            *live -= 1;
        }
        self.enter(machine, method, Effect::Terminated, requester);
    }

    fn enter(&mut self, machine: &Machine, method: &str, effect: Effect, requester: Requester<'_>) {
        self.ledger.push(AuditLogEntry {
            seq: self.ledger.len() as u64 + 1,
            at_ms: now_ms(),
            method: method.to_owned(),
            session: (requester.session > 0).then_some(requester.session),
            idempotency_key: Some(machine.idempotency_key.clone()),
            instance_id: Some(machine.id.clone()),
            effect,
            live_by_pool: self.live_by_pool.clone(),
            caller: requester.replica.to_owned(),
        });
    }
}

fn pool_of(machine: &Machine) -> String {
    machine.labels.get(labels::POOL).cloned().unwrap_or_default()
}

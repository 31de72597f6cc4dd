use std::{
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use navarch_api::LocalApi;
use navarch_cluster::{ApplyFault, InstallError, StateMachine, StateSnapshot};
use navarch_controllers::{ControllerParts, Notifiers, Providers};
use navarch_fleet::FleetState;
use navarch_host::{Clock, FakeClock, Mutex, SharedRng, Spawner, TaskHandle};
use navarch_notify::NotificationTargets;
use navarch_proto::fleet::{
    ApplyFleetSpec, BeginAdoption, OpenSession, SetLevel, TerminateInstance, proposal::Kind,
};
use navarch_scaling::metrics_source::Sources;
use navarch_store::{
    Author, Committed, FleetMachine, LeadershipState, ProposeError, View,
    leader::{Controller, LeaderSession},
    liveness::Liveness,
};

use super::{
    error::SwarmError,
    setup::Setup,
    time::{MINUTE, START},
    world::SharedWorld,
};
use crate::replica::Replica;

/// The value of the cluster label on the fleet's machines.
pub(crate) const CLUSTER: &str = "swarm";
/// The name of the feature level controller. It does not run, because scenarios set the level.
const LEVEL_CONTROLLER: &str = "level";

/// The real state machine, API handlers and controllers. The controllers run in a fixed order whenever
/// [`ControlPlane::reconcile`] is called, so that idle time costs nothing.
pub(crate) struct ControlPlane {
    time: Arc<FakeClock>,
    machine: SharedMachine,
    replica: Replica,
    parts: ControllerParts,
    controllers: Vec<ScheduledController>,
}

struct ScheduledController {
    controller: Box<dyn Controller>,
    session: LeaderSession,
    due: u64,
}

impl ControlPlane {
    /// Creates a control plane without a leader session, whose providers and workload system are
    /// those of `world`.
    pub(crate) fn new(world: &SharedWorld, seed: u64) -> Self {
        let time = FakeClock::settling(START, 0);
        let clock = Clock::fake(Arc::clone(&time));
        let (machine, views) = FleetMachine::new();
        let machine = SharedMachine {
            machine: Arc::new(Mutex::new(machine)),
            entries: Arc::default(),
            is_restored: Arc::default(),
        };
        let (spawner, ids) = (Arc::new(NoTasks), SharedRng::seeded(!seed));
        let replica = Replica::new(Box::new(machine.clone()), views, clock.clone(), spawner, ids);
        replica.elect();
        let [cloud, webhook, scheduler] = [(); 3].map(|()| Arc::new(world.clone()));
        let providers = Providers::built_by(
            Box::new(move |_| Ok(Arc::clone(&cloud) as _)),
            CLUSTER.to_owned(),
            clock.clone(),
        );
        let notifiers = Notifiers::built_by(Box::new(move |_| {
            Ok(NotificationTargets { notifier: Arc::clone(&webhook) as _, health: None })
        }))
        .with_schedulers(Box::new(move |_| Ok(Arc::clone(&scheduler) as _)));
        let providers =
            providers.with_chance(SharedRng::seeded(seed)).with_power(Arc::new(world.clone()));
        let parts = replica.controller_parts(providers, notifiers, Sources::new(clock));
        Self { time, machine, replica, parts, controllers: Vec::new() }
    }

    /// Opens a leader session with new controllers, as after a change of leader.
    pub(crate) fn open_session(&mut self) -> Result<(), SwarmError> {
        self.replica.store.set_leadership_state(LeadershipState::Opening);
        let open = OpenSession { wall_clock_ms: self.now(), ..OpenSession::default() };
        let opened = self.require("open a leader session", Kind::OpenSession(open))?.accepted;
        self.replica.store.session_clock().open(opened.log_time_ms);
        self.parts.liveness.open_session(opened.log_time_ms);
        self.replica
            .store
            .set_leadership_state(LeadershipState::Leading { session: opened.session });
        let leader = LeaderSession::new(opened.session, self.replica.store.clone(), Duration::MAX);
        let controllers = navarch_controllers::all(&self.parts).into_iter();
        self.controllers = controllers
            .filter(|controller| controller.name() != LEVEL_CONTROLLER)
            .map(|controller| ScheduledController {
                session: leader.of(controller.name()),
                controller,
                due: 0,
            })
            .collect();
        Ok(())
    }

    /// Returns the Raft log from its first entry up to the first restore of a snapshot.
    pub(crate) fn take_entries(&self) -> Vec<Bytes> {
        std::mem::take(&mut self.machine.entries.lock())
    }

    pub(crate) fn raise_level(&self, level: u32) -> Result<(), SwarmError> {
        for level in self.fleet().level() + 1..=level {
            self.require("raise the feature level", Kind::SetLevel(SetLevel { level }))?;
        }
        Ok(())
    }

    pub(crate) fn apply(&self, setup: &Setup) -> Result<(), SwarmError> {
        let mut spec = setup.spec()?;
        // Launched pools with any key for jobs must join the scheduler.
        let timeout_ms = spec.settings.as_ref().map_or(0, |one| 2 * one.registration_timeout_ms);
        let launched = spec.pools.iter_mut().filter(|pool| pool.external.is_none());
        for workload in launched.filter_map(|pool| pool.workload.as_mut()) {
            workload.join_timeout_ms = timeout_ms;
        }
        let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
        self.require("apply the configuration", Kind::ApplyFleetSpec(apply)).map(drop)
    }

    /// Restores the fleet state from a snapshot of `backup`, which pauses the fleet in adopt mode.
    pub(crate) fn restore(&mut self, backup: &View) -> Result<(), SwarmError> {
        let failed = |reason| SwarmError::Rejected { step: "restore a snapshot", reason };
        let (mut bytes, index) = (Vec::new(), self.replica.store.view().index);
        backup.fleet.write_snapshot(&mut bytes).map_err(|error| failed(error.to_string()))?;
        self.machine.install(index, &mut &bytes[..]).map_err(|error| failed(error.to_string()))?;
        self.machine.batch_applied(index);
        self.replica.store.set_leadership_state(LeadershipState::Following);
        let begin = BeginAdoption {
            machine_tag: CLUSTER.to_owned(),
            snapshot_index: backup.index,
            restored_ms: self.now(),
        };
        self.require("enter adopt mode", Kind::BeginAdoption(begin))?;
        self.open_session()
    }

    /// Runs every controller that is due, once.
    pub(crate) fn reconcile(&mut self) {
        let now = self.now();
        let is_adopting = self.fleet().adoption().is_some();
        for ScheduledController { controller, session, due } in &mut self.controllers {
            if *due > now || (is_adopting && !controller.works_while_adopting()) {
                continue;
            }
            finish(&self.time, controller.reconcile(session));
            // The simulation has no event triggers, so each controller runs at least once a minute.
            let period = controller.period(&session.view().fleet, now).as_millis();
            *due = now + u64::try_from(period).unwrap_or(MINUTE).min(MINUTE);
        }
    }

    /// Proposes a machine's termination as a controller, bypassing the safety rules. The state
    /// machine must reject the proposal.
    pub(crate) fn terminate_undrained(&self, machine: &str) {
        let fleet = self.fleet();
        let instance = fleet.find_instance(machine);
        let Some((instance, first)) = instance.zip(self.controllers.first()) else { return };
        let instance_id = instance.id.to_string();
        let kind = Kind::TerminateInstance(TerminateInstance { instance_id, ..Default::default() });
        let _ = self.submit(kind, &Author::controller("scale-down", first.session.session()));
    }

    pub(crate) fn advance_to(&self, at: u64) {
        let step = Duration::from_millis(at.saturating_sub(self.now()));
        self.finish(self.time.advance(step));
    }

    pub(crate) fn propose(&self, actor: &str, kind: Kind) -> Result<Committed, ProposeError> {
        self.submit(kind, &Author::caller(actor))
    }

    fn submit(&self, kind: Kind, author: &Author) -> Result<Committed, ProposeError> {
        self.finish(self.replica.propose(kind, author))
    }

    /// Submits an operator's proposal without which the simulation cannot continue.
    pub(crate) fn require(&self, step: &'static str, kind: Kind) -> Result<Committed, SwarmError> {
        let proposed = self.propose("operator", kind);
        proposed.map_err(|error| SwarmError::Rejected { step, reason: error.to_string() })
    }

    pub(crate) fn finish<T>(&self, future: impl Future<Output = T>) -> T {
        finish(&self.time, future)
    }

    pub(crate) fn api(&self) -> &LocalApi {
        &self.replica.api
    }

    pub(crate) fn liveness(&self) -> &Liveness {
        &self.parts.liveness
    }

    pub(crate) fn view(&self) -> View {
        self.replica.store.view()
    }

    pub(crate) fn fleet(&self) -> Arc<FleetState> {
        self.replica.store.view().fleet
    }

    pub(crate) fn now(&self) -> u64 {
        self.replica.store.clock().wall_ms()
    }
}

/// Polls a future to completion, advancing the fake clock while the future is pending.
fn finish<T>(time: &FakeClock, future: impl Future<Output = T>) -> T {
    let (mut future, mut context) = (pin!(future), Context::from_waker(Waker::noop()));
    loop {
        // Poll several times before advancing the clock, because the future may only have yielded.
        for _ in 0..4 {
            if let Poll::Ready(result) = future.as_mut().poll(&mut context) {
                return result;
            }
        }
        time.advance(Duration::from_millis(100)).now_or_never();
    }
}

/// The spawner of a simulation, which runs everything on the caller's thread.
struct NoTasks;

impl Spawner for NoTasks {
    fn spawn_boxed(&self, name: &'static str, _: BoxFuture<'static, ()>) -> TaskHandle {
        unreachable!("a simulated handler started the task {name}")
    }

    fn thread(&self, _: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        body();
        Ok(())
    }

    fn runtime(&self, _: &str) -> io::Result<Arc<dyn Spawner>> {
        Ok(Arc::new(Self))
    }
}

/// A state machine into which a snapshot can be installed while a group uses it.
#[derive(Clone)]
struct SharedMachine {
    machine: Arc<Mutex<FleetMachine>>,
    /// The applied log entries, up to the first restore of a snapshot.
    entries: Arc<Mutex<Vec<Bytes>>>,
    is_restored: Arc<AtomicBool>,
}

impl StateMachine for SharedMachine {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault> {
        if !self.is_restored.load(Ordering::Relaxed) {
            self.entries.lock().push(Bytes::copy_from_slice(payload));
        }
        self.machine.lock().apply(index, payload)
    }

    fn batch_applied(&mut self, last_index: u64) {
        self.machine.lock().batch_applied(last_index);
    }

    fn image(&self) -> Box<dyn StateSnapshot> {
        self.machine.lock().image()
    }

    fn install(&mut self, last_index: u64, reader: &mut dyn io::Read) -> Result<(), InstallError> {
        self.is_restored.store(true, Ordering::Relaxed);
        self.machine.lock().install(last_index, reader)
    }
}

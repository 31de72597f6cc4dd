//! Runs a scenario against an in-process control plane, on a fake clock.

pub(super) mod acts;
mod agent_calls;
mod spare_invariants;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_analysis::pool_info;
use navarch_controllers::{Notifiers, Providers};
use navarch_fleet::{FleetState, LogTime, Node, dollars};
use navarch_host::{Clock, FakeClock, Mutex, SharedRng, SystemSpawner};
use navarch_notify::NotificationTargets;
use navarch_proto::{
    api::FleetEvent,
    fleet::{ApplyFleetSpec, FleetSpec, proposal::Kind},
};
use navarch_provider::Provider;
use navarch_scaling::metrics_source::{Pushed, Sources, in_service};
use navarch_store::{
    Author, Committed, FleetMachine, ProposeError,
    leader::{Leader, LeaderParts, Reports},
    liveness::interval_hint_ms,
};
use tokio_util::sync::CancellationToken;

use self::spare_invariants::SpareInvariants;
use super::{
    error::SimError,
    replica::Replica,
    scenario::{CloudPlan, Scenario, step::Step},
    snapshot::{PoolSnapshot, Snapshot},
    target::SimulationTarget,
    training::workload::Workload,
    verdicts::Verdict,
    world::{
        agents::{Agents, Booter},
        cloud::{Cloud, SharedContext},
        cost_report::CostReport,
        hardware::SharedHardware,
        work::{Machines, SharedWork},
    },
};

/// Interval at which simulated agents are polled, in milliseconds.
const TICK_MS: u64 = 1_000;
/// The simulated time after a fast-forward. The scheduler is polled in its first tick, and the other
/// controllers use the result in the second.
const WAKE_MS: u64 = 2 * TICK_MS;
/// How often the fake clock yields to other tasks before time moves on. The count must cover the
/// longest chain of tasks that wake each other.
const YIELDS_PER_STEP: usize = 16;
/// Maximum number of events per read.
const EVENT_BATCH_SIZE: usize = 100_000;

/// An in-process, single-replica control plane with simulated clouds and agents, driven by a fake
/// clock.
pub(super) struct Scene {
    time: Arc<FakeClock>,
    replica: Replica,
    pub(super) agents: Arc<Agents>,
    pub(super) clouds: BTreeMap<String, Arc<Cloud>>,
    bills: Arc<CostReport>,
    /// The random number generator that selects the nodes for a timeline step.
    pub(super) rng: SharedRng,
    start_ms: u64,
    now_ms: u64,
    stop: CancellationToken,
    workload: Option<Workload>,
    work: Mutex<SharedWork>,
    invariants: SpareInvariants,
}

impl Scene {
    /// Starts a leader with the scenario's initial configuration and no machines. Uses the caller's
    /// runtime, which must be single-threaded for runs to be reproducible.
    pub(super) async fn start(scenario: &Scenario) -> Result<Self, SimError> {
        let time = FakeClock::settling(scenario.start_ms, YIELDS_PER_STEP);
        let clock = Clock::fake(Arc::clone(&time));
        // Each component gets a separate random stream, so that an extra draw in one does not
        // affect the others.
        let rng =
            |stream: u64| SharedRng::seeded(scenario.seed.wrapping_mul(8).wrapping_add(stream));
        let named = |(provider, plan): (&String, &CloudPlan)| {
            Some((provider.clone(), plan.agents_name.clone()?))
        };
        let agents = Agents::new(scenario.clouds.iter().filter_map(named).collect(), rng(0));
        let context = SharedContext {
            clock: clock.clone(),
            spawner: SystemSpawner::current(),
            booter: Arc::new(Booter {
                agents: Arc::clone(&agents),
                with_boot_ids: scenario.has_jobs(),
            }),
            hardware: scenario.training.as_ref().map(SharedHardware::new),
            bills: Arc::default(),
        };
        let workload =
            scenario.training.as_ref().zip(context.hardware.clone()).map(|(plan, hardware)| {
                Workload::new(scenario, plan, hardware, Arc::clone(&agents), &[3, 4].map(rng))
            });
        let (machine, views) = FleetMachine::new();
        let spawner = Arc::clone(&context.spawner);
        let scene = Self {
            replica: Replica::new(Box::new(machine), views, clock, spawner, rng(5)),
            workload,
            work: Mutex::default(),
            invariants: SpareInvariants::default(),
            time,
            agents,
            clouds: clouds(scenario, &context),
            bills: Arc::clone(&context.bills),
            rng: rng(1),
            start_ms: scenario.start_ms,
            now_ms: 0,
            stop: CancellationToken::new(),
        };
        scene.lead(&context, rng(2));
        scene.replica.elect();
        scene.time.advance(Duration::ZERO).await;
        scene.apply(&scenario.config.fleet, false).await?;
        Ok(scene)
    }

    /// Starts the leader and its controllers.
    fn lead(&self, context: &SharedContext, rng: SharedRng) {
        let known = self.clouds.clone();
        let build: navarch_controllers::ProviderFactory = Box::new(move |spec| {
            let cloud = known.get(&spec.name).ok_or("the provider has no simulated cloud")?;
            Ok(Arc::clone(cloud) as Arc<dyn Provider>)
        });
        let providers = Providers::built_by(build, "simulation".to_owned(), context.clock.clone());
        // The simulation has only pushed metrics and heartbeat metrics. Prometheus is not
        // simulated.
        let metrics = Sources::new(context.clock.clone()).with(Arc::new(Pushed::default()));
        // No real workload system is notified about simulated nodes. The drains of a pool without
        // jobs therefore finish immediately.
        let mut notifiers = Notifiers::built_by(Box::new(|_| Ok(NotificationTargets::noop())));
        if let Some(scheduler) = self.workload.as_ref().map(|one| Arc::clone(&one.scheduler)) {
            notifiers =
                notifiers.with_schedulers(Box::new(move |_| Ok(Arc::clone(&scheduler) as _)));
        }
        let parts = self.replica.controller_parts(providers.with_chance(rng), notifiers, metrics);
        let parts = LeaderParts {
            store: self.replica.store.clone(),
            liveness: Arc::clone(&self.replica.liveness),
            controllers: Arc::new(move || navarch_controllers::all(&parts)),
            reports: Reports::default(),
            spawner: Arc::clone(&context.spawner),
            name: "simulation".to_owned(),
            half_lease: Duration::from_millis(300),
        };
        let leader = Leader::new(parts, "simulation".to_owned());
        context.spawner.spawn("leader", leader.run(self.stop.clone()));
    }

    pub(super) fn fleet(&self) -> Arc<FleetState> {
        self.replica.store.view().fleet
    }

    /// Submits a proposal with the actor `operator`.
    pub(super) async fn propose(&self, kind: Kind) -> Result<Committed, ProposeError> {
        self.replica.propose(kind, &Author::caller("operator")).await
    }

    pub(super) async fn apply(&self, spec: &FleetSpec, force: bool) -> Result<(), SimError> {
        let mut spec = spec.clone();
        if let Some(workload) = &self.workload {
            workload.scheduler.configure(&mut spec);
        }
        let apply = ApplyFleetSpec { spec: Some(spec), force, ..ApplyFleetSpec::default() };
        self.propose(Kind::ApplyFleetSpec(apply)).await?;
        Ok(())
    }

    /// Fast-forwards through an idle period. Heartbeats are backfilled, and controllers run once
    /// afterward.
    fn skip(&mut self, ms: u64) {
        self.time.skip(Duration::from_millis(ms));
        self.now_ms += ms;
        let (fleet, log_ms) = (self.fleet(), self.replica.store.log_time_ms());
        let interval_ms = interval_hint_ms(fleet.settings(), fleet.node_count());
        self.agents.skip_to(
            fleet.settings(),
            interval_ms,
            self.start_ms + self.now_ms,
            |id, age_ms, metrics| {
                if let Some(node) = fleet.node(id) {
                    self.replica.liveness.record_heartbeat(
                        node.number,
                        log_ms - age_ms,
                        Some(metrics),
                        interval_ms,
                    );
                }
            },
        );
    }

    /// Lets the machines that are in service share their pool's work for one tick.
    fn share_work(&self, tick_ms: u64) {
        let fleet = self.fleet();
        let serves =
            |node: &&Arc<Node>| in_service(node) && self.agents.can_serve(node.id.as_str());
        let machines = |pool: &str| Machines {
            paid: self.bills.billed(pool),
            serving: fleet.nodes_in_pool(pool).filter(serves).map(|_| 1).sum(),
        };
        let shares = self.work.lock().serve(self.now_ms, tick_ms, machines);
        *self.agents.shares.lock() = shares;
    }

    /// Returns the mean GPU utilization of the given nodes, ignoring those that are gone, lost or
    /// report none.
    fn utilization<'a>(
        &self,
        fleet: &FleetState,
        nodes: impl Iterator<Item = &'a Arc<Node>>,
    ) -> Option<f64> {
        let reported =
            |node: &'a Arc<Node>| self.replica.liveness.last_seen(fleet, node.number)?.utilization;
        let (sum, count) = nodes
            .filter(|node| !node.is_gone() && !node.is_lost())
            .filter_map(reported)
            .fold((0.0, 0_u32), |(sum, count), one| (sum + f64::from(one), count + 1));
        (count > 0).then(|| sum / f64::from(count))
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Creates a simulated cloud for each provider in any of the scenario's configurations.
fn clouds(scenario: &Scenario, context: &SharedContext) -> BTreeMap<String, Arc<Cloud>> {
    let configurations = scenario.configurations();
    let specs = configurations.iter().flat_map(|config| &config.fleet.providers);
    let cloud = |spec: &navarch_proto::fleet::ProviderSpec| {
        let plan = scenario.clouds.get(&spec.name).cloned().unwrap_or_default();
        let cloud = Cloud::new(&spec.name, &plan, spec.gpu_count, context);
        (spec.name.clone(), Arc::new(cloud))
    };
    specs.map(cloud).collect()
}

#[async_trait]
impl SimulationTarget for Scene {
    async fn pass_until(&mut self, at_ms: u64) -> Result<(), SimError> {
        if at_ms > self.now_ms + WAKE_MS {
            self.skip(at_ms - self.now_ms - WAKE_MS);
        }
        while self.now_ms < at_ms {
            let tick = TICK_MS.min(at_ms - self.now_ms);
            self.time.advance(Duration::from_millis(tick)).await;
            self.now_ms += tick;
            self.share_work(tick);
            self.deliver_agent_messages().await;
            self.run_agent_commands().await?;
            self.invariants.check(&self.fleet());
        }
        // Advancing the fake clock by zero lets controllers react to the agents' messages before
        // time moves on.
        self.time.advance(Duration::ZERO).await;
        Ok(())
    }

    fn idle_ms(&self) -> u64 {
        self.workload
            .as_ref()
            .filter(|_| self.work.lock().is_empty())
            .map_or(0, |workload| workload.idle_ms(&self.fleet(), self.start_ms + self.now_ms))
    }

    fn invariants(&self) -> Vec<Verdict> {
        self.invariants.verdicts()
    }

    async fn perform(&mut self, step: &Step) -> Result<String, SimError> {
        let done = self.act(step).await;
        self.time.advance(Duration::ZERO).await;
        done.map_err(|reason| SimError::Step { step: step.to_string(), reason })
    }

    async fn observe(&mut self) -> Result<Snapshot, SimError> {
        let fleet = self.fleet();
        let now = LogTime::from_ms(self.start_ms + self.now_ms);
        let total = self.bills.total(now.as_ms());
        let state = |pool: &Arc<navarch_fleet::Pool>| {
            let info = pool_info(&fleet, pool);
            let utilization = self.utilization(&fleet, fleet.nodes_in_pool(&info.name));
            let state = PoolSnapshot {
                target: info.target,
                size: info.size,
                healthy: self.replica.liveness.healthy_nodes(&fleet, &info.name, now),
                utilization,
                peak: total.peaks.get(&info.name).copied().unwrap_or(0),
            };
            (info.name, state)
        };
        Ok(Snapshot {
            pools: fleet.pools().map(state).collect(),
            machines: total.machines,
            launched: total.launched,
            spending: total.spending,
            accounted: Some(dollars(fleet.spending((0, u32::MAX), now).values().sum())),
            duplicate_launches: total.duplicate_launches,
            losses: self.workload.as_ref().map(Workload::losses),
            work: self.work.lock().totals(),
        })
    }

    async fn events_since(&mut self, index: u64) -> Result<Vec<FleetEvent>, SimError> {
        let fleet = self.fleet();
        let events = fleet.events_since(index, EVENT_BATCH_SIZE);
        Ok(events.map(|event| FleetEvent::clone(event)).collect())
    }
}

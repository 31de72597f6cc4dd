use bytes::Bytes;
use navarch_fleet::HIGHEST_LEVEL;
use navarch_proto::fleet::{ScalePool, proposal::Kind};
use navarch_store::OPERATING_LEVEL;

use super::{
    agent_link::AgentLink,
    control_plane::ControlPlane,
    coverage::Coverage,
    error::SwarmError,
    operator::Operator,
    oracle::{Oracle, Violation},
    scenario::{Action, Event, Fault, Scenario, flow},
    setup::pool_name,
    time::{MINUTE, NEVER, SECOND, START, after, elapsed},
    world::{SharedWorld, World},
};

/// The simulation's time step while there is activity. It doubles after each step without activity.
const SHORTEST_STEP: u64 = 5 * SECOND;
const LONGEST_STEP: u64 = MINUTE;

/// Runs scenarios.
#[derive(Default)]
#[non_exhaustive]
pub struct Swarm {}

/// The result of one simulation run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The invariant violation at which the simulation stopped.
    pub violation: Option<Violation>,
    /// The scenario's events and the fleet's event log, one line each, in order.
    pub log: Vec<String>,
    /// The combinations of safety check outcome and operation cause that the run reached.
    pub coverage: Coverage,
    /// The Raft log from its first entry up to the first restore of a snapshot.
    pub entries: Vec<Bytes>,
}

struct Run<'a> {
    world: SharedWorld,
    plane: ControlPlane,
    operator: Operator,
    oracle: Oracle,
    /// The events that are still to come.
    events: &'a [Event],
    rises_at: u64,
    /// The index of the last fleet event that was copied to the simulation's log.
    logged: u64,
    outcome: Outcome,
}

impl Swarm {
    /// Runs a scenario to its end or to its first violation.
    ///
    /// # Errors
    ///
    /// Fails if the control plane rejects the scenario's configuration or feature level.
    pub fn run(&self, scenario: &Scenario) -> Result<Outcome, SwarmError> {
        Self::run_with(scenario, &|_| ())
    }

    /// Runs a scenario, and calls `tamper` before each check. That lets tests cause violations.
    pub(super) fn run_with(
        scenario: &Scenario,
        tamper: &dyn Fn(&mut World),
    ) -> Result<Outcome, SwarmError> {
        let mut run = Run::start(scenario)?;
        let (end, mut step) = (after(START, scenario.duration), SHORTEST_STEP);
        while run.plane.now() < end && run.outcome.violation.is_none() {
            let lines = run.outcome.log.len();
            run.step(tamper)?;
            let is_quiet = run.outcome.log.len() == lines;
            step = if is_quiet { LONGEST_STEP.min(step * 2) } else { SHORTEST_STEP };
            run.plane.advance_to(run.next_change().min(run.plane.now() + step));
        }
        Ok(Outcome { entries: run.plane.take_entries(), ..run.outcome })
    }
}

impl<'a> Run<'a> {
    fn start(scenario: &'a Scenario) -> Result<Self, SwarmError> {
        if scenario.level < OPERATING_LEVEL {
            return Err(SwarmError::OldLevel(scenario.level));
        }
        let world = SharedWorld::new(scenario.seed, scenario.setup.clone());
        world.lock().tracks_parts = scenario.level > OPERATING_LEVEL;
        let mut plane = ControlPlane::new(&world, scenario.seed);
        plane.open_session()?;
        plane.raise_level(scenario.level)?;
        plane.apply(&scenario.setup)?;
        let pools = scenario.setup.pools.iter().enumerate();
        for (index, pool) in pools.filter(|(_, pool)| pool.external.is_none()) {
            let (pool, target) = (pool_name(index), pool.nodes);
            let scale = ScalePool { pool, target, ..ScalePool::default() };
            plane.require("set a pool's target", Kind::ScalePool(scale))?;
        }
        Ok(Self {
            world,
            plane,
            operator: Operator::default(),
            oracle: Oracle::default(),
            events: &scenario.events,
            rises_at: scenario.rises_at.map_or(NEVER, |at| after(START, at)),
            logged: 0,
            outcome: Outcome::default(),
        })
    }

    fn step(&mut self, tamper: &dyn Fn(&mut World)) -> Result<(), SwarmError> {
        let now = self.plane.now();
        self.world.lock().advance_to(now, &self.plane.fleet());
        while let Some(event) = self.events.first().filter(|event| after(START, event.at) <= now) {
            self.events = &self.events[1..];
            self.perform(event)?;
        }
        if self.rises_at <= now {
            self.plane.raise_level(HIGHEST_LEVEL)?;
        }
        self.operator.follow_up(&mut self.world.lock(), &mut self.plane)?;
        let agents = AgentLink { plane: &self.plane };
        agents.exchange(&mut self.world.lock());
        self.plane.reconcile();
        self.operator.watch_drains(&mut self.world.lock(), &mut self.plane);
        self.log_fleet_events();
        let (mut world, fleet) = (self.world.lock(), self.plane.fleet());
        world.read_manual_requests(&fleet);
        tamper(&mut world);
        self.outcome.coverage.observe(&world, &fleet);
        self.outcome.violation = self.oracle.check(&mut world, &fleet, self.plane.liveness());
        Ok(())
    }

    fn perform(&mut self, Event { target, action, .. }: &Event) -> Result<(), SwarmError> {
        let mut world = self.world.lock();
        let machine = match action {
            Action::Fault(Fault::LeaderChange) => self.plane.open_session().map(|()| None)?,
            Action::Fault(Fault::WrongTermination) => {
                let machine = world.select(*target, |machine| !machine.is_orphan);
                machine
                    .inspect(|number| self.plane.terminate_undrained(&world.machines[*number].id))
            }
            Action::Fault(fault) => world.inject(fault, *target),
            Action::Command(command) => {
                self.operator.command(command, *target, &mut world, &mut self.plane)?
            }
        };
        let subject = machine.map_or("-", |number| &world.machines[number].id);
        self.outcome.log.push(format!(
            "{} scenario {subject} {}",
            elapsed(world.now),
            flow(action)
        ));
        Ok(())
    }

    fn log_fleet_events(&mut self) {
        let (fleet, at) = (self.plane.fleet(), self.plane.now());
        for event in fleet.events_since(self.logged, usize::MAX) {
            let (subject, kind, reason) = (&event.subject, &event.kind, &event.reason);
            self.outcome.log.push(format!("{} {kind} {subject} {reason}", elapsed(at)));
        }
        self.logged = fleet.last_event_index();
    }

    fn next_change(&self) -> u64 {
        let event = self.events.first().map_or(NEVER, |event| after(START, event.at));
        event.min(self.operator.next_plan()).min(self.world.lock().next_change())
    }
}

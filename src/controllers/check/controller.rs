use std::time::Duration;

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, LogTime, Node};
use navarch_proto::{
    api::{ActiveCheck, CheckVerdict, Sweep, SweepState},
    fleet::{AdvanceSweep, proposal::Kind},
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    routine, runs,
    search::{Candidate, Search},
    standing::Standings,
    workload::Workload,
};

const BUSY_PERIOD: Duration = Duration::from_secs(2);
/// The period while a node is out of service until its test.
const TEST_PERIOD: Duration = Duration::from_secs(5);
const IDLE_PERIOD: Duration = Duration::from_secs(30);
/// How many times one reconciliation may advance a sweep (one check applied to a set of nodes). The
/// steps are: record results, evaluate them, mark nodes as passed or faulty, begin the next
/// iteration, create runs and start them.
const MAX_STEPS: usize = 6;

/// The controller that runs active checks, such as bandwidth tests, across a pool's idle nodes.
pub(crate) struct Checks(Box<dyn Workload>);

fn running(fleet: &FleetState) -> impl Iterator<Item = &Sweep> {
    fleet.sweeps().map(|one| &**one).filter(|one| one.state() == SweepState::Running)
}

/// Returns a key that is equal for machines with the same hardware and settings, which should
/// perform equally.
fn kind(fleet: &FleetState, node: &Node) -> String {
    let settings = fleet.instance_of(node).and_then(|instance| fleet.settings_of(instance));
    format!("{:?}", (&node.provider, &node.instance_type, node.gpu_count, settings))
}

impl Checks {
    /// Creates the controller for one leader session.
    pub(crate) fn new(workload: impl Workload + 'static) -> Self {
        Self(Box::new(workload))
    }

    fn plan(&self, fleet: &FleetState, now: LogTime) -> Vec<Kind> {
        let advance = |sweep: &Sweep| {
            let change = self.advance(fleet, sweep, now)?;
            Some(Kind::AdvanceSweep(AdvanceSweep {
                sweep_id: sweep.id,
                revision: sweep.revision,
                ..change
            }))
        };
        let mut steps: Vec<_> = running(fleet).filter_map(advance).collect();
        let specs = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
        for spec in specs.filter(|spec| !spec.active_checks.is_empty() && !spec.retiring) {
            let pool = fleet.pool(&spec.name).filter(|_| !fleet.is_paused(&spec.name));
            let Some(pool) = pool.filter(|_| fleet.running_sweep(&spec.name).is_none()) else {
                continue;
            };
            let due = spec.active_checks.iter().filter_map(|check| {
                Some((check.nodes, routine::due(fleet, pool, check, &*self.0, now)?))
            });
            // Among checks that are due for the same reason, single-node checks run before pairwise
            // checks.
            let first = due.min_by_key(|(nodes, sweep)| (sweep.trigger, *nodes));
            steps.extend(first.map(|(_, sweep)| Kind::StartSweep(sweep)));
        }
        steps
    }

    /// Returns the reason to cancel an active check in progress, or `None` if it may continue.
    fn cancellation(
        &self,
        fleet: &FleetState,
        sweep: &Sweep,
        now: LogTime,
    ) -> Option<&'static str> {
        let spec = fleet.pool_spec(&sweep.pool).filter(|spec| !spec.retiring);
        let Some((pool, spec)) = fleet.pool(&sweep.pool).zip(spec) else {
            return Some("the pool is being removed");
        };
        let started = sweep.check.clone().unwrap_or_default();
        let Some(check) = spec.active_checks.iter().find(|one| one.name == started.name) else {
            return Some("the check was removed from the configuration");
        };
        if let Some(pause) = fleet.pause_of(&sweep.pool) {
            Some(pause.cause())
        } else if *check != (ActiveCheck { when: check.when.clone(), ..started }) {
            Some("the check's settings were changed")
        } else {
            (routine::gives_way(sweep.trigger()) && self.0.has_waiting_jobs(fleet, &pool.name, now))
                .then_some("jobs may be waiting for the nodes that the check uses")
        }
    }

    fn advance(&self, fleet: &FleetState, sweep: &Sweep, now: LogTime) -> Option<AdvanceSweep> {
        if let Some(message) = self.cancellation(fleet, sweep, now) {
            let (end, message) = (SweepState::Canceled.into(), message.to_owned());
            return Some(AdvanceSweep { end, message, ..AdvanceSweep::default() });
        }
        if sweep.runs.iter().any(runs::is_open) {
            return runs::advance(fleet, sweep, &*self.0, now);
        }
        let check = sweep.check.as_ref()?;
        let nodes = fleet.nodes_in_pool(&sweep.pool).map(|node| {
            let last = node.last_check(&check.name);
            Candidate {
                id: node.id.as_str(),
                kind: kind(fleet, node),
                domain: node.nearest_domain(),
                obstacle: fleet.obstacle_in(sweep, node, now),
                awaits_test: node.awaits_test(),
                is_void: node.is_void_in(sweep),
                is_idle: self.0.is_idle(fleet, node, now),
                has_passed: last.is_some_and(|one| one.verdict() == CheckVerdict::Passed),
                measurement: last.and_then(|one| one.measurement),
                wrong_runs: node
                    .wrong_runs(now)
                    .filter(|run| run.check == check.name)
                    .cloned()
                    .collect(),
            }
        });
        let nodes: Vec<_> = nodes.collect();
        let distance = |one: &str, two: &str| {
            fleet.node(one).zip(fleet.node(two)).map_or(u32::MAX, |(one, two)| one.distance(two))
        };
        Search { sweep, nodes: &nodes, distance: &distance, standings: Standings::of(sweep) }
            .next(now)
    }
}

#[async_trait]
impl Controller for Checks {
    fn name(&self) -> &'static str {
        "active-checks"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        match running(fleet).next() {
            Some(_) => BUSY_PERIOD,
            None if fleet.tracked_nodes().any(|node| node.awaits_test()) => TEST_PERIOD,
            None => IDLE_PERIOD,
        }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::CheckStarted,
            EventKind::CommandFinished,
            EventKind::OperationFinished,
            EventKind::InstanceRunning,
            EventKind::NodeReady,
            EventKind::NodeUncordoned,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        for _ in 0..MAX_STEPS {
            let steps = self.plan(&leader.view().fleet, LogTime::from_ms(leader.now_ms()));
            if steps.is_empty()
                || leader.apply_steps(steps, &mut report).await.is_break()
                || report.failed > 0
            {
                break;
            }
        }
        report
    }
}

//! Tests of launch groups, together with the controllers that follow a pool's demand.

use std::collections::BTreeMap;

use navarch_analysis::{ProblemKind, list_problems};
use navarch_fleet::{InstanceState, dollars};
use navarch_proto::fleet::{
    Autoscaling, Budget, Demand, FailInstance, FailureKind, NotifierSpec, PausePool,
    RecordPurchase, RecordTermination, RetryPool, SlurmSpec, Workload, autoscaling::Strategy,
};
use navarch_scaling::Autoscalers;

use super::*;
use crate::{
    instance::{launch::shortage, objections},
    operation::controller::Operations,
    pool::{autoscaler::Autoscaler, scale_down::ScaleDown},
    scheduler::scheduler_nodes::SchedulerNodes,
    testing::{TestFleet, pool, scheduler::ScriptedScheduler, spec},
};

/// A single-zone pool with the default cooldown and timeout, and a job that needs four machines.
struct Fixture {
    world: TestFleet,
    slurm: Arc<ScriptedScheduler>,
    controllers: Vec<Box<dyn Controller>>,
    capacity: BTreeMap<&'static str, usize>,
    /// How the cloud refuses a launch in a full zone. With `None`, it does not respond.
    refusal: Option<FailureKind>,
    accepts_terminations: bool,
    requests: u32,
    launches: u32,
}

impl Fixture {
    fn new(zones: &[(&'static str, usize)], change: impl FnOnce(&mut PoolSpec)) -> Self {
        let slurm = SlurmSpec { url: "http://slurm.example".to_owned(), ..SlurmSpec::default() };
        let (r#type, slurm) = ("slurm".to_owned(), Some(slurm));
        let mut pool = PoolSpec {
            single_zone: true,
            zones: zones.iter().map(|(zone, _)| (*zone).to_owned()).collect(),
            autoscaling: Some(Autoscaling { strategy: Some(Strategy::Demand(Demand::default())) }),
            notifier: Some(NotifierSpec { r#type, slurm, ..NotifierSpec::default() }),
            ..pool("a", 0, 8)
        };
        change(&mut pool);
        let world = TestFleet::with_spec(spec(vec![pool]));
        let (slurm, all) = (Arc::new(ScriptedScheduler::default()), world.schedulers());
        let autoscaler =
            Autoscaler::new(Arc::clone(&world.metrics), Autoscalers::default(), all.clone());
        let providers = Arc::clone(&world.providers);
        let controllers: Vec<Box<dyn Controller>> = vec![
            Box::new(SchedulerNodes::new(Arc::new(slurm.notifiers()), all.clone())),
            Box::new(LaunchGroupController { providers, schedulers: all.clone() }),
            Box::new(autoscaler),
            Box::new(ScaleDown::new(Arc::clone(&world.liveness), all.clone())),
            Box::new(Operations { schedulers: all, ..world.operations() }),
        ];
        slurm.wait_for_nodes(&[4]);
        let (capacity, refusal) = (zones.iter().copied().collect(), Some(FailureKind::Capacity));
        Self {
            world,
            slurm,
            controllers,
            capacity,
            refusal,
            accepts_terminations: true,
            launches: 0,
            requests: 0,
        }
    }

    async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.world.advance(5).await;
            for node in self.world.fleet().nodes().filter(|node| !node.is_gone()) {
                self.world.heartbeat(node.id.as_str(), 0.0);
            }
            for controller in &mut self.controllers {
                self.world.reconcile(&mut **controller);
            }
            let fleet = self.world.fleet();
            let planner = LaunchPlanner::new(&fleet, &self.world.providers, self.now());
            let steps = shortage::plan(&planner, || {
                self.requests += 1;
                format!("i{}", self.requests)
            });
            for step in steps {
                self.world.accept(step);
            }
            self.respond_as_cloud();
        }
    }

    fn respond_as_cloud(&mut self) {
        let fleet = self.world.fleet();
        let terminating = fleet.instances_in_state(InstanceState::Terminating);
        for one in terminating.filter(|_| self.accepts_terminations) {
            let ended = RecordTermination { instance_id: one.id.to_string(), ended_ms: 0 };
            self.world.accept(Kind::RecordTermination(ended));
            self.slurm.leave(one.id.as_str());
        }
        for one in fleet.instances_in_state(InstanceState::Provisioning) {
            let (instance_id, machine) = (one.id.to_string(), format!("m-{}", one.id));
            let has_room = self.zones().matches(&*one.zone).count() < self.capacity[&*one.zone];
            if has_room || &*one.market == "flex" {
                self.world.accept(Kind::RecordPurchase(RecordPurchase {
                    instance_id,
                    provider_ref: machine.clone(),
                    price_per_hour: 60.0,
                    ..RecordPurchase::default()
                }));
            } else if let Some(kind) = self.refusal {
                let failed = FailInstance { instance_id, kind: kind.into(), ..Default::default() };
                self.world.accept(Kind::FailInstance(failed));
            }
            if has_room {
                self.launches += 1;
                self.world.register(&machine, &one.zone, None);
                self.slurm.join(one.id.as_str(), one.id.as_str());
            }
        }
    }

    fn now(&self) -> LogTime {
        LogTime::from_ms(self.world.now_ms())
    }

    /// Returns the zone of each running machine, such as `xxx`.
    fn zones(&self) -> String {
        let fleet = self.world.fleet();
        fleet.instances_in_state(InstanceState::Running).map(|one| one.zone.to_string()).collect()
    }

    fn pool(&self) -> Arc<Pool> {
        Arc::clone(self.world.fleet().pool("a").unwrap())
    }

    fn has_problem(&self) -> bool {
        let problems = list_problems(&self.world.fleet(), self.now());
        problems.iter().any(|one| one.kind == ProblemKind::LaunchGroup)
    }
}

const ONE_ZONE: &[(&str, usize)] = &[("x", 3)];
const TWO_ZONES: &[(&str, usize)] = &[("x", 3), ("y", 8)];

#[tokio::test(flavor = "current_thread")]
async fn launch_group_tries_each_zone_once_despite_the_cooldown() {
    let mut test = Fixture::new(&[("x", 3), ("y", 2), ("z", 8)], |_| {});
    test.run(120).await;
    assert_eq!((test.zones().as_str(), test.launches), ("zzzz", 9));
    assert_eq!((test.pool().failed_launches(), test.pool().active_group()), (0, None));

    let mut test = Fixture::new(&[("x", 3), ("y", 2)], |_| {});
    test.run(500).await;
    assert_eq!((test.zones().as_str(), test.launches), ("yy", 5));
}

#[tokio::test(flavor = "current_thread")]
async fn termination_in_a_zone_that_the_group_has_left_is_not_withdrawn() {
    let mut test = Fixture::new(&[("x", 3), ("y", 2)], |_| {});
    test.accepts_terminations = false;
    test.run(120).await;
    let fleet = test.world.fleet();
    assert_eq!((test.zones().as_str(), test.pool().target), ("yy", 4));
    let terminating = fleet.instances_in_state(InstanceState::Terminating);
    let objections = terminating.map(|one| objections::of_operation(&fleet, one, test.now()));
    assert_eq!(Vec::from_iter(objections), [None, None, None]);
}

#[rstest::rstest]
#[case::unknown_result(None, |_: &mut PoolSpec| {})]
#[case::regional_quota(Some(FailureKind::Quota), |_: &mut PoolSpec| {})]
#[case::min_nodes(Some(FailureKind::Capacity), |pool: &mut PoolSpec| pool.min_nodes = 1)]
#[case::cost_budget(Some(FailureKind::Capacity), |pool: &mut PoolSpec| {
    pool.budget = Some(Budget { dollars_a_month: 10.0, at_percent: Vec::new(), hold: true });
})]
#[tokio::test(flavor = "current_thread")]
async fn launch_group_stays_if_another_zone_would_not_help(
    #[case] refusal: Option<FailureKind>,
    #[case] change: fn(&mut PoolSpec),
) {
    let mut test = Fixture { refusal, ..Fixture::new(TWO_ZONES, change) };
    test.run(300).await;
    assert_eq!((test.zones().as_str(), test.launches), ("xxx", 3));
}

#[tokio::test(flavor = "current_thread")]
async fn incomplete_launch_group_is_released_for_doubling_delays_however_many_jobs_wait() {
    let mut test = Fixture::new(ONE_ZONE, |_| {});
    test.slurm.wait_for_nodes(&[5, 4, 4]);
    test.run(590).await;
    assert_eq!(test.zones(), "xxx");
    test.run(60).await;
    assert_eq!((test.zones().as_str(), test.has_problem()), ("", false));
    let cost = dollars(launch_group_cost(test.pool().deferred_group().unwrap(), test.now()));
    assert!((30.0..32.5).contains(&cost), "{cost}");
    test.run(600).await;
    assert_eq!((test.zones().as_str(), test.launches), ("xxx", 6));
    test.run(1_700).await;
    assert_eq!((test.zones().as_str(), test.launches, test.has_problem()), ("", 6, true));

    test.capacity.insert("x", 8);
    test.world.accept(Kind::RetryPool(RetryPool { pool: "a".to_owned(), ..Default::default() }));
    test.run(20).await;
    assert_eq!((test.zones().len(), test.has_problem()), (8, false));
}

#[tokio::test(flavor = "current_thread")]
async fn smaller_job_gets_machines_while_a_launch_group_is_deferred() {
    let mut test = Fixture::new(ONE_ZONE, |_| {});
    test.run(650).await;
    test.slurm.wait_for_nodes(&[4, 2]);
    test.run(20).await;
    assert_eq!(test.zones(), "xx");
    test.slurm.wait_for_nodes(&[]);
    test.run(20).await;
    assert_eq!(test.pool().launch_groups, None);
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_starts_on_a_released_member_is_not_ended() {
    let mut test = Fixture::new(TWO_ZONES, |pool| {
        pool.workload = Some(Workload { drain_deadline_ms: 30_000, ..Workload::default() });
    });
    test.run(15).await;
    assert!(test.world.node("m-i1").operation().is_some(), "the release has begun");
    test.slurm.run("i1", &["job 7"]);
    test.run(120).await;
    assert_eq!(test.pool().active_group().unwrap().members.len(), 2);
    test.run(600).await;
    assert_eq!(test.zones(), "x");
    assert!(test.world.instance("i1").is_live() && test.world.node("m-i1").operation().is_none());
}

#[rstest::rstest]
#[case::min_nodes(|pool: &mut PoolSpec| pool.min_nodes = 2, "xx")]
#[case::reservation(|pool: &mut PoolSpec| pool.providers[0].reservation = "r-1".to_owned(), "xxx")]
#[tokio::test(flavor = "current_thread")]
async fn timeout_keeps_the_machines_that_are_paid_for_anyway(
    #[case] change: fn(&mut PoolSpec),
    #[case] kept: &str,
) {
    let mut test = Fixture::new(ONE_ZONE, change);
    test.run(700).await;
    assert_eq!((test.zones().as_str(), test.launches), (kept, 3));
    assert!(test.pool().deferred_group().is_none_or(|group| group.dollars_an_hour < 0.01));
}

#[tokio::test(flavor = "current_thread")]
async fn timeout_releases_on_demand_machines_and_keeps_older_reserved_ones() {
    let mut test = Fixture::new(&[("x", 2)], |pool| {
        pool.providers.push(crate::testing::pool_provider("other"));
        (pool.providers[0].reservation, pool.providers[1].priority) = ("r-1".to_owned(), 1);
    });
    test.run(5).await;
    test.capacity.insert("x", 3);
    test.run(700).await;
    assert_eq!((test.zones().as_str(), test.launches), ("xx", 3));
    assert!(["i1", "i2"].iter().all(|id| test.world.instance(id).is_live()));
    assert!(test.pool().deferred_group().unwrap().dollars_an_hour < 0.01);
}

#[tokio::test(flavor = "current_thread")]
async fn queued_flex_requests_do_not_start_the_timeout() {
    let mut test = Fixture::new(&[("x", 0)], |pool| pool.providers[0].market = "flex".to_owned());
    test.run(700).await;
    assert_eq!(test.world.fleet().pool_counts("a").pending_registration, 4);
    assert_eq!(test.pool().active_group().unwrap().billed_since_ms, 0);
}

#[tokio::test(flavor = "current_thread")]
async fn launch_group_without_a_timeout_is_kept_and_raises_a_problem() {
    let mut test = Fixture::new(TWO_ZONES, |pool| {
        pool.workload = Some(Workload { keeps_partial_gangs: true, ..Workload::default() });
    });
    test.run(500).await;
    assert!(!test.has_problem());
    test.run(200).await;
    assert_eq!((test.zones().as_str(), test.has_problem()), ("xxx", true));
}

#[rstest::rstest]
#[case::silent_scheduler(|test: &Fixture| test.slurm.silence(true))]
#[case::pause(|test: &Fixture| {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    test.world.accept(Kind::PausePool(pause));
})]
#[tokio::test(flavor = "current_thread")]
async fn launch_group_is_not_released_while_the_leader_may_not_act(#[case] prevent: fn(&Fixture)) {
    let mut test = Fixture::new(ONE_ZONE, |_| {});
    test.run(60).await;
    prevent(&test);
    test.run(700).await;
    assert_eq!((test.zones().as_str(), test.pool().gang_limit()), ("xxx", None));
}

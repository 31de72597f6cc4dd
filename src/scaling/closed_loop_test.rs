//! Properties of every strategy in a closed loop: a pool's machines share its work, so the
//! utilization depends on the strategy's earlier decisions.

use navarch_host::SharedRng;
use navarch_proto::fleet::{
    Autoscaling, Composite, Predictive, Queue, Reactive, Scheduled, Window, autoscaling::Strategy,
};

use super::{
    Ceilings, Limits, PoolView, Sample, ScalingHolds, ServingHistory, decide_safely, plan_target,
};

const RUN_MS: u64 = 30_000;
const HOUR: u64 = 120;
const SEEDS: u64 = 12;

fn of(strategy: Strategy) -> Autoscaling {
    Autoscaling { strategy: Some(strategy) }
}

fn reactive(scale_up_at: f64, scale_down_at: f64) -> Autoscaling {
    of(Strategy::Reactive(Reactive { scale_up_at, scale_down_at }))
}

fn queue() -> Autoscaling {
    of(Strategy::Queue(Queue { jobs_per_node: 70 }))
}

fn predictive(scale_down: bool, fallback: Option<Autoscaling>) -> Autoscaling {
    let fallback = fallback.map(Box::new);
    let spec = Predictive { lookback_window: 10, growth_factor: 1.2, fallback, scale_down };
    of(Strategy::Predictive(Box::new(spec)))
}

fn scheduled(start_hour: u32, min_nodes: u32, fallback: Option<Autoscaling>) -> Autoscaling {
    let window = Window { start_hour, end_hour: 24, min_nodes, max_nodes: 60, ..Window::default() };
    let (schedule, fallback) = (vec![window], fallback.map(Box::new));
    of(Strategy::Scheduled(Box::new(Scheduled { schedule, fallback, ..Scheduled::default() })))
}

fn composite(mode: &str, autoscalers: &[Autoscaling]) -> Autoscaling {
    of(Strategy::Composite(Composite { mode: mode.to_owned(), autoscalers: autoscalers.to_vec() }))
}

/// The strategies that can both grow and shrink a pool, alone and in each kind of composite.
fn strategies() -> Vec<Autoscaling> {
    let alone = [
        reactive(80.0, 20.0),
        reactive(80.0, 60.0),
        reactive(70.0, 40.0),
        queue(),
        predictive(true, None),
        predictive(false, Some(reactive(80.0, 60.0))),
        predictive(true, Some(reactive(70.0, 20.0))),
        scheduled(0, 1, Some(reactive(80.0, 60.0))),
    ];
    let pairs = alone.iter().zip(alone.iter().cycle().skip(3));
    let combined = pairs.flat_map(|(one, other)| {
        ["max", "min", "avg"].map(|mode| composite(mode, &[one.clone(), other.clone()]))
    });
    combined.chain(alone.clone()).collect()
}

/// A pool in a cloud with seeded boot times, failed launches, drains and gaps in its metrics.
struct Pool {
    rng: SharedRng,
    strategy: Autoscaling,
    run: u64,
    target: u32,
    serving: u32,
    /// The run in which each booting machine is ready, and in which each draining one is gone.
    booting: Vec<u64>,
    leaving: Vec<u64>,
    boot_runs: usize,
    drain_runs: u64,
    cooldown_ms: u64,
    holds: ScalingHolds,
    samples: Vec<Sample>,
    history: ServingHistory,
    has_gaps: bool,
    has_queue: bool,
}

impl Pool {
    fn new(strategy: &Autoscaling, seed: u64, serving: u32) -> Self {
        let rng = SharedRng::seeded(seed);
        Self {
            boot_runs: 1 + rng.below(24),
            drain_runs: [0, 0, HOUR][rng.below(3)],
            cooldown_ms: [30_000, 300_000][rng.below(2)],
            has_gaps: rng.below(2) == 0,
            rng,
            strategy: strategy.clone(),
            run: 0,
            target: serving,
            serving,
            booting: Vec::new(),
            leaving: Vec::new(),
            holds: ScalingHolds::default(),
            samples: Vec::new(),
            history: ServingHistory::new(0),
            has_queue: true,
        }
    }

    /// Serves `work` for some runs, and returns the targets. One machine serves 100.
    fn serve(&mut self, work: u32, runs: u64) -> Vec<u32> {
        let run = |_| {
            self.move_machines();
            self.decide(work);
            self.target
        };
        (0..runs).map(run).collect()
    }

    fn move_machines(&mut self) {
        self.run += 1;
        let run = self.run;
        self.leaving.retain(|gone| *gone > run);
        for _ in self.booting.extract_if(.., |ready| *ready <= run) {
            self.serving += u32::from(self.rng.below(8) > 0);
        }
        while self.serving + count(&self.booting) < self.target {
            match self.leaving.pop() {
                Some(_) => self.serving += 1,
                None => self.booting.push(run + (self.boot_runs + self.rng.below(4)) as u64),
            }
        }
        while self.serving + count(&self.booting) > self.target {
            if self.booting.pop().is_none() {
                self.serving -= 1;
                self.leaving.push(run + self.drain_runs);
            }
        }
    }

    fn decide(&mut self, work: u32) {
        let (now_ms, leaving, booting) =
            (self.run * RUN_MS, count(&self.leaving), count(&self.booting));
        let share = f64::from(work) / f64::from(self.serving + leaving);
        let noisy = (share * (0.99 + 0.02 * self.rng.share())).min(100.0);
        let is_known = self.serving > 0 && !(self.has_gaps && self.rng.below(10) == 0);
        self.samples.extend(is_known.then_some(Sample { at_ms: now_ms, utilization: noisy }));
        let mut view = PoolView {
            target: self.target,
            size: self.serving + booting + leaving,
            healthy: self.serving,
            booting,
            limits: Limits { min: 1, max: 60 },
            utilization: is_known.then_some(noisy),
            history: self.samples[self.samples.len().saturating_sub(10)..].to_vec(),
            queue_depth: (self.has_queue && is_known).then_some(work),
            provisioning_delay_ms: self.boot_runs as u64 * RUN_MS,
            now_ms,
            ..PoolView::default()
        };
        self.history.observe(now_ms, self.serving, leaving);
        let resizing = self.history.restate(&mut view, now_ms - RUN_MS / 2, RUN_MS);
        let strategy = Some(self.strategy.clone());
        let ceilings = Ceilings { resizing, unknown_nodes: None };
        let decision =
            decide_safely(&mut view, ceilings, |view| plan_target(&strategy, view, self.holds));
        if decision.starts_cooldown() {
            self.holds.scale_up_after_ms = now_ms + self.cooldown_ms;
            self.holds.scale_down_after_ms = now_ms + self.cooldown_ms;
        }
        self.target = decision.target;
    }
}

fn count(machines: &[u64]) -> u32 {
    u32::try_from(machines.len()).unwrap()
}

fn for_each_strategy_and_seed(check: impl Fn(&Autoscaling, u64)) {
    for strategy in &strategies() {
        (0..SEEDS).for_each(|seed| check(strategy, seed));
    }
}

#[test]
fn steady_load_settles() {
    for_each_strategy_and_seed(|strategy, seed| {
        let work = [75, 170, 235, 850][usize::try_from(seed % 4).unwrap()];
        let mut pool = Pool::new(strategy, seed, [1, 6, 20][usize::try_from(seed % 3).unwrap()]);
        pool.serve(work, 12 * HOUR);
        let mut targets = pool.serve(work, 4 * HOUR);
        targets.dedup();
        assert!(targets.len() <= 2, "seed {seed}, {strategy:?}: {targets:?}");
    });
}

#[test]
fn average_grows_a_saturated_pool_until_it_serves_its_work_and_then_settles() {
    for other in [reactive(100.0, 20.0), predictive(true, None), scheduled(0, 2, None)] {
        for seed in 0..SEEDS {
            let strategy = composite("avg", &[reactive(80.0, 20.0), other.clone()]);
            let mut pool = Pool::new(&strategy, seed, 2);
            pool.serve(800, 12 * HOUR);
            let mut targets = pool.serve(800, 4 * HOUR);
            targets.dedup();
            assert!(matches!(targets[..], [9..=13]), "seed {seed}, {other:?}: {targets:?}");
        }
    }
}

#[test]
fn one_need_is_met_once() {
    for_each_strategy_and_seed(|strategy, seed| {
        let most = Pool::new(strategy, seed, 10).serve(850, 3 * HOUR).into_iter().max();
        assert!(most <= Some(13), "seed {seed}, {strategy:?}: {most:?}");
    });
}

#[test]
fn saturated_pool_gives_up_no_machine_that_it_has_launched() {
    for strategy in [
        reactive(80.0, 60.0),
        predictive(true, None),
        predictive(false, Some(reactive(80.0, 60.0))),
    ] {
        let pool = Pool { boot_runs: 60, ..Pool::new(&strategy, 1, 1) };
        let targets = Pool { target: 8, ..pool }.serve(2_000, 50);
        assert!(targets.iter().all(|target| *target >= 8), "{strategy:?}: {targets:?}");
    }
}

#[test]
fn forecast_stays_within_a_schedule_window_of_its_fallback() {
    let window = Window { end_hour: 24, min_nodes: 1, max_nodes: 2, ..Window::default() };
    let scheduled = Scheduled { schedule: vec![window], ..Scheduled::default() };
    let strategy = predictive(true, Some(of(Strategy::Scheduled(Box::new(scheduled)))));
    assert_eq!(Pool::new(&strategy, 1, 2).serve(450, HOUR).into_iter().max(), Some(2));
}

#[test]
fn pool_reaches_its_minimum_when_the_work_ends_and_its_drains_overlap() {
    for_each_strategy_and_seed(|strategy, seed| {
        let mut pool = Pool::new(strategy, seed, 20);
        pool.serve(1_400, HOUR);
        assert_eq!(pool.serve(0, 3 * HOUR).last(), Some(&1), "seed {seed}, {strategy:?}");
    });
}

#[test]
fn overlapping_drains_leave_enough_machines_for_the_work() {
    for seed in 0..SEEDS {
        let mut pool = Pool { drain_runs: HOUR, ..Pool::new(&reactive(80.0, 20.0), seed, 20) };
        let fewest = pool.serve(300, 4 * HOUR).into_iter().min().unwrap();
        assert!((14..=15).contains(&fewest), "seed {seed}: {fewest}");
    }
}

#[test]
fn missing_data_never_lowers_a_maximum() {
    for_each_strategy_and_seed(|strategy, seed| {
        let mut pool = Pool::new(&composite("max", &[strategy.clone(), queue()]), seed, 8);
        pool.has_queue = false;
        assert_eq!(pool.serve(10, HOUR).into_iter().min(), Some(8), "seed {seed}, {strategy:?}");
    });
}

#[test]
fn schedule_window_in_a_composite_opens_during_a_cooldown_as_it_does_alone() {
    for_each_strategy_and_seed(|strategy, seed| {
        let members = [scheduled(1, 30, None), strategy.clone()];
        let mut pool = Pool::new(&composite("max", &members), seed, 2);
        pool.holds.scale_up_after_ms = u64::MAX;
        let opened = pool.serve(200, HOUR + 1).iter().position(|target| *target == 30);
        // The machines are launched ahead by their boot time, in whole minutes.
        assert_eq!(
            opened,
            Some(119 - pool.boot_runs.next_multiple_of(2)),
            "seed {seed}, {strategy:?}"
        );
    });
}

#[test]
fn lack_of_healthy_nodes_in_a_composite_is_made_up_during_a_cooldown_as_it_is_alone() {
    let (limits, queue_depth) = (Limits { min: 3, max: 60 }, Some(700));
    let view =
        PoolView { target: 4, size: 4, healthy: 1, limits, queue_depth, ..PoolView::default() };
    let holds = ScalingHolds { scale_up_after_ms: 1, ..ScalingHolds::default() };
    let strategy = Some(composite("max", &[reactive(80.0, 20.0), queue()]));
    assert_eq!(plan_target(&strategy, &view, holds).target, 5);
}

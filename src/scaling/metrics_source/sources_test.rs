use async_trait::async_trait;
use futures::FutureExt as _;
use navarch_fleet::FleetState;
use navarch_host::FakeClock;
use navarch_proto::fleet::PoolMetricsSpec;

use super::*;

const NOW_MS: u64 = 1_700_000_000_000;
const ALL: Needs =
    Needs { utilization: true, history: true, pending_jobs: true, queue_depth: true };

/// A custom source that returns fixed values and records its queries.
struct StubSource {
    name: &'static str,
    values: PoolMetricValues,
    queries: std::sync::Mutex<Vec<Needs>>,
    clock: Clock,
    takes: Duration,
}

#[async_trait]
impl MetricsSource for StubSource {
    fn name(&self) -> &str {
        self.name
    }

    async fn figures(&self, query: MetricsQuery<'_>) -> PoolMetricValues {
        self.queries.lock().unwrap().push(query.needs);
        if !self.takes.is_zero() {
            self.clock.sleep(self.takes).await;
        }
        self.values.clone()
    }
}

struct Fixture {
    time: Arc<FakeClock>,
    clock: Clock,
}

impl Fixture {
    fn new() -> Self {
        let time = FakeClock::new(NOW_MS);
        Self { clock: Clock::fake(Arc::clone(&time)), time }
    }

    fn stub(&self, name: &'static str, values: PoolMetricValues) -> Arc<StubSource> {
        let (clock, takes) = (self.clock.clone(), Duration::ZERO);
        Arc::new(StubSource { name, values, queries: std::sync::Mutex::default(), clock, takes })
    }

    fn sources(&self, sources: &[&Arc<StubSource>]) -> Sources {
        sources.iter().fold(Sources::new(self.clock.clone()), |all, source| {
            all.with(Arc::clone(source) as Arc<dyn MetricsSource>)
        })
    }
}

fn pool(order: &[&str]) -> PoolSpec {
    let order = order.iter().map(|name| (*name).to_owned()).collect();
    let metrics = Some(PoolMetricsSpec { order, ..PoolMetricsSpec::default() });
    PoolSpec { name: "a".to_owned(), metrics, ..PoolSpec::default() }
}

fn ask(sources: &Sources, pool: &PoolSpec, needs: Needs) -> ResolvedMetrics {
    let fleet = FleetState::default();
    let query = MetricsQuery { fleet: &fleet, pool, needs, now_ms: NOW_MS };
    sources.ask(query).now_or_never().expect("the query must complete without waiting")
}

fn sample(utilization: f64) -> Vec<Sample> {
    vec![Sample { at_ms: NOW_MS, utilization }]
}

#[test]
fn each_pool_metric_comes_from_the_first_metrics_source_that_provides_it() {
    let fixture = Fixture::new();
    let first = fixture.stub(
        "x-first",
        PoolMetricValues {
            utilization: MetricValue::missing("asleep"),
            history: sample(1.0),
            queue_depth: MetricValue::known(70, NOW_MS - 12_900),
            ..PoolMetricValues::default()
        },
    );
    let second = fixture.stub(
        "x-second",
        PoolMetricValues {
            utilization: MetricValue::known(50.0, NOW_MS - 3_000),
            history: sample(50.0),
            pending_jobs: MetricValue::missing("no such job"),
            queue_depth: MetricValue::known(1, NOW_MS),
        },
    );
    let sources = fixture.sources(&[&first, &second]);
    let found = ask(&sources, &pool(&[]), ALL);
    assert_eq!((found.utilization, found.history), (Some(50.0), sample(50.0)));
    assert_eq!((found.pending_jobs, found.queue_depth), (None, Some(70)));
    assert_eq!(found.origins.utilization, "x-second 3 s ago");
    assert_eq!(found.origins.pending_jobs, "x-second: no such job");
    assert_eq!(found.origins.queue_depth, "x-first 12 s ago");
    assert!(
        !second.queries.lock().unwrap()[0].queue_depth,
        "the second source was queried for a metric that was already found"
    );

    let reversed = ask(&sources, &pool(&["x-second", "x-first"]), ALL);
    assert_eq!((reversed.utilization, reversed.queue_depth), (Some(50.0), Some(1)));
    let alone = ask(&sources, &pool(&["x-first"]), ALL);
    assert_eq!((alone.utilization, alone.history.len()), (None, 0));
    assert_eq!(alone.origins.utilization, "x-first: asleep");
    assert_eq!(alone.origins.pending_jobs, "no metrics source provides this metric");
    let typo = ask(&sources, &pool(&["x-frist", "x-second"]), ALL);
    assert_eq!(typo.queue_depth, Some(1));
    assert_eq!(
        typo.origins.pending_jobs,
        "x-frist: this metrics source is not built into the binary that the leader runs; x-second: no such job"
    );
}

#[test]
fn metrics_sources_are_queried_only_for_required_metrics_that_are_still_missing() {
    let fixture = Fixture::new();
    let both = PoolMetricValues {
        utilization: MetricValue::known(50.0, NOW_MS),
        queue_depth: MetricValue::known(1, NOW_MS),
        ..PoolMetricValues::default()
    };
    let (first, second) = (fixture.stub("x-first", both.clone()), fixture.stub("x-second", both));
    let sources = fixture.sources(&[&first, &second]);
    let needs = Needs { utilization: true, ..Needs::default() };
    let found = ask(&sources, &pool(&[]), needs);
    assert_eq!(
        (found.utilization, found.queue_depth),
        (Some(50.0), None),
        "only requested metrics are returned"
    );
    assert_eq!(found.origins.queue_depth, "");
    assert_eq!(first.queries.lock().unwrap().len(), 1);
    assert!(second.queries.lock().unwrap().is_empty());
    assert_eq!(ask(&sources, &pool(&[]), Needs::default()), ResolvedMetrics::default());
    assert_eq!(first.queries.lock().unwrap().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn metrics_source_that_returns_an_invalid_value_or_times_out_yields_a_short_error() {
    let fixture = Fixture::new();
    for value in [f64::NAN, f64::INFINITY, -0.1, 100.1] {
        let values = PoolMetricValues {
            utilization: MetricValue::known(value, NOW_MS),
            ..PoolMetricValues::default()
        };
        let found = ask(&fixture.sources(&[&fixture.stub("x-odd", values)]), &pool(&[]), ALL);
        assert_eq!(found.utilization, None);
        assert_eq!(
            found.origins.utilization,
            "x-odd: the utilization is not a percentage from 0 to 100"
        );
    }
    let long_reason = PoolMetricValues {
        queue_depth: MetricValue::missing("\u{e4}".repeat(5_000)),
        ..PoolMetricValues::default()
    };
    let found = ask(&fixture.sources(&[&fixture.stub("x-long", long_reason)]), &pool(&[]), ALL);
    assert!(found.origins.queue_depth.len() <= MAX_REASON_BYTES + "x-long: ".len());

    let (takes, queries) = (Duration::from_secs(3_600), std::sync::Mutex::default());
    let clock = fixture.clock.clone();
    let hung = Arc::new(StubSource {
        name: "x-hung",
        values: PoolMetricValues::default(),
        queries,
        clock,
        takes,
    });
    let sources = Arc::new(fixture.sources(&[&hung]));
    let asking = Arc::clone(&sources);
    let task = tokio::spawn(async move {
        let (fleet, pool) = (FleetState::default(), pool(&[]));
        asking.ask(MetricsQuery { fleet: &fleet, pool: &pool, needs: ALL, now_ms: NOW_MS }).await
    });
    fixture.time.advance(SOURCE_LIMIT).await;
    assert_eq!(
        task.await.unwrap().origins.queue_depth,
        "x-hung: the metrics source did not answer within 2 s"
    );
}

#[test]
fn panicking_metrics_source_yields_no_data_and_other_sources_still_run() {
    struct PanickingSource;

    #[async_trait]
    impl MetricsSource for PanickingSource {
        fn name(&self) -> &str {
            "x-breaks"
        }

        async fn figures(&self, _: MetricsQuery<'_>) -> PoolMetricValues {
            panic!("no luck")
        }
    }

    let fixture = Fixture::new();
    let values = PoolMetricValues {
        queue_depth: MetricValue::known(7, NOW_MS),
        ..PoolMetricValues::default()
    };
    let other = fixture.stub("x-other", values);
    let sources = Sources::new(fixture.clock.clone()).with(Arc::new(PanickingSource)).with(other);
    let found = ask(&sources, &pool(&[]), ALL);
    assert_eq!(found.queue_depth, Some(7));
    assert_eq!(found.origins.pending_jobs, "x-breaks: the metrics source panicked, no luck");
}

#[tokio::test(flavor = "current_thread")]
async fn follower_samples_only_the_built_in_sources_that_a_pool_uses() {
    let fixture = Fixture::new();
    let stubs = ["pushed", "prometheus", "x-own"]
        .map(|name| fixture.stub(name, PoolMetricValues::default()));
    let pools = [&pool(&[]), &pool(&["prometheus", "x-own"])];
    let pass = AutoscalerPass { fleet: &FleetState::default(), pools: &pools, now_ms: NOW_MS };
    fixture.sources(&stubs.each_ref()).follow(pass).await;
    assert_eq!(stubs.map(|stub| stub.queries.lock().unwrap().len()), [1, 2, 0]);
}

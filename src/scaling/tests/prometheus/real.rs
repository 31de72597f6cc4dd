//! Tests against a real Prometheus server, which scrapes metrics that the test serves.

use std::time::Duration;

use navarch_host::Clock;
use navarch_scaling::metrics_source::MetricValue;

use super::{ALL, Fixture, INTERVAL_MS, MockServer, START_MS, http, process};

/// The timeout for Prometheus to start and scrape. It is generous to allow for busy machines.
const LIMIT: Duration = Duration::from_secs(60);

const METRICS: &str = "\
# TYPE jobs gauge
jobs{state=\"waiting\"} 60
jobs{state=\"running\"} 10
# TYPE gpu_busy gauge
gpu_busy{node=\"1\"} 90.5
gpu_busy{node=\"2\"} 10.5
# TYPE broken gauge
broken NaN
";

#[tokio::test]
async fn queries_to_real_prometheus_yield_a_value_or_a_reason_for_missing_data() {
    let Some(program) = process::program() else {
        return navarch_testing::skip("prometheus is not installed; run tests/peers/install.sh");
    };
    let body = http("200 OK", METRICS)
        .replace("\r\nconnection", "\r\ncontent-type: text/plain; version=0.0.4\r\nconnection");
    let exporter = MockServer::start(body).await;
    let server = process::Process::start(&program, &format!("127.0.0.1:{}", exporter.port));
    let mut fixture = Fixture::new(&server.url);
    fixture.spec().utilization_query = "avg(gpu_busy)".to_owned();
    fixture.spec().pending_jobs_query = "jobs{state='waiting'}".to_owned();
    fixture.spec().queue_depth_query = "sum(jobs)".to_owned();
    let clock = Clock::system();
    let deadline = clock.now() + LIMIT;
    let mut now_ms = START_MS;
    loop {
        let values = fixture.values(ALL, now_ms).await;
        let has_scraped = values.queue_depth == MetricValue::known(70, now_ms);
        // Queries fail immediately until the server listens. A query is retried only after the
        // replicated clock has advanced by one query interval.
        now_ms += INTERVAL_MS;
        if has_scraped {
            break;
        }
        assert!(clock.now() < deadline, "{values:?}");
        clock.sleep(Duration::from_millis(100)).await;
    }
    // Query again, because some of the previous queries may have run before the first scrape.
    let values = fixture.values(ALL, now_ms).await;
    assert_eq!(values.pending_jobs, MetricValue::known(60, now_ms));
    assert_eq!(values.utilization, MetricValue::known(50.5, now_ms));

    for (query, expected) in [
        ("sum(absent_of_all)", "the query result is empty"),
        ("jobs", "the query result has several series; aggregate them"),
        ("broken", "the query result is not a finite number"),
        ("scalar(sum(jobs))", ""),
        ("'70'", "the query result is a string"),
        ("jobs[1m]", "the query result is a range; use an instant vector"),
        ("sum(jobs", "the server returned 400: invalid parameter"),
        ("jobs > 1000", "the query result is empty"),
        ("-sum(jobs)", "the metric's value is negative"),
    ] {
        fixture.spec().queue_depth_query = query.to_owned();
        match fixture.queue_depth(now_ms).await {
            MetricValue::Known(reading) => {
                assert_eq!((reading.value, expected), (70, ""), "{query}")
            }
            MetricValue::Missing(message) => {
                assert!(!expected.is_empty() && message.contains(expected), "{query}: {message}");
            }
            MetricValue::NotTold => panic!("{query}: the metric was not provided"),
        }
    }
}

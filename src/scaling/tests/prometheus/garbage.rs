//! Tests that every server behavior yields either a value or missing data with a reason.

use std::sync::atomic::Ordering;

use navarch_scaling::metrics_source::{MetricValue, PoolMetricValues};

use super::{ALL, Fixture, INTERVAL_MS, MockServer, START_MS, http, one_series};

fn reason<T: std::fmt::Debug>(value: MetricValue<T>) -> String {
    match value {
        MetricValue::Missing(reason) => reason,
        other => panic!("expected a missing value, got {other:?}"),
    }
}

#[tokio::test]
async fn invalid_prometheus_responses_yield_no_data_with_a_reason() {
    let large = format!("{}{}", one_series("70"), " ".repeat(2 << 20));
    for (answer, expected) in [
        (http("200 OK", &one_series("NaN")), "not a finite number"),
        (http("200 OK", &one_series("seventy")), "not a number"),
        (http("200 OK", &one_series("-1")), "negative"),
        (http("200 OK", &one_series("1e300")), "too large"),
        (http("200 OK", "<html>login</html>"), "not in Prometheus format"),
        (http("200 OK", &large), "longer than 1048576 bytes"),
        (http("500 Internal Server Error", "no"), "the server returned 500"),
        (http("503 Service Unavailable", &one_series("70")), "the server returned 503"),
        ("HTTP/1.1 200 OK\r\ncontent-length: 500\r\n\r\n{".to_owned(), "was interrupted"),
        ("nothing of HTTP\r\n\r\n".to_owned(), "error"),
    ] {
        let server = MockServer::start(answer).await;
        let message = reason(Fixture::new(&server.url()).queue_depth(START_MS).await);
        assert!(message.contains(expected), "{expected}: {message}");
        assert!(message.len() < 400, "{message}");
    }
}

#[tokio::test]
async fn unreachable_prometheus_error_omits_the_query_text() {
    let port = MockServer::start("").await.port;
    let message =
        reason(Fixture::new(&format!("http://127.0.0.1:{port}")).queue_depth(START_MS).await);
    assert!(message.contains("refused") && !message.contains("query="), "{message}");
}

/// Following a redirect could send the token to another host.
#[tokio::test]
async fn prometheus_redirects_are_not_followed() {
    let other = MockServer::start(http("200 OK", &one_series("70"))).await;
    let moved =
        format!("HTTP/1.1 302 Found\r\nlocation: {}/\r\ncontent-length: 0\r\n\r\n", other.url());
    let server = MockServer::start(moved).await;
    let message = reason(Fixture::new(&server.url()).queue_depth(START_MS).await);
    assert_eq!(message, "the server returned 302, and redirects are not followed");
    assert!(other.requests().is_empty());
}

#[tokio::test]
async fn prometheus_bearer_token_is_read_from_the_environment() {
    let server = MockServer::start(http("200 OK", &one_series("70"))).await;
    let mut fixture = Fixture::new(&format!("{}/base/", server.url()));
    fixture.spec().token_env = "PROMETHEUS_TOKEN".to_owned();
    assert_eq!(fixture.queue_depth(START_MS).await, MetricValue::known(70, START_MS));
    let request = server.requests().remove(0);
    assert!(
        request.starts_with("GET /base/api/v1/query?query=queue_depth&timeout=5000ms "),
        "{request}"
    );
    assert!(request.contains("authorization: Bearer secret"), "{request}");
    fixture.spec().token_env = "ABSENT".to_owned();
    let message = reason(fixture.queue_depth(START_MS).await);
    assert!(message.contains("\"ABSENT\"") && message.contains("restart"), "{message}");
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn prometheus_query_runs_once_per_interval_unless_it_changes() {
    let server = MockServer::start(http("200 OK", &one_series("42.2"))).await;
    let mut fixture = Fixture::new(&server.url());
    let values = fixture.values(ALL, START_MS).await;
    assert_eq!(values.utilization, MetricValue::known(42.2, START_MS));
    assert_eq!(
        values.pending_jobs,
        MetricValue::known(43, START_MS),
        "a fractional job count must be rounded up"
    );
    assert_eq!(values.history.len(), 1);
    assert_eq!(server.requests().len(), 3);
    let early = fixture.values(ALL, START_MS + INTERVAL_MS / 2).await;
    assert_eq!(
        early.queue_depth,
        MetricValue::known(43, START_MS),
        "a cached value must keep its original time"
    );
    assert_eq!(server.requests().len(), 3);
    let next = fixture.values(ALL, START_MS + INTERVAL_MS).await;
    assert_eq!(next.queue_depth, MetricValue::known(43, START_MS + INTERVAL_MS));
    assert_eq!((next.history.len(), server.requests().len()), (2, 6));
    fixture.spec().queue_depth_query = "other".to_owned();
    fixture.queue_depth(START_MS + INTERVAL_MS + 1).await;
    assert!(server.requests()[6].contains("query=other&"), "a changed query must run immediately");
    fixture.spec().queue_depth_query.clear();
    assert_eq!(
        fixture.queue_depth(START_MS + 2 * INTERVAL_MS).await,
        MetricValue::missing("`queries` has no `queue_depth`")
    );
    fixture.pool.metrics = None;
    assert_eq!(fixture.values(ALL, START_MS + 2 * INTERVAL_MS).await, PoolMetricValues::default());
}

#[tokio::test]
async fn hanging_prometheus_delays_autoscaler_briefly_and_gets_one_request_at_a_time() {
    let server = MockServer::start("").await;
    let mut fixture = Fixture::new(&server.url());
    fixture.spec().timeout_ms = 3_000;
    assert_eq!(reason(fixture.queue_depth(START_MS).await), "no response from Prometheus yet");
    let later = START_MS + 10 * INTERVAL_MS;
    assert_eq!(reason(fixture.queue_depth(later).await), "no response from Prometheus yet");
    assert_eq!(server.requests().len(), 1, "only one request may be in flight");
    // The first request times out after three seconds, by the third poll at the latest, and a new
    // one starts.
    let mut message = String::new();
    while server.requests().len() < 2 {
        message = reason(fixture.queue_depth(later).await);
    }
    assert!(message.contains("no response"), "{message}");
    assert_eq!(
        reason(fixture.queue_depth(later).await),
        "no response within 3 s",
        "the previous request's result must be reported"
    );
    drop(fixture);
    while server.open.load(Ordering::Relaxed) > 0 {
        tokio::task::yield_now().await;
    }
}

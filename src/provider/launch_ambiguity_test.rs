//! Tests that once a cloud may have accepted a launch, later errors are reported as ambiguous and
//! never as final.

use std::sync::Arc;

use futures::future::join_all;
use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;
use serde_json::{Value, json};
use tokio::{
    io::{
        AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
        BufReader,
    },
    net::{TcpListener, UnixListener},
};

use super::{
    Machine, Order, OrderSpec, Provider, ProviderError, RetryAdvice, aws::AwsProvider,
    docker::DockerProvider, environment::Environment, gcp::GcpProvider,
    kubernetes::KubernetesProvider, lambda::LambdaProvider,
};
use crate::cloud::Caller;

pub(crate) type Response = (u16, String);

fn json(status: u16, body: &Value) -> Response {
    (status, body.to_string())
}

async fn respond(stream: impl AsyncRead + AsyncWrite + Unpin, (status, body): Response) {
    let mut stream = BufReader::new(stream);
    let (mut line, mut length) = (String::new(), 0);
    while line != "\r\n" {
        line.clear();
        assert!(stream.read_line(&mut line).await.unwrap() > 0);
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
    }
    stream.read_exact(&mut vec![0; length]).await.unwrap();
    let head =
        format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
}

/// Serves the given responses in order and then refuses all connections. Returns the server's URL.
pub(crate) async fn serve(mut responses: Vec<Response>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let last = responses.pop().unwrap();
        for response in responses {
            respond(listener.accept().await.unwrap().0, response).await;
        }
        let (stream, _) = listener.accept().await.unwrap();
        drop(listener);
        respond(stream, last).await;
    });
    url
}

pub(crate) fn spec(url: &str, options: &[(&str, &str)]) -> ProviderSpec {
    let options = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    ProviderSpec {
        url: url.to_owned(),
        project: "p".to_owned(),
        region: "us-east-1".to_owned(),
        options: options.collect(),
        ..ProviderSpec::default()
    }
}

fn environment() -> Environment {
    Arc::new(|name| {
        ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].contains(&name).then(|| "example".to_owned())
    })
}

async fn launch(
    provider: &dyn Provider,
    region: &str,
    zone: &str,
) -> Result<Machine, ProviderError> {
    let spec = OrderSpec {
        name: "m".to_owned(),
        instance_type: "h100-8x".to_owned(),
        region: region.to_owned(),
        zone: zone.to_owned(),
        ssh_keys: vec!["key".to_owned()],
        user_data: json!({ "arguments": ["agent"] }).to_string(),
        ..OrderSpec::default()
    };
    provider.order(&Order::new("m", &spec), 1).await
}

/// Launches a machine on a mock Google Cloud that accepts the insert and then sends the responses
/// in `later`.
async fn launch_at_google(token_s: u64, later: Vec<Response>) -> Result<Machine, ProviderError> {
    let token = json(200, &json!({ "access_token": "t", "expires_in": token_s }));
    let accepted = json(200, &json!({ "name": "op", "status": "RUNNING" }));
    let url = serve([token, accepted].into_iter().chain(later).collect()).await;
    let spec = spec(&url, &[("credentials", "instance"), ("metadata_url", &url)]);
    let provider = GcpProvider::new(
        &spec,
        &environment(),
        Caller { user_agent: "test", clock: &Clock::system() },
    )
    .unwrap();
    launch(&provider, "", "us-central1-a").await
}

fn google_error(status: u16, reason: &str) -> Response {
    json(status, &json!({ "error": { "errors": [{ "reason": reason }] } }))
}

fn failed_operation(code: &str) -> Response {
    json(200, &json!({ "name": "op", "status": "DONE", "error": { "errors": [{ "code": code }] } }))
}

#[tokio::test]
async fn gcp_errors_after_an_accepted_insert_request_leave_the_launch_outcome_unknown() {
    let absent = || google_error(404, "notFound");
    let table = [
        ("connection refused", 3_600, vec![]),
        ("token expired", 0, vec![(401, "{}".to_owned())]),
        ("rate limited", 3_600, vec![google_error(403, "rateLimitExceeded"), absent()]),
        ("forbidden", 3_600, vec![google_error(403, "forbidden"), absent()]),
        ("unknown operation", 3_600, vec![absent(), absent()]),
        ("404 from a proxy", 3_600, vec![failed_operation("QUOTA_EXCEEDED"), (404, String::new())]),
        ("failed, and not readable", 3_600, vec![failed_operation("TIMEOUT")]),
    ];
    join_all(table.map(async |(case, token_s, later)| {
        let error = launch_at_google(token_s, later).await.unwrap_err();
        assert_eq!(error.conclusion(), RetryAdvice::Ambiguous, "{case}: {error}");
    }))
    .await;
}

#[tokio::test]
async fn failed_gcp_operation_counts_as_a_failed_launch_only_if_no_instance_exists() {
    let running = json(200, &json!({ "name": "m", "status": "RUNNING" }));
    let stockout = failed_operation("ZONE_RESOURCE_POOL_EXHAUSTED");
    let (exists, absent) = tokio::join!(
        launch_at_google(3_600, vec![failed_operation("TIMEOUT"), running]),
        launch_at_google(3_600, vec![stockout, google_error(404, "notFound")]),
    );
    assert_eq!(exists.unwrap().id, "m");
    assert!(matches!(absent, Err(ProviderError::Capacity(_))), "{absent:?}");
}

#[tokio::test]
async fn gcp_launch_outcome_is_unknown_until_its_operation_ends_with_a_capacity_error() {
    let stockout = || failed_operation("ZONE_RESOURCE_POOL_EXHAUSTED");
    let url = serve(vec![
        json(200, &json!({ "access_token": "t", "expires_in": 3_600 })),
        json(200, &json!({ "name": "op", "status": "RUNNING" })),
        json(200, &json!({ "name": "m", "status": "STAGING" })),
        stockout(),
        google_error(404, "notFound"),
        stockout(),
    ])
    .await;
    let spec = spec(&url, &[("credentials", "instance"), ("metadata_url", &url)]);
    let caller = Caller { user_agent: "test", clock: &Clock::system() };
    let mut provider = GcpProvider::new(&spec, &environment(), caller).unwrap();
    provider.operation_timeout = std::time::Duration::ZERO;
    let first = launch(&provider, "", "us-central1-a").await.unwrap_err();
    assert_eq!(first.conclusion(), RetryAdvice::Ambiguous, "{first}");
    let second = launch(&provider, "", "us-central1-a").await;
    assert!(matches!(second, Err(ProviderError::Capacity(_))), "{second:?}");
    assert!(matches!(provider.end_reason("m").await, Some(ProviderError::Capacity(_))));
}

#[tokio::test]
async fn http_408_and_499_leave_launch_outcome_unknown_on_aws_lambda_and_kubernetes() {
    let clock = Clock::system();
    let caller = Caller { user_agent: "test", clock: &clock };
    let folder = tempfile::tempdir().unwrap();
    for (status, is_ambiguous) in [(400, false), (408, true), (499, true)] {
        let xml = "<Response><Errors><Error><Code>Some</Code></Error></Errors></Response>";
        let aws = spec(&serve(vec![(status, xml.to_owned())]).await, &[]);
        let error = json(status, &json!({ "error": { "code": "global/some" }, "message": "some" }));
        let lambda = spec(&serve(vec![error.clone()]).await, &[]);
        let kubeconfig = folder.path().join(status.to_string());
        let config = json!({
            "current-context": "a",
            "contexts": [{ "name": "a", "context": { "cluster": "c", "user": "u" } }],
            "clusters": [{ "name": "c", "cluster": { "server": serve(vec![error]).await } }],
            "users": [{ "name": "u", "user": { "token": "t" } }],
        });
        std::fs::write(&kubeconfig, config.to_string()).unwrap();
        let pods = spec("", &[("image", "i"), ("kubeconfig", kubeconfig.to_str().unwrap())]);
        let providers: [Box<dyn Provider>; 3] = [
            Box::new(AwsProvider::new(&aws, &environment(), caller).unwrap()),
            Box::new(LambdaProvider::new(&lambda, "key".into(), caller).unwrap()),
            Box::new(KubernetesProvider::new(&pods, &environment(), caller).unwrap()),
        ];
        for provider in providers {
            let error = launch(&*provider, "us-east-1", "").await.unwrap_err();
            let expected = if is_ambiguous { RetryAdvice::Ambiguous } else { RetryAdvice::Final };
            assert_eq!(error.conclusion(), expected, "{status}: {error}");
        }
    }
}

#[tokio::test]
async fn docker_daemon_exit_after_container_creation_leaves_the_launch_outcome_unknown() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("docker.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move {
        let version = json(200, &json!({ "ApiVersion": "1.41" }));
        respond(listener.accept().await.unwrap().0, version).await;
        let (create, _) = listener.accept().await.unwrap();
        drop(listener);
        respond(create, json(201, &json!({ "Id": "m" }))).await;
    });
    let spec = spec("", &[("image", "i"), ("socket", socket.to_str().unwrap())]);
    let provider =
        DockerProvider::new(&spec, Caller { user_agent: "test", clock: &Clock::system() }).unwrap();
    let error = launch(&provider, "", "").await.unwrap_err();
    assert_eq!(error.conclusion(), RetryAdvice::Ambiguous, "{error}");
}

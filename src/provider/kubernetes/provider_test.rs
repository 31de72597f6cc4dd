//! Tests against a mock API server that follows "API Concepts" in the Kubernetes documentation.

use std::{
    collections::{BTreeMap, HashMap},
    fs,
    path::Path,
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    extract::{Path as Segments, Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::get,
};
use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;
use serde_json::{Value, json};

use super::KubernetesProvider;
use crate::{
    MachineState, Order, OrderSpec, Provider, ProviderError, Termination, cloud::Caller, container,
    labels,
};

/// Number of Pods that the mock cluster can schedule. The next one stays pending.
const ROOM: usize = 4;

#[derive(Clone, Default)]
struct Cluster(Arc<Mutex<BTreeMap<String, Value>>>);

fn status(code: StatusCode, message: &str) -> Response {
    let details = json!({ "kind": "pods" });
    (code, Json(json!({ "kind": "Status", "message": message, "details": details })))
        .into_response()
}

impl Cluster {
    /// Starts the mock API server and writes a kubeconfig with `token` to `path`.
    async fn serve(&self, path: &Path, token: &str) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let pods = "/api/v1/namespaces/gpus/pods";
        let router = Router::new()
            .route(pods, get(Self::list).post(Self::create))
            .route(&format!("{pods}/{{name}}"), get(Self::read).delete(Self::delete))
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let config = json!({
            "current-context": "a",
            "contexts": [{ "name": "a", "context": { "cluster": "c", "user": "u", "namespace": "gpus" } }],
            "clusters": [{ "name": "c", "cluster": { "server": format!("http://{address}") } }],
            "users": [{ "name": "u", "user": { "token": token } }],
        });
        fs::write(path, config.to_string()).unwrap();
    }

    async fn create(
        State(server): State<Self>,
        headers: HeaderMap,
        Json(mut pod): Json<Value>,
    ) -> Response {
        if headers.get("authorization").is_none_or(|token| token != "Bearer secret") {
            return status(StatusCode::UNAUTHORIZED, "Unauthorized");
        }
        let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
        let mut pods = server.0.lock().unwrap();
        if pods.contains_key(&name) {
            return status(StatusCode::CONFLICT, "already exists");
        }
        if pods.len() > ROOM {
            return status(StatusCode::FORBIDDEN, "exceeded quota: gpus");
        }
        pod["metadata"]["resourceVersion"] = json!("1");
        pod["metadata"]["creationTimestamp"] = json!("2026-01-02T03:04:05Z");
        if pods.len() < ROOM {
            pod["spec"]["nodeName"] = json!("node-1");
            pod["status"] = json!({ "phase": "Running", "podIP": "10.0.0.1" });
        } else {
            let condition = json!({ "type": "PodScheduled", "status": "False", "message": "4 Insufficient nvidia.com/gpu" });
            pod["status"] = json!({ "phase": "Pending", "conditions": [condition] });
        }
        pods.insert(name, pod.clone());
        (StatusCode::CREATED, Json(pod)).into_response()
    }

    async fn read(State(server): State<Self>, Segments(name): Segments<String>) -> Response {
        let pod = server.0.lock().unwrap().get(&name).cloned();
        pod.map_or_else(
            || status(StatusCode::NOT_FOUND, "not found"),
            |pod| Json(pod).into_response(),
        )
    }

    async fn delete(State(server): State<Self>, Segments(name): Segments<String>) -> Response {
        let pod = server.0.lock().unwrap().remove(&name);
        pod.map_or_else(
            || status(StatusCode::NOT_FOUND, "not found"),
            |pod| Json(pod).into_response(),
        )
    }

    /// Lists two Pods per page, regardless of the requested limit.
    async fn list(
        State(server): State<Self>,
        Query(params): Query<HashMap<String, String>>,
    ) -> Response {
        let (key, value) = params["labelSelector"].split_once('=').unwrap();
        let pods = server.0.lock().unwrap();
        let fitting: Vec<_> =
            pods.values().filter(|pod| pod["metadata"]["labels"][key] == value).collect();
        let from = params.get("continue").map_or(0, |next| next.parse().unwrap());
        let page: Vec<_> = fitting.iter().skip(from).take(2).collect();
        let next = if from + 2 < fitting.len() { (from + 2).to_string() } else { String::new() };
        Json(json!({ "metadata": { "continue": next }, "items": page })).into_response()
    }
}

fn provider(kubeconfig: &Path) -> KubernetesProvider {
    let options = [
        ("kubeconfig", kubeconfig.to_str().unwrap()),
        ("image", "navarch:dev"),
        ("schedule_timeout", "100"),
        ("node_selectors.h100-8x", "gpu.nvidia.com/class=H100"),
    ];
    let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let spec = ProviderSpec { options, ..ProviderSpec::default() };
    let environment = Arc::new(|_: &str| None) as _;
    KubernetesProvider::new(
        &spec,
        &environment,
        Caller { user_agent: "navarch", clock: &Clock::system() },
    )
    .unwrap()
}

fn order(name: &str) -> Order {
    let labels = [
        (labels::CLUSTER, "c-1"),
        (labels::INSTANCE, name),
        (labels::POOL, "große"),
        ("team", "a b"),
    ];
    let spec = OrderSpec {
        name: name.into(),
        instance_type: "h100-8x".into(),
        zone: "us-1a".into(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        user_data: container::agent(&["https://a:1".to_owned()], name, "PEM\n"),
        ..OrderSpec::default()
    };
    Order::new(name, &spec)
}

#[tokio::test]
async fn kubernetes_provider_uses_the_proxy_and_the_impersonation_of_its_kubeconfig() {
    let seen = Arc::new(Mutex::new(HeaderMap::new()));
    let record = async |State(seen): State<Arc<Mutex<HeaderMap>>>, headers: HeaderMap| {
        *seen.lock().unwrap() = headers;
        Json(json!({ "metadata": {}, "items": [] }))
    };
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let cluster = json!({
        "server": "http://127.0.0.1:1",
        "proxy-url": format!("http://{}", proxy.local_addr().unwrap()),
    });
    let router = Router::new().fallback(record).with_state(Arc::clone(&seen));
    tokio::spawn(async move { axum::serve(proxy, router).await.unwrap() });
    let user = json!({
        "token": "secret",
        "as": "launcher",
        "as-uid": 7,
        "as-groups": ["gpus", "ops"],
        "as-user-extra": { "example.com/team": ["ml"] },
    });
    let config = json!({
        "current-context": "a",
        "contexts": [{ "name": "a", "context": { "cluster": "c", "user": "u" } }],
        "clusters": [{ "name": "c", "cluster": cluster }],
        "users": [{ "name": "u", "user": user }],
    });
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    fs::write(&path, config.to_string()).unwrap();
    assert!(provider(&path).list((labels::CLUSTER, "c-1")).await.unwrap().is_empty());
    let seen = seen.lock().unwrap();
    let values = |name: &str| Vec::from_iter(seen.get_all(format!("impersonate-{name}")));
    assert_eq!(values("user"), ["launcher"]);
    assert_eq!(values("uid"), ["7"]);
    assert_eq!(values("group"), ["gpus", "ops"]);
    assert_eq!(values("extra-example.com%2fteam"), ["ml"]);
}

#[tokio::test]
async fn kubernetes_provider_launches_each_pod_once_and_lists_and_terminates_pods() {
    let folder = tempfile::tempdir().unwrap();
    let (path, cluster) = (folder.path().join("config"), Cluster::default());
    cluster.serve(&path, "secret").await;
    let leader = provider(&path);
    for name in ["i-1", "i-2", "i-3", "i-4"] {
        let machine = leader.order(&order(name), 1).await.unwrap();
        assert_eq!((machine.id.as_str(), machine.state), (name, MachineState::Running));
    }
    assert_eq!(
        leader.order(&order("i-1"), 1).await.unwrap().id,
        "i-1",
        "a repeated launch should return the existing Pod"
    );
    let none = leader.order(&order("i-5"), 1).await.unwrap_err();
    assert!(
        matches!(&none, ProviderError::Capacity(why) if why.contains("Insufficient")),
        "{none}"
    );
    assert_eq!(leader.get("i-5").await, Ok(None), "the unschedulable Pod should be deleted");

    let listed = provider(&path).list((labels::CLUSTER, "c-1")).await.unwrap();
    assert_eq!(listed.iter().map(|one| &one.id).collect::<Vec<_>>(), ["i-1", "i-2", "i-3", "i-4"]);
    assert_eq!(listed[0].labels, order("i-1").spec().unwrap().labels);
    assert_eq!((listed[0].gpu_count, listed[0].zone.as_str()), (8, "us-1a"));
    assert_eq!(leader.terminate("i-1", 1).await, Ok(Termination::Accepted));
    assert_eq!(leader.terminate("i-1", 1).await, Ok(Termination::NeverExisted));

    let stranger = folder.path().join("stranger");
    cluster.serve(&stranger, "wrong").await;
    let refused = provider(&stranger).order(&order("i-6"), 1).await.unwrap_err();
    assert!(matches!(refused, ProviderError::Unauthorized(_)), "{refused}");
    check_schema(&cluster, folder.path());
}

#[tokio::test]
async fn refused_kubeconfig_is_read_again_unless_it_names_another_server() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    Cluster::default().serve(&path, "revoked").await;
    let (leader, old) = (provider(&path), fs::read_to_string(&path).unwrap());
    Cluster::default().serve(&path, "secret").await;
    for _ in 0..2 {
        leader.order(&order("i-1"), 1).await.unwrap_err();
    }
    fs::write(&path, old.replace("revoked", "secret")).unwrap();
    leader.order(&order("i-1"), 1).await.unwrap_err();
    leader.order(&order("i-1"), 1).await.unwrap();
}

/// Validates a Pod against the Kubernetes schemas, if `tests/peers/install.sh` has installed the
/// validator.
fn check_schema(cluster: &Cluster, folder: &Path) {
    let program = navarch_testing::workspace_path("target/peers/bin/kubernetes-validate");
    if !program.exists() {
        navarch_testing::skip("kubernetes-validate is missing; run tests/peers/install.sh");
        return;
    }
    let mut pod = cluster.0.lock().unwrap()["i-2"].clone();
    pod.as_object_mut().unwrap().remove("status");
    let path = folder.join("pod.json");
    fs::write(&path, pod.to_string()).unwrap();
    let checked = Command::new(program).args(["--strict", "--no-warn"]).arg(path).output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
}

#[tokio::test]
async fn pod_schedule_timeout_is_read_from_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    Cluster::default().serve(&path, "secret").await;
    assert_eq!(provider(&path).schedule_timeout, Duration::from_millis(100));
}

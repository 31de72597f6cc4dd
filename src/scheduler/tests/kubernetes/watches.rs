//! Tests the watches through a proxy. The client's clock advances only when a test advances it.

use std::{sync::Arc, time::Duration};

use navarch_host::{Clock, FakeClock};
use navarch_scheduler::{Scheduler as _, Snapshot, kubernetes::Kubernetes};
use serde_json::{Value, json};

use crate::{
    add_node,
    cluster::{Binaries, Cluster, RBAC_API},
    node, pod,
    proxy::Proxy,
    run_pod,
    settled::{client, eventually},
};

const PROBE: &str = "/api/v1/nodes?limit=1";
const NODES: usize = 20;

#[tokio::test]
async fn cluster_state_cached_from_watches_stays_current_and_reads_fail_if_a_watch_hangs() {
    let binaries = match Binaries::find() {
        Ok(binaries) => binaries,
        Err(why) => return navarch_testing::skip(&why),
    };
    let cluster = Cluster::start(&binaries).await;
    cluster.apply_manifest().await;
    for number in 0..NODES {
        let name = format!("n{number}");
        add_node(&cluster, &name).await;
        // The annotation makes the list large enough for the API server to compress it.
        let mut pod = pod(&name, "Job", 1);
        pod["metadata"]["annotations"] = json!({ "padding": "x".repeat(10_000) });
        run_pod(&cluster, &name, pod).await;
    }
    snapshot_at_rest_makes_one_request(&cluster).await;
    snapshot_reflects_writes_while_watches_lag(&cluster).await;
    cordoned_nodes_include_pods_that_are_not_cached(&cluster).await;
    silent_watch_fails_the_snapshot(&cluster).await;
    frozen_server_fails_the_snapshot(&cluster).await;
    watches_end_when_the_client_is_idle_or_dropped(&cluster).await;
    throttled_list_is_repeated(&cluster).await;
    hanging_pod_groups_do_not_hold_up_snapshots(&cluster).await;
    role_without_watch_falls_back_to_lists(&cluster).await;
}

struct Fixture {
    proxy: Arc<Proxy>,
    time: Arc<FakeClock>,
    scheduler: Kubernetes,
}

impl Fixture {
    async fn new(cluster: &Cluster, token: &str) -> Self {
        let (proxy, time) = (Proxy::start(cluster).await, FakeClock::new(0));
        let kubeconfig =
            cluster.kubeconfig(json!({ "server": proxy.url }), json!({ "token": token }));
        let scheduler = client(kubeconfig, Clock::fake(Arc::clone(&time))).unwrap();
        Self { proxy, time, scheduler }
    }

    /// Returns a client that uses the bundled RBAC rules, once all six of its watches are open.
    async fn watching(cluster: &Cluster) -> Self {
        let fixture = Self::new(cluster, &cluster.token().await).await;
        fixture.snapshot().await;
        fixture.wait_for_watches(8).await;
        fixture
    }

    async fn snapshot(&self) -> Snapshot {
        self.scheduler.snapshot().await.unwrap()
    }

    async fn wait_for_watches(&self, count: usize) {
        let attempt = async || (self.proxy.open_watches() == count).then_some(());
        eventually(&format!("{count} open watches"), attempt).await;
    }

    async fn wait_for(&self, predicate: impl Fn(&Snapshot) -> bool) -> Snapshot {
        eventually("a snapshot", async || Some(self.snapshot().await).filter(&predicate)).await
    }

    /// Takes a snapshot and returns the API requests that it made, except watch requests.
    async fn requests_of_snapshot(&self) -> Vec<String> {
        self.proxy.take_requests();
        self.snapshot().await;
        let mut requests = self.proxy.take_requests();
        requests.retain(|target| !target.contains("watch=true"));
        requests
    }

    async fn wait_for_rest(&self) {
        let attempt = async || (self.requests_of_snapshot().await == [PROBE]).then_some(());
        eventually("a snapshot with one request", attempt).await;
    }

    /// Advances the clock in one step, so that requests that start meanwhile do not time out.
    async fn skip(&self, seconds: u64) {
        self.time.skip(Duration::from_secs(seconds));
        self.time.advance(Duration::ZERO).await;
    }
}

fn has_node(snapshot: &Snapshot, name: &str) -> bool {
    snapshot.nodes.iter().any(|node| node.name == name)
}

async fn cordon(cluster: &Cluster, name: &str, is_cordoned: bool) {
    let patch = json!({ "spec": { "unschedulable": is_cordoned } });
    cluster.admin_request("PATCH", &format!("/api/v1/nodes/{name}"), patch).await;
}

async fn snapshot_at_rest_makes_one_request(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    let requests = fixture.proxy.take_requests();
    let mut watches = requests.iter().filter(|target| target.contains("watch=true"));
    assert!(watches.all(|target| target.contains("timeoutSeconds=20")), "{requests:?}");
    for _ in 0..5 {
        assert_eq!(fixture.requests_of_snapshot().await, [PROBE]);
    }
    add_node(cluster, "new").await;
    run_pod(cluster, "new", pod("new", "Job", 1)).await;
    fixture.wait_for(|all| has_node(all, "new") && node(all, "new").work.len() == 1).await;
    let status = json!({ "status": { "phase": "Succeeded" } });
    cluster.admin_request("PATCH", &format!("{}/new/status", crate::PODS), status).await;
    fixture.wait_for(|snapshot| node(snapshot, "new").work.is_empty()).await;
    let requests = fixture.proxy.take_requests();
    assert!(requests.iter().all(|one| one == PROBE || one.contains("watch=true")), "{requests:?}");
}

async fn snapshot_reflects_writes_while_watches_lag(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    let reason = async || node(&fixture.snapshot().await, "new").cordoned_by_us.clone();
    fixture.proxy.stall(&["nodes", "pods"]);
    fixture.scheduler.hold("new", "XID 79").await.unwrap();
    for _ in 0..2 {
        assert_eq!(reason().await.as_deref(), Some("XID 79"));
    }
    fixture.proxy.stall(&[]);
    fixture.wait_for_rest().await;
    fixture.proxy.stall(&["nodes", "pods"]);
    fixture.scheduler.release("new").await.unwrap();
    for _ in 0..2 {
        assert_eq!(reason().await, None);
    }
    fixture.scheduler.remove("new").await.unwrap();
    for _ in 0..2 {
        assert!(!has_node(&fixture.snapshot().await, "new"));
    }
    fixture.proxy.stall(&[]);
    fixture.wait_for_rest().await;
}

async fn cordoned_nodes_include_pods_that_are_not_cached(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    let is_cordoned = |all: &Snapshot, name: &str| node(all, name).cordoned_by_others.is_some();
    cordon(cluster, "n0", true).await;
    fixture.wait_for(|snapshot| is_cordoned(snapshot, "n0")).await;
    fixture.wait_for_rest().await;
    // The node is uncordoned, gets a Pod and is cordoned again between two snapshots. The Pod must
    // be found although the Pod watch is stalled.
    fixture.proxy.stall(&["pods"]);
    cordon(cluster, "n0", false).await;
    run_pod(cluster, "n0", pod("between", "Job", 1)).await;
    cordon(cluster, "n0", true).await;
    fixture.wait_for(|snapshot| node(snapshot, "n0").work.len() == 2).await;
    // With this many cordoned nodes, the client lists all Pods at once instead of per node.
    run_pod(cluster, "n1", pod("late", "Job", 1)).await;
    for number in 1..NODES {
        fixture.scheduler.hold(&format!("n{number}"), "XID 79").await.unwrap();
    }
    for _ in 0..2 {
        let snapshot = fixture.snapshot().await;
        let work = ["n0", "n1", "n2"].map(|name| node(&snapshot, name).work.len());
        assert_eq!(work, [2, 2, 1]);
    }
    fixture.proxy.stall(&[]);
    fixture.wait_for_rest().await;
    // A node update that keeps the cordon does not make the client list the node's Pods again.
    let label = json!({ "metadata": { "labels": { "a": "b" } } });
    cluster.admin_request("PATCH", "/api/v1/nodes/n0", label).await;
    fixture.wait_for(|snapshot| node(snapshot, "n0").labels.contains_key("a")).await;
    assert!(!fixture.proxy.take_requests().iter().any(|target| target.contains("nodeName")));
}

async fn silent_watch_fails_the_snapshot(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    add_node(cluster, "delivered").await;
    fixture.wait_for(|snapshot| has_node(snapshot, "delivered")).await;
    fixture.proxy.stall(&["nodes"]);
    add_node(cluster, "missed").await;
    fixture.skip(24).await;
    let error = fixture.scheduler.snapshot().await.unwrap_err().to_string();
    assert!(error.contains("no complete response from the API server"), "{error}");
    fixture.proxy.stall(&[]);
    fixture.skip(8).await;
    assert!(has_node(&fixture.snapshot().await, "missed"));
}

async fn frozen_server_fails_the_snapshot(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    fixture.proxy.take_requests();
    fixture.proxy.faults.send_modify(|faults| faults.is_frozen = true);
    let time_out = async {
        let is_sent = async || fixture.proxy.take_requests().into_iter().find(|one| one == PROBE);
        eventually("the snapshot's request", is_sent).await;
        fixture.skip(30).await;
    };
    let (result, ()) = tokio::join!(fixture.scheduler.snapshot(), time_out);
    let error = result.unwrap_err().to_string();
    assert!(error.contains("no answer within 30 s"), "{error}");
}

async fn watches_end_when_the_client_is_idle_or_dropped(cluster: &Cluster) {
    let fixture = Fixture::watching(cluster).await;
    fixture.skip(120).await;
    // Advance the clock further, so that a watch that was only backing off instead of stopped would
    // reconnect and fail the test.
    fixture.skip(10).await;
    fixture.wait_for_watches(0).await;
    let requests = fixture.requests_of_snapshot().await;
    assert!(requests.iter().any(|target| target.contains("deviceclasses")), "{requests:?}");
    fixture.wait_for_watches(8).await;
    let Fixture { proxy, scheduler, .. } = fixture;
    drop(scheduler);
    eventually("the watches to end", async || (proxy.open_watches() == 0).then_some(())).await;
}

async fn throttled_list_is_repeated(cluster: &Cluster) {
    let proxy = Proxy::start(cluster).await;
    proxy.faults.send_modify(|faults| faults.throttled = Some("/pods"));
    let user = json!({ "token": cluster.token().await });
    let kubeconfig = cluster.kubeconfig(json!({ "server": proxy.url }), user);
    let snapshot = client(kubeconfig, Clock::system()).unwrap().snapshot().await.unwrap();
    assert_eq!(node(&snapshot, "n2").work.len(), 1);
    assert!(proxy.faults.borrow().throttled.is_none());
}

async fn hanging_pod_groups_do_not_hold_up_snapshots(cluster: &Cluster) {
    let fixture = Fixture::new(cluster, &cluster.token().await).await;
    fixture.proxy.faults.send_modify(|faults| faults.unanswered = Some("podgroups"));
    let first_wait = async {
        fixture.wait_for_watches(8).await;
        fixture.skip(2).await;
    };
    // The client's clock stands still afterward, so any further wait would never end.
    let snapshots = async {
        tokio::join!(fixture.snapshot(), first_wait);
        fixture.snapshot().await
    };
    let snapshot = Clock::system().timeout(Duration::from_secs(60), snapshots).await;
    assert!(snapshot.is_ok_and(|snapshot| has_node(&snapshot, "n2")));
}

async fn role_without_watch_falls_back_to_lists(cluster: &Cluster) {
    let rule = |resource: &str, verbs: Value| json!({ "apiGroups": [""], "resources": [resource], "verbs": verbs });
    let nodes = rule("nodes", json!(["get", "list", "patch", "delete"]));
    let rules = json!({ "rules": [nodes, rule("pods", json!(["list", "delete"]))] });
    let path = format!("{RBAC_API}/clusterroles/navarch-scheduler");
    cluster.admin_request("PATCH", &path, rules).await;
    let token = cluster.token().await;
    let is_forbidden = async || {
        let request = cluster.client.get(format!("{}/api/v1/nodes?watch=true", cluster.url));
        (request.bearer_auth(&token).send().await.unwrap().status() == 403).then_some(())
    };
    eventually("the role to take effect", is_forbidden).await;
    let fixture = Fixture::new(cluster, &token).await;
    assert_eq!(node(&fixture.snapshot().await, "n2").work.len(), 1);
    add_node(cluster, "listed").await;
    fixture.scheduler.release("n2").await.unwrap();
    let snapshot = fixture.snapshot().await;
    assert!(!has_node(&snapshot, "listed") && node(&snapshot, "n2").cordoned_by_us.is_none());
    let mut pauses = 0;
    let is_listed = async || {
        pauses += 1;
        fixture.skip(4).await;
        // Poll repeatedly, so that the list request can finish before the test clock advances
        // again.
        for _ in 0..50 {
            if has_node(&fixture.snapshot().await, "listed") {
                return Some(());
            }
        }
        None
    };
    eventually("the next list", is_listed).await;
    let requests = fixture.proxy.take_requests();
    let count = |path: &str, query: &str| {
        requests.iter().filter(|target| target.contains(path) && target.contains(query)).count()
    };
    assert!(count("/nodes?", "limit=250") <= 1 + pauses, "{requests:?}");
    assert_eq!((count("/nodes?", "watch=true"), count("/resourceclaims", "")), (1, 1));
}

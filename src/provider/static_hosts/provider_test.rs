//! Tests against a real `sshd`. Each test is skipped if none is installed.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::{get, post},
};
use navarch_host::Clock;
use navarch_proto::fleet::ProviderSpec;
use serde_json::{Value, json};

use super::testing::{Racks, order, provider};
use crate::{MachineState, ProviderError, Restart, Termination, labels};

const OURS: (&str, &str) = (labels::CLUSTER, "c-1");

#[tokio::test]
async fn concurrent_launches_by_two_leaders_get_distinct_hosts_and_a_retry_gets_the_same_host() {
    let Some(racks) = Racks::start(2).await else { return };
    let spec = racks.spec("");
    let (first, second) = (provider(&spec), provider(&spec));
    let (one, two) = (order("i-1"), order("i-2"));
    let (left, right) = tokio::join!(first.order(&one, 1), second.order(&two, 2));
    let (left, right) = (left.unwrap(), right.unwrap());
    assert_ne!(left.ssh_port, right.ssh_port);
    assert_eq!((left.id.as_str(), left.gpu_count), ("i-1", 8));
    let again = second.order(&one, 2).await.unwrap();
    assert_eq!(again, left, "another leader should find the existing claim");
    let none = second.order(&order("i-3"), 2).await.unwrap_err();
    assert!(matches!(none, ProviderError::Capacity(_)), "{none}");

    let newcomer = provider(&spec);
    let listed = newcomer.list(OURS).await.unwrap();
    assert_eq!(listed.iter().map(|one| &one.id).collect::<Vec<_>>(), ["i-1", "i-2"]);
    assert_eq!(listed[0].labels, one.spec().unwrap().labels);
    assert_eq!(newcomer.list((labels::CLUSTER, "another")).await, Ok(Vec::new()));

    assert_eq!(newcomer.terminate("i-1", 3).await, Ok(Termination::Gone));
    assert_eq!(newcomer.terminate("i-9", 3).await, Ok(Termination::NeverExisted));
    let ended = first.order(&one, 1).await.unwrap();
    assert_eq!((ended.id.as_str(), ended.state), ("i-1", MachineState::Terminated));
    assert_eq!(second.order(&order("i-3"), 2).await.unwrap().ssh_port, left.ssh_port);
    let host = racks.hosts.iter().find(|host| Some(host.port) == left.ssh_port).unwrap();
    assert_eq!(fs::read_to_string(host.claims("stops")).unwrap(), "i-1\n");
}

#[tokio::test]
async fn new_leader_reads_the_network_topology_of_an_allocated_host_from_the_configuration() {
    let Some(racks) = Racks::start(1).await else { return };
    let mut spec = racks.spec("");
    let first = provider(&spec);
    first.order(&order("i-1"), 1).await.unwrap();
    assert!(!first.has_topology());
    (spec.hosts[0].topology, spec.hosts[0].nvlink_domain) = ("spine/leaf".into(), "rack".into());
    let second = provider(&spec);
    assert!(second.has_topology());
    let expected = crate::MachineLocation::new("i-1", ["spine", "leaf"], "rack");
    assert_eq!(second.locations(OURS, &["i-1"]).await, Ok(vec![expected]));
}

#[tokio::test]
async fn concurrent_launches_get_distinct_hosts_and_run_user_data_once() {
    let Some(racks) = Racks::start(3).await else { return };
    let leaders = [provider(&racks.spec("")), provider(&racks.spec(""))];
    let orders = ["i-1", "i-2", "i-3"].map(order);
    // Two replicas that both act as leader send the same three launch requests concurrently.
    let requests =
        leaders.iter().flat_map(|leader| orders.iter().map(|order| leader.order(order, 1)));
    let machines = futures::future::try_join_all(requests).await.unwrap();
    let assignments: BTreeSet<_> =
        machines.iter().map(|one| (one.id.clone(), one.ssh_port)).collect();
    assert_eq!(assignments.len(), 3, "{assignments:?}");
    for host in &racks.hosts {
        let runs = || fs::read_to_string(host.claims("runs")).unwrap_or_default();
        while runs().is_empty() {
            Clock::system().sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(runs().lines().count(), 1, "{}", runs());
    }
}

/// The next user of a host must not find the previous user's data.
#[tokio::test]
async fn static_host_is_not_released_for_reuse_until_its_wipe_command_succeeds() {
    let Some(racks) = Racks::start(1).await else { return };
    let leader = provider(&racks.spec("echo disk is busy; test -e wiped"));
    leader.order(&order("i-1"), 1).await.unwrap();
    let refused = leader.terminate("i-1", 1).await.unwrap_err().to_string();
    assert!(refused.contains("wipe_command ended with status 1: disk is busy"), "{refused}");
    let machine = leader.get("i-1").await.unwrap().unwrap();
    assert_eq!(machine.state, MachineState::Terminating);
    assert!(leader.order(&order("i-2"), 1).await.is_err());

    let host = &racks.hosts[0];
    File::create(host.claims("wiped")).unwrap();
    assert!(
        leader.terminate("i-1", 1).await.is_err(),
        "the wipe should not be retried immediately"
    );
    let failed = File::options().write(true).open(host.claims("failed")).unwrap();
    #[allow(clippy::disallowed_methods, reason = "file modification times use the real clock")]
    failed.set_modified(SystemTime::now() - Duration::from_secs(700)).unwrap();
    assert_eq!(leader.terminate("i-1", 1).await, Ok(Termination::Gone));
    leader.order(&order("i-2"), 1).await.unwrap();
}

/// Listing machines must fail while a host is unreachable. A partial list would omit that host's
/// machine, and the control plane would treat the machine as terminated.
#[tokio::test]
async fn listing_machines_fails_while_any_static_host_is_unreachable() {
    let Some(mut racks) = Racks::start(2).await else { return };
    let mut spec = racks.spec("");
    let leader = provider(&spec);
    let machine = leader.order(&order("i-1"), 1).await.unwrap();
    let at = racks.hosts.iter().position(|host| Some(host.port) == machine.ssh_port).unwrap();
    racks.hosts[at].stop();
    let name = format!("127.0.0.1:{}", racks.hosts[at].port);
    for leader in [&leader, &provider(&spec)] {
        let failed = leader.list(OURS).await.unwrap_err();
        assert!(
            matches!(&failed, ProviderError::Unanswered(why) if why.contains(&name)),
            "{failed}"
        );
        let failed = leader.get("i-1").await.unwrap_err();
        assert!(
            matches!(&failed, ProviderError::Unanswered(why) if why.contains(&name)),
            "{failed}"
        );
        assert!(leader.terminate("i-1", 1).await.is_err());
    }
    // Launches can still use the other hosts.
    let other = leader.order(&order("i-2"), 1).await.unwrap();
    assert_ne!(other.ssh_port, machine.ssh_port);
    spec.hosts[at].out_of_service = true;
    let without = provider(&spec);
    assert_eq!(without.list(OURS).await.unwrap().len(), 1);
    assert_eq!(without.get("i-1").await, Ok(None));
}

#[tokio::test]
async fn launch_that_reserved_two_static_hosts_keeps_the_host_reserved_last() {
    let Some(mut racks) = Racks::start(2).await else { return };
    let spec = racks.spec("");
    let first = provider(&spec).order(&order("i-1"), 1).await.unwrap();
    let at = racks.hosts.iter().position(|host| Some(host.port) == first.ssh_port).unwrap();
    racks.hosts[at].stop();
    // The host that took this launch is down, so a new leader's retry takes a second host.
    let second = provider(&spec).order(&order("i-1"), 2).await.unwrap();
    assert_ne!(second.ssh_port, first.ssh_port);
    racks.hosts[at].start().await;
    let leader = provider(&spec);
    let listed = leader.list(OURS).await.unwrap();
    let [serves, other] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!((serves.id.as_str(), serves.ssh_port), ("i-1", second.ssh_port));
    assert_eq!(
        (&other.id, other.ssh_port),
        (&format!("i-1@127.0.0.1:{}", racks.hosts[at].port), first.ssh_port)
    );
    assert_eq!(leader.terminate(&other.id, 2).await, Ok(Termination::Gone));
    assert_eq!(leader.list(OURS).await.unwrap(), [second]);
}

const RESET: &str = "/redfish/v1/Systems/1/Actions/ComputerSystem.Reset";

/// A mock Redfish management controller with a GPU board and one host.
#[derive(Clone, Default)]
struct Controller(Arc<Mutex<Vec<String>>>);

impl Controller {
    async fn serve(&self) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let system = async |State(Self(requests)): State<Self>, headers: HeaderMap| {
            // The Basic authentication header encodes `navarch:secret`.
            if headers.get("authorization").is_none_or(|it| it != "Basic bmF2YXJjaDpzZWNyZXQ=") {
                return Err(StatusCode::UNAUTHORIZED);
            }
            let power = if requests.lock().unwrap().is_empty() { "Off" } else { "On" };
            let action = json!({"target": RESET, "ResetType@Redfish.AllowableValues": ["ForceOn", "ForceRestart"]});
            Ok(Json(json!({"PowerState": power, "Actions": {"#ComputerSystem.Reset": action}})))
        };
        let act = async |State(Self(requests)): State<Self>, Json(body): Json<Value>| {
            requests.lock().unwrap().push(body["ResetType"].as_str().unwrap().to_owned());
            StatusCode::NO_CONTENT
        };
        let systems = json!({"Members": [
            {"@odata.id": "/redfish/v1/Systems/HGX_Baseboard_0"},
            {"@odata.id": "/redfish/v1/Systems/1"},
        ]});
        let router = Router::new()
            .route("/redfish/v1/Systems", get(async || Json(systems)))
            .route("/redfish/v1/Systems/1", get(system))
            .route(RESET, post(act))
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        format!("http://{address}")
    }
}

#[tokio::test]
async fn static_host_provider_uses_redfish_to_power_on_a_host_for_a_launch_and_to_restart_it() {
    let Some(mut racks) = Racks::start(1).await else { return };
    racks.hosts[0].stop();
    let controller = Controller::default();
    let mut spec: ProviderSpec = racks.spec("");
    spec.hosts[0].bmc_url = controller.serve().await;
    "navarch".clone_into(&mut spec.hosts[0].bmc_user);
    "BMC".clone_into(&mut spec.hosts[0].bmc_password_env);
    let leader = provider(&spec);
    assert_eq!(
        leader.list(OURS).await,
        Ok(Vec::new()),
        "a powered-off host should not fail the listing"
    );
    assert!(leader.get("i-1").await.is_err(), "a powered-off host may still hold a claim");
    for _ in 0..2 {
        let wait = leader.order(&order("i-1"), 1).await.unwrap_err();
        assert!(matches!(wait, ProviderError::Unreachable(_)), "{wait}");
    }
    assert_eq!(*controller.0.lock().unwrap(), ["ForceOn"]);
    racks.hosts[0].start().await;
    let machine = until_up(async || leader.order(&order("i-1"), 1).await).await;
    assert_eq!(machine.id, "i-1");
    racks.hosts[0].stop();
    assert_eq!(leader.restart("i-1", 1).await, Ok(Restart::Begun));
    assert_eq!(*controller.0.lock().unwrap(), ["ForceOn", "ForceRestart"]);
}

/// Retries until the provider considers the host reachable, because host statuses are cached for a
/// few seconds.
async fn until_up<T>(attempt: impl AsyncFn() -> Result<T, ProviderError>) -> T {
    for _ in 0..100 {
        match attempt().await {
            Ok(answer) => return answer,
            Err(error) => assert!(matches!(error, ProviderError::Unreachable(_)), "{error}"),
        }
        Clock::system().sleep(Duration::from_millis(200)).await;
    }
    panic!("the host did not come up");
}

#[tokio::test]
async fn new_leader_claims_no_second_host_while_the_first_is_down() {
    let Some(mut racks) = Racks::start(2).await else { return };
    let (spec, claims) = (racks.spec(""), navarch_host::Mutex::new(None));
    let first = provider(&spec).order_with(&order("i-1"), 1, &claims).await.unwrap();
    let host = racks.hosts.iter_mut().find(|host| Some(host.port) == first.ssh_port).unwrap();
    host.stop();
    let error = provider(&spec).order_with(&order("i-1"), 2, &claims).await.unwrap_err();
    assert!(matches!(error, ProviderError::Ambiguous(_)), "{error}");
    host.start().await;
    assert_eq!(provider(&spec).order_with(&order("i-1"), 2, &claims).await, Ok(first));
}

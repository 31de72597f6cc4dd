//! Tests of how the API treats launched machines whose pool or provider changes, or that are held.

use bytes::Bytes;
use navarch_fleet::LogTime;
use navarch_proto::{
    api::{RegisterNodeRequest, ScalePoolRequest, SurplusInstance},
    fleet::{
        ApplyFleetSpec, CordonNode, CreateOperation, FleetSpec, PausePool, RecordPurchase,
        RegisterNode, RequestInstance, ReserveSpare, ScalePool, SetLevel, TerminateInstance,
        proposal::Kind,
    },
};
use navarch_store::{
    Author, FleetStore,
    liveness::Liveness,
    testing::{TestGroup, propose},
};

use super::{long_maintenance::long_maintenance, observe_mode, scale_pool};
use crate::auth::join_proof::has_launch_credential;

const HOUR_MS: u64 = 3_600_000;

fn spec(mode: &str) -> FleetSpec {
    let yaml = format!(
        "providers:\n  cloud: {{type: http, url: 'https://cloud.invalid', region: eu{mode}}}\n\
         pools:\n  a: {{provider: cloud, instance_type: h100-8x, min_nodes: 2, max_nodes: 2}}\n"
    );
    navarch_config::parse_fleet(&yaml, "").unwrap()
}

fn accept(store: &FleetStore, kind: Kind) {
    propose(store, kind, &Author::caller("ada")).unwrap();
}

fn apply(store: &FleetStore, spec: FleetSpec) {
    accept(store, Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..Default::default() }));
}

/// Returns a fleet with the instances `i1` and `i2`, at $2 per hour, and their nodes `m1` and `m2`.
fn fleet() -> FleetStore {
    let (store, _) = TestGroup::new().leading(1);
    for level in [1, 2] {
        accept(&store, Kind::SetLevel(SetLevel { level }));
    }
    apply(&store, spec(""));
    for (id, machine) in [("i1", "m1"), ("i2", "m2")] {
        let launch = RequestInstance {
            instance_id: id.to_owned(),
            pool: "a".to_owned(),
            provider: "cloud".to_owned(),
            region: "eu".to_owned(),
            instance_type: "h100-8x".to_owned(),
            request_body: Bytes::from_static(b"{}"),
            ..Default::default()
        };
        accept(&store, Kind::RequestInstance(launch));
        let launched = RecordPurchase {
            instance_id: id.to_owned(),
            provider_ref: machine.to_owned(),
            price_per_hour: 2.0,
            ..Default::default()
        };
        accept(&store, Kind::RecordPurchase(launched));
        let (node_id, provider) = (machine.to_owned(), "cloud".to_owned());
        let request = Some(RegisterNodeRequest { node_id, provider, ..Default::default() });
        accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    }
    store
}

#[tokio::test(flavor = "current_thread")]
async fn maintenance_is_listed_with_its_cost_once_it_has_lasted_a_day() {
    let store = fleet();
    accept(&store, Kind::CordonNode(CordonNode { node_id: "m1".to_owned(), ..Default::default() }));
    let after = |hours: u64| {
        let now = LogTime::from_ms(store.log_time_ms() + hours * HOUR_MS);
        let listed = long_maintenance(&store.view().fleet, now).into_iter();
        listed.map(|one| (one.node_id, one.dollars)).collect::<Vec<_>>()
    };
    assert_eq!((after(23), after(30)), (vec![], vec![("m1".to_owned(), Some(60.0))]));
}

#[tokio::test(flavor = "current_thread")]
async fn end_of_observe_mode_names_the_operations_and_terminations_that_follow() {
    let (store, observing) = (fleet(), spec(", mode: observe"));
    let terminate = TerminateInstance { instance_id: "i1".to_owned(), ..Default::default() };
    accept(&store, Kind::TerminateInstance(terminate));
    let (node_id, cause, action) = ("m2".to_owned(), "operator".to_owned(), "replace".to_owned());
    let replace = CreateOperation { node_id, cause, action, ..Default::default() };
    accept(&store, Kind::CreateOperation(replace));
    apply(&store, observing.clone());
    let fleet = store.view().fleet;
    let released = |wanted: &FleetSpec| {
        let mut gate = fleet.gate(fleet.log_time());
        let operations = observe_mode::released_operations(&fleet, wanted, &mut gate).into_iter();
        let nodes = operations.map(|one| one.node_id);
        nodes.chain(observe_mode::pending_terminations(&fleet, wanted)).collect::<Vec<_>>()
    };
    assert_eq!(released(&observing), [""; 0]);
    let line = "providers.cloud: ending observe mode terminates instance i1, which is terminating";
    assert_eq!(released(&spec("")), ["m2", line]);
}

#[tokio::test(flavor = "current_thread")]
async fn scaling_down_warns_if_observe_mode_or_a_pause_keeps_the_machines() {
    let store = fleet();
    let request = ScalePoolRequest { name: "a".to_owned(), nodes: 1, ..Default::default() };
    let surplus = [SurplusInstance { instance_id: "i1".to_owned(), ..Default::default() }];
    let now = LogTime::from_ms(store.log_time_ms());
    let warning = || scale_pool::warning(&store.view().fleet, &request, &surplus, now);
    assert_eq!(warning(), "");
    apply(&store, spec(", mode: observe"));
    assert_eq!(warning(), "provider cloud is in observe mode, in which nothing is terminated");
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    accept(&store, Kind::PausePool(pause));
    assert_eq!(warning(), "a paused pool does not shrink; run `navarch pool resume a`");
}

#[tokio::test(flavor = "current_thread")]
async fn silent_spare_is_not_reported_as_ready() {
    let (store, mut spec) = (fleet(), spec(""));
    (spec.pools[0].min_nodes, spec.pools[0].spares) = (1, 1);
    apply(&store, spec);
    accept(
        &store,
        Kind::ScalePool(ScalePool { pool: "a".to_owned(), target: 1, ..Default::default() }),
    );
    accept(&store, Kind::ReserveSpare(ReserveSpare { node_id: "m1".to_owned() }));
    let (fleet, liveness) = (store.view().fleet, Liveness::default());
    let now = fleet.log_time().plus_ms(1);
    liveness.record_heartbeat(fleet.node("m1").unwrap().number, now.as_ms(), None, 10_000);
    let ready =
        |at| crate::spares::info(&fleet, &liveness, fleet.pool("a").unwrap(), at).unwrap().ready;
    assert_eq!((ready(now), ready(now.plus_ms(HOUR_MS))), (1, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn node_without_a_secret_keeps_the_shared_token_when_its_pool_gets_join_credentials() {
    let (store, mut spec) = (fleet(), spec(""));
    spec.pools[0].user_data = "TOKEN=${NAVARCH_JOIN}".to_owned();
    apply(&store, spec);
    let request = Some(RegisterNodeRequest {
        node_id: "m2".to_owned(),
        provider: "cloud".to_owned(),
        secret_hash: vec![7; 32],
        ..Default::default()
    });
    accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    let needs_credential = |id| has_launch_credential(&store.view().fleet, id);
    assert_eq!(["m1", "m2"].map(needs_credential), [false, true]);
}

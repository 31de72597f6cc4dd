//! Tests which nodes can take the successor of a replica.

use std::collections::HashSet;

use rstest::rstest;
use serde_json::{Value, json};

use super::{
    names::{HOST, ZONE},
    queued::Queued,
    snapshot::build,
    snapshot_test::{node, read},
    volumes::Storage,
};
use crate::Room;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

fn term(key: &str, app: &str) -> Value {
    json!({ "topologyKey": key, "labelSelector": { "matchLabels": { "app": app } } })
}

fn avoids(key: &str, app: &str) -> Value {
    json!({ "affinity": { "podAntiAffinity": { REQUIRED: [term(key, app)] } } })
}

fn joins(key: &str, app: &str) -> Value {
    json!({ "affinity": { "podAffinity": { REQUIRED: [term(key, app)] } } })
}

fn spreads(key: &str, skew: u32, when: &str) -> Value {
    let mut term = term(key, "model");
    (term["maxSkew"], term["whenUnsatisfiable"]) = (skew.into(), when.into());
    json!({ "topologySpreadConstraints": [term] })
}

fn listens(port: u32) -> Value {
    json!({ "initContainers": [{ "ports": [{ "hostPort": port, "protocol": "TCP" }] }] })
}

fn mounts() -> Value {
    json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "weights" } }] })
}

fn pod(app: &str, node: &str, mut spec: Value) -> Value {
    spec["nodeName"] = node.into();
    spec["containers"] = json!([{ "resources": { "limits": { "nvidia.com/gpu": "1" } } }]);
    let owners = json!([{ "kind": "ReplicaSet", "controller": true }]);
    let labels = json!({ "app": app });
    json!({ "metadata": { "namespace": "web", "labels": labels, "ownerReferences": owners }, "spec": spec })
}

/// Returns the nodes that can take the successor of a replica on `a1`, or the doubt about it. A node's zone is
/// the first letter of its name.
fn places(spec: Value, others: &[Value], volumes: &[Value]) -> String {
    let nodes = ["a1", "a2", "a3", "b1"].map(|name| {
        let mut node = node("True", json!({ "nvidia.com/gpu": "8", "pods": "9" }));
        node["metadata"] = json!({ "name": name, "labels": { HOST: name, ZONE: &name[..1] } });
        node
    });
    let pods = [&[pod("model", "a1", spec)], others].concat();
    let drivers = json!([{ "name": "disks", "allocatable": { "count": 1 } }]);
    let limits = read(&[json!({ "metadata": { "name": "a3" }, "spec": { "drivers": drivers } })]);
    let storage = Storage { volumes: read(volumes), limits };
    let snapshot = build(&read(&nodes), &read(&pods), &storage, &Queued::default(), None, 0);
    let (replica, names) = (&snapshot.nodes[0].work[0], ["a2", "a3", "b1"]);
    let has_room = |name: &&str| {
        let closing: HashSet<_> =
            ["a1"].into_iter().chain(names).filter(|one| one != name).collect();
        Room::new(&snapshot, &closing).take(replica)
    };
    let found: Vec<_> =
        names.into_iter().filter(has_room).chain(replica.doubt.as_deref()).collect();
    found.join(" ")
}

#[rstest]
#[case::own_kind(avoids(HOST, "model"), pod("model", "a2", avoids(HOST, "model")), "a3 b1")]
#[case::older_version(avoids(HOST, "model"), pod("model", "a2", json!({})), "a3 b1")]
#[case::other_kind(avoids(HOST, "cache"), pod("cache", "a2", json!({})), "a3 b1")]
#[case::absent_kind(avoids(HOST, "cache"), pod("model", "a2", json!({})), "a2 a3 b1")]
#[case::avoided(json!({}), pod("cache", "a2", avoids(HOST, "model")), "a3 b1")]
#[case::skew(spreads(HOST, 1, "DoNotSchedule"), pod("model", "a2", json!({})), "a3 b1")]
#[case::wide_skew(spreads(HOST, 2, "DoNotSchedule"), pod("model", "a2", json!({})), "a2 a3 b1")]
#[case::wish(spreads(HOST, 1, "ScheduleAnyway"), pod("model", "a2", json!({})), "a2 a3 b1")]
#[case::same_port(listens(80), pod("cache", "a2", listens(80)), "a3 b1")]
#[case::other_port(listens(80), pod("cache", "a2", listens(81)), "a2 a3 b1")]
#[case::other_zone(avoids(ZONE, "model"), pod("model", "b1", json!({})), "a2 a3")]
#[case::avoided_zone(json!({}), pod("cache", "b1", avoids(ZONE, "model")), "a2 a3")]
#[case::even_zones(spreads(ZONE, 1, "DoNotSchedule"), pod("model", "b1", json!({})), "a2 a3")]
#[case::uneven_zones(spreads(ZONE, 1, "DoNotSchedule"), pod("model", "a2", json!({})), "has a rule")]
#[case::partner(joins(ZONE, "cache"), pod("cache", "a3", json!({})), "a2 a3")]
#[case::moved_partner(joins(ZONE, "cache"), pod("cache", "b1", json!({})), "has a rule")]
#[case::leaving_partner(joins(ZONE, "cache"), pod("cache", "a1", json!({})), "has a rule")]
#[case::first_of_its_kind(joins(ZONE, "model"), pod("cache", "b1", json!({})), "a2 a3")]
#[case::partner_on_host(joins(HOST, "cache"), pod("cache", "a1", json!({})), "has a rule")]
fn successor_has_room_only_where_the_other_pods_allow_it(
    #[case] spec: Value,
    #[case] other: Value,
    #[case] expected: &str,
) {
    assert_eq!(places(spec, &[other], &[]).split(" about").next(), Some(expected));
}

#[test]
fn successor_has_room_only_where_its_volume_can_follow() {
    let volume = |mode: &str, key: &str, value: &str| {
        let term =
            json!({ "matchExpressions": [{ "key": key, "operator": "In", "values": [value] }] });
        let spec = json!({
            "claimRef": { "namespace": "web", "name": "weights" },
            "accessModes": [mode],
            "csi": { "driver": "disks" },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } },
        });
        [json!({ "metadata": { "name": "pv-1" }, "spec": spec })]
    };
    let (zonal, other) = (volume("ReadWriteOnce", ZONE, "a"), [pod("model", "a1", mounts())]);
    assert_eq!(places(mounts(), &[], &zonal), "a2 a3");
    assert_eq!(places(mounts(), &other, &volume("ReadOnlyMany", ZONE, "a")), "a2 a3");
    assert!(places(mounts(), &other, &zonal).starts_with("shares the volume claim weights"));
    let full = [pod("model", "a3", mounts())];
    assert_eq!(places(mounts(), &full, &volume("ReadOnlyMany", ZONE, "a")), "a2");
    let local = volume("ReadWriteOnce", HOST, "a1");
    assert_eq!(places(mounts(), &[], &local), "has the local volume pv-1");
    assert!(places(mounts(), &[], &[]).starts_with("has the volume claim weights, whose volume"));
}

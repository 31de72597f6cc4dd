use std::sync::Arc;

use navarch_host::{SharedRng, SystemSpawner};
use navarch_proto::{
    api::{
        ExplainRequest, HealthEvent, HealthEventType, NodeMetadata, RegisterNodeRequest,
        ReportHealthRequest,
    },
    fleet::{ApplyFleetSpec, proposal::Kind},
};
use navarch_store::{Author, testing::propose};
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind as FieldKind, MapKey,
    ReflectMessage as _, Value,
};

use super::*;
use crate::{
    auth::principal::Principal,
    local::LocalApi,
    operator::{explain, instance::held_machines_test::fleet_with},
};

/// The caller is limited to the pool `own`. The pool `a` has the nodes `m1` and `m2`.
const FLEET: &str = "
server: {standalone_repair: [reboot]}
providers: {cloud: {type: http, url: 'https://cloud.invalid', region: eu}}
pools:
  a: {provider: cloud, instance_type: h100-8x, min_nodes: 2, max_nodes: 2}
  other: {external: {}, mode: repair}
  own: OWN
";
const OWN_POOLS: [&str; 4] = [
    "{external: {}}",
    "{external: {}, mode: repair}",
    "{external: {partition: p}, mode: cordon, notifier: {type: slurm, slurm: {url: 'http://s.invalid', token_env: T}}}",
    "{provider: cloud, instance_type: h100-8x, max_nodes: 9}",
];
/// Faulty nodes and their `pool` labels.
const NODES: [(&str, &str); 4] =
    [("own-1", "own"), ("other-1", "other"), ("unpooled", ""), ("mistyped", "onw")];
const OUTSIDE: [&str; 6] =
    ["pool/a", "pool/other", "node/m1", "node/other-1", "node/unpooled", "node/mistyped"];
/// Texts that name a mode or something outside the pool.
const TEXTS: [&str; 6] = ["observe", "cordon", "repair", "other", "a", "pool"];

fn samples(kind: &FieldKind, depth: usize) -> Vec<(String, Value)> {
    let values = match kind {
        FieldKind::Message(message) => {
            let changed = changes(&DynamicMessage::new(message.clone()), depth + 1);
            return changed.into_iter().map(|(path, one)| (path, Value::Message(one))).collect();
        }
        FieldKind::String => TEXTS.map(|text| Value::String(text.to_owned())).into(),
        FieldKind::Bool => vec![Value::Bool(true)],
        FieldKind::Uint32 => vec![Value::U32(1), Value::U32(9)],
        FieldKind::Uint64 => vec![Value::U64(60_000)],
        FieldKind::Int32 => vec![Value::I32(1)],
        FieldKind::Double => vec![Value::F64(1.0)],
        FieldKind::Enum(_) => vec![Value::EnumNumber(1)],
        kind => panic!("{kind:?} is not known to this test"),
    };
    values.into_iter().map(|value| (format!("={value}"), value)).collect()
}

fn values(field: &FieldDescriptor, depth: usize) -> Vec<(String, Value)> {
    let (kind, wrap): (_, fn(Value) -> Value) = match field.kind() {
        FieldKind::Message(entry) if field.is_map() => {
            let wrap = |value| Value::Map([(MapKey::String("pool".to_owned()), value)].into());
            (entry.map_entry_value_field().kind(), wrap)
        }
        kind if field.is_list() => (kind, |value| Value::List(vec![value])),
        kind => (kind, |value| value),
    };
    samples(&kind, depth).into_iter().map(|(path, value)| (path, wrap(value))).collect()
}

/// Returns a copy of `message` for each sample value of each field, at any depth.
fn changes(message: &DynamicMessage, depth: usize) -> Vec<(String, DynamicMessage)> {
    let mut all = Vec::new();
    // Autoscaling strategies are nested without end.
    for field in message.descriptor().fields().filter(|_| depth < 4) {
        for (path, value) in values(&field, depth) {
            let mut changed = message.clone();
            changed.set_field(&field, value);
            all.push((format!(".{}{path}", field.name()), changed));
        }
    }
    all
}

/// Applies `present` and then `wanted`, and returns how the rest of the fleet is explained. Returns
/// `None` if `wanted` is invalid.
async fn outside_after(present: &FleetSpec, wanted: &FleetSpec) -> Option<Vec<String>> {
    let store = fleet_with(present.clone());
    let (spawner, rng) = (SystemSpawner::current(), SharedRng::seeded(1));
    let api = LocalApi::new(store.clone(), Arc::default(), spawner, rng);
    for (id, pool) in NODES {
        let labels =
            [("pool".to_owned(), pool.to_owned())].into_iter().filter(|_| !pool.is_empty());
        let metadata = Some(NodeMetadata { labels: labels.collect(), ..Default::default() });
        let node = RegisterNodeRequest { node_id: id.to_owned(), metadata, ..Default::default() };
        api.register_node(node).await.unwrap();
        let fault =
            HealthEvent { event_type: HealthEventType::EccDbe.into(), ..Default::default() };
        let report = ReportHealthRequest {
            node_id: id.to_owned(),
            events: vec![fault],
            ..Default::default()
        };
        api.report_health(report).await.unwrap();
    }
    let apply = ApplyFleetSpec { spec: Some(wanted.clone()), ..Default::default() };
    propose(&store, Kind::ApplyFleetSpec(apply), &Author::caller("bo")).ok()?;
    let mut explained = Vec::new();
    for subject in OUTSIDE {
        let request = ExplainRequest { subject: subject.to_owned() };
        let answer = explain(api.call(Principal::Operator), request).await.unwrap();
        explained.push(format!("{:?}", answer.message));
    }
    Some(explained)
}

#[tokio::test(flavor = "current_thread")]
async fn no_key_that_a_pools_operator_may_change_has_an_effect_outside_the_pool() {
    let descriptors = DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap();
    let descriptor = descriptors.get_message_by_name("navarch.fleet.v1.PoolSpec").unwrap();
    let (mut allowed, mut refused_with_effect) = (0, 0);
    for own in OWN_POOLS {
        let present = navarch_config::parse_fleet(&FLEET.replace("OWN", own), "").unwrap();
        let before = outside_after(&present, &present).await.unwrap();
        let mut pool = DynamicMessage::new(descriptor.clone());
        pool.transcode_from(&present.pools[2]).unwrap();
        for (change, pool) in changes(&pool, 0) {
            let mut wanted = present.clone();
            wanted.pools[2] = pool.transcode_to().unwrap();
            let is_allowed = check(&present, &wanted).is_ok();
            if !is_allowed && !change.starts_with(".mode") {
                continue;
            }
            let Some(after) = outside_after(&present, &wanted).await else { continue };
            if is_allowed {
                assert_eq!(after, before, "{own} with {change}");
            }
            allowed += usize::from(is_allowed);
            refused_with_effect += usize::from(after != before);
        }
    }
    assert!(allowed > 300 && refused_with_effect > 0, "{allowed}, {refused_with_effect}");
}

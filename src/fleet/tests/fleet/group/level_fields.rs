//! Checks that `required_level` covers everything that was added to `Proposal` after a release.

#![allow(clippy::disallowed_methods, reason = "a test reads the files of releases")]

use std::{fs, io::Read as _};

use navarch_fleet::required_level;
use navarch_proto::fleet::Proposal;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value,
};

/// The releases whose replicas can run beside this build, with the feature level of each.
const RELEASES: [(&str, u32); 2] = [("0.5.0", 4), ("0.5.1", 4)];

/// How many times a recursive protobuf message is nested in itself. Two levels cover nested
/// autoscaling strategies.
const MAX_NESTING: usize = 2;

/// A message in which a single new field or enum value is set.
struct Addition {
    /// The field names that lead to the new field, separated by dots.
    path: String,
    message: DynamicMessage,
}

fn released_descriptors(release: &str) -> DescriptorPool {
    let path = navarch_testing::workspace_path(format!("tests/released/{release}/proto.binpb.gz"));
    let mut bytes = Vec::new();
    flate2::read::GzDecoder::new(&*fs::read(path).unwrap()).read_to_end(&mut bytes).unwrap();
    DescriptorPool::decode(&*bytes).unwrap()
}

/// Returns a value that makes a field of type `kind` appear in the encoded message.
fn sample(kind: &Kind) -> Value {
    match kind {
        Kind::String => Value::String("x".to_owned()),
        Kind::Bytes => Value::Bytes("x".into()),
        Kind::Bool => Value::Bool(true),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(1),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(1),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(1),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(1),
        Kind::Float => Value::F32(1.0),
        Kind::Double => Value::F64(1.0),
        Kind::Enum(_) => Value::EnumNumber(1),
        Kind::Message(message) => Value::Message(DynamicMessage::new(message.clone())),
    }
}

/// Returns the type of a field's values. For a map, that is not the type of its entries.
fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// Returns a message in which only `field` is set, to `value` or to a collection that contains it.
fn message_with(field: &FieldDescriptor, value: Value) -> DynamicMessage {
    let value = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            Value::Map([(MapKey::default_value(&entry.map_entry_key_field().kind()), value)].into())
        }
        _ if field.is_list() => Value::List(vec![value]),
        _ => value,
    };
    let mut message = DynamicMessage::new(field.parent_message().clone());
    message.set_field(field, value);
    message
}

/// Returns a sample message for each protobuf field and enum value, at any depth, that was added
/// after `released`.
fn additions(
    current: &MessageDescriptor,
    released: &MessageDescriptor,
    ancestors: &[&str],
) -> Vec<Addition> {
    if ancestors.iter().filter(|name| **name == current.full_name()).count() >= MAX_NESTING {
        return Vec::new();
    }
    let ancestors = [ancestors, &[current.full_name()]].concat();
    let mut all = Vec::new();
    for field in current.fields() {
        let name = field.name();
        let mut add =
            |path, value| all.push(Addition { path, message: message_with(&field, value) });
        match (value_kind(&field), released.get_field(field.number()).as_ref().map(value_kind)) {
            (kind, None) => add(name.to_owned(), sample(&kind)),
            (Kind::Message(new), Some(Kind::Message(old))) => {
                for inner in additions(&new, &old, &ancestors) {
                    add(format!("{name}.{}", inner.path), Value::Message(inner.message));
                }
            }
            (Kind::Enum(new), Some(Kind::Enum(old))) => {
                for value in new.values().filter(|value| old.get_value(value.number()).is_none()) {
                    add(format!("{name}.{}", value.name()), Value::EnumNumber(value.number()));
                }
            }
            _ => {}
        }
    }
    all
}

/// An older replica would drop a field that it does not know from a log entry, and its state would
/// diverge.
#[test]
fn proposal_fields_added_after_a_release_require_a_higher_feature_level() {
    let proposal_in =
        |pool: DescriptorPool| pool.get_message_by_name("navarch.fleet.v1.Proposal").unwrap();
    let current = proposal_in(DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap());
    let mut uncovered = Vec::new();
    for (release, level) in RELEASES {
        let released = proposal_in(released_descriptors(release));
        for Addition { path, message } in additions(&current, &released, &[]) {
            let kind = message.transcode_to::<Proposal>().unwrap().kind.unwrap();
            if required_level(&kind) <= level {
                uncovered.push(format!("{path} is unknown to {release}, which has level {level}"));
            }
        }
    }
    assert!(uncovered.is_empty(), "give these a `(navarch.level)`: {uncovered:#?}");
}

#[test]
fn every_release_is_listed_with_its_feature_level() {
    let folders = fs::read_dir(navarch_testing::workspace_path("tests/released")).unwrap();
    for folder in folders.map(|entry| entry.unwrap().path()) {
        let is_listed = RELEASES.iter().any(|(release, _)| folder.ends_with(release));
        let is_release = folder.join("proto.binpb.gz").exists();
        assert_eq!(is_listed, is_release, "update `RELEASES` for {}", folder.display());
    }
}

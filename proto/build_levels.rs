//! Generates the checks of feature levels from the options `navarch.level` and
//! `navarch.value_level`.

use std::{collections::BTreeMap, error::Error, fmt::Write as _};

use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor,
    prost_types::FileDescriptorSet,
};

/// Returns a function `of_MESSAGE` for each message of a proposal that can need a feature level,
/// and a function `of_MESSAGE_ONEOF` for each of its oneofs.
pub(crate) fn generate(pool: &DescriptorPool) -> Result<String, Box<dyn Error>> {
    let root = pool.get_message_by_name("navarch.fleet.v1.Proposal").ok_or("no Proposal")?;
    let mut code = String::new();
    for message in reachable(&root).filter(has_levels) {
        let (function, module) = (function(&message), module(&message));
        let mut body = String::new();
        for oneof in message.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let name = oneof.name();
            let path = format!("{module}::{}::{}", snake_case(message.name()), camel_case(name));
            writeln!(code, "pub fn {function}_{name}(oneof: &{path}) -> u32 {{ match oneof {{")?;
            for field in oneof.fields() {
                let (variant, own) = (camel_case(field.name()), level(&field.options()));
                let inner = value_level(&field).unwrap_or_else(|| "0".to_owned());
                writeln!(code, "{path}::{variant}(_value) => u32::max({own}, {inner}),")?;
            }
            writeln!(code, "}} }}")?;
            writeln!(body, ".max(message.r#{name}.as_ref().map_or(0, {function}_{name}))")?;
        }
        for field in message.fields() {
            if field.containing_oneof().is_none_or(|oneof| oneof.is_synthetic()) {
                write_field(&mut body, &field)?;
            }
        }
        // Prost writes the acronym in `GPUInfo` like a word.
        let name = message.name().replace("GPU", "Gpu");
        writeln!(code, "pub fn {function}(message: &{module}::{name}) -> u32 {{ 0_u32\n{body}}}")?;
    }
    Ok(code)
}

fn write_field(body: &mut String, field: &FieldDescriptor) -> std::fmt::Result {
    let place = format!("message.r#{}", field.name());
    let only = format!("std::iter::once(&{place})");
    let (is_set, values) = match field.kind() {
        _ if field.is_map() => (format!("!{place}.is_empty()"), format!("{place}.values()")),
        _ if field.is_list() => (format!("!{place}.is_empty()"), format!("{place}.iter()")),
        _ if field.supports_presence() => (format!("{place}.is_some()"), format!("{place}.iter()")),
        Kind::String | Kind::Bytes => (format!("!{place}.is_empty()"), only),
        Kind::Float | Kind::Double => (format!("{place} != 0.0"), only),
        Kind::Bool => (place, only),
        _ => (format!("{place} != 0"), only),
    };
    if let own @ 1.. = level(&field.options()) {
        writeln!(body, ".max(if {is_set} {{ {own} }} else {{ 0 }})")?;
    }
    if let Some(inner) = value_level(field) {
        writeln!(body, ".max({values}.map(|_value| {inner}).max().unwrap_or(0))")?;
    }
    Ok(())
}

/// Returns an expression for the level of `_value`, which is one value of `field`. Returns `None`
/// if no value needs a level.
fn value_level(field: &FieldDescriptor) -> Option<String> {
    match value_kind(field) {
        Kind::Message(inner) => has_levels(&inner).then(|| format!("{}(_value)", function(&inner))),
        kind => enum_level(&kind),
    }
}

fn enum_level(kind: &Kind) -> Option<String> {
    let levels = kind.as_enum()?.values().map(|value| (value.number(), level(&value.options())));
    let arms = levels.filter(|(_, level)| *level > 0);
    let arms: Vec<_> = arms.map(|(number, level)| format!("{number} => {level}")).collect();
    (!arms.is_empty()).then(|| format!("match *_value {{ {}, _ => 0 }}", arms.join(", ")))
}

fn level(options: &DynamicMessage) -> u32 {
    let names = ["navarch.level", "navarch.value_level"];
    let option = options.extensions().find(|(option, _)| names.contains(&option.full_name()));
    option.and_then(|(_, value)| value.as_u32()).unwrap_or(0)
}

fn has_levels(message: &MessageDescriptor) -> bool {
    let has_level = |field: FieldDescriptor| {
        level(&field.options()) > 0 || enum_level(&value_kind(&field)).is_some()
    };
    reachable(message).any(|inner| inner.fields().any(has_level))
}

/// Returns `root` and the messages that it contains at any depth.
fn reachable(root: &MessageDescriptor) -> impl Iterator<Item = MessageDescriptor> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![root.clone()]);
    while let Some(message) = pending.pop() {
        if found.insert(message.full_name().to_owned(), message.clone()).is_none() {
            let kinds = message.fields().map(|field| value_kind(&field));
            pending.extend(kinds.filter_map(|kind| kind.as_message().cloned()));
        }
    }
    found.into_values()
}

fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

fn function(message: &MessageDescriptor) -> String {
    let name = message.full_name().trim_start_matches("navarch.fleet.v1.");
    format!("of_{}", snake_case(&name.replace('.', "")))
}

/// Returns the Rust module in which prost defines a message.
fn module(message: &MessageDescriptor) -> String {
    match message.parent_message() {
        Some(parent) => format!("{}::{}", module(&parent), snake_case(parent.name())),
        None => format!("crate::{}", message.package_name().replace('.', "::")),
    }
}

fn snake_case(name: &str) -> String {
    let letters = name.char_indices().flat_map(|(at, letter)| {
        [(at > 0 && letter.is_uppercase()).then_some('_'), Some(letter.to_ascii_lowercase())]
    });
    letters.flatten().collect()
}

fn camel_case(name: &str) -> String {
    name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]).collect()
}

/// Removes the definitions of the options, and the large file that they import. Only the build
/// reads them, and every process would otherwise decode that file.
pub(crate) fn remove_options(descriptors: &mut FileDescriptorSet) {
    const IMPORT: &str = "google/protobuf/descriptor.proto";
    /// The field number of `FileDescriptorProto.extension`.
    const EXTENSION: i32 = 7;
    descriptors.file.retain(|file| file.name() != IMPORT);
    for file in &mut descriptors.file {
        file.dependency.retain(|name| name != IMPORT);
        file.extension.clear();
        if let Some(source) = &mut file.source_code_info {
            source.location.retain(|at| at.path.first() != Some(&EXTENSION));
        }
    }
}

//! Builds the JSON Schema of the configuration file from the declarations of its keys.

use navarch_agent_protocol::machine_checks::built_in_names;
use serde_json::{Map, Value, json};

use crate::{
    access::identity::{ACCESS_RULE, IDENTITY, ISSUER},
    alert::NOTIFICATIONS,
    breaker::BREAKER,
    check::{
        active::ACTIVE_CHECK,
        machine::{CHECK, CUSTOM_CHECK, EXPECT, PORTS},
    },
    cost::{budget::BUDGET, prices::MARKETS},
    file::FILE,
    group::{
        backup::BACKUP,
        replica::{CLUSTER, INITIAL_REPLICA, PEER_TLS, SERVER_TLS, TIMINGS},
    },
    health::HEALTH,
    instance::INSTANCE_MANAGER,
    key::{block::Block, declaration::KeyInfo},
    pool::{
        POOL, POOL_DEFAULTS,
        autoscaling::{AUTOSCALING, SCHEDULE_WINDOW},
        external::EXTERNAL,
        metrics::{METRICS, PROMETHEUS, QUERIES},
        providers::POOL_PROVIDER,
        replace::REPLACE_WEBHOOK,
        restart::BMC,
        spares::SPARES,
    },
    provider::{
        PROVIDER,
        machine_options::{BOOT_DISK, LAUNCH, LAUNCH_TEMPLATE, NETWORK_CARD},
        static_hosts::HOST,
    },
    rollout::{drift::DRIFT, windows::MAINTENANCE_WINDOW},
    scheduler::{
        POOL_SCHEDULER,
        notifier::{KUBERNETES, NOTIFIER, SLURM, WEBHOOK},
        workload::WORKLOAD,
    },
    server::SERVER,
    topology::TOPOLOGY,
};

/// Returns the schema. It checks keys and types; the parser also checks ranges and references.
pub fn json_schema() -> Value {
    let mut blocks = Map::new();
    macro_rules! describe {
        ($($block:ident)+) => { $(add_block(&mut blocks, &$block);)+ };
    }
    // The order is that of the reference page. A block follows those whose keys it includes.
    describe! {
        FILE CLUSTER INITIAL_REPLICA TIMINGS PEER_TLS SERVER SERVER_TLS BACKUP BREAKER NOTIFIER
        WEBHOOK SLURM KUBERNETES NOTIFICATIONS INSTANCE_MANAGER IDENTITY ISSUER ACCESS_RULE
        BOOT_DISK LAUNCH LAUNCH_TEMPLATE NETWORK_CARD PROVIDER HOST POOL POOL_PROVIDER SPARES
        AUTOSCALING SCHEDULE_WINDOW METRICS PROMETHEUS QUERIES BUDGET HEALTH EXPECT PORTS CHECK
        CUSTOM_CHECK ACTIVE_CHECK TOPOLOGY WORKLOAD MAINTENANCE_WINDOW DRIFT POOL_DEFAULTS
        POOL_SCHEDULER EXTERNAL REPLACE_WEBHOOK BMC
    }
    // An external pool needs none of the keys that other pools require.
    let pool = &mut blocks[POOL.name];
    let required = std::mem::replace(&mut pool["required"], json!([]));
    pool["if"] = json!({"required": ["external"]});
    pool["else"] = json!({"required": required});
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Navarch configuration",
        "$ref": "#/$defs/file",
        "$defs": blocks,
    })
}

/// Adds a block's definition, or adds its keys to an earlier block of the same name.
fn add_block<T: 'static>(blocks: &mut Map<String, Value>, block: &Block<T>) {
    let required: Vec<_> =
        block.infos().filter(|key| key.is_required).map(|key| key.name).collect();
    let definition = json!({
        "description": block.description,
        "type": ["object", "null"],
        "required": required,
        "additionalProperties": false,
        "x-order": blocks.len(),
    });
    blocks.entry(block.name).or_insert(definition);
    for key in block.infos() {
        let shared = blocks.get(key.block).and_then(|other| other["properties"].get(key.name));
        let property = shared.cloned().unwrap_or_else(|| property(key));
        blocks[block.name]["properties"][key.name] = property;
    }
}

fn property(key: &KeyInfo) -> Value {
    let mut property = of_type(&key.kind);
    property["description"] = match &key.default {
        Some(default) => format!("{} Default: {default}.", key.description).into(),
        None => key.description.into(),
    };
    property["x-block"] = key.block.into();
    property
}

/// Returns the schema of a type. Like the parser, it accepts null for an unset key, a quoted number
/// for a number, and a number for a string.
fn of_type(kind: &str) -> Value {
    let choice =
        |words: &[&str]| json!({"enum": words.iter().map(Some).chain([None]).collect::<Vec<_>>()});
    let quotable = |plain: &str, pattern: &str| json!({"title": kind, "type": [plain, "string", "null"], "pattern": pattern});
    if let Some(item) = kind.strip_prefix("list of ") {
        return json!({"type": ["array", "null"], "items": of_type(item)});
    }
    if let Some(value) = kind.strip_prefix("map of ") {
        return json!({"type": ["object", "null"], "additionalProperties": of_type(value)});
    }
    if let Some((first, second)) = kind.split_once(" or ") {
        return json!({"anyOf": [of_type(first), of_type(second)]});
    }
    let with_keys = |map: &str, keys: &[&str]| {
        let mut map = of_type(map);
        map["propertyNames"] = json!({"enum": keys});
        map
    };
    match kind {
        "text" => json!({"title": kind, "type": ["string", "number", "boolean", "null"]}),
        "integer" => quotable("integer", r"^[-+]?[0-9]+(\.0*)?$"),
        "number" => quotable("number", "^[-+0-9.eE]+$"),
        "boolean" => quotable("boolean", "^(true|false|yes|no|on|off)$"),
        "duration" => {
            let mut duration = quotable("integer", r"^\+?(0|([0-9.]+(ns|us|µs|μs|ms|s|m|h|d))+)$");
            duration["maximum"] = 0.into();
            duration
        }
        "MARKET_PRICES" => with_keys("map of number", &MARKETS),
        "CHECKS" => with_keys("map of check", &built_in_names()),
        _ if kind.contains(',') => choice(&kind.split_terminator(',').collect::<Vec<_>>()),
        block => json!({"$ref": format!("#/$defs/{block}")}),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{
        ProviderType, Report, Section,
        key::{block::keys, leaves::Leaves, types::duration},
        mistakes_test::refusal,
        parse_document,
    };

    /// Follows the schema, and compares each block with the keys that the parser lists for an
    /// unknown one. `around` is a file with `@` in place of the value that `node` describes.
    fn compare(all: &Value, node: &Value, around: &str, seen: &mut BTreeSet<String>) {
        let mut descend = |inner: &Value, text: &str| {
            if inner.is_object() {
                compare(all, inner, &around.replace('@', text), seen);
            }
        };
        let name = node["propertyNames"]["enum"][0].as_str().unwrap_or("a");
        descend(&node["additionalProperties"], &format!("{{{name}: @}}"));
        descend(&node["items"], "[@]");
        descend(&node["anyOf"][1], "@");
        let name = node["$ref"].as_str().map(|path| path.trim_start_matches("#/$defs/"));
        let Some(name) = name.filter(|name| seen.insert((*name).to_owned())) else { return };
        let keys = all[name]["properties"].as_object().expect("a block that `json_schema` lists");
        let error = refusal(&around.replace('@', "{zzzzzz: 1}"));
        let listed = error.split("valid keys: ").nth(1).and_then(|rest| rest.lines().next());
        let listed: BTreeSet<_> = listed.unwrap_or(&error).split(", ").collect();
        assert_eq!(listed, keys.keys().map(String::as_str).collect(), "{name}");
        for (key, inner) in keys {
            assert_ne!(inner["description"], "", "{name}.{key} needs a doc comment");
            let other = if name == "autoscaling" { "type: scheduled, " } else { "" };
            compare(all, inner, &around.replace('@', &format!("{{{other}{key}: @}}")), seen);
        }
    }

    #[test]
    fn json_schema_lists_exactly_the_keys_that_the_config_parser_accepts() {
        let (schema, mut seen) = (json_schema(), BTreeSet::from([LAUNCH.name.to_owned()]));
        compare(&schema["$defs"], &schema, "@", &mut seen);
        assert_eq!(seen, schema["$defs"].as_object().unwrap().keys().cloned().collect());
    }

    #[test]
    fn declarations_agree_with_provider_types_launch_options_and_versions() {
        for name in PROVIDER.infos().flat_map(|key| key.types) {
            assert!(name.parse::<ProviderType>().ok().is_some(), "{name}");
        }
        assert_eq!(LAUNCH.names(), navarch_fleet::LAUNCH_OPTIONS);
        let versions = EXPECT.infos().filter(|key| key.is_option).map(|key| key.name);
        assert_eq!(versions.collect::<Vec<_>>(), navarch_agent_protocol::machine_checks::VERSIONS);
    }

    #[test]
    fn one_declaration_gives_a_key_its_parser_default_diff_export_and_schema() {
        #[derive(Default, PartialEq)]
        struct Message {
            grace_ms: u64,
        }
        keys! {
            /// An example.
            static EXAMPLE: Message = "example" {
                /// The wait.
                grace: duration().default(60_000) => grace_ms;
            }
        }
        let text = "grace: 90s\ngrase: 1s";
        let report = Report::new("f", text);
        let node = parse_document(&report, text).unwrap();
        let section = Section::open(&report, String::new(), 0..0, &node, &EXAMPLE.names()).unwrap();
        let message = EXAMPLE.read(&section);
        assert!(report.refuse().to_string().contains("2:1: grase: unknown key `grase`; did you"));
        assert_eq!(EXAMPLE.write(&message).write(), "grace: 1m30s\n");
        let (mut old, mut new, mut blocks) = (Leaves::default(), Leaves::default(), Map::new());
        EXAMPLE.diff(&EXAMPLE.defaults(), "a", &mut old);
        EXAMPLE.diff(&message, "a", &mut new);
        assert_eq!(old.changes(&new), ["a.grace: 1m -> 1m30s"]);
        add_block(&mut blocks, &EXAMPLE);
        let property = &blocks["example"]["properties"]["grace"];
        assert_eq!(property["description"], "The wait. Default: `1m`.");
    }
}

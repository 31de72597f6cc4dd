//! Builds the JSON Schema of the configuration file from `keys.txt`.

use navarch_reports::machine_checks::{Action, BUILT_IN};
use serde_json::{Map, Value, json};

use crate::{ProviderType, pools::MARKETS};

const KEYS: &str = include_str!("keys.txt");

/// Returns the schema. It checks keys and types; the parser also checks ranges and references.
pub fn json_schema() -> Value {
    let mut blocks = Map::new();
    for (position, text) in KEYS.split("\n= ").skip(1).enumerate() {
        let mut lines = text.lines().filter(|line| !line.is_empty());
        let (name, description) =
            lines.next().and_then(|line| line.split_once(" | ")).unwrap_or_default();
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for line in lines {
            let [key, kind, default, meaning] = line.split(" | ").collect::<Vec<_>>()[..] else {
                let shared = blocks
                    .get(line.trim_start_matches("+ "))
                    .and_then(|one: &Value| one["properties"].as_object());
                properties.extend(shared.cloned().unwrap_or_default());
                continue;
            };
            let mut property = of_type(kind);
            property["description"] = match default {
                "-" | "required" => meaning.into(),
                _ => format!("{meaning} Default: {default}.").into(),
            };
            property["x-block"] = name.into();
            required.extend((default == "required").then_some(key));
            properties.insert(key.to_owned(), property);
        }
        let block = json!({
            "description": description,
            "type": ["object", "null"],
            "properties": properties,
            "required": required,
            "additionalProperties": false,
            "x-order": position,
        });
        blocks.insert(name.to_owned(), block);
    }
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Navarch configuration",
        "$ref": "#/$defs/file",
        "$defs": blocks,
    })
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
        "PROVIDER_TYPE" => choice(&ProviderType::ALL.map(ProviderType::name)),
        "ACTION" => choice(&Action::ALL.map(Action::name)),
        "MARKET" => choice(&MARKETS),
        "MARKET_PRICES" => with_keys("map of number", &MARKETS),
        "CHECKS" => with_keys("map of check", &BUILT_IN.map(|(name, _)| name)),
        _ if kind.contains(',') => choice(&kind.split_terminator(',').collect::<Vec<_>>()),
        block => json!({"$ref": format!("#/$defs/{block}")}),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::*;

    #[test]
    fn json_schema_lists_exactly_the_keys_that_the_config_parser_accepts() {
        let expect =
            [&machine_checks::EXPECT_KEYS[..], &navarch_reports::machine_checks::VERSIONS].concat();
        let schema = json_schema();
        for (name, keys) in [
            ("expect", &expect[..]),
            ("file", &load::KEYS),
            ("cluster", &replica::KEYS),
            ("timings", &replica::TIMING_KEYS),
            ("peer-tls", &replica::TLS_KEYS),
            ("server", &settings::SERVER_KEYS),
            ("instance-manager", &settings::MANAGER_KEYS),
            ("backup", &backup::KEYS),
            ("breaker", &breaker::KEYS),
            ("notifier", &notifier::KEYS),
            ("webhook", &notifier::WEBHOOK_KEYS),
            ("slurm", &schedulers::SLURM_KEYS),
            ("kubernetes", &schedulers::KUBERNETES_KEYS),
            ("workload", &schedulers::WORKLOAD_KEYS),
            ("notifications", &notifications::KEYS),
            ("issuer", &identity::KEYS),
            ("access-rule", &identity::RULE_KEYS),
            ("provider", &providers::KEYS),
            ("host", &static_hosts::KEYS),
            ("launch-template", &launch_options::TEMPLATE_KEYS),
            ("network-card", &launch_options::NIC_KEYS),
            ("pool", &pools::KEYS),
            ("pool-provider", &pools::PROVIDER_KEYS),
            ("budget", &budget::KEYS),
            ("autoscaling", &autoscaling::KEYS),
            ("schedule-window", &autoscaling::WINDOW_KEYS),
            ("metrics", &metrics::KEYS),
            ("prometheus", &metrics::PROMETHEUS_KEYS),
            ("queries", &metrics::QUERY_KEYS),
            ("health", &defaults::KEYS),
            ("check", &machine_checks::CHECK_KEYS),
            ("custom-check", &machine_checks::CUSTOM_KEYS),
            ("active-check", &fabric::CHECK_KEYS),
            ("topology", &fabric::TOPOLOGY_KEYS),
            ("spares", &fabric::SPARES_KEYS),
            ("drift", &drift::KEYS),
            ("maintenance-window", &windows::KEYS),
        ] {
            let described = schema["$defs"][name]["properties"].as_object().unwrap().keys();
            assert_eq!(
                described.map(String::as_str).collect::<BTreeSet<_>>(),
                keys.iter().copied().collect(),
                "{name}"
            );
        }
    }
}

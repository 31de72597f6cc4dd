use std::ops::Range;

use navarch_config::{Report, Section, parse_document};
use navarch_proto::api::HealthStatus;

use super::xid::{Action, XidActions};

/// Maximum size of a policy file, in bytes.
const MAX_FILE: usize = 64 * 1024;
/// Maximum length of a condition, in bytes.
const MAX_CONDITION: usize = 4 * 1024;
/// Maximum number of rules in a policy.
const MAX_RULES: usize = 256;
/// Maximum length of a rule name, in bytes. The name is written to the Raft log with every health
/// result.
const MAX_NAME: usize = 128;

/// A parsed policy file whose conditions are not compiled yet.
pub(super) struct PolicyFile {
    /// The value of `metadata.name`, or empty if the file has none.
    pub(super) name: String,
    /// The rules. Empty if the file only extends the built-in policy.
    pub(super) rules: Vec<RuleText>,
    /// Per-XID actions that override NVIDIA's catalog.
    pub(super) xid_actions: XidActions,
}

/// A rule as written in the policy file.
pub(super) struct RuleText {
    /// Key path of the rule in the file, such as `rules[3]`.
    pub(super) path: String,
    pub(super) name: String,
    pub(super) condition: String,
    /// Byte range of the condition in the file.
    pub(super) span: Range<usize>,
    pub(super) result: HealthStatus,
    /// Whether this is a shadow rule, whose matches are reported but have no effect.
    pub(super) shadow: bool,
}

/// Parses a policy file's YAML. Errors are added to `report`.
pub(super) fn read(report: &Report, text: &str) -> Option<PolicyFile> {
    if text.len() > MAX_FILE {
        let bytes = text.len();
        let message =
            format!("the health policy is {bytes} bytes long, but the limit is {MAX_FILE}");
        report.problem("", 0..0, message);
        return None;
    }
    let document = parse_document(report, text)?;
    let keys = ["version", "metadata", "xid_actions", "rules"];
    let file = Section::open(report, String::new(), 0..0, &document, &keys)?;
    file.choice("version", &["v1"]);
    let metadata = file.section("metadata", &["name", "description"]);
    let name = metadata.and_then(|metadata| {
        metadata.text("description");
        metadata.text("name")
    });
    let xid_actions = read_xid_actions(&file);
    let has_actions = file.free_section("xid_actions").is_some_and(|one| one.entries().count() > 0);
    let rules = if has_actions && !file.has("rules") { Vec::new() } else { read_rules(&file) };
    Some(PolicyFile { name: name.unwrap_or_default(), rules, xid_actions })
}

fn read_xid_actions(file: &Section<'_>) -> XidActions {
    let Some(section) = file.free_section("xid_actions") else { return XidActions::new() };
    let action = |key: &str| {
        let Ok(code) = key.parse::<u32>() else {
            section.problem(key, "the key must be an XID number, as in `63: reset-gpu`");
            return None;
        };
        Some((code, section.choice(key, <Action as strum::VariantNames>::VARIANTS)?.parse().ok()?))
    };
    section.entries().filter_map(|entry| action(&entry.key)).collect()
}

fn read_rules(file: &Section<'_>) -> Vec<RuleText> {
    let sections =
        file.sections("rules", &["name", "description", "condition", "result", "shadow"]);
    if sections.is_empty() {
        file.problem(
            "rules",
            "missing; to change only what some XIDs mean, omit it and write `xid_actions: {63: \
             none}`, or else start from the output of `navarch policy show`",
        );
    }
    if sections.len() > MAX_RULES {
        let count = sections.len();
        file.problem(
            "rules",
            format!("the policy has {count} rules, but at most {MAX_RULES} are allowed"),
        );
        return Vec::new();
    }
    let mut rules: Vec<RuleText> = Vec::new();
    for section in &sections {
        let Some(rule) = read_rule(section) else {
            continue;
        };
        if rules.iter().any(|other| other.name == rule.name) {
            section.problem(
                "name",
                format!("two rules are named `{}`; rule names must be unique", rule.name),
            );
        }
        rules.push(rule);
    }
    rules
}

fn read_rule(section: &Section<'_>) -> Option<RuleText> {
    let name = section.required_text("name", "any-xid");
    if let Some(name) = name.as_ref().filter(|name| name.len() > MAX_NAME) {
        let message =
            format!("the rule name is {} bytes long, but the limit is {MAX_NAME}", name.len());
        section.problem("name", message);
    }
    if name.as_ref().is_some_and(|name| name.chars().any(char::is_control)) {
        section.problem("name", "a rule name must be one line without control characters");
    }
    section.long_text("description", MAX_CONDITION);
    if !section.has("result") {
        section.missing("result", "degraded");
    }
    let result = section.choice("result", &["healthy", "degraded", "unhealthy"]);
    if !section.has("condition") {
        section.missing("condition", "event.event_type == \"xid\"");
    }
    let (condition, span) = section.long_text("condition", MAX_CONDITION)?;
    Some(RuleText {
        path: section.path.clone(),
        name: name?,
        condition,
        span,
        result: match result?.as_str() {
            "healthy" => HealthStatus::Healthy,
            "degraded" => HealthStatus::Degraded,
            _ => HealthStatus::Unhealthy,
        },
        shadow: section.flag("shadow").unwrap_or(false),
    })
}

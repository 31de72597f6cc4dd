//! Describes faults and events in sentences. The reason texts in the replicated state must stay the
//! same across releases, so they are reworded for display.

use std::time::Duration;

use navarch_proto::{
    api::{FieldChange, FleetEvent},
    timestamp::from_unix_ms,
};
use prost_types::Timestamp;

use crate::durations::span;

/// The changed fields of an event that are shown, with their labels. Other fields are internal or
/// repeat the event's kind or reason. `navarch events -o json` shows all fields.
const FIELDS: [(&str, &str); 27] = [
    ("health", "latest health report"),
    ("target", "target"),
    ("min_nodes", "minimum"),
    ("max_nodes", "maximum"),
    ("instance_type", "instance type"),
    ("strategy", "strategy"),
    ("provider", "provider"),
    ("provider_ref", "machine"),
    ("region", "region"),
    ("zone", "zone"),
    ("type", "type"),
    ("action", "action"),
    ("plan", "plan"),
    ("selection", "selection"),
    ("node", "node"),
    ("gpu", "GPU"),
    ("check", "check"),
    ("role", "role"),
    ("pools", "scope"),
    ("level", "feature level"),
    ("replica", "leader"),
    ("path", "location"),
    ("spec_revision", "revision"),
    ("pause_ms", "pause"),
    ("until_ms", "end"),
    ("expires_ms", "expiry"),
    ("hold_until_ms", "end of the hold"),
];

pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Formats a stored reason as a sentence, with readable times and a final period. The first word is
/// capitalized unless it may be a name.
pub(crate) fn sentence(reason: &str) -> String {
    plain_sentence(&reworded(reason))
}

/// Like [`sentence`], but does not shorten the description of a fault.
pub(crate) fn plain_sentence(text: &str) -> String {
    const OPENERS: [&str; 19] = [
        "still",
        "spare",
        "command",
        "reserved",
        "waiting",
        "a",
        "the",
        "it",
        "its",
        "no",
        "node",
        "pool",
        "operation",
        "rollout",
        "target",
        "scaled",
        "utilization",
        "rule",
        "instance",
    ];
    let word = |word: &str| {
        let bare = word.trim_end_matches([':', ';', ',', ')', '.']);
        let at = bare.parse().ok().filter(|_| bare.ends_with('Z'));
        at.map_or_else(|| word.to_owned(), |at| word.replace(bare, &minute(&at)))
    };
    let words: Vec<_> = text.trim_end_matches(['.', ' ']).split(' ').map(word).collect();
    match words.first().map(String::as_str) {
        Some("") if words.len() == 1 => String::new(),
        Some(first) if OPENERS.contains(&first) => capitalized(&words.join(" ")) + ".",
        _ => words.join(" ") + ".",
    }
}

fn minute(at: &Timestamp) -> String {
    format!("{} UTC", at.to_string().get(..16).unwrap_or_default().replace('T', " "))
}

/// Returns a stored reason with its fault, if it has one, in plain words.
pub(crate) fn reworded(reason: &str) -> String {
    fault(reason).unwrap_or_else(|| reason.to_owned())
}

/// Rewords a health rule's reason: `rule NAME[, GPU N][, KIND]: MESSAGE`.
fn fault(reason: &str) -> Option<String> {
    let (before, rest) = reason.split_once("rule ").filter(|(before, _)| {
        before.is_empty() || before.ends_with(": ") || before.ends_with(", ")
    })?;
    let (head, message) = rest.split_once(": ")?;
    let mut parts = head.split(", ");
    let rule = parts.next().filter(|rule| !rule.contains(' '))?;
    let source = parts.find(|part| part.starts_with("GPU ")).unwrap_or("the machine");
    // Only the reported error message is quoted. Navarch appended any text after a semicolon, so
    // that part stays outside the quotation marks.
    let (message, after) = message.split_at(message.find("; ").unwrap_or(message.len()));
    Some(format!(
        "{before}{source} reported “{}” (rule {rule}){after}",
        message.trim_end_matches('.')
    ))
}

/// Returns what happened to an event's subject, such as `cordoned`.
pub(crate) fn what(event: &FleetEvent) -> String {
    let value = |field: &str| {
        event.changes.iter().find(|one| one.field == field).map_or("", |one| one.after.as_str())
    };
    if let Some(kind) = event.kind.strip_prefix("operation-") {
        let text = match kind {
            "step-started" => format!("{} started", value("step")),
            "step-finished" => format!("{} {}", value("step"), value("result").replace('-', " ")),
            "finished" => value("state").to_owned(),
            other => other.to_owned(),
        };
        return format!("operation {}: {text}", value("operation"));
    }
    let subject = event.subject.split_once('/').map_or("fleet", |(kind, _)| kind);
    let text = match event.kind.as_str() {
        "node-health-changed" if value("latched") == "true" => "marked unhealthy",
        "node-health-changed" if value("latched") == "false" => "no longer unhealthy",
        "node-forgotten" => "deleted",
        "job-evicted" => "eviction requested",
        "node-found" => "sends heartbeats again",
        "node-joined" => "matched to its instance",
        "node-unjoined" => "detached from its instance",
        "instance-bought" => "launched",
        "gpu-forgiven" => "released from quarantine",
        "pool-held" => "launches paused",
        "pool-released" => "launches resumed",
        "pool-decided" => "evaluated by the autoscaler",
        "session-opened" => "leader elected",
        "fleet-spec-applied" => "configuration applied",
        "spare-reserved" => "became a spare",
        "spare-activated" => "changed from spare to active",
        "token-created" if !value("subject").is_empty() => "signed in",
        kind => kind.trim_prefix(subject).trim_start_matches('-'),
    };
    let outcome = [value("result"), value("state")]
        .into_iter()
        .find(|one| !one.is_empty() && text.ends_with("finished"));
    text.replace("finished", outcome.unwrap_or("finished")).replace('-', " ")
}

/// Returns whether an event is too common for a short list.
pub(crate) fn is_routine(event: &FleetEvent) -> bool {
    const KINDS: [&str; 5] =
        ["session-opened", "node-registered", "node-joined", "node-located", "pool-decided"];
    let is_first_report =
        matches!(&event.changes[..], [one] if one.before == "unknown" && one.after == "healthy");
    (is_first_report && event.reason.is_empty())
        || KINDS.contains(&event.kind.as_str())
        || event.kind.starts_with("command-")
}

/// Returns what is left of an event's `reason`, and its notable changes.
pub(crate) fn details(event: &FleetEvent, reason: &str) -> String {
    let notable =
        event.changes.iter().filter(|one| FIELDS.iter().any(|(field, _)| *field == one.field));
    let reason = (!event.kind.ends_with(reason)).then(|| sentence(reason));
    reason.into_iter().chain(notable.filter_map(changed).take(3)).collect::<Vec<_>>().join(" ")
}

/// Describes an event for the CLI: its reason as it is stored, or else all of its changes.
pub fn reason_or_changes(event: &FleetEvent) -> String {
    match event.kind.as_str() {
        // The reason is that of the operation, which its first event has given.
        "operation-step-started" => what(event),
        "operation-step-finished" if event.reason.is_empty() => what(event),
        "operation-step-finished" => format!("{}: {}", what(event), event.reason),
        _ if !event.reason.is_empty() => event.reason.clone(),
        "pool-released" => "Launches are no longer paused.".to_owned(),
        _ => event.changes.iter().filter_map(changed).collect::<Vec<_>>().join(" "),
    }
}

fn changed(change: &FieldChange) -> Option<String> {
    let known = FIELDS.iter().find(|(field, _)| *field == change.field);
    let label = match (known, change.field.as_str()) {
        (Some((_, label)), _) => (*label).to_owned(),
        (None, noun @ ("pool" | "status" | "state" | "instance")) => noun.to_owned(),
        (None, key) => format!("value of {key}"),
    };
    Some(match [&change.before, &change.after].map(|value| readable(&change.field, value)) {
        [Some(before), Some(after)] => format!("The {label} changed from {before} to {after}."),
        [None, Some(after)] => format!("The {label} is {after}."),
        [Some(before), None] => format!("The {label} is no longer {before}."),
        [None, None] => return None,
    })
}

fn readable(field: &str, value: &str) -> Option<String> {
    match value.parse().ok().filter(|_| field.ends_with("_ms")) {
        Some(0) => None,
        Some(ms) if field == "pause_ms" => Some(span(Duration::from_millis(ms))),
        Some(ms) => Some(minute(&from_unix_ms(ms))),
        None => (!value.is_empty()).then(|| value.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpu_fault_description_puts_only_the_gpu_error_message_in_quotation_marks() {
        assert_eq!(
            sentence("rule r, GPU 4: XID 95; no job runs"),
            "GPU 4 reported “XID 95” (rule r); no job runs."
        );
    }

    #[test]
    fn web_ui_formats_stored_reason_strings_as_readable_sentences() {
        for (stored, shown) in [
            (
                "rule fatal-xid, GPU 5, xid: XID 79: off the bus.",
                "GPU 5 reported “XID 79: off the bus” (rule fatal-xid).",
            ),
            (
                "the target is held until 2026-12-26T07:39:24Z; ok",
                "The target is held until 2026-12-26 07:39 UTC; ok.",
            ),
            ("basalt has no capacity", "basalt has no capacity."),
            ("", ""),
        ] {
            assert_eq!(sentence(stored), shown);
        }
    }

    #[test]
    fn web_ui_describes_events_in_plain_text_without_internal_field_names() {
        let mut event = FleetEvent {
            kind: "node-forgotten".to_owned(),
            reason: "forgotten".to_owned(),
            changes: vec![Default::default(); 2],
            ..Default::default()
        };
        (event.changes[0].field, event.changes[0].before) =
            ("status".to_owned(), "active".to_owned());
        (event.changes[1].field, event.changes[1].after) =
            ("pause_ms".to_owned(), "480000".to_owned());
        assert_eq!(
            [what(&event), details(&event, &event.reason)],
            ["deleted", "The pause is 8 min."]
        );
    }
}

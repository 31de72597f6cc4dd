use std::collections::{BTreeMap, BTreeSet};

use navarch_agent_protocol::process_names;
use navarch_config::names_secret;
use navarch_fleet::{EventKind, RepairAction};
use serde_json::Value;

use super::words::{is_plain, is_separator, url_parts};

const HIDDEN: &str = "[hidden]";
/// The fields in which users write arbitrary text. `options` has keys such as `tags.NAME`.
const PRIVATE_FIELDS: [&str; 10] = [
    "headers",
    "user_data",
    "join_script",
    "setup_commands",
    "template",
    "ssh_keys",
    "labels",
    "scheduler_labels",
    "tags",
    "wipe_command",
];
/// The fields that hold an identifier, which may look like a generated secret.
const IDENTIFIERS: [&str; 12] = [
    "boot_id",
    "cluster_id",
    "controller",
    "driver_version",
    "gpu_uuid",
    "instance_id",
    "instance_type",
    "kernel_version",
    "kind",
    "node_id",
    "subject",
    "uuid",
];

/// Removes secrets from JSON in three ways: fields that can hold them, words that occur in those
/// fields, and words that are neither plain language nor the name of something in the fleet.
pub(super) struct Redactor<F> {
    is_name: F,
    secrets: BTreeSet<String>,
    /// The number of each hidden word, so that a reader can still match its occurrences.
    numbers: BTreeMap<String, usize>,
}

impl<F: Fn(&str) -> bool> Redactor<F> {
    pub(super) fn new(is_name: F) -> Self {
        Self { is_name, secrets: BTreeSet::new(), numbers: BTreeMap::new() }
    }

    /// Learns the secrets in the configuration field `key`.
    pub(super) fn learn(&mut self, key: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (name, inner) in fields {
                    self.learn(inner_key(key, name), inner);
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.learn(key, item)),
            Value::String(text) if key == "headers" => self.learn_secret(text),
            Value::String(text) if is_private(key) => self.learn_text(text),
            Value::String(text) => self.learn_url(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Learns a value of which every word is secret.
    pub(super) fn learn_secret(&mut self, text: &str) {
        if text.contains("://") {
            return self.learn_url(text);
        }
        let words = text.split(is_separator).filter(|word| word.len() >= 4);
        self.secrets.extend(words.map(str::to_owned));
    }

    /// Learns the unusual words of a script or an output. Hiding all would leave no message readable.
    pub(super) fn learn_text(&mut self, text: &str) {
        let is_common = |word: &str| {
            word.len() < 8
                || (word.len() < 12 && word.chars().all(char::is_lowercase))
                || RepairAction::named(word).is_some()
        };
        let words = text.split(is_separator).filter(|word| !is_common(word));
        self.secrets.extend(words.map(str::to_owned));
    }

    fn learn_url(&mut self, text: &str) {
        if let Some((_, address)) = text.split_once("://") {
            let (credentials, _, rest) = url_parts(address);
            self.learn_secret(credentials);
            self.learn_text(rest);
        }
    }

    /// Removes the secrets from the field `key`.
    pub(super) fn redact(&mut self, key: &str, value: &mut Value) {
        if value["kind"] == EventKind::FleetSpecApplied.as_str() {
            value["reason"] = changed_keys(value["reason"].as_str().unwrap_or_default()).into();
        }
        match value {
            Value::Object(fields) => {
                for (name, inner) in fields {
                    self.redact(inner_key(key, name), inner);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact(key, item)),
            Value::String(text) if is_private(key) => HIDDEN.clone_into(text),
            Value::String(text) if !IDENTIFIERS.contains(&key) => *text = self.text(text),
            _ => {}
        }
    }

    fn text(&mut self, text: &str) -> String {
        let text = process_names::remove(&without_output(text));
        let (mut kept, mut hides_next) = (String::new(), false);
        for piece in text.split_inclusive(char::is_whitespace) {
            let (phrase, space) = piece.split_at(piece.trim_end().len());
            let is_hidden = std::mem::replace(&mut hides_next, announces_secret(phrase));
            let phrase = if is_hidden { HIDDEN.to_owned() } else { without_values(phrase) };
            for piece in phrase.split_inclusive(is_separator) {
                let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
                kept += &self.word(word);
                kept += separator;
            }
            kept += space;
        }
        kept
    }

    fn word(&mut self, word: &str) -> String {
        if (is_plain(word) && !self.secrets.contains(word)) || (self.is_name)(word) {
            return word.to_owned();
        }
        let next = self.numbers.len() + 1;
        format!("[hidden {}]", self.numbers.entry(word.to_owned()).or_insert(next))
    }
}

fn is_private(key: &str) -> bool {
    let is_reference = ["_env", "_file", "_path"].iter().any(|end| key.ends_with(end));
    PRIVATE_FIELDS.iter().any(|one| key.starts_with(one)) || (names_secret(key) && !is_reference)
}

/// Returns the key whose rules apply to the field `name` of the object at `key`. The entries of a
/// private map are private, except for the agent's own labels.
fn inner_key<'a>(key: &'a str, name: &'a str) -> &'a str {
    let is_own = key == "labels" && (name == "pool" || name.starts_with("navarch."));
    if is_private(key) && !is_own { key } else { name }
}

/// Returns only the keys of a configuration's changes, whose revision may no longer be kept.
fn changed_keys(changes: &str) -> String {
    let blocks = ["server.", "pools.", "providers.", "identity.", "instance_manager."];
    let keys = changes.split_whitespace().filter_map(|word| word.strip_suffix(':'));
    let keys = keys.filter(|key| blocks.iter().any(|block| key.starts_with(block)));
    keys.collect::<Vec<_>>().join(", ")
}

/// Cuts off the output of a program, which follows its exit status in a message.
fn without_output(text: &str) -> String {
    let starts = ["exit status", "exited with", "signal: "].map(|marker| {
        let after = text.find(marker)? + marker.len() + 1;
        Some(after + text.get(after..)?.find(": ")?)
    });
    match starts.into_iter().flatten().min() {
        Some(at) => format!("{}: {HIDDEN}", &text[..at]),
        None => text.to_owned(),
    }
}

/// Returns whether a secret follows a phrase, as it does `Bearer`, `password:` or `--token`.
fn announces_secret(phrase: &str) -> bool {
    let is_flag = phrase.starts_with('-') && !phrase.contains('=');
    ["Bearer", "Basic"].iter().any(|scheme| phrase.ends_with(scheme))
        || (names_secret(phrase) && (is_flag || phrase.ends_with(':')))
}

/// Reduces a URL to its scheme and host, and `password=VALUE` to its name.
fn without_values(phrase: &str) -> String {
    let before_url = phrase.split("://").next().unwrap_or_default();
    let mut signs = before_url.match_indices(['=', ':']).map(|(at, _)| at + 1);
    if let Some(at) = signs.find(|at| *at < phrase.len() && names_secret(&phrase[..*at])) {
        return format!("{}{HIDDEN}", &phrase[..at]);
    }
    match phrase.split_once("://").map(|(scheme, address)| (scheme, url_parts(address))) {
        Some((scheme, (_, host, "" | "/"))) => format!("{scheme}://{host}"),
        Some((scheme, (_, host, _))) => format!("{scheme}://{host}/{HIDDEN}"),
        None => phrase.to_owned(),
    }
}

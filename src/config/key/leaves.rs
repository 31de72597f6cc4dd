use std::collections::BTreeMap;

use crate::access::redaction::redacted_url;

/// A flat map from full configuration keys to their values, used to compute diffs. Unset keys are
/// omitted.
#[derive(Default)]
pub(crate) struct Leaves(BTreeMap<String, Leaf>);

struct Leaf {
    value: String,
    /// The text shown in a diff, which differs from `value` for long or secret values.
    shown: String,
}

impl Leaves {
    /// Adds a value. Diffs enter the event log, so they show only the host of each URL.
    pub(crate) fn put(&mut self, key: &str, value: impl ToString) {
        let value = value.to_string();
        if !value.is_empty() {
            let shown = value.split(' ').map(redacted_url).collect::<Vec<_>>().join(" ");
            self.0.insert(key.to_owned(), Leaf { value, shown });
        }
    }

    pub(crate) fn put_shown_as(&mut self, key: &str, value: &str, shown: &str) {
        let (value, shown) = (value.to_owned(), shown.to_owned());
        self.0.insert(key.to_owned(), Leaf { value, shown });
    }

    /// Adds a text that can be long or contain secrets, so that only its size is shown.
    pub(crate) fn put_size(&mut self, key: &str, text: &str) {
        if !text.is_empty() {
            self.put_shown_as(key, text, &format!("a text of {} bytes", text.len()));
        }
    }

    /// Adds each entry of a map under `path`.
    pub(crate) fn put_all(&mut self, path: &str, map: &BTreeMap<String, String>) {
        map.iter().for_each(|(key, value)| self.put(&format!("{path}.{key}"), value));
    }

    pub(crate) fn changes(&self, new: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (key, after) in &new.0 {
            match self.0.get(key) {
                None => lines.push(format!("{key}: unset -> {}", after.shown)),
                Some(before) if before.value == after.value => {}
                Some(before) if before.shown == after.shown => {
                    lines.push(format!("{key}: changed ({})", after.shown));
                }
                Some(before) => lines.push(format!("{key}: {} -> {}", before.shown, after.shown)),
            }
        }
        let gone = self.0.iter().filter(|(key, _)| !new.0.contains_key(*key));
        lines.extend(gone.map(|(key, before)| format!("{key}: {} -> unset", before.shown)));
        lines
    }
}

//! Machine facts: the software versions and counts of working hardware that a node's agent reports.
//! They are stored as one string, which all nodes with the same facts share.

use std::collections::BTreeMap;

use navarch_util::truncated;

use super::model::Node;

const MAX_FACTS: usize = 16;
const MAX_KEY_BYTES: usize = 32;
const MAX_VALUE_BYTES: usize = 128;
/// The maximum size of a node's encoded machine facts.
pub(crate) const MAX_BYTES: usize = MAX_FACTS * (MAX_KEY_BYTES + MAX_VALUE_BYTES + 2);

impl Node {
    /// Returns the versions and hardware counts that the agent reported, as names and values.
    pub fn machine_facts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.machine_facts.lines().filter_map(|line| line.split_once('='))
    }

    /// Encodes the reported machine facts for storage, or returns `None` if they are unchanged.
    pub fn changed_machine_facts(&self, facts: &BTreeMap<String, String>) -> Option<String> {
        let clean = |text, limit| truncated(text, limit).replace(char::is_control, " ");
        let lines = facts.iter().take(MAX_FACTS).map(|(key, value)| {
            let key = clean(key, MAX_KEY_BYTES).replace('=', " ");
            format!("{key}={}\n", clean(value, MAX_VALUE_BYTES))
        });
        Some(lines.collect::<String>()).filter(|text| **text != *self.machine_facts)
    }
}

//! Recognizes the agents that this release no longer supports.

use super::model::Node;
use crate::rollout::turn::AGENT_LABEL;

/// The major and minor version of the oldest supported agent.
pub const OLDEST_AGENT: (u32, u32) = (0, 5);

impl Node {
    /// Returns whether the node's agent is older than [`OLDEST_AGENT`]. Apply must not call this,
    /// because that version changes between releases.
    pub fn has_outdated_agent(&self) -> bool {
        let metadata = self.metadata();
        match metadata.labels.get(AGENT_LABEL) {
            Some(version) => major_and_minor(version).is_some_and(|own| own < OLDEST_AGENT),
            // The first agents have no such label. Unlike Go daemons, they report the kernel's
            // version, and unlike an agent whose label did not fit, no other facts.
            None => {
                metadata.kernel_version.starts_with(|first: char| first.is_ascii_digit())
                    && self.machine_facts().next().is_none()
            }
        }
    }
}

fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    numbers.next()?.zip(numbers.next()?)
}

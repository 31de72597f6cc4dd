use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{OWN_REASON, SchedulerNode};

/// The reason that Navarch sets when it resumes a node. Slurm would otherwise keep Navarch's old
/// reason, and the node would appear cordoned by Navarch if it later went down.
pub(super) const RELEASED: &str = "released by navarch";

/// The fields of a Slurm node that Navarch reads. Source: `v0.0.42_node` in Slurm's OpenAPI
/// specification.
#[derive(Deserialize)]
pub(super) struct Node {
    pub(super) name: String,
    state: Vec<String>,
    #[serde(default)]
    pub(super) reason: String,
    #[serde(default)]
    instance_id: String,
    #[serde(default)]
    hostname: String,
    #[serde(default)]
    address: String,
    #[serde(default)]
    partitions: Vec<String>,
    #[serde(default)]
    features: Vec<String>,
}

impl Node {
    fn is(&self, states: &[&str]) -> bool {
        self.state.iter().any(|state| states.contains(&state.as_str()))
    }

    /// Returns whether the node accepts no new jobs, regardless of who caused that.
    pub(super) fn is_held(&self) -> bool {
        self.is(&["DRAIN", "DOWN", "FAIL", "ERROR"])
    }

    pub(super) fn is_down(&self) -> bool {
        self.is(&["DOWN"])
    }

    pub(super) fn is_ours(&self) -> bool {
        self.reason.starts_with(OWN_REASON)
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is(&["ALLOCATED", "MIXED", "COMPLETING"])
    }

    /// Returns whether the node registered itself (`slurmd -Z`) and can therefore be deleted.
    pub(super) fn is_dynamic(&self) -> bool {
        self.is(&["DYNAMIC_NORM"])
    }

    /// Converts the node to a scheduler node. Its work is added later from the job list.
    pub(super) fn describe(self) -> SchedulerNode {
        let is_there = !self.is(&["FUTURE", "POWERED_DOWN", "POWERING_UP", "UNKNOWN"]);
        let (mut cordoned_by_us, mut cordoned_by_others) = (None, None);
        match self.reason.strip_prefix(OWN_REASON) {
            _ if !self.is_held() => {}
            Some(reason) => cordoned_by_us = Some(reason.to_owned()),
            None if self.reason.is_empty() || self.reason == RELEASED => {
                cordoned_by_others = Some(format!("{} in Slurm", self.state.join("+")));
            }
            None => cordoned_by_others = Some(self.reason.clone()),
        }
        SchedulerNode {
            is_there,
            // Slurm sets the `NOT_RESPONDING` flag before `SlurmdTimeout` sets the node DOWN.
            // Source: "Node state codes" in sinfo(1).
            is_responding: is_there && !self.is(&["NOT_RESPONDING"]),
            is_dynamic: self.is_dynamic(),
            cordoned_by_us,
            cordoned_by_others,
            labels: self
                .features
                .into_iter()
                .map(|name| (name, String::new()))
                .collect::<BTreeMap<_, _>>(),
            machine_ids: Vec::from_iter(Some(self.instance_id).filter(|id| !id.is_empty())),
            hosts: [self.hostname, self.address]
                .into_iter()
                .filter(|host| !host.is_empty())
                .collect(),
            partitions: self.partitions,
            name: self.name,
            work: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn describe(state: &[&str], reason: &str) -> SchedulerNode {
        let node = json!({ "name": "n1", "state": state, "reason": reason, "instance_id": "i-1" });
        serde_json::from_value::<Node>(node).unwrap().describe()
    }

    #[test]
    fn cordon_owner_is_derived_from_node_state_and_reason() {
        let of = |state: &[&str], reason: &str| {
            let node = describe(state, reason);
            (node.cordoned_by_us, node.cordoned_by_others)
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(of(&["MIXED", "DRAIN"], "navarch: XID 79"), (text("XID 79"), None));
        assert_eq!(of(&["IDLE", "DRAIN"], "new cables"), (None, text("new cables")));
        assert_eq!(
            of(&["IDLE"], "navarch: XID 79"),
            (None, None),
            "a resumed node is not cordoned"
        );
        assert_eq!(of(&["DOWN"], "Not responding"), (None, text("Not responding")));
        assert_eq!(of(&["DOWN"], RELEASED), (None, text("DOWN in Slurm")));
    }

    #[test]
    fn node_is_responding_unless_flagged_not_responding() {
        assert!(describe(&["ALLOCATED"], "").is_responding);
        assert!(describe(&["MIXED", "DRAIN"], "navarch: no heartbeat").is_responding);
        assert!(!describe(&["ALLOCATED", "NOT_RESPONDING"], "").is_responding);
        assert!(!describe(&["DOWN", "NOT_RESPONDING"], "Not responding").is_responding);
    }

    #[test]
    fn slurm_nodes_in_future_or_powered_down_state_have_no_machine() {
        assert!(describe(&["IDLE", "DYNAMIC_NORM"], "").is_there);
        for state in [&["FUTURE"][..], &["IDLE", "CLOUD", "POWERED_DOWN"]] {
            assert!(!describe(state, "").is_there, "{state:?}");
        }
        assert_eq!(describe(&["IDLE"], "").machine_ids, ["i-1"]);
    }
}

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{OWN_REASON, SchedulerNode};

/// The reason of a node that works again after we held it. Slurm would keep ours, also when it later finds the node down by
/// itself, and the node would look held by us.
pub(super) const RELEASED: &str = "released by navarch";

/// Source: `v0.0.42_node` in the OpenAPI specification of Slurm.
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

    /// It takes no new jobs, whoever has seen to that.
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

    /// It joined by itself (`slurmd -Z`), and may be deleted.
    pub(super) fn is_dynamic(&self) -> bool {
        self.is(&["DYNAMIC_NORM"])
    }

    /// Without its work, which is not told here.
    pub(super) fn seen(self) -> SchedulerNode {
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
            // Source: "Node state codes" in sinfo(1). The flag appears some time before SlurmdTimeout sets the node DOWN.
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

    fn seen(state: &[&str], reason: &str) -> SchedulerNode {
        let node = json!({ "name": "n1", "state": state, "reason": reason, "instance_id": "i-1" });
        serde_json::from_value::<Node>(node).unwrap().seen()
    }

    /// Without it a node that a person drained would be set to work again, or ours never.
    #[test]
    fn who_holds_a_node_is_told_by_its_state_and_reason() {
        let of = |state: &[&str], reason: &str| {
            let seen = seen(state, reason);
            (seen.cordoned_by_us, seen.cordoned_by_others)
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(of(&["MIXED", "DRAIN"], "navarch: XID 79"), (text("XID 79"), None));
        assert_eq!(of(&["IDLE", "DRAIN"], "new cables"), (None, text("new cables")));
        assert_eq!(of(&["IDLE"], "navarch: XID 79"), (None, None), "it works again");
        assert_eq!(of(&["DOWN"], "Not responding"), (None, text("Not responding")));
        assert_eq!(of(&["DOWN"], RELEASED), (None, text("DOWN in Slurm")));
    }

    #[test]
    fn a_node_responds_unless_slurm_flags_it() {
        assert!(seen(&["ALLOCATED"], "").is_responding);
        assert!(seen(&["MIXED", "DRAIN"], "navarch: no heartbeat").is_responding);
        assert!(!seen(&["ALLOCATED", "NOT_RESPONDING"], "").is_responding);
        assert!(!seen(&["DOWN", "NOT_RESPONDING"], "Not responding").is_responding);
    }

    /// Without it places for machines that may come would count as idle machines.
    #[test]
    fn a_place_without_a_machine_is_no_machine() {
        assert!(seen(&["IDLE", "DYNAMIC_NORM"], "").is_there);
        for state in [&["FUTURE"][..], &["IDLE", "CLOUD", "POWERED_DOWN"]] {
            assert!(!seen(state, "").is_there, "{state:?}");
        }
        assert_eq!(seen(&["IDLE"], "").machine_ids, ["i-1"]);
    }
}

//! Finds the taints that keep all Pods with devices off a node, and the key for Navarch's own.

use std::{collections::BTreeSet, sync::Arc};

use navarch_host::Mutex;

use super::{
    names::{STATUS_TAINT, TAINT},
    pod::Pod,
};
use crate::SchedulerNode;

/// Returns the key for Navarch's taint. It is the one that cluster-autoscaler disregards, unless that
/// would keep out a Pod that is meant to run on cordoned nodes.
pub(super) fn own_key(prefers_status: bool, pods: &[Arc<Pod>]) -> &'static str {
    let needs_plain_key = |pod: &Arc<Pod>| pod.tolerates(TAINT) && !pod.tolerates(STATUS_TAINT);
    if prefers_status && !pods.iter().any(needs_plain_key) { STATUS_TAINT } else { TAINT }
}

/// The keys and values of the taints that a Pod with devices has tolerated. They are remembered, so
/// that a node that is reserved for one team stays in service between that team's jobs.
#[derive(Default)]
pub(super) struct ToleratedTaints(Mutex<BTreeSet<(String, String)>>);

impl ToleratedTaints {
    /// Sets [`SchedulerNode::untolerated_taints`].
    pub(super) fn mark(&self, nodes: &mut [SchedulerNode], pods: &[Arc<Pod>]) {
        let (mut known, mut tolerated, mut others) =
            (self.0.lock(), BTreeSet::new(), BTreeSet::new());
        for node in nodes {
            for taint in node.shape.iter().flat_map(|shape| &shape.taints) {
                let key = (taint.key.clone(), taint.value.clone());
                let tolerates = |pod: &Arc<Pod>| {
                    pod.spec.tolerations.iter().any(|one| one.covers(taint))
                        && pod.has_devices()
                        && !pod.is_daemon()
                };
                if known.contains(&key)
                    || tolerated.contains(&key)
                    || (!others.contains(&key) && pods.iter().any(tolerates))
                {
                    tolerated.insert(key);
                } else {
                    node.untolerated_taints.push(taint.key.clone());
                    others.insert(key);
                }
            }
        }
        *known = tolerated;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::{describe_node, snapshot_test::read};

    #[test]
    fn own_taint_is_a_status_taint_unless_a_pod_tolerates_only_the_other_key() {
        for (prefers_status, keys, expected) in [
            (true, &[][..], STATUS_TAINT),
            (true, &[""], STATUS_TAINT),
            (true, &[TAINT, STATUS_TAINT], STATUS_TAINT),
            (true, &[TAINT], TAINT),
            (false, &[], TAINT),
        ] {
            let all: Vec<_> =
                keys.iter().map(|key| json!({ "key": key, "operator": "Exists" })).collect();
            let pods = read(&[json!({ "metadata": {}, "spec": { "tolerations": all } })]);
            assert_eq!(own_key(prefers_status, &pods), expected, "{keys:?}");
        }
    }

    #[test]
    fn taint_stays_tolerated_after_the_pod_that_tolerated_it_has_ended() {
        let taints = ["team", "other"].map(|key| json!({ "key": key, "effect": "NoSchedule" }));
        let pod = json!({ "metadata": {}, "spec": { "tolerations": [{ "key": "team", "operator": "Exists" }],
            "containers": [{ "resources": { "limits": { "nvidia.com/gpu": "1" } } }] } });
        let memory = ToleratedTaints::default();
        for (pods, expected) in
            [(vec![], &["team", "other"][..]), (vec![pod], &["other"]), (vec![], &["other"])]
        {
            let mut nodes = [describe_node(
                json!({ "metadata": { "name": "a" }, "spec": { "taints": taints } }),
            )];
            memory.mark(&mut nodes, &read(&pods));
            assert_eq!(nodes[0].untolerated_taints, expected);
        }
    }
}

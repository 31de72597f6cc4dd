//! Detects Pods that come back to the node from which they were evicted. A Pod can tolerate the
//! cordon's taint or name its node, so only its return shows that evicting it is useless.

use std::collections::{BTreeMap, BTreeSet};

use navarch_host::{Mutex, MutexGuard};

use crate::{Snapshot, Work};

/// By node and by owner UID, the UIDs of the owner's Pods that were on the node when the first of
/// them was evicted.
type Originals = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// Remembers evictions for as long as their nodes are cordoned.
#[derive(Default)]
pub(super) struct Returns(Mutex<Originals>);

impl Returns {
    /// Records the eviction of `pod`, while `all` were on its node.
    pub(super) fn record(&self, node: &str, pod: &Work, all: &[Work]) {
        let Some(owner) = &pod.owner else { return };
        let siblings = all.iter().filter(|one| one.owner == pod.owner);
        let mut originals = self.lock();
        let of_owner = originals.entry(node.to_owned()).or_default().entry(owner.uid.clone());
        of_owner.or_insert_with(|| siblings.map(|one| one.attempt.clone()).collect());
    }

    pub(super) fn has_returned(&self, node: &str, pod: &Work) -> bool {
        let originals = self.lock();
        let known = pod.owner.as_ref().and_then(|owner| originals.get(node)?.get(&owner.uid));
        known.is_some_and(|uids| !uids.contains(&pod.attempt))
    }

    /// Marks the Pods that have returned, and forgets the nodes that are no longer cordoned.
    pub(super) fn mark(&self, snapshot: &mut Snapshot) {
        let mut cordoned = BTreeSet::new();
        for node in &mut snapshot.nodes {
            if node.cordoned_by_us.is_some() || node.cordoned_by_others.is_some() {
                cordoned.insert(node.name.clone());
                for pod in &mut node.work {
                    pod.has_returned = self.has_returned(&node.name, pod);
                }
            }
        }
        self.lock().retain(|node, _| cordoned.contains(node));
    }

    fn lock(&self) -> MutexGuard<'_, Originals> {
        self.0.lock()
    }
}

//! The part of a node's record that its agent keeps. An agent sends each event once, so a restore
//! would otherwise lose the faults after the snapshot, and bring back those that were repaired.

use navarch_proto::fleet::{NodeMemo, NodeVersion};

use crate::{
    health::condition::{Condition, ConditionClass, ConditionSource},
    node::{liveness::Liveness, model::Node, scheduling_state::SchedulingState},
    operation::codec::{to_condition, to_hold},
    state::FleetState,
    time::ms_or_zero,
};

impl Node {
    /// Returns whether the node's record comes from a restored snapshot, and may be outdated.
    pub fn is_unconfirmed(&self) -> bool {
        self.unconfirmed.is_some() && !self.is_gone()
    }

    /// Returns whether the node is unconfirmed, and has had no new fault or loss since the restore.
    #[doc(hidden)]
    pub fn shows_snapshot(&self) -> bool {
        let Some(snapshot_ms) = self.unconfirmed.as_ref().map(|one| one.snapshot_ms) else {
            return false;
        };
        let is_new = |one: &Condition| {
            one.class != ConditionClass::Advisory && snapshot_ms < one.last_seen.as_ms()
        };
        let is_lost =
            matches!(&self.liveness, Liveness::Lost(loss) if snapshot_ms < loss.at.as_ms());
        !self.is_gone() && !is_lost && !self.conditions().iter().any(is_new)
    }

    /// Returns when adopt mode ended in Unix milliseconds, if the node is still unconfirmed, or 0.
    #[doc(hidden)]
    pub fn resumed_ms(&self) -> u64 {
        self.unconfirmed.as_ref().map_or(0, |one| one.resumed_ms)
    }
}

impl FleetState {
    /// Returns what the node's agent should keep, unless the record may be older than its memo.
    #[doc(hidden)]
    pub fn memo(&self, node: &Node) -> Option<NodeMemo> {
        let is_kept = |one: &&Condition| {
            one.class != ConditionClass::Advisory
                && (one.source == ConditionSource::Event || one.overridden_at.is_some())
        };
        (self.records_machines() && !node.is_unconfirmed()).then(|| NodeMemo {
            version: Some(self.version_of(node)),
            conditions: node.conditions().iter().filter(is_kept).map(to_condition).collect(),
            hold: node.operator_hold().map(to_hold),
            was_out: node.scheduling_state != SchedulingState::Active,
            boot_id: node.boot_id(),
            rebooted_ms: ms_or_zero(node.lifecycle().rebooted_at),
        })
    }

    pub(super) fn version_of(&self, node: &Node) -> NodeVersion {
        NodeVersion {
            restored_ms: self.restored_ms,
            number: node.number.0,
            revision: node.revision.0,
        }
    }
}

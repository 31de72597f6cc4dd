//! Test assertions that inspect the state's internals.

use navarch_proto::fleet::{Rejection, RejectionCode, proposal::Kind};

use super::harness::{Fleet, rejection};

impl Fleet {
    /// Returns the proposal's rejection code, and asserts that no record changed.
    pub(crate) fn reject(&mut self, kind: Kind) -> RejectionCode {
        self.rejection(kind).code()
    }

    pub(crate) fn rejection(&mut self, kind: Kind) -> Rejection {
        let before = self.state.clone();
        let applied = self.apply(kind);
        let mut after = self.state.clone();
        after.log_time = before.log_time;
        after.journal = before.journal.clone();
        assert_eq!(after.hash(), before.hash(), "a rejected proposal changed a record");
        rejection(&applied)
    }

    /// Asserts that every index matches a full scan.
    pub(crate) fn check_indexes(&self) {
        assert!(self.state.nodes.is_consistent(), "nodes");
        assert!(self.state.instances.is_consistent(), "instances");
        assert!(self.state.commands.is_consistent(), "commands");
        assert!(self.state.histories.is_consistent(), "histories");
        assert!(self.state.histories.iter().all(|(id, _)| self.state.node(id.as_str()).is_some()));
        assert!(self.state.requests.is_consistent(), "requests");
    }
}

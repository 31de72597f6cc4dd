//! Test assertions that inspect the state's internals.

use navarch_fleet::FleetState;
use navarch_proto::fleet::{Rejection, RejectionCode, proposal::Kind};

use crate::harness::{Fleet, rejection};

impl Fleet {
    /// Returns the proposal's rejection code, and asserts that no record changed.
    pub(crate) fn reject(&mut self, kind: Kind) -> RejectionCode {
        self.rejection(kind).code()
    }

    pub(crate) fn rejection(&mut self, kind: Kind) -> Rejection {
        let before = self.state.clone();
        let applied = self.apply(kind);
        let [after, before] = [&self.state, &before].map(FleetState::without_clock_and_events);
        assert_eq!(after.hash(), before.hash(), "a rejected proposal changed a record");
        rejection(&applied)
    }

    /// Asserts that every index, and the ledger of incidents, matches a full scan.
    pub(crate) fn check_indexes(&self) {
        assert_eq!(self.state.inconsistent_tables(), Vec::<&str>::new());
        assert!(self.state.is_ledger_balanced());
    }
}

//! Helpers that inspect private state. They are public only for this crate's integration tests.

use crate::{
    idempotency_table::IdempotencyTable, journal::Journal, state::FleetState, time::LogTime,
};

impl FleetState {
    /// Returns the tables whose indexes differ from a full scan of the records.
    #[doc(hidden)]
    pub fn inconsistent_tables(&self) -> Vec<&'static str> {
        let histories_have_nodes =
            self.histories.iter().all(|(id, _)| self.node(id.as_str()).is_some());
        let tables = [
            ("nodes", self.nodes.is_consistent()),
            ("instances", self.instances.is_consistent()),
            ("commands", self.commands.is_consistent()),
            ("histories", self.histories.is_consistent() && histories_have_nodes),
            ("incidents", self.incidents.is_consistent()),
            ("requests", self.requests.is_consistent()),
        ];
        tables.into_iter().filter(|(_, consistent)| !consistent).map(|(name, _)| name).collect()
    }

    /// Returns a copy without the replicated clock and the event log.
    #[doc(hidden)]
    pub fn without_clock_and_events(&self) -> Self {
        Self { log_time: LogTime::default(), journal: Journal::default(), ..self.clone() }
    }

    /// Returns a copy without the stored request outcomes.
    #[doc(hidden)]
    pub fn without_request_outcomes(&self) -> Self {
        Self { requests: IdempotencyTable::default(), ..self.clone() }
    }
}

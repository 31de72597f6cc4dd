use async_trait::async_trait;
use navarch_proto::api::FleetEvent;

use super::{error::SimError, scenario::step::Step, snapshot::Snapshot, verdicts::Verdict};

/// The control plane under test, with its clouds and agents.
#[async_trait]
pub(super) trait SimulationTarget: Send {
    /// Advances to `at_ms` milliseconds after the start. Returns immediately if that time has
    /// passed.
    async fn pass_until(&mut self, at_ms: u64) -> Result<(), SimError>;

    /// Returns for how many milliseconds the simulated fleet will stay idle, so that assertion
    /// checks can be skipped.
    fn idle_ms(&self) -> u64 {
        0
    }

    /// Returns the results of the invariants that are checked in every run.
    fn invariants(&self) -> Vec<Verdict> {
        Vec::new()
    }

    /// Executes a step and returns a one-line description of the result.
    async fn perform(&mut self, step: &Step) -> Result<String, SimError>;

    /// Returns a snapshot of the fleet.
    async fn observe(&mut self) -> Result<Snapshot, SimError>;

    /// Returns the events after the given index.
    async fn events_since(&mut self, index: u64) -> Result<Vec<FleetEvent>, SimError>;
}

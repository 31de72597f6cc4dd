//! Aliases for names from earlier releases.

use navarch_fleet::NodeNumber;
use navarch_proto::api::NodeMetrics;
use tokio::sync::watch;

pub use super::Consensus as Agreement;
use super::{
    Consensus, FleetStore, LeadershipState, RestoredFleet, SnapshotFileError, ThrottledViews,
    liveness::Liveness,
};

/// The old name of [`FleetStore`].
#[deprecated(since = "0.2.0", note = "renamed to `FleetStore`")]
pub type Ledger = FleetStore;

/// The old name of [`LeadershipState`].
#[deprecated(since = "0.2.0", note = "renamed to `LeadershipState`")]
pub type Standing = LeadershipState;

/// The old name of [`ThrottledViews`].
#[deprecated(since = "0.3.0", note = "renamed to `ThrottledViews`")]
pub type PacedViews = ThrottledViews;

/// The old name of [`RestoredFleet`].
#[deprecated(since = "0.3.0", note = "renamed to `RestoredFleet`")]
pub type Adopting = RestoredFleet;

/// The old name of [`SnapshotFileError`].
#[deprecated(since = "0.3.0", note = "renamed to `SnapshotFileError`")]
pub type SavedError = SnapshotFileError;

impl FleetStore {
    /// The old name of [`FleetStore::consensus`].
    #[deprecated(since = "0.2.0", note = "renamed to `consensus`")]
    pub fn agreement(&self) -> &dyn Consensus {
        self.consensus()
    }

    /// The old name of [`FleetStore::leadership_state`].
    #[deprecated(since = "0.2.0", note = "renamed to `leadership_state`")]
    pub fn standing(&self) -> LeadershipState {
        self.leadership_state()
    }

    /// The old name of [`FleetStore::leadership_states`].
    #[deprecated(since = "0.2.0", note = "renamed to `leadership_states`")]
    pub fn standings(&self) -> watch::Receiver<LeadershipState> {
        self.leadership_states()
    }

    /// The old name of [`FleetStore::set_leadership_state`].
    #[deprecated(since = "0.2.0", note = "renamed to `set_leadership_state`")]
    pub fn set_standing(&self, state: LeadershipState) {
        self.set_leadership_state(state);
    }
}

impl Liveness {
    /// The old name of [`Liveness::record_heartbeat`].
    #[deprecated(since = "0.3.0", note = "renamed to `record_heartbeat`")]
    pub fn beat(
        &self,
        number: NodeNumber,
        now_ms: u64,
        metrics: Option<&NodeMetrics>,
        hint_ms: u32,
    ) {
        self.record_heartbeat(number, now_ms, metrics, hint_ms);
    }

    /// The old name of [`Liveness::record_unregistered`].
    #[deprecated(since = "0.3.0", note = "renamed to `record_unregistered`")]
    pub fn beat_unknown(&self, node_id: &str) {
        self.record_unregistered(node_id);
    }

    /// The old name of [`Liveness::count_recently_seen`].
    #[deprecated(since = "0.3.0", note = "renamed to `count_recently_seen`")]
    pub fn heard_lately(&self, now_ms: u64, usual_interval_ms: u32) -> usize {
        self.count_recently_seen(now_ms, usual_interval_ms)
    }
}

//! Aliases for names from earlier releases.

use tokio::sync::watch;

pub use super::Consensus as Agreement;
use super::{
    Consensus, FleetStore, LeadershipState, RestoredFleet, SnapshotFileError, ThrottledViews,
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

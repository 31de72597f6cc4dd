//! A store on a fake clock, for tests of the modules that depend on the store.

use std::{sync::Arc, time::Duration};

use futures::FutureExt as _;
use navarch_cluster::ReplicaId;
use navarch_fleet::HIGHEST_LEVEL;
use navarch_host::{Clock, FakeClock};
use navarch_proto::fleet::{OpenSession, SetLevel, proposal::Kind};
use tokio::sync::watch;

use super::{
    Author, Committed, FleetMachine, FleetStore, LeadershipState, LocalGroup, ProposeError, View,
};

/// The wall-clock time at which tests start, in milliseconds since the Unix epoch.
pub const START_MS: u64 = 1_700_000_000_000;

/// A local group of replicas 1 and 2 that share one fleet state.
pub struct TestGroup {
    /// The handle that advances the fake time.
    pub time: Arc<FakeClock>,
    /// A clock that reads the fake time.
    pub clock: Clock,
    /// The underlying group, for elections and fault injection.
    pub group: LocalGroup,
    views: watch::Receiver<View>,
    /// The feature level to which [`Self::leading`] raises the group.
    level: u32,
}

impl Default for TestGroup {
    fn default() -> Self {
        Self::new()
    }
}

impl TestGroup {
    /// Creates a group whose clock starts at [`START_MS`].
    pub fn new() -> Self {
        Self::on(FakeClock::new(START_MS))
    }

    /// Creates a group that stays at an earlier feature level, for a test of what that level left behind.
    pub fn at_level(level: u32) -> Self {
        Self { level, ..Self::new() }
    }

    /// Creates a group that runs on the given fake clock.
    pub fn on(time: Arc<FakeClock>) -> Self {
        let clock = Clock::fake(Arc::clone(&time));
        let (machine, views) = FleetMachine::new();
        let group = LocalGroup::new(Box::new(machine), 2, clock.clone());
        Self { time, clock, group, views, level: HIGHEST_LEVEL }
    }

    /// Returns a store for replica `id`.
    pub fn store(&self, id: u64) -> FleetStore {
        FleetStore::new(self.group.replica(ReplicaId(id)), self.views.clone(), self.clock.clone())
    }

    /// Elects replica `id`, opens a session, and returns the replica's store and the session ID.
    /// The first leader raises the feature level, by default to the highest.
    pub fn leading(&self, id: u64) -> (FleetStore, u64) {
        self.group.elect(Some(ReplicaId(id)));
        let store = self.store(id);
        let open = OpenSession {
            replica: format!("r{id}"),
            wall_clock_ms: self.clock.wall_ms(),
            ..OpenSession::default()
        };
        let opened = propose(&store, Kind::OpenSession(open), &Author::caller("replica")).unwrap();
        let session = opened.accepted.session;
        store.session_clock().open(opened.accepted.log_time_ms);
        store.set_leadership_state(LeadershipState::Leading { session });
        raise_level_to(&store, self.level);
        (store, session)
    }

    /// Advances the fake clock.
    pub async fn advance(&self, seconds: u64) {
        self.time.advance(Duration::from_secs(seconds)).await;
    }
}

/// Raises the feature level, one step at a time, until it is at least `level`.
pub fn raise_level_to(store: &FleetStore, level: u32) {
    for level in store.view().fleet.level() + 1..=level {
        propose(store, Kind::SetLevel(SetLevel { level }), &Author::caller("operator")).unwrap();
    }
}

/// Submits a proposal to a local group synchronously. Panics if an injected fault delays the
/// response.
pub fn propose(store: &FleetStore, kind: Kind, author: &Author) -> Result<Committed, ProposeError> {
    let deadline = store.clock().now() + Duration::from_secs(10);
    store
        .propose(kind, author, deadline)
        .now_or_never()
        .expect("the proposal did not complete immediately")
}

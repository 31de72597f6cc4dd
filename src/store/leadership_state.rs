/// Whether this replica may act as leader. Winning the Raft election is not enough: a leader acts
/// only within a session, which opens after all earlier entries have been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeadershipState {
    /// Another replica is the leader, or there is no leader.
    #[default]
    Following,
    /// This replica won the Raft election and opens its session once a quorum confirms its
    /// leadership.
    Opening,
    /// This replica is the leader and has an open session.
    Leading {
        /// The session ID, which is the log index of the entry that opened the session.
        session: u64,
    },
}

impl LeadershipState {
    /// Returns the session ID if this replica has an open leader session.
    pub fn session(self) -> Option<u64> {
        match self {
            Self::Leading { session } => Some(session),
            Self::Following | Self::Opening => None,
        }
    }
}

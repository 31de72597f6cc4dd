use navarch_proto::peer;

/// An operator's setting that pins the Raft group at its current feature level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LevelHold {
    /// Whether the feature level is pinned, so that it cannot be raised.
    pub held: bool,
    /// The reason that the operator gave for pinning the feature level.
    pub reason: String,
    /// When the feature level was last pinned or unpinned, in milliseconds since the Unix epoch, or
    /// 0 if never.
    pub changed_ms: u64,
}

impl From<peer::LevelHold> for LevelHold {
    fn from(hold: peer::LevelHold) -> Self {
        Self { held: hold.held, reason: hold.reason, changed_ms: hold.changed_ms }
    }
}

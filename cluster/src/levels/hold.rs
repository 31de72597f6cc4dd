use navarch_proto::peer;

/// An operator's hold, which pins the group at its current feature level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LevelHold {
    /// Whether the hold is active, which prevents raising the feature level.
    pub held: bool,
    /// The reason that the operator gave.
    pub reason: String,
    /// When the hold was last changed, in milliseconds since the Unix epoch, or 0 if never.
    pub changed_ms: u64,
}

impl From<peer::LevelHold> for LevelHold {
    fn from(hold: peer::LevelHold) -> Self {
        Self { held: hold.held, reason: hold.reason, changed_ms: hold.changed_ms }
    }
}

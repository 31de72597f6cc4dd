use clap::ValueEnum;

/// A fault whose client downtime is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum MeasuredFault {
    /// Kill the leader with SIGKILL
    Kill,
    /// Pause the leader for longer than its lease, then resume it
    Pause,
    /// Cut all links between the leader and the other replicas
    Isolate,
    /// Transfer leadership to another replica
    Transfer,
    /// Restart each replica in turn with SIGTERM
    RollingRestart,
    /// Restart each replica in turn with SIGTERM, switching to another build
    RollingUpgrade,
}

impl MeasuredFault {
    /// All measurable faults.
    pub const ALL: [Self; 6] = [
        Self::Kill,
        Self::Pause,
        Self::Isolate,
        Self::Transfer,
        Self::RollingRestart,
        Self::RollingUpgrade,
    ];

    /// Returns the fault's name on the command line.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the name under which `faults::catalog` lists this fault.
    pub(super) fn fault(self) -> &'static str {
        match self {
            Self::Kill => "kill-leader",
            Self::Pause => "pause-leader",
            Self::Isolate => "isolate-leader",
            Self::Transfer => "transfer-leader",
            Self::RollingRestart => "rolling-restart",
            Self::RollingUpgrade => "rolling-upgrade",
        }
    }

    /// Returns whether the fault targets each replica in turn, rather than the leader.
    pub(super) fn is_rolling(self) -> bool {
        matches!(self, Self::RollingRestart | Self::RollingUpgrade)
    }

    /// Returns whether the leader can transfer leadership gracefully before it stops.
    pub(super) fn is_graceful(self) -> bool {
        self.is_rolling() || self == Self::Transfer
    }
}

/// The client load while downtime is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// Only the single write that measures downtime is sent. For a graceful leadership transfer,
    /// one closed-loop writer runs so that the gap between acknowledgments can be measured.
    Idle,
    /// Many clients write, each sending its next write as soon as the previous one returns.
    Loaded,
}

impl Load {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Loaded => "loaded",
        }
    }

    /// Returns the number of clients that write continuously.
    pub(super) fn clients(self, kind: MeasuredFault, many: usize) -> usize {
        match self {
            Self::Loaded => many,
            Self::Idle => usize::from(kind.is_graceful()),
        }
    }
}

/// The load levels to measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Loads {
    /// Only the probe write that measures downtime
    Idle,
    /// Many clients that write continuously
    Loaded,
    /// Measure first without load, then with clients that write continuously
    #[default]
    Both,
}

impl Loads {
    /// Returns the value's name on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Loaded => "loaded",
            Self::Both => "both",
        }
    }

    pub(super) fn each(self) -> &'static [Load] {
        match self {
            Self::Idle => &[Load::Idle],
            Self::Loaded => &[Load::Loaded],
            Self::Both => &[Load::Idle, Load::Loaded],
        }
    }
}

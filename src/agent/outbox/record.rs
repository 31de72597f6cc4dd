use navarch_proto::api::HealthEvent;

/// One line of the file: whatever of it is set holds from here on.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    /// An event that was seen.
    #[prost(message, optional, tag = "1")]
    pub(super) event: Option<HealthEvent>,
    /// Events that need not be kept any more, by id.
    #[prost(string, repeated, tag = "2")]
    pub(super) removed: Vec<String>,
    /// The batch that is being reported.
    #[prost(message, optional, tag = "3")]
    pub(super) sealed: Option<Sealed>,
    /// How far the kernel log has been read.
    #[prost(message, optional, tag = "4")]
    pub(super) position: Option<Position>,
    /// Events given up so far, all together; 0: as before.
    #[prost(uint64, tag = "5")]
    pub(super) dropped: u64,
    /// The memory errors that have been told.
    #[prost(message, optional, tag = "6")]
    pub(super) counters: Option<KeptCounters>,
    /// What has been learned from DCGM.
    #[prost(message, optional, tag = "7")]
    pub(super) dcgm: Option<DcgmState>,
}

/// The oldest `count` events, reported under one id.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Sealed {
    #[prost(string, tag = "1")]
    pub(super) request_id: String,
    #[prost(uint64, tag = "2")]
    pub(super) count: u64,
}

/// How far a kernel log has been read.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Position {
    /// The boot, or the file, that numbers belong to.
    #[prost(string, tag = "1")]
    pub(crate) log: String,
    /// The first number that has not been read.
    #[prost(uint64, tag = "2")]
    pub(crate) next: u64,
}

/// Memory errors of all GPUs as they were read last, so that those of the time between two agents are told.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct KeptCounters {
    /// The boot in which they were read.
    #[prost(string, tag = "1")]
    pub(crate) boot: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) gpus: Vec<GpuCounters>,
}

/// Memory errors of one GPU since its driver was loaded; none: the board does not tell.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct GpuCounters {
    #[prost(string, tag = "1")]
    pub(crate) uuid: String,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) corrected: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    pub(crate) uncorrected: Option<u64>,
}

/// What the agent has learned from DCGM during one boot.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct DcgmState {
    #[prost(string, tag = "1")]
    pub(crate) boot: String,
    /// The XIDs in DCGM's last report.
    #[prost(message, repeated, tag = "2")]
    pub(crate) xids: Vec<GpuItem>,
    /// Whether the states of the NVLinks have been read at least once.
    #[prost(bool, tag = "3")]
    pub(crate) has_link_states: bool,
    /// The NVLinks whose state was "up" at any time.
    #[prost(message, repeated, tag = "4")]
    pub(crate) links_up: Vec<GpuItem>,
    /// Whether a complete health report has been read at least once.
    #[prost(bool, tag = "5")]
    pub(crate) has_report: bool,
    /// The NVLinks that every complete health report listed as down.
    #[prost(message, repeated, tag = "6")]
    pub(crate) links_always_down: Vec<GpuItem>,
}

/// An NVLink or an XID of a GPU.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub(crate) struct GpuItem {
    #[prost(int32, tag = "1")]
    pub(crate) gpu: i32,
    #[prost(uint32, tag = "2")]
    pub(crate) number: u32,
}

impl Record {
    pub(super) fn of(event: HealthEvent) -> Self {
        Self { event: Some(event), ..Self::default() }
    }
}

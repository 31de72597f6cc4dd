use navarch_proto::api::HealthEvent;

/// One record of the queue file. Each field that is set updates the queue's state on replay.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    /// An event to add to the queue.
    #[prost(message, optional, tag = "1")]
    pub(super) event: Option<HealthEvent>,
    /// IDs of events to remove from the queue.
    #[prost(string, repeated, tag = "2")]
    pub(super) removed: Vec<String>,
    /// The batch that is being reported.
    #[prost(message, optional, tag = "3")]
    pub(super) sealed: Option<Sealed>,
    /// How far the kernel log has been read.
    #[prost(message, optional, tag = "4")]
    pub(super) position: Option<Position>,
    /// Total number of dropped events, or 0 if unchanged.
    #[prost(uint64, tag = "5")]
    pub(super) dropped: u64,
    /// The ECC error counters up to which errors have been reported.
    #[prost(message, optional, tag = "6")]
    pub(super) counters: Option<SavedCounters>,
    /// The DCGM monitor's state.
    #[prost(message, optional, tag = "7")]
    pub(super) dcgm: Option<DcgmState>,
}

/// The batch in flight: the oldest `count` events, reported under one request ID.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Sealed {
    #[prost(string, tag = "1")]
    pub(super) request_id: String,
    #[prost(uint64, tag = "2")]
    pub(super) count: u64,
}

/// A read position in the kernel log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Position {
    /// Identifies the log: the boot ID for `/dev/kmsg`, or a file's inode and its first line's checksum.
    #[prost(string, tag = "1")]
    pub(crate) log: String,
    /// Sequence number or byte offset of the first unread record.
    #[prost(uint64, tag = "2")]
    pub(crate) next: u64,
    /// How often the file has been emptied in place, after which its offsets repeat.
    #[prost(uint64, tag = "3")]
    pub(crate) truncations: u64,
}

impl Position {
    pub(crate) fn new(log: String, next: u64) -> Self {
        Self { log, next, truncations: 0 }
    }
}

/// The last ECC error counters of all GPUs. They are saved so that errors that occur while the
/// agent is down are reported after a restart.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct SavedCounters {
    /// ID of the boot in which the counters were read.
    #[prost(string, tag = "1")]
    pub(crate) boot: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) gpus: Vec<GpuCounters>,
}

/// One GPU's ECC error counts since its driver was loaded. A count is `None` if the GPU does not
/// report it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct GpuCounters {
    #[prost(string, tag = "1")]
    pub(crate) uuid: String,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) corrected: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    pub(crate) uncorrected: Option<u64>,
}

/// The DCGM monitor's persistent state for one boot.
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
    /// The NVLinks that went down and have not come back. Only this field outlasts a reboot.
    #[prost(message, repeated, tag = "7")]
    pub(crate) links_lost: Vec<GpuItem>,
}

/// Identifies an NVLink or an XID on a GPU.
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

use navarch_proto::api::HealthEvent;

use super::record::{DcgmState, Position, SavedCounters};

/// The source that reported an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventSource {
    /// The GPU source, normally NVML.
    Driver,
    /// The kernel log.
    KernelLog,
    /// The cloud's metadata service.
    Cloud,
    /// DCGM's health watches.
    Dcgm,
}

/// Events that were collected together, with the source's read position. Both are persisted
/// together, because a crash between them would lose or duplicate events.
#[derive(Clone, Debug)]
pub(crate) struct EventBatch {
    pub(crate) source: EventSource,
    pub(crate) events: Vec<HealthEvent>,
    /// Number of events that the source dropped because its buffer was full.
    pub(crate) dropped: u64,
    pub(crate) position: Option<Position>,
    pub(crate) counters: Option<SavedCounters>,
    pub(crate) dcgm: Option<DcgmState>,
}

impl EventBatch {
    /// Creates an empty batch for the given source.
    pub(crate) fn by(source: EventSource) -> Self {
        Self { source, events: Vec::new(), dropped: 0, position: None, counters: None, dcgm: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        let Self { source: _, events, dropped, position, counters, dcgm } = self;
        let has_state = position.is_some() || counters.is_some() || dcgm.is_some();
        events.is_empty() && *dropped == 0 && !has_state
    }
}

/// The reason why a batch was not added to the outbox.
#[derive(Debug)]
pub(crate) enum NotAdded {
    /// The writer thread's queue is full. The batch is returned so that the caller can retry.
    Full(Box<EventBatch>),
    /// The writer thread has exited, so retrying cannot succeed.
    Ended,
}

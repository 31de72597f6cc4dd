use navarch_proto::api::HealthEvent;

use super::record::{DcgmState, KeptCounters, Position};

/// Where an event was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seen {
    /// By the source of the GPUs.
    Driver,
    /// In the kernel log.
    KernelLog,
    /// By the metadata service of the cloud.
    Cloud,
    /// By DCGM.
    Dcgm,
}

/// Events that were seen together, and how far was read to see them. What is kept of the two is kept together: an end of the
/// agent in between would lose events, or tell them twice.
#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub(crate) seen: Seen,
    pub(crate) events: Vec<HealthEvent>,
    /// Events that whoever saw them had no room for.
    pub(crate) dropped: u64,
    pub(crate) position: Option<Position>,
    pub(crate) counters: Option<KeptCounters>,
    pub(crate) dcgm: Option<DcgmState>,
}

impl Sighting {
    /// Nothing yet.
    pub(crate) fn by(seen: Seen) -> Self {
        Self { seen, events: Vec::new(), dropped: 0, position: None, counters: None, dcgm: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        let Self { seen: _, events, dropped, position, counters, dcgm } = self;
        let has_state = position.is_some() || counters.is_some() || dcgm.is_some();
        events.is_empty() && *dropped == 0 && !has_state
    }
}

/// Why what was seen was not added.
#[derive(Debug)]
pub(crate) enum NotAdded {
    /// The disk cannot keep up, and what was seen is handed back, to be tried again.
    Full(Box<Sighting>),
    /// The thread that writes has ended: trying again would be in vain.
    Ended,
}

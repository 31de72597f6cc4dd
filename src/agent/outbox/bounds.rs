/// Limits on the health events that an agent queues while reports fail. The most frequent events
/// are dropped first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutboxBounds {
    /// Maximum number of events. Defaults to 10,000.
    pub events: usize,
    /// Maximum total size of the encoded events in bytes. Defaults to 8 MiB. The file in the state
    /// directory stays below three times this size.
    pub bytes: usize,
}

impl Default for OutboxBounds {
    fn default() -> Self {
        Self { events: 10_000, bytes: 8 << 20 }
    }
}

use std::time::Duration;

use super::{
    AgentError, evidence,
    gpu::{Counters, GpuEvents},
    outbox::{EventBatch, EventSource, NotAdded},
    shared::Shared,
    system::boot_id,
};

/// Interval at which the GPU source is polled for events.
const COLLECT_EVERY: Duration = Duration::from_millis(500);

/// Moves GPU events into the outbox (the queue of unsent health events), even while the control
/// plane is unreachable or the agent's other loops are waiting.
struct Collector {
    counters: Counters,
    /// A batch that the outbox rejected because its write queue was full. It is retried on the next
    /// poll.
    pending: Option<Box<EventBatch>>,
}

/// Collects GPU events until the agent stops. Stops the agent if the outbox's writer thread has
/// exited.
pub(super) async fn run(shared: &Shared) {
    let boot = boot_id(&shared.config.proc_dir).unwrap_or_default();
    let counters = Counters::resume(shared.outbox.counters(), boot);
    let mut collector = Collector { counters, pending: None };
    loop {
        collector.collect(shared);
        if shared.outbox.has_ended() {
            return shared.fail(AgentError::EventsNotKept);
        }
        if !shared.pause(COLLECT_EVERY.max(shared.least_local_interval)).await {
            // Persist the events that arrived since the last poll before exiting.
            return collector.collect(shared);
        }
    }
}

impl Collector {
    fn collect(&mut self, shared: &Shared) {
        let batch = self.pending.take().unwrap_or_else(|| Box::new(self.poll(shared)));
        // While the disk hangs, the GPU source buffers new events and counts those that it drops.
        if let Err(NotAdded::Full(batch)) = shared.outbox.try_add(*batch) {
            self.pending = Some(batch);
        }
    }

    fn poll(&mut self, shared: &Shared) -> EventBatch {
        let GpuEvents { mut events, dropped, readings } = shared.probe.source().take_news();
        for reading in &readings {
            events.extend(self.counters.first_errors(reading));
            events.extend(self.counters.read(reading));
        }
        evidence::note_counters(shared, readings);
        let counters = self.counters.take_changed();
        EventBatch { events, dropped, counters, ..EventBatch::by(EventSource::Driver) }
    }
}

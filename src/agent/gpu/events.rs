use navarch_proto::api::HealthEvent;

use crate::outbox::Severity;

/// Maximum number of events buffered between two polls.
const MAX_EVENTS: usize = 256;

/// The events and readings that a GPU source has collected since it was last polled.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GpuEvents {
    /// Buffered health events, oldest first. The buffer is bounded.
    pub events: Vec<HealthEvent>,
    /// Number of events dropped because the buffer was full.
    pub dropped: u64,
    /// The latest reading of each GPU that was read since the last poll.
    pub readings: Vec<GpuReading>,
}

/// A GPU's error counters and temperature. A field is `None` if the GPU does not report it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuReading {
    /// The GPU's index in the driver.
    pub gpu_index: i32,
    /// The GPU's UUID.
    pub gpu_uuid: String,
    /// Time of the reading, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// Number of corrected memory errors since the driver was loaded.
    pub corrected: Option<u64>,
    /// Number of uncorrected memory errors since the driver was loaded.
    pub uncorrected: Option<u64>,
    /// Temperature in degrees Celsius. Merged readings keep the highest value.
    pub temperature: Option<u32>,
    /// Thermal slowdown threshold in degrees Celsius. `None` if the GPU reports no threshold and is
    /// not throttled.
    pub slowdown: Option<u32>,
}

impl GpuEvents {
    /// Buffers an event. If the buffer is full, drops and counts the oldest of the least severe
    /// events.
    pub(crate) fn add_event(&mut self, event: HealthEvent) {
        self.events.push(event);
        if self.events.len() <= MAX_EVENTS {
            return;
        }
        let severities = self.events.iter().map(Severity::of).enumerate();
        if let Some(index) = Severity::first_to_evict(severities) {
            self.events.remove(index);
            self.dropped += 1;
        }
    }

    /// Replaces the GPU's buffered reading, keeping the highest temperature. No errors are lost,
    /// because the counters are cumulative.
    pub(super) fn add_reading(&mut self, mut reading: GpuReading) {
        let same = |one: &&mut GpuReading| one.gpu_uuid == reading.gpu_uuid;
        match self.readings.iter_mut().find(same) {
            Some(last) => {
                reading.temperature = reading.temperature.max(last.temperature);
                reading.slowdown = reading.slowdown.or(last.slowdown);
                *last = reading;
            }
            None => self.readings.push(reading),
        }
    }
}

/// The old name of [`GpuEvents`].
#[deprecated(since = "0.2.0", note = "renamed to `GpuEvents`")]
pub type GpuNews = GpuEvents;

#[cfg(test)]
mod tests {
    use navarch_proto::api::HealthEventType::{self, EccSbe, Thermal, Xid};

    use super::*;

    fn event(kind: HealthEventType) -> HealthEvent {
        HealthEvent { event_type: kind.into(), ..HealthEvent::default() }
    }

    #[test]
    fn full_event_buffer_drops_least_severe_events_and_counts_them() {
        let mut buffer = GpuEvents::default();
        [Xid, EccSbe, Thermal].into_iter().for_each(|kind| buffer.add_event(event(kind)));
        (3..MAX_EVENTS).for_each(|_| buffer.add_event(event(Xid)));
        assert_eq!((buffer.events.len(), buffer.dropped), (MAX_EVENTS, 0));
        (0..5).for_each(|_| buffer.add_event(event(Xid)));
        assert_eq!((buffer.events.len(), buffer.dropped), (MAX_EVENTS, 5));
        assert!(buffer.events.iter().all(|event| event.event_type() == Xid));
        assert_eq!(std::mem::take(&mut buffer).dropped, 5);
        assert_eq!(buffer, GpuEvents::default(), "taking the events should reset the drop count");
    }

    #[test]
    fn merged_gpu_readings_keep_the_latest_error_counts_and_the_highest_temperature() {
        let mut buffer = GpuEvents::default();
        for (uuid, corrected, temperature) in
            [("a", 1, 60), ("b", 7, 50), ("a", 2, 91), ("a", 3, 70)]
        {
            buffer.add_reading(GpuReading {
                gpu_uuid: uuid.to_owned(),
                corrected: Some(corrected),
                temperature: Some(temperature),
                ..GpuReading::default()
            });
        }
        let read =
            buffer.readings.iter().map(|one| (&*one.gpu_uuid, one.corrected, one.temperature));
        let read: Vec<_> = read.collect();
        assert_eq!(read, [("a", Some(3), Some(91)), ("b", Some(7), Some(50))]);
    }
}

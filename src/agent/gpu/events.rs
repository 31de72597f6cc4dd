use navarch_proto::api::HealthEvent;

use crate::{category::Category, fair_queue::FairQueue};

/// Maximum number of events buffered between two polls.
const MAX_EVENTS: usize = 1_024;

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

/// Collects a GPU source's events and readings between two polls.
#[derive(Debug, Default)]
pub(crate) struct GpuBuffer {
    events: FairQueue<HealthEvent>,
    dropped: u64,
    readings: Vec<GpuReading>,
}

impl GpuBuffer {
    /// Buffers an event. If the buffer is full, drops and counts one of the most frequent events.
    pub(crate) fn add_event(&mut self, event: HealthEvent) {
        let evicted = self.events.push_within(MAX_EVENTS, Category::of_event(&event), event);
        self.dropped += u64::from(evicted.is_some());
    }

    /// Returns the contents, and empties the buffer.
    pub(crate) fn take(&mut self) -> GpuEvents {
        let Self { events, dropped, readings } = std::mem::take(self);
        GpuEvents { events: events.into_vec(), dropped, readings }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::category::xid;

    #[test]
    fn full_event_buffer_keeps_a_rare_xid_and_counts_the_dropped_events() {
        let mut buffer = GpuBuffer::default();
        buffer.add_event(xid(79, 0, ""));
        (0..MAX_EVENTS + 4).for_each(|_| buffer.add_event(xid(31, 0, "")));
        let GpuEvents { events, dropped, .. } = buffer.take();
        assert_eq!((&events[0], events.len(), dropped), (&xid(79, 0, ""), MAX_EVENTS, 5));
        assert_eq!(buffer.take(), GpuEvents::default());
    }

    #[test]
    fn merged_gpu_readings_keep_the_latest_error_counts_and_the_highest_temperature() {
        let mut buffer = GpuBuffer::default();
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

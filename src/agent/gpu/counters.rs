use std::collections::{BTreeMap, HashMap};

use navarch_agent_protocol::{EARLIER, REPEAT_OF};
use navarch_proto::{
    api::{HealthEvent, HealthEventType, HealthWatchSystem},
    timestamp::from_unix_ms,
};

use super::GpuReading;
use crate::outbox::{GpuCounters, SavedCounters};

/// Degrees Celsius by which a GPU must cool below its threshold before overheating is reported
/// again.
const COOLED_BY: u32 = 5;
/// Degrees Celsius by which a hot GPU must heat up further before it is reported again.
const HOTTER_BY: u32 = 3;
/// How often the event of a GPU that stays hot is repeated. Its node is held for twice as long.
const REPEAT_HEAT_MS: u64 = 300_000;
/// Number of tracked GPUs above which the counters of removed GPUs are discarded.
const MAX_TRACKED_GPUS: usize = 256;

/// Derives health events from ECC error counters and temperatures.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    boot: String,
    known: BTreeMap<String, GpuState>,
    /// Whether the counters have changed since they were last taken for persistence.
    changed: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct GpuState {
    corrected: Option<u64>,
    uncorrected: Option<u64>,
    /// The temperature in the last thermal event, or `None` if the GPU is not overheating.
    reported: Option<u32>,
    /// The time of that event, and of its last repetition.
    heat_ms: (u64, u64),
    /// Whether this agent process has read the GPU, as opposed to only loading its saved counters.
    is_present: bool,
}

impl Counters {
    /// Resumes from the counters that the previous agent process saved. The driver's counters reset
    /// on boot, so after a reboot every error counts as new.
    pub(crate) fn resume(kept: Option<SavedCounters>, boot: String) -> Self {
        let kept = kept.unwrap_or_default();
        let same_boot = kept.boot == boot;
        let changed = !same_boot && !kept.gpus.is_empty();
        let then = |count: Option<u64>| if same_boot { count } else { count.map(|_| 0) };
        let known = kept.gpus.into_iter().map(|gpu| {
            let (corrected, uncorrected) = (then(gpu.corrected), then(gpu.uncorrected));
            (gpu.uuid, GpuState { corrected, uncorrected, ..GpuState::default() })
        });
        Self { boot, known: known.collect(), changed }
    }

    /// Returns the latest counters for persistence, or `None` if they have not changed.
    pub(crate) fn take_changed(&mut self) -> Option<SavedCounters> {
        if !std::mem::take(&mut self.changed) {
            return None;
        }
        if self.known.len() > MAX_TRACKED_GPUS {
            self.known.retain(|_, known| known.is_present);
        }
        let gpus = self.known.iter().map(|(uuid, known)| GpuCounters {
            uuid: uuid.clone(),
            corrected: known.corrected,
            uncorrected: known.uncorrected,
        });
        Some(SavedCounters { boot: self.boot.clone(), gpus: gpus.collect() })
    }

    /// Returns events for the memory errors that a GPU has had since its driver was loaded.
    pub(crate) fn earlier_errors(reading: &GpuReading) -> Vec<HealthEvent> {
        let mut counters = Self::default();
        counters.read(&GpuReading { corrected: Some(0), uncorrected: Some(0), ..reading.clone() });
        counters.read(reading)
    }

    /// Returns the event for the uncorrected errors of a GPU that no agent has read before. Call this
    /// before [`Self::read`].
    pub(crate) fn first_errors(&self, reading: &GpuReading) -> Option<HealthEvent> {
        let count = reading.uncorrected.filter(|_| !self.known.contains_key(&reading.gpu_uuid))?;
        let mut events = Self::earlier_errors(reading).into_iter();
        let mut event = events.find(|one| one.event_type() == HealthEventType::EccDbe)?;
        event.event_id = format!("ecc-{}-{}-{count}", self.boot, reading.gpu_uuid);
        event.metrics.insert(EARLIER.to_owned(), true.to_string());
        Some(event)
    }

    /// Returns events for the changes since the GPU's previous reading, which may predate an agent
    /// restart. A GPU's first reading only sets the baseline for its error counters.
    pub(crate) fn read(&mut self, reading: &GpuReading) -> Vec<HealthEvent> {
        let known = self.known.entry(reading.gpu_uuid.clone()).or_default();
        let before = (known.corrected, known.uncorrected);
        known.is_present = true;
        let mut events = Vec::new();
        let memory = HealthWatchSystem::Mem;
        if let Some(more) = increase(&mut known.uncorrected, reading.uncorrected) {
            let text = format!("{more} uncorrected memory errors");
            events.push(event(
                reading,
                (HealthEventType::EccDbe, memory),
                text,
                one("ecc_dbe_count", more),
            ));
        }
        if let Some(more) = increase(&mut known.corrected, reading.corrected) {
            let text = format!("{more} corrected memory errors");
            events.push(event(
                reading,
                (HealthEventType::EccSbe, memory),
                text,
                one("ecc_sbe_count", more),
            ));
        }
        events.extend(known.read_temperature(reading));
        self.changed |= before != (known.corrected, known.uncorrected);
        events
    }
}

impl GpuState {
    /// Returns an event if the GPU has become too hot or hotter, or has stayed too hot for a while.
    fn read_temperature(&mut self, reading: &GpuReading) -> Option<HealthEvent> {
        let now = reading.temperature?;
        if reading.slowdown.or(self.reported).is_some_and(|limit| now + COOLED_BY <= limit) {
            self.reported = None;
        }
        let limit = reading.slowdown.filter(|limit| now >= *limit)?;
        let text = format!("GPU temperature is {now} degrees; the hardware slows down at {limit}");
        let kind = (HealthEventType::Thermal, HealthWatchSystem::Thermal);
        let mut event = event(reading, kind, text, one("temperature", now.into()));
        let id = |at_ms: u64| format!("heat-{}-{at_ms}", reading.gpu_uuid);
        if self.reported.is_none_or(|reported| now >= reported + HOTTER_BY) {
            (self.reported, self.heat_ms) = (Some(now), (reading.wall_ms, reading.wall_ms));
            event.event_id = id(reading.wall_ms);
        } else if reading.wall_ms.abs_diff(self.heat_ms.1) >= REPEAT_HEAT_MS {
            self.heat_ms.1 = reading.wall_ms;
            event.metrics.insert(REPEAT_OF.to_owned(), id(self.heat_ms.0));
        } else {
            return None;
        }
        Some(event)
    }
}

fn event(
    reading: &GpuReading,
    (event_type, system): (HealthEventType, HealthWatchSystem),
    message: String,
    metrics: HashMap<String, String>,
) -> HealthEvent {
    HealthEvent {
        timestamp: Some(from_unix_ms(reading.wall_ms)),
        gpu_index: reading.gpu_index,
        gpu_uuid: reading.gpu_uuid.clone(),
        system: system.into(),
        event_type: event_type.into(),
        message,
        metrics,
        event_id: String::new(),
    }
}

/// Updates a counter and returns its increase, if any. A counter that decreased was reset and
/// counts from 0.
fn increase(known: &mut Option<u64>, now: Option<u64>) -> Option<u64> {
    let now = now?;
    let before = known.replace(now)?;
    let more = if now < before { now } else { now - before };
    (more > 0).then_some(more)
}

fn one(name: &str, value: u64) -> HashMap<String, String> {
    [(name.to_owned(), value.to_string())].into()
}

#[cfg(test)]
mod tests {
    use HealthEventType::{EccDbe, EccSbe};

    use super::*;

    fn errors(corrected: u64, uncorrected: u64) -> GpuReading {
        GpuReading {
            gpu_index: 2,
            gpu_uuid: "GPU-2".to_owned(),
            wall_ms: 1_000,
            corrected: Some(corrected),
            uncorrected: Some(uncorrected),
            ..GpuReading::default()
        }
    }

    fn reported(counters: &mut Counters, reading: &GpuReading) -> Vec<(HealthEventType, String)> {
        let one = |event: HealthEvent| {
            let value = event.metrics.into_values().next();
            (HealthEventType::try_from(event.event_type).unwrap(), value.unwrap())
        };
        counters.read(reading).into_iter().map(one).collect()
    }

    #[test]
    fn ecc_events_report_only_new_errors() {
        let mut counters = Counters::default();
        let mut read =
            |corrected, uncorrected| reported(&mut counters, &errors(corrected, uncorrected));
        assert_eq!(read(700, 1), []);
        assert_eq!(read(700, 1), []);
        assert_eq!(read(850, 1), [(EccSbe, "150".to_owned())]);
        assert_eq!(read(851, 3), [(EccDbe, "2".to_owned()), (EccSbe, "1".to_owned())]);
        // The driver was reloaded, which resets its counters.
        assert_eq!(read(4, 0), [(EccSbe, "4".to_owned())]);
        let silent = GpuReading { gpu_uuid: "GPU-2".to_owned(), ..GpuReading::default() };
        assert_eq!(reported(&mut counters, &silent), []);
    }

    #[test]
    fn ecc_errors_during_agent_downtime_are_reported_once() {
        let boot = |name: &str| name.to_owned();
        let mut first = Counters::resume(None, boot("b1"));
        assert_eq!(first.take_changed(), None, "nothing should need saving yet");
        assert_eq!(reported(&mut first, &errors(10, 0)), []);
        let kept = first.take_changed();
        assert_eq!(reported(&mut first, &errors(10, 0)), []);
        assert_eq!(first.take_changed(), None, "unchanged counters should not need saving");
        let mut second = Counters::resume(kept, boot("b1"));
        let expected = [(EccDbe, "1".to_owned()), (EccSbe, "4".to_owned())];
        assert_eq!(reported(&mut second, &errors(14, 1)), expected);
        let kept = second.take_changed();
        // An ECC error count below the saved count means that the driver was reloaded, so all
        // errors are new.
        let mut third = Counters::resume(kept.clone(), boot("b1"));
        assert_eq!(reported(&mut third, &errors(3, 0)), [(EccSbe, "3".to_owned())]);
        // After a reboot, all ECC errors are new, even if their count exceeds the saved count.
        let mut fourth = Counters::resume(kept, boot("b2"));
        assert_eq!(reported(&mut fourth, &errors(20, 0)), [(EccSbe, "20".to_owned())]);
        let mut fifth = Counters::resume(fourth.take_changed(), boot("b2"));
        assert_eq!(reported(&mut fifth, &errors(20, 0)), []);
        // The new boot ID is saved even if there are no new errors.
        let mut sixth = Counters::resume(third.take_changed(), boot("b2"));
        assert_eq!(reported(&mut sixth, &errors(0, 0)), []);
        assert_eq!(sixth.take_changed().map(|kept| kept.boot), Some(boot("b2")));
    }

    #[test]
    fn ecc_counters_of_removed_gpus_are_discarded_when_too_many_are_saved() {
        let gone = (0..MAX_TRACKED_GPUS).map(|number| GpuCounters {
            uuid: format!("gone-{number}"),
            corrected: Some(1),
            uncorrected: None,
        });
        let kept = SavedCounters { boot: "b1".to_owned(), gpus: gone.collect() };
        let mut counters = Counters::resume(Some(kept), "b1".to_owned());
        counters.read(&errors(1, 0));
        let uuids: Vec<_> = counters.take_changed().unwrap().gpus;
        assert_eq!(uuids.iter().map(|gpu| &*gpu.uuid).collect::<Vec<_>>(), ["GPU-2"]);
    }

    #[test]
    fn thermal_event_is_emitted_on_onset_and_escalation() {
        let mut counters = Counters::default();
        let reported = [80, 87, 88, 89, 90, 95, 95, 86, 88, 83, 88].map(|temperature| {
            let reading = GpuReading {
                temperature: Some(temperature),
                slowdown: Some(88),
                ..GpuReading::default()
            };
            let events = counters.read(&reading);
            events.first().map(|event| event.metrics["temperature"].clone())
        });
        let hot = |degrees: &str| Some(degrees.to_owned());
        let expected =
            [None, None, hot("88"), None, None, hot("95"), None, None, None, None, hot("88")];
        assert_eq!(reported, expected);
    }

    /// Some GPUs report no temperature threshold, only whether they are thermally throttled.
    #[test]
    fn thermal_throttling_is_reported_once_until_the_gpu_cools() {
        let mut counters = Counters::default();
        let reported =
            [(70, None), (91, Some(91)), (90, None), (91, Some(91)), (80, None), (91, Some(91))]
                .map(|(temperature, slowdown)| {
                    let reading = GpuReading {
                        temperature: Some(temperature),
                        slowdown,
                        ..GpuReading::default()
                    };
                    counters.read(&reading).len()
                });
        assert_eq!(reported, [0, 1, 0, 0, 0, 1]);
    }
}

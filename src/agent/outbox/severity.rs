use navarch_proto::api::{HealthEvent, HealthEventType};

/// An event's eviction priority when a buffer is full. It does not affect the group's health
/// policy.
///
/// | Severity | Events |
/// |---|---|
/// | worst | XIDs, uncorrectable memory errors, cloud notices |
/// | bad | Thermal, power, NVLink, PCIe, driver and memory faults |
/// | mild | Corrected memory errors and unknown event types |
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Mild,
    Bad,
    Worst,
}

impl Severity {
    /// Returns the index of the event to evict first: the oldest of the least severe events.
    pub(crate) fn first_to_evict(
        oldest_first: impl Iterator<Item = (usize, Self)>,
    ) -> Option<usize> {
        let first = oldest_first.min_by_key(|(index, severity)| (*severity, *index));
        first.map(|(index, _)| index)
    }

    pub(crate) fn of(event: &HealthEvent) -> Self {
        if event.metrics.contains_key("notice") {
            return Self::Worst;
        }
        match event.event_type() {
            HealthEventType::Xid | HealthEventType::EccDbe => Self::Worst,
            HealthEventType::Thermal
            | HealthEventType::Power
            | HealthEventType::Memory
            | HealthEventType::Nvlink
            | HealthEventType::Pcie
            | HealthEventType::DriverError => Self::Bad,
            HealthEventType::EccSbe | HealthEventType::Unknown => Self::Mild,
        }
    }
}

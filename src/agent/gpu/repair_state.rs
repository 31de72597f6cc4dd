use std::collections::BTreeMap;

use navarch_proto::{
    api::{HealthEvent, HealthEventType, HealthWatchSystem},
    timestamp::from_unix_ms,
};
use nvml_wrapper::{
    Device,
    enums::device::SampleValue,
    structs::device::FieldId,
    sys_exports::field_id::{
        NVML_FI_DEV_GET_GPU_RECOVERY_ACTION, NVML_FI_DEV_REMAPPED_FAILURE,
        NVML_FI_DEV_REMAPPED_PENDING, NVML_FI_DEV_RETIRED_PENDING,
    },
};

/// NVML fields that signal a needed repair: field ID, event type emitted when the field becomes
/// nonzero, metric name and message. Sources: NVML's `nvmlDeviceGpuRecoveryAction_t`, and "GPU
/// Memory Error Management" for row remapping (Ampere and newer) and page retirement.
const FIELDS: [(u32, HealthEventType, &str, &str); 4] = [
    (
        NVML_FI_DEV_GET_GPU_RECOVERY_ACTION,
        HealthEventType::DriverError,
        "recovery_action",
        "the driver requests a GPU recovery action",
    ),
    (
        NVML_FI_DEV_REMAPPED_FAILURE,
        HealthEventType::Memory,
        "row_remap_failed",
        "a faulty GPU memory row could not be replaced",
    ),
    (
        NVML_FI_DEV_REMAPPED_PENDING,
        HealthEventType::Memory,
        "row_remap_pending",
        "a faulty GPU memory row will be remapped at the next GPU reset",
    ),
    (
        NVML_FI_DEV_RETIRED_PENDING,
        HealthEventType::Memory,
        "page_retirement_pending",
        "a faulty GPU memory page will be retired at the next GPU reset",
    ),
];

/// The last values of each GPU's repair fields, by UUID.
#[derive(Debug, Default)]
pub(super) struct RepairStates(BTreeMap<String, [u64; 4]>);

impl RepairStates {
    /// Returns events for the repair fields that changed since the GPU was last read. The first
    /// reading reports every nonzero field. An unreadable field keeps its last value, so that a
    /// failed reading does not make an old fault appear new.
    pub(super) fn read(
        &mut self,
        device: &Device<'_>,
        index: i32,
        uuid: &str,
        wall_ms: u64,
    ) -> Vec<HealthEvent> {
        let values = device.field_values_for(&FIELDS.map(|(field, ..)| FieldId(field)));
        let mut now = self.0.get(uuid).copied().unwrap_or_default();
        for (now, value) in now.iter_mut().zip(values.unwrap_or_default()) {
            *now = value.ok().and_then(|sample| sample.value.ok()).map_or(*now, whole);
        }
        let changes = self.changes(uuid, now);
        let event =
            |(event_type, name, value, text): (HealthEventType, &str, u64, &str)| HealthEvent {
                timestamp: Some(from_unix_ms(wall_ms)),
                gpu_index: index,
                gpu_uuid: uuid.to_owned(),
                system: match event_type {
                    HealthEventType::Memory => HealthWatchSystem::Mem.into(),
                    _ => HealthWatchSystem::Driver.into(),
                },
                event_type: event_type.into(),
                message: text.to_owned(),
                metrics: [(name.to_owned(), value.to_string())].into(),
                event_id: String::new(),
            };
        changes.into_iter().map(event).collect()
    }

    fn changes(
        &mut self,
        uuid: &str,
        now: [u64; 4],
    ) -> Vec<(HealthEventType, &'static str, u64, &'static str)> {
        let before = self.0.insert(uuid.to_owned(), now).unwrap_or_default();
        let fields = FIELDS.iter().zip(before.into_iter().zip(now));
        fields
            .filter(|(_, (before, now))| *now != 0 && now != before)
            .map(|(&(_, event_type, name, text), (_, now))| (event_type, name, now, text))
            .collect()
    }
}

pub(super) fn whole(value: SampleValue) -> u64 {
    match value {
        SampleValue::U32(value) => value.into(),
        SampleValue::U64(value) => value,
        SampleValue::I64(value) => u64::try_from(value).unwrap_or(0),
        SampleValue::F64(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpu_recovery_action_or_row_remap_status_is_reported_when_it_changes_to_nonzero() {
        let mut states = RepairStates::default();
        let mut names = |uuid: &str, now| -> Vec<(&str, u64)> {
            let changes = states.changes(uuid, now);
            changes.into_iter().map(|(_, name, value, _)| (name, value)).collect()
        };
        assert_eq!(names("GPU-1", [0; 4]), []);
        assert_eq!(
            names("GPU-1", [1, 0, 1, 0]),
            [("recovery_action", 1), ("row_remap_pending", 1)]
        );
        assert_eq!(names("GPU-1", [1, 0, 1, 0]), []);
        assert_eq!(names("GPU-1", [2, 0, 0, 0]), [("recovery_action", 2)]);
        assert_eq!(names("GPU-1", [0; 4]), []);
        assert_eq!(names("GPU-2", [0, 1, 0, 0]), [("row_remap_failed", 1)]);
    }
}

//! The error counters of a GPU's NVLinks. Each generation supports only some of them (nvml.h).

use nvml_wrapper::{Device, enum_wrappers::nv_link::ErrorCounter, sys_exports::field_id};

use super::repair_state::whole;

/// The sum of several counters. Two sums are comparable only if they have equally many terms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CounterSum {
    pub(crate) total: u64,
    pub(crate) terms: u32,
}

/// Counts the packets that were damaged or sent again.
pub(super) fn errors(device: &Device<'_>, links: &[u32]) -> CounterSum {
    let fields = [
        field_id::NVML_FI_DEV_NVLINK_ERROR_DL_REPLAY,
        field_id::NVML_FI_DEV_NVLINK_ERROR_DL_CRC,
        field_id::NVML_FI_DEV_NVLINK_COUNT_MALFORMED_PACKET_ERRORS,
        field_id::NVML_FI_DEV_NVLINK_COUNT_BUFFER_OVERRUN_ERRORS,
        field_id::NVML_FI_DEV_NVLINK_COUNT_RCV_ERRORS,
        field_id::NVML_FI_DEV_NVLINK_COUNT_LOCAL_LINK_INTEGRITY_ERRORS,
        field_id::NVML_FI_DEV_NVLINK_COUNT_SYMBOL_ERRORS,
    ];
    let older = [ErrorCounter::DlReplay, ErrorCounter::DlCrcFlit, ErrorCounter::DlCrcData];
    sum(device, links, &fields, &older)
}

/// Counts how often a link had to be trained again.
pub(super) fn recoveries(device: &Device<'_>, links: &[u32]) -> CounterSum {
    let fields = [
        field_id::NVML_FI_DEV_NVLINK_ERROR_DL_RECOVERY,
        field_id::NVML_FI_DEV_NVLINK_COUNT_LINK_RECOVERY_EVENTS,
    ];
    sum(device, links, &fields, &[ErrorCounter::DlRecovery])
}

/// Adds up the `fields`, which take one call, or else the `older` counters, which take one each.
fn sum(device: &Device<'_>, links: &[u32], fields: &[u32], older: &[ErrorCounter]) -> CounterSum {
    let values = navarch_nvml_fabric::link_fields(device, links, fields);
    let mut values: Vec<_> = values.into_iter().map(whole).collect();
    if values.is_empty() {
        for link in links.iter().map(|link| device.link_wrapper_for(*link)) {
            values.extend(older.iter().filter_map(|one| link.error_counter(*one).ok()));
        }
    }
    values.into_iter().fold(CounterSum::default(), |sum, value| CounterSum {
        total: sum.total.saturating_add(value),
        terms: sum.terms + 1,
    })
}

use navarch_proto::api::{HealthEvent, HealthEventType as Type, HealthWatchSystem as System};

/// A sample event's label, type, reporting subsystem and metrics.
type Row = (&'static str, Type, System, &'static [(&'static str, &'static str)]);

const ROWS: [Row; 16] = [
    ("GPU fell off the bus", Type::Xid, System::Unknown, &[("xid_code", "79")]),
    ("page retirement recorded", Type::Xid, System::Unknown, &[("xid_code", "63")]),
    ("application fault", Type::Xid, System::Unknown, &[("xid_code", "8")]),
    ("XID without a code", Type::Xid, System::Unknown, &[]),
    ("temperature of 95 C or higher", Type::Thermal, System::Thermal, &[("temperature", "97")]),
    ("temperature of 85 C or higher", Type::Thermal, System::Thermal, &[("temperature", "88")]),
    ("normal temperature", Type::Thermal, System::Thermal, &[("temperature", "60")]),
    ("power brake slowdown", Type::Power, System::Power, &[]),
    ("double-bit errors in memory", Type::Memory, System::Mem, &[("ecc_dbe_count", "1")]),
    ("no memory errors", Type::Memory, System::Mem, &[("ecc_dbe_count", "0")]),
    ("an NVLink error", Type::Nvlink, System::Nvlink, &[]),
    ("a PCIe replay", Type::Pcie, System::Pcie, &[]),
    ("a driver error", Type::DriverError, System::Driver, &[]),
    ("many single-bit errors", Type::EccSbe, System::Mem, &[("ecc_sbe_count", "101")]),
    ("few single-bit errors", Type::EccSbe, System::Mem, &[("ecc_sbe_count", "3")]),
    ("a double-bit error", Type::EccDbe, System::Mem, &[]),
];

/// Returns sample events of every kind, each with its label.
pub(crate) fn all() -> Vec<(&'static str, HealthEvent)> {
    let event = |(label, kind, system, metrics): Row| {
        let event = HealthEvent {
            event_type: kind.into(),
            system: system.into(),
            metrics: metrics.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
            gpu_index: 3,
            gpu_uuid: "GPU-00000000-1111-2222-3333-444444444444".to_owned(),
            message: label.to_owned(),
            timestamp: Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 0 }),
            event_id: String::new(),
        };
        (label, event)
    };
    ROWS.into_iter().map(event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_sample_events_cover_every_health_event_type() {
        for number in 1..=9 {
            let kind = Type::try_from(number).unwrap();
            assert!(all().iter().any(|(_, event)| event.event_type() == kind), "{kind:?}");
        }
    }
}

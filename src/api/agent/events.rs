//! Prepares the events of a health report with what the leader knows about the node.

use navarch_agent_protocol::{EARLIER, PCI_ADDRESS, pci_address::PciAddress};
use navarch_fleet::{FleetState, LogTime, Node};
use navarch_proto::{
    api::{GpuInfo, HealthEvent},
    timestamp::to_unix_ms,
};

/// Names the GPUs that the agent could not identify, and drops the events that are over.
pub(super) fn prepare(fleet: &FleetState, node: &Node, events: &mut Vec<HealthEvent>) {
    if events.is_empty() {
        return;
    }
    let inventory = node.inventory();
    let gpus = [inventory.gpus, inventory.missing].concat();
    events.iter_mut().for_each(|event| identify(event, &gpus));
    let booted_at = node.lifecycle().rebooted_at;
    events.retain(|event| {
        let is_before = |time: Option<LogTime>| {
            event.timestamp.zip(time).is_some_and(|(at, time)| to_unix_ms(&at) < time.as_ms())
        };
        if event.metrics.contains_key(EARLIER) {
            // An agent without a state directory reads the same lines at each start.
            let repaired_at = node.repaired_at().filter(|at| Some(*at) > booted_at);
            return fleet.tracks_parts() && !is_before(repaired_at);
        }
        // An agent delivers the events that it had queued even after their GPU was exchanged.
        let has_left = event.gpu_uuid.starts_with("GPU-")
            && !gpus.is_empty()
            && gpus.iter().all(|gpu| gpu.uuid != event.gpu_uuid);
        !(has_left && is_before(booted_at))
    });
}

/// The agent reads the kernel log before it has listed the GPUs, and cannot list one that has fallen off
/// the bus.
fn identify(event: &mut HealthEvent, gpus: &[GpuInfo]) {
    let address = event.metrics.get(PCI_ADDRESS).and_then(|text| text.parse::<PciAddress>().ok());
    let is_at = |gpu: &&GpuInfo| address.is_some() && gpu.pci_bus_id.parse().ok() == address;
    if let Some(gpu) = gpus.iter().find(is_at).filter(|_| event.gpu_uuid.is_empty()) {
        (event.gpu_index, event.gpu_uuid) = (gpu.index, gpu.uuid.clone());
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::{NodeMetadata, RegisterNodeRequest},
        fleet::{RegisterNode, proposal::Kind},
        timestamp::from_unix_ms,
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn event_gets_the_gpu_at_its_address_and_is_dropped_if_its_gpu_was_exchanged() {
        let (store, _) = TestGroup::new().leading(1);
        for boot in ["1", "2"] {
            let (uuid, pci_bus_id) = (format!("GPU-{boot}"), "00000000:A1:00.0".to_owned());
            let request = Some(RegisterNodeRequest {
                node_id: "n".to_owned(),
                gpus: vec![GpuInfo { index: 3, uuid, pci_bus_id, ..GpuInfo::default() }],
                metadata: Some(NodeMetadata { boot_id: boot.to_owned(), ..Default::default() }),
                ..RegisterNodeRequest::default()
            });
            let register = Kind::RegisterNode(RegisterNode { request, ..Default::default() });
            propose(&store, register, &Author::caller("agent")).unwrap();
        }
        let event = |uuid: &str, address: &str| HealthEvent {
            gpu_index: -1,
            gpu_uuid: uuid.to_owned(),
            metrics: [(PCI_ADDRESS.to_owned(), address.to_owned())].into(),
            timestamp: Some(from_unix_ms(1)),
            ..HealthEvent::default()
        };
        let mut events = vec![event("", "0000:a1:00"), event("", "0000:a2:00"), event("GPU-1", "")];
        let fleet = store.view().fleet;
        prepare(&fleet, fleet.node("n").unwrap(), &mut events);
        let gpus: Vec<_> = events.iter().map(|one| (one.gpu_index, &*one.gpu_uuid)).collect();
        assert_eq!(gpus, [(3, "GPU-2"), (-1, "")]);
    }
}

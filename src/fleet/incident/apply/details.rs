//! Copies the facts about a node into its incident, which outlives the node's record.

use navarch_agent_protocol::pci_address::PciAddress;
use navarch_proto::api::{GpuInfo, Incident, IncidentFault};
use navarch_util::truncated;

use super::evidence;
use crate::{
    breaker::model::BreakerKey,
    health::condition::{Condition, ConditionClass, ConditionSource},
    incident::{
        model::{IncidentClass, ms},
        outage::{Outage, fault_name, xid},
        table::cause_name,
    },
    limits::{MAX_EVENT_MESSAGE_BYTES, MAX_INCIDENT_FAULTS},
    node::{model::Node, scheduling_state::SchedulingState},
    operation::model::Step,
    state::FleetState,
    time::LogTime,
};

/// Returns an incident that only describes the node's machine.
pub(super) fn of_machine(state: &FleetState, node: &Node) -> Incident {
    let (inventory, instance) = (node.inventory(), state.instance_of(node));
    let metadata = inventory.metadata.unwrap_or_default();
    let machine_id = instance.and_then(|one| one.provider_ref.as_ref());
    let driver_version = inventory.gpus.first().map(|gpu| gpu.driver_version.clone());
    Incident {
        node_id: node.id.to_string(),
        outages: 1,
        machine_id: machine_id.map(ToString::to_string).unwrap_or_default(),
        instance_id: instance.map(|one| one.id.to_string()).unwrap_or_default(),
        host_identifiers: evidence::host_identifiers(&metadata.labels),
        hostname: metadata.hostname,
        region: instance
            .filter(|_| node.region.is_empty())
            .map_or(&node.region, |one| &one.region)
            .to_string(),
        zone: instance
            .filter(|_| node.zone.is_empty())
            .map_or(&node.zone, |one| &one.zone)
            .to_string(),
        kernel_version: metadata.kernel_version,
        driver_version: driver_version.unwrap_or_default(),
        ..Incident::default()
    }
}

/// Updates an open incident from its node.
pub(super) fn update(
    state: &mut FleetState,
    incident: &mut Incident,
    node: &Node,
    outage: &Outage,
) {
    let (group, now) = (state.group_of(node), Some(state.log_time.to_timestamp()));
    if incident.class.is_empty() || outage.class > IncidentClass::of(incident) {
        incident.classified_at = if incident.class.is_empty() { incident.started_at } else { now };
        (incident.class, incident.fault) = (outage.class.to_string(), outage.fault.clone());
        incident.description.clone_from(&outage.description);
    }
    (incident.pool, incident.provider) = (group.pool.to_string(), group.provider.to_string());
    incident.instance_type = group.instance_type.to_string();
    incident.gpu_count =
        incident.gpu_count.max(node.installed_gpus()).max(state.expected_gpus(node));
    let price = state.price_of_node(node).map(|price| price.per_hour);
    incident.price_per_hour = price.filter(|price| price.is_finite()).or(incident.price_per_hour);
    if let Some(location) = &node.location {
        incident.switch_path.clone_from(&location.path);
        incident.nvlink_domain.clone_from(&location.nvlink_domain);
    }
    // An outage that is older than the records may have been cordoned and drained at any time.
    if ms(incident.started_at) >= state.incidents.ledger.since_ms {
        add_drain_times(incident, node, state.log_time);
    }
    add_faults(state, incident, node);
    add_identities(incident, node);
    evidence::request(state, incident, node);
    add_cause(state, incident, node);
}

fn add_drain_times(incident: &mut Incident, node: &Node, now: LogTime) {
    let (is_cordoned, drain) = match node.scheduling_state {
        SchedulingState::Draining(drain) => (true, Some(drain)),
        other => (other == SchedulingState::Cordoned, None),
    };
    let is_drained = drain.is_some_and(|drain| drain.drained)
        || node.operation().is_some_and(|one| one.has_done(Step::Drain));
    for (time, has_happened) in [
        (&mut incident.cordoned_at, is_cordoned || node.is_cordoned_by_others()),
        (&mut incident.drain_started_at, drain.is_some()),
        (&mut incident.drained_at, is_drained),
    ] {
        *time = time.or(has_happened.then(|| now.to_timestamp()));
    }
    if node.waits_for_jobs() {
        incident.drained_at = None;
    }
}

fn add_faults(state: &FleetState, incident: &mut Incident, node: &Node) {
    let is_listed = |one: &&Condition| {
        one.class != ConditionClass::Interruption
            && one.source != ConditionSource::Scheduler
            && !one.is_untested()
            && one.holds(&state.settings, state.log_time)
    };
    for condition in node.conditions().iter().filter(is_listed) {
        let key = state.gpu_of(node, condition.event.as_deref());
        let fault = IncidentFault {
            name: fault_name(condition),
            message: truncated(&condition.message, MAX_EVENT_MESSAGE_BYTES).to_owned(),
            at: Some(condition.first_seen.to_timestamp()),
            xid: xid(condition),
            gpu: faulty_gpu(node, condition, &key),
            component: condition.component.to_string(),
            history_key: match condition.is_fault() && !condition.in_maintenance {
                true => state.gpu_record_key(node, key).to_string(),
                false => String::new(),
            },
        };
        let uuid = |one: &IncidentFault| one.gpu.as_ref().map(|gpu| gpu.uuid.clone());
        let has_room = incident.faults.len() < MAX_INCIDENT_FAULTS;
        let known = incident.faults.iter_mut().find(|one| {
            (&one.name, &one.component) == (&fault.name, &fault.component)
                && (fault.gpu.is_none() || uuid(one) == uuid(&fault))
        });
        match known {
            Some(known) if known.history_key.is_empty() => known.history_key = fault.history_key,
            Some(known) if condition.is_reported() => known.message = fault.message,
            None if has_room => incident.faults.push(fault),
            Some(_) | None => {}
        }
    }
}

/// Completes the GPUs whose serial numbers the agent reported only after their fault.
fn add_identities(incident: &mut Incident, node: &Node) {
    let gpus = incident.faults.iter_mut().filter_map(|fault| fault.gpu.as_mut());
    for gpu in gpus.filter(|gpu| gpu.serial_number.is_empty() && !gpu.uuid.is_empty()) {
        let mut listed = node.inventory().gpus.into_iter();
        if let Some(known) =
            listed.find(|one| one.uuid == gpu.uuid && !one.serial_number.is_empty())
        {
            gpu.serial_number = known.serial_number;
            gpu.board_part_number = known.board_part_number;
            gpu.inforom_version = known.inforom_version;
        }
    }
}

impl FleetState {
    /// Returns the name and the GPU of each of the node's faults that is about one.
    pub fn faulty_gpus(&self, node: &Node) -> Vec<(String, GpuInfo)> {
        let with_gpu = |fault: &Condition| {
            let key = self.gpu_of(node, fault.event.as_deref());
            // A check names its GPU by the UUID or by the PCI address.
            let address = fault.component.parse::<PciAddress>().ok();
            let is_named = |gpu: &GpuInfo| {
                (!gpu.uuid.is_empty() && *gpu.uuid == *fault.component)
                    || (address.is_some() && gpu.pci_bus_id.parse().ok() == address)
            };
            let checked = || node.inventory().gpus.into_iter().find(is_named);
            Some((fault_name(fault), faulty_gpu(node, fault, &key).or_else(checked)?))
        };
        node.faults().filter_map(with_gpu).collect()
    }
}

/// Returns the GPU that a condition is about. It may be one that the node no longer lists.
fn faulty_gpu(node: &Node, condition: &Condition, key: &str) -> Option<GpuInfo> {
    let inventory = node.inventory();
    if condition.source == ConditionSource::Inventory {
        return inventory.missing.into_iter().next();
    }
    let named = &condition.event.as_ref()?.gpu_uuid;
    let missing = inventory.missing.into_iter().find(|gpu| !named.is_empty() && gpu.uuid == *named);
    missing.or_else(|| inventory.gpus.into_iter().find(|gpu| gpu.uuid == key))
}

/// Links the incident of a silent node to the outage of its switch or NVLink domain.
fn add_cause(state: &FleetState, incident: &mut Incident, node: &Node) {
    let class = IncidentClass::of(incident);
    let is_silent = matches!(class, IncidentClass::Unobserved | IncidentClass::Unreachable);
    if is_silent && incident.domain.is_empty() {
        for key in node.domains().map(BreakerKey::domain) {
            let trip = state.breakers.get(&key).and_then(|one| one.opening.as_ref());
            if let Some(trip) = trip.filter(|trip| trip.unreachable.contains(&node.id)) {
                incident.domain = key.name.to_string();
                incident.domain_failed_at = Some(trip.at.to_timestamp());
                break;
            }
        }
    }
    if class == IncidentClass::Unreachable && incident.same_cause_as.is_empty() {
        let first = state.incidents.named(&cause_name(incident));
        let first = first.first().map(|one| one.id.to_string()).filter(|id| *id != incident.id);
        incident.same_cause_as = first.unwrap_or_default();
    }
}

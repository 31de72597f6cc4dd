use navarch_agent_protocol::machine_checks::{Action, problem};
use navarch_fleet::{AGENT_LABEL, REPAIR_LABEL};
use navarch_proto::api;
use navarch_provider::{Machine, labels};

use super::{DEAD_PORT, node_faults::NodeFault};

/// Memory of a simulated GPU: 80 GiB.
const GPU_MEMORY: i64 = 80 << 30;

/// Builds the registration request of a simulated node.
pub(super) fn registration(
    machine: &Machine,
    provider: &str,
    boot: u64,
) -> api::RegisterNodeRequest {
    let mut node_labels = machine.labels.clone();
    if let Some(pool) = machine.labels.get(labels::POOL) {
        node_labels.insert("pool".to_owned(), pool.clone());
    }
    node_labels.insert(AGENT_LABEL.to_owned(), env!("CARGO_PKG_VERSION").to_owned());
    // The pool label `repairs` lists the repair actions that a simulated agent supports. It is
    // copied to Navarch's reserved label, which a configuration cannot set directly.
    let repairs = machine.labels.get("repairs");
    if let Some(repairs) = repairs {
        node_labels.insert(REPAIR_LABEL.to_owned(), repairs.clone());
    }
    node_labels.extend(rack(machine).map(|path| (navarch_fleet::TOPOLOGY_LABEL.to_owned(), path)));
    let provider = machine.labels.get(labels::PROVIDER).map_or(provider, String::as_str);
    let ip = machine.ip.clone().unwrap_or_default();
    let gpus = (0..machine.gpu_count)
        .map(|index| api::GpuInfo {
            index: index.cast_signed(),
            uuid: gpu_uuid(machine, index),
            name: machine.gpu_type.clone(),
            pci_bus_id: format!("0000:{index:02x}:00.0"),
            memory_total: GPU_MEMORY,
            driver_version: "simulated".to_owned(),
            cuda_version: "simulated".to_owned(),
            serial_number: format!("SIM-{}", &gpu_uuid(machine, index)[4..16]),
            board_part_number: "simulated".to_owned(),
            inforom_version: "simulated".to_owned(),
        })
        .collect();
    api::RegisterNodeRequest {
        node_id: machine.id.clone(),
        provider: provider.to_owned(),
        region: machine.region.clone(),
        zone: machine.zone.clone(),
        instance_type: machine.instance_type.clone(),
        gpus,
        metadata: Some(api::NodeMetadata {
            hostname: machine.name.clone(),
            internal_ip: ip.clone(),
            external_ip: ip,
            kernel_version: "simulated".to_owned(),
            labels: node_labels.into_iter().collect(),
            // Only simulated nodes with repairs enabled report a boot ID, because a boot ID lets
            // Navarch restart the node through the provider's API.
            boot_id: repairs.map(|_| boot.to_string()).unwrap_or_default(),
        }),
        ..api::RegisterNodeRequest::default()
    }
}

/// Returns the number in the machine's label `fake-cloud.NAME`.
pub(super) fn setting(machine: &Machine, name: &str) -> Option<u16> {
    machine.labels.get(&format!("fake-cloud.{name}"))?.parse().ok()
}

/// Returns the machine's simulated switch path. The rack is derived from its IP address.
fn rack(machine: &Machine) -> Option<String> {
    let address: std::net::Ipv4Addr = machine.ip.as_ref()?.parse().ok()?;
    Some(format!(
        "spine-1/rack-{}",
        address.to_bits().checked_rem(setting(machine, "racks")?.into())? + 1
    ))
}

fn gpu_uuid(machine: &Machine, index: u32) -> String {
    let digest = blake3::hash(format!("{}/{index}", machine.id).as_bytes());
    format!("GPU-{}", &digest.to_hex()[..32])
}

/// Builds the heartbeat with sequence number `sequence`. Its metrics vary slightly around
/// `utilization`, unless the GPUs are idle.
pub(super) fn heartbeat(
    machine: &Machine,
    sequence: u64,
    utilization: f64,
) -> api::HeartbeatRequest {
    let gpu_metrics = (0..machine.gpu_count)
        .map(|index| {
            let jitter = if utilization > 0.0 { jitter(sequence + u64::from(index)) } else { 0.0 };
            api::GpuMetrics {
                gpu_index: index.cast_signed(),
                temperature: 55,
                power_usage: 400,
                utilization_percent: (utilization + jitter).clamp(0.0, 100.0),
                memory_used: GPU_MEMORY / 2,
            }
        })
        .collect();
    api::HeartbeatRequest {
        node_id: machine.id.clone(),
        timestamp: None,
        metrics: Some(api::NodeMetrics {
            cpu_usage_percent: (20.0 + jitter(sequence)).clamp(0.0, 100.0),
            memory_usage_percent: 40.0,
            gpu_metrics,
        }),
        ..api::HeartbeatRequest::default()
    }
}

/// Returns a periodic offset between -4 and 4 percentage points.
fn jitter(step: u64) -> f64 {
    [0.0, 2.0, 4.0, 2.0, 0.0, -2.0, -4.0, -2.0][usize::try_from(step % 8).unwrap_or(0)]
}

/// Builds a health report for the enabled checks. Everything is healthy except for the injected
/// fault.
pub fn health_report(
    node_id: &str,
    checks: &[String],
    fault: &NodeFault,
) -> api::ReportHealthRequest {
    let failing = fault.failing_check.as_ref();
    let unasked = failing.filter(|name| !checks.contains(name));
    let result = |name: &String| {
        let healthy = failing != Some(name);
        if !healthy && name == DEAD_PORT {
            return problem(
                (DEAD_PORT, ""),
                "port mlx5_3/1 is down (simulated)",
                Action::Reboot,
                false,
            );
        }
        let status =
            if healthy { api::HealthStatus::Healthy } else { api::HealthStatus::Unhealthy };
        api::HealthCheckResult {
            check_name: name.clone(),
            status: status.into(),
            message: "simulated".to_owned(),
            ..api::HealthCheckResult::default()
        }
    };
    let results = checks.iter().chain(unasked).map(result).collect();
    let events = fault.xid.map(xid_event).into_iter().collect();
    api::ReportHealthRequest {
        memo: Vec::new(),
        machine_facts: Default::default(),
        coverage: Default::default(),
        node_id: node_id.to_owned(),
        results,
        events,
        notices: None,
    }
}

/// Builds an XID event in the format of a real agent.
fn xid_event(code: u32) -> api::HealthEvent {
    api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        message: format!("simulated XID {code}"),
        ..api::HealthEvent::default()
    }
}

use std::collections::BTreeMap;

use serde::Deserialize;

use super::insert::LABELS_ITEM;
use crate::{
    InstanceType, Machine, MachineEnd, MachineLocation, MachineState, cloud::CloudOptions, labels,
    timestamp,
};

/// One page of an aggregated listing across all zones.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AggregatedList<T> {
    #[serde(default = "BTreeMap::new")]
    pub(super) items: BTreeMap<String, T>,
    #[serde(default)]
    pub(super) next_page_token: String,
    /// Zones that could not be reached.
    #[serde(default)]
    pub(super) unreachables: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Instances {
    #[serde(default)]
    pub(super) instances: Vec<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MachineTypes {
    #[serde(default)]
    pub(super) machine_types: Vec<MachineType>,
}

#[derive(Default, Deserialize)]
struct Metadata {
    #[serde(default)]
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    key: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Interface {
    #[serde(default, rename = "networkIP")]
    network_ip: String,
    #[serde(default)]
    access_configs: Vec<AccessConfig>,
}

#[derive(Deserialize)]
struct AccessConfig {
    #[serde(default, rename = "natIP")]
    nat_ip: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Accelerator {
    #[serde(default)]
    accelerator_type: String,
    #[serde(default)]
    accelerator_count: u32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Instance {
    pub(super) name: String,
    status: String,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    machine_type: String,
    #[serde(default)]
    creation_timestamp: String,
    #[serde(default)]
    network_interfaces: Vec<Interface>,
    #[serde(default)]
    guest_accelerators: Vec<Accelerator>,
    #[serde(default)]
    metadata: Metadata,
    #[serde(default)]
    scheduling: Scheduling,
    #[serde(default)]
    resource_status: ResourceStatus,
    #[serde(default)]
    reservation_affinity: ReservationAffinity,
}

/// The fields of `Scheduling` and of `ResourceStatusScheduling`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Scheduling {
    provisioning_model: String,
    #[serde(alias = "terminationTime")]
    termination_timestamp: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ResourceStatus {
    scheduling: Scheduling,
    physical_host_topology: HostTopology,
}

/// The physical location of an instance's host. Source: `ResourceStatusPhysicalHostTopology` in the
/// discovery document.
#[derive(Default, Deserialize)]
#[serde(default)]
struct HostTopology {
    cluster: String,
    block: String,
    subblock: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReservationAffinity {
    values: Vec<String>,
}

impl Instance {
    /// Returns whether the instance is powered off. Source: `Instance.status` in the discovery
    /// document.
    pub(super) fn is_stopped(&self) -> bool {
        matches!(self.status.as_str(), "STOPPED" | "TERMINATED")
    }

    /// Returns when Google will terminate the machine, or `None` if the timestamp cannot be parsed.
    pub(super) fn end(&self) -> Option<MachineEnd> {
        let times = [&self.resource_status.scheduling, &self.scheduling];
        let time = times.iter().map(|one| &one.termination_timestamp).find(|time| !time.is_empty());
        let at_ms = time.map(|time| timestamp::parse_ms(time)).transpose().ok()?;
        let cause = match self.market() {
            "flex" => "the flex-start run",
            "reservation-bound" => "the reservation",
            _ => "the machine's time limit",
        };
        Some(MachineEnd { machine: self.name.clone(), at_ms, cause: cause.to_owned() })
    }

    /// Returns the machine's cluster, block and sub-block as its network location. The sub-block is
    /// also the NVLink domain, but only for A4X types, whose NVLink spans several machines.
    pub(super) fn location(&self) -> MachineLocation {
        let HostTopology { cluster, block, subblock } =
            &self.resource_status.physical_host_topology;
        let nvlink =
            if last(&self.machine_type).starts_with("a4x") { subblock.as_str() } else { "" };
        MachineLocation::new(&self.name, [cluster, block, subblock].map(String::as_str), nvlink)
    }

    fn market(&self) -> &'static str {
        match self.scheduling.provisioning_model.as_str() {
            "SPOT" => "spot",
            "FLEX_START" => "flex",
            "RESERVATION_BOUND" => "reservation-bound",
            _ if self.reservation_affinity.values.is_empty() => "",
            _ => "reserved",
        }
    }

    pub(super) fn into_machine(self, options: CloudOptions<'_>) -> Machine {
        let market = self.market();
        let items = self.metadata.items.iter();
        let ours = items.filter(|item| item.key == LABELS_ITEM).find_map(|item| {
            let labels: BTreeMap<String, String> = serde_json::from_str(&item.value).ok()?;
            Some(labels)
        });
        let labels = ours.unwrap_or_default();
        let instance_type = last(&self.machine_type).to_owned();
        let zone = last(&self.zone).to_owned();
        let gpu = self.guest_accelerators.first();
        Machine {
            id: self.name.clone(),
            idempotency_key: labels.get(labels::INSTANCE).cloned().unwrap_or_default(),
            name: self.name,
            price_per_hour: options.price(&instance_type, market),
            instance_type,
            region: region(&zone).to_owned(),
            zone,
            // A stopped instance (`TERMINATED`) counts as running, because its disks are still
            // billed.
            state: match self.status.as_str() {
                "PENDING" | "PROVISIONING" | "STAGING" => MachineState::Provisioning,
                "STOPPING" | "DEPROVISIONING" => MachineState::Terminating,
                _ => MachineState::Running,
            },
            ip: self.network_interfaces.iter().find_map(|one| one.address(options)),
            ssh_port: Some(22),
            gpu_count: gpu.map_or(0, |gpu| gpu.accelerator_count),
            gpu_type: gpu.map(|gpu| last(&gpu.accelerator_type).to_owned()).unwrap_or_default(),
            labels,
            created_at_ms: timestamp::parse_ms(&self.creation_timestamp).ok(),
            terminated_at_ms: None,
        }
    }
}

impl Interface {
    fn address(&self, options: CloudOptions<'_>) -> Option<String> {
        let public = self.access_configs.iter().map(|one| &one.nat_ip).find(|ip| !ip.is_empty());
        options.address(public.cloned(), Some(self.network_ip.clone()))
    }
}

/// Returns the last path segment of a resource URL, which is the resource's name.
pub(super) fn last(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

/// Returns a zone's region, such as `us-east1` for `us-east1-b`.
pub(super) fn region(zone: &str) -> &str {
    zone.rsplit_once('-').map_or(zone, |(region, _)| region)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GuestAccelerator {
    #[serde(default)]
    guest_accelerator_type: String,
    #[serde(default)]
    guest_accelerator_count: u32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MachineType {
    pub(super) name: String,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    guest_cpus: u32,
    #[serde(default)]
    memory_mb: u32,
    #[serde(default)]
    accelerators: Vec<GuestAccelerator>,
}

impl MachineType {
    pub(super) fn zone(&self) -> &str {
        last(&self.zone)
    }

    /// Converts a Google machine type to an instance type, or returns `None` if it has no GPUs.
    pub(super) fn offer(self, options: CloudOptions<'_>) -> Option<InstanceType> {
        let gpu = self.accelerators.into_iter().next()?;
        Some(InstanceType {
            price_per_hour: options.price(&self.name, ""),
            name: self.name,
            gpu_count: gpu.guest_accelerator_count,
            gpu_type: gpu.guest_accelerator_type,
            memory_gb: self.memory_mb / 1_024,
            vcpus: self.guest_cpus,
            regions: vec![region(last(&self.zone)).to_owned()],
            available: true,
        })
    }
}

/// An asynchronous Compute Engine operation.
#[derive(Deserialize)]
pub(super) struct Operation {
    pub(super) name: String,
    #[serde(default)]
    pub(super) status: String,
    #[serde(default)]
    pub(super) error: Option<OperationError>,
}

#[derive(Deserialize)]
pub(super) struct OperationError {
    #[serde(default)]
    pub(super) errors: Vec<Failure>,
}

#[derive(Deserialize)]
pub(super) struct Failure {
    #[serde(default)]
    pub(super) code: String,
    #[serde(default)]
    pub(super) message: String,
}

#[cfg(test)]
mod tests {
    use navarch_outbound::Reply;

    use super::*;
    use crate::call_kind::Kind;

    #[test]
    fn null_optional_field_in_a_gcp_instance_list_is_treated_as_unset() {
        let decode = |body: &str| {
            let (status, body) = (reqwest::StatusCode::OK, body.into());
            let reply = Reply { status, retry_after: None, location: None, date_ms: None, body };
            Kind::Read.decode_proto::<Instances>(&reply)
        };
        let page = r#"{"instances": [{"name": "i-1", "status": "STAGING", "metadata": null,
            "networkInterfaces": [{"networkIP": null, "accessConfigs": null}]}]}"#;
        let instance = decode(page).unwrap().instances.remove(0);
        let machine = instance.into_machine(CloudOptions(&Default::default()));
        assert_eq!((machine.state, machine.ip), (MachineState::Provisioning, None));
        assert!(decode(&page.replace(r#""i-1""#, "null")).is_err());
        assert!(decode("null").is_err());
    }

    #[test]
    fn gcp_topology_sub_block_is_used_as_the_nvlink_domain_only_for_a4x_machine_types() {
        for (kind, nvlink_domain) in [("a4x-highgpu-4g", "s3"), ("a4-highgpu-8g", "")] {
            let topology = serde_json::json!({ "cluster": "c1", "block": "b2", "subblock": "s3", "host": "h4" });
            let instance = serde_json::json!({
                "name": "i-1", "status": "RUNNING", "machineType": format!("zones/z/machineTypes/{kind}"),
                "resourceStatus": { "physicalHostTopology": topology },
            });
            let location = serde_json::from_value::<Instance>(instance).unwrap().location();
            assert_eq!((&*location.path, &*location.nvlink_domain), ("c1/b2/s3", nvlink_domain));
        }
    }

    #[test]
    fn gcp_instance_json_is_parsed_into_a_machine() {
        let text = r#"{"name":"i-1","status":"TERMINATED","zone":"https://x/projects/p/zones/us-east1-b",
            "machineType":"https://x/zones/us-east1-b/machineTypes/a3-highgpu-8g","creationTimestamp":"2026-12-01T00:00:00.000-08:00",
            "networkInterfaces":[{"networkIP":"10.0.0.2","accessConfigs":[{"natIP":"192.0.2.1"}]}],
            "guestAccelerators":[{"acceleratorType":"https://x/acceleratorTypes/nvidia-h100-80gb","acceleratorCount":8}],
            "metadata":{"items":[{"key":"navarch-labels","value":"{\"navarch.instance\":\"i-1\",\"navarch.pool\":\"Big Team\"}"}]}}"#;
        assert!(serde_json::from_str::<Instance>(text).unwrap().is_stopped());
        let machine = serde_json::from_str::<Instance>(text)
            .unwrap()
            .into_machine(CloudOptions(&Default::default()));
        assert_eq!((machine.region.as_str(), machine.zone.as_str()), ("us-east1", "us-east1-b"));
        assert_eq!((machine.state, machine.gpu_count), (MachineState::Running, 8));
        assert_eq!(
            (machine.ip.as_deref(), machine.gpu_type.as_str()),
            (Some("192.0.2.1"), "nvidia-h100-80gb")
        );
        assert_eq!(
            (machine.idempotency_key.as_str(), machine.labels[labels::POOL].as_str()),
            ("i-1", "Big Team")
        );
    }
}

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{
    InstanceType, Machine, MachineState, ProviderError, cloud::CloudOptions, labels, timestamp,
};

/// A list in EC2's XML format, with one `item` element per entry.
#[derive(Clone, Deserialize)]
pub(super) struct Items<T> {
    #[serde(default = "Vec::new", rename = "item")]
    pub(super) items: Vec<T>,
}

impl<T> Default for Items<T> {
    fn default() -> Self {
        Self { items: Vec::new() }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Reservation {
    #[serde(default)]
    pub(super) instances_set: Items<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Reservations {
    #[serde(default)]
    pub(super) reservation_set: Items<Reservation>,
    #[serde(default)]
    pub(super) next_token: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Changed {
    #[serde(default)]
    pub(super) instances_set: Items<ChangedInstance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChangedInstance {
    #[serde(default)]
    pub(super) instance_id: String,
    pub(super) current_state: State,
}

/// A response whose content is ignored.
#[derive(Deserialize)]
pub(super) struct Done {}

#[derive(Deserialize)]
pub(super) struct State {
    name: String,
}

impl State {
    /// Converts an EC2 state to a machine state. A stopped instance counts as running, because its
    /// volumes are still billed.
    pub(super) fn state(&self) -> MachineState {
        match self.name.as_str() {
            "pending" => MachineState::Provisioning,
            "shutting-down" => MachineState::Terminating,
            "terminated" => MachineState::Terminated,
            _ => MachineState::Running,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Placement {
    #[serde(default)]
    availability_zone: String,
}

#[derive(Deserialize)]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Instance {
    pub(super) instance_id: String,
    instance_state: State,
    #[serde(default)]
    instance_type: String,
    #[serde(default)]
    launch_time: String,
    #[serde(default)]
    placement: Placement,
    #[serde(default)]
    private_ip_address: Option<String>,
    #[serde(default)]
    ip_address: Option<String>,
    #[serde(default)]
    client_token: String,
    #[serde(default)]
    tag_set: Items<Tag>,
    /// The purchasing option: `spot` or `capacity-block`. Empty for other instances.
    #[serde(default)]
    instance_lifecycle: String,
    #[serde(default)]
    capacity_reservation_id: String,
    #[serde(default)]
    capacity_reservation_specification: ReservationChoice,
    #[serde(default)]
    state_reason: StateReason,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReservationChoice {
    capacity_reservation_target: ReservationTarget,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReservationTarget {
    capacity_reservation_id: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StateReason {
    code: String,
    message: String,
}

impl Instance {
    /// Returns whether the instance is off, which [`MachineState`] cannot express. One that is
    /// `stopping` still runs its jobs, and writes to its volumes.
    pub(super) fn is_stopped(&self) -> bool {
        self.instance_state.name == "stopped"
    }

    /// Returns the ID of the reservation that a live instance runs in, or an empty string.
    pub(super) fn reservation(&self) -> &str {
        let target = &self.capacity_reservation_specification.capacity_reservation_target;
        match self.capacity_reservation_id.as_str() {
            _ if !self.instance_state.state().is_live() => "",
            "" => &target.capacity_reservation_id,
            id => id,
        }
    }

    /// Returns why the instance was terminated. Source: `StateReason`, EC2 API reference.
    pub(super) fn end_reason(&self) -> Option<ProviderError> {
        let StateReason { code, message } = &self.state_reason;
        if self.instance_state.state().is_live() || code.is_empty() {
            return None;
        }
        let text =
            if message.starts_with(code) { message.clone() } else { format!("{code}: {message}") };
        let text = navarch_outbound::quote(text.as_bytes());
        Some(match code.starts_with("Server.Insufficient") {
            true => ProviderError::Capacity(text),
            false => ProviderError::Invalid(text),
        })
    }

    pub(super) fn into_machine(self, region: &str, options: CloudOptions<'_>) -> Machine {
        let target = &self.capacity_reservation_specification.capacity_reservation_target;
        let market =
            navarch_config::market_of(&self.instance_lifecycle, &target.capacity_reservation_id);
        let price_per_hour = options.price(&self.instance_type, market);
        let labels: BTreeMap<_, _> =
            self.tag_set.items.into_iter().map(|tag| (tag.key, tag.value)).collect();
        let key = labels.get(labels::INSTANCE).cloned().unwrap_or(self.client_token);
        Machine {
            id: self.instance_id,
            name: labels.get("Name").cloned().unwrap_or_default(),
            idempotency_key: key,
            price_per_hour,
            instance_type: self.instance_type,
            region: region.to_owned(),
            zone: self.placement.availability_zone,
            state: self.instance_state.state(),
            ip: options.address(self.ip_address, self.private_ip_address),
            ssh_port: Some(22),
            gpu_count: 0,
            gpu_type: String::new(),
            labels,
            created_at_ms: timestamp::parse_ms(&self.launch_time).ok(),
            terminated_at_ms: None,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Images {
    #[serde(default)]
    pub(super) images_set: Items<Image>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Image {
    pub(super) root_device_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Types {
    #[serde(default)]
    pub(super) instance_type_set: Items<Type>,
    #[serde(default)]
    pub(super) next_token: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Processors {
    #[serde(default, rename = "defaultVCpus")]
    default: u32,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Memory {
    #[serde(default, rename = "sizeInMiB")]
    mebibytes: u32,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Network {
    pub(super) maximum_network_cards: u32,
    pub(super) efa_info: Efa,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Efa {
    pub(super) maximum_efa_interfaces: u32,
}

#[derive(Deserialize)]
struct Gpu {
    #[serde(default)]
    name: String,
    #[serde(default)]
    manufacturer: String,
    #[serde(default)]
    count: u32,
}

#[derive(Default, Deserialize)]
struct Gpus {
    #[serde(default)]
    gpus: Items<Gpu>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Type {
    pub(super) instance_type: String,
    #[serde(default)]
    pub(super) network_info: Network,
    #[serde(default)]
    v_cpu_info: Processors,
    #[serde(default)]
    memory_info: Memory,
    #[serde(default)]
    gpu_info: Gpus,
}

impl Type {
    /// Converts an EC2 instance type to Navarch's format, or returns `None` if it has no NVIDIA
    /// GPUs.
    pub(super) fn offer(self, region: &str, options: CloudOptions<'_>) -> Option<InstanceType> {
        let gpus = self.gpu_info.gpus.items;
        let gpu = gpus.into_iter().find(|gpu| gpu.manufacturer.eq_ignore_ascii_case("nvidia"))?;
        Some(InstanceType {
            price_per_hour: options.price(&self.instance_type, ""),
            name: self.instance_type,
            gpu_count: gpu.count,
            gpu_type: gpu.name,
            memory_gb: self.memory_info.mebibytes / 1_024,
            vcpus: self.v_cpu_info.default,
            regions: vec![region.to_owned()],
            available: true,
        })
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::ProviderSpec;

    use super::*;

    fn spec() -> ProviderSpec {
        let options = [
            ("prices.p5.48xlarge", "55"),
            ("prices.p5.48xlarge:spot", "20"),
            ("ssh_address", "private"),
        ];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        ProviderSpec { options, ..ProviderSpec::default() }
    }

    #[test]
    fn ec2_machine_has_its_market_price_or_the_on_demand_price_and_the_configured_address_type() {
        for (market, price) in [("", 55.0), ("spot", 20.0), ("capacity-block", 55.0)] {
            let text = format!(
                "<item><instanceId>i</instanceId><instanceState><name>running</name></instanceState>\
                 <instanceType>p5.48xlarge</instanceType><instanceLifecycle>{market}</instanceLifecycle>\
                 <ipAddress>192.0.2.1</ipAddress><privateIpAddress>10.0.0.7</privateIpAddress></item>"
            );
            let instance: Instance = quick_xml::de::from_str(&text).unwrap();
            let machine = instance.into_machine("r", CloudOptions(&spec()));
            assert_eq!((machine.price_per_hour, machine.ip.as_deref()), (price, Some("10.0.0.7")));
        }
    }

    #[test]
    fn describe_instances_response_is_parsed_into_machines() {
        let text = r#"<?xml version="1.0" encoding="UTF-8"?>
            <DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">
              <requestId>r</requestId>
              <reservationSet><item><reservationId>r-1</reservationId><groupSet/><instancesSet>
                <item><instanceId>i-0a</instanceId><instanceState><code>80</code><name>stopped</name></instanceState>
                  <instanceType>p5.48xlarge</instanceType><launchTime>2026-12-01T00:00:00.000Z</launchTime>
                  <placement><availabilityZone>us-east-1a</availabilityZone><groupName/></placement>
                  <privateIpAddress>10.0.0.7</privateIpAddress><clientToken>i-1</clientToken>
                  <tagSet><item><key>navarch.pool</key><value>a</value></item><item><key>empty</key><value/></item></tagSet></item>
                <item><instanceId>i-0b</instanceId><instanceState><code>48</code><name>terminated</name></instanceState></item>
              </instancesSet></item></reservationSet><nextToken>more</nextToken>
            </DescribeInstancesResponse>"#;
        let answer: Reservations = quick_xml::de::from_str(text).unwrap();
        assert_eq!(answer.next_token, "more");
        let spec = spec();
        let sets = answer.reservation_set.items.into_iter().flat_map(|one| one.instances_set.items);
        let machines: Vec<_> =
            sets.map(|one| one.into_machine("us-east-1", CloudOptions(&spec))).collect();
        let first = &machines[0];
        assert_eq!((first.id.as_str(), first.state), ("i-0a", MachineState::Running));
        assert_eq!((first.zone.as_str(), first.ip.as_deref()), ("us-east-1a", Some("10.0.0.7")));
        assert_eq!(
            (first.idempotency_key.as_str(), first.labels["navarch.pool"].as_str()),
            ("i-1", "a")
        );
        assert!(
            (first.price_per_hour - 55.0).abs() < f64::EPSILON && first.created_at_ms.is_some()
        );
        assert_eq!(machines[1].state, MachineState::Terminated);
    }
}

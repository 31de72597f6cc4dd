use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    Machine, MachineState, OrderTerms,
    catalogue::abstract_type,
    container::{CA_FILE, CA_FOLDER, ContainerBoot, gpu_count},
    labels,
    timestamp::parse_ms,
};

/// The container label that stores the instance type.
const TYPE: &str = "navarch.instance-type";
const REGION: &str = "navarch.region";
const ZONE: &str = "navarch.zone";

/// The provider's settings that apply to every container.
pub(super) struct ContainerDefaults {
    pub(super) image: String,
    /// The Docker network to attach to. If empty, the default network is used.
    pub(super) network: String,
    /// Whether containers get the host's real GPUs instead of fake ones.
    pub(super) has_gpus: bool,
    /// GPU count for instance types that are not in Navarch's catalog.
    pub(super) gpu_count: u32,
}

/// Builds the request body for creating a container.
pub(super) fn container(
    defaults: &ContainerDefaults,
    terms: &OrderTerms,
    boot: ContainerBoot,
) -> Value {
    let order = &terms.spec;
    let count = gpu_count(&order.instance_type, defaults.gpu_count);
    let boot = if defaults.has_gpus { boot } else { boot.with_fake_gpus(count) };
    let mut labels = order.labels.clone();
    for (name, value) in
        [(TYPE, &order.instance_type), (REGION, &order.region), (ZONE, &order.zone)]
    {
        labels.insert(name.to_owned(), value.clone());
    }
    let environment = boot.environment.iter().map(|(name, value)| format!("{name}={value}"));
    let mut host = json!({
        // Restart crashed containers, but not those that were stopped deliberately.
        "RestartPolicy": { "Name": "unless-stopped" },
        "NetworkMode": if defaults.network.is_empty() { "default" } else { &defaults.network },
    });
    if defaults.has_gpus && count > 0 {
        host["DeviceRequests"] =
            json!([{ "Driver": "nvidia", "Count": count, "Capabilities": [["gpu"]] }]);
        // NCCL needs more than Docker's 64 MB of shared memory. Source: "Troubleshooting", NCCL user
        // guide.
        host["ShmSize"] = json!(1 << 30);
    }
    let mut body = json!({
        "Image": terms.image_or(&defaults.image),
        "Env": environment.collect::<Vec<_>>(),
        "Labels": labels,
        "HostConfig": host,
    });
    if !boot.arguments.is_empty() {
        body["Cmd"] = json!(boot.arguments);
    }
    body
}

/// Builds a tar archive with the group's CA certificate, for extraction at the container's root.
pub(super) fn ca_archive(ca: &str) -> Vec<u8> {
    let path = format!("{}/{CA_FILE}", CA_FOLDER.trim_start_matches('/'));
    let mut header = [0; BLOCK];
    // Source: "ustar Interchange Format", pax, POSIX.1-2017.
    for (at, text) in [
        (0, path),
        (100, "0000644".to_owned()),
        (108, "0000000".to_owned()),
        (116, "0000000".to_owned()),
        (124, format!("{:011o}", ca.len())),
        (136, "00000000000".to_owned()),
        // The checksum is computed with its own field set to spaces.
        (148, " ".repeat(8)),
        (156, "0".to_owned()),
        (257, "ustar\u{0}00".to_owned()),
    ] {
        header[at..at + text.len()].copy_from_slice(text.as_bytes());
    }
    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[148..156].copy_from_slice(format!("{sum:06o}\u{0} ").as_bytes());
    let padding = ca.len().next_multiple_of(BLOCK) - ca.len() + 2 * BLOCK;
    [&header, ca.as_bytes(), &vec![0; padding]].concat()
}

const BLOCK: usize = 512;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct State {
    pub(super) status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    #[serde(default)]
    labels: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Networks {
    networks: BTreeMap<String, Network>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Network {
    #[serde(rename = "IPAddress")]
    address: String,
}

/// The response to inspecting a container.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Inspected {
    name: String,
    created: String,
    pub(super) state: State,
    config: Config,
    #[serde(default)]
    network_settings: Networks,
}

/// An entry in a container listing.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Listed {
    names: Vec<String>,
    /// Creation time in seconds since the Unix epoch.
    created: u64,
    state: String,
    #[serde(default)]
    labels: Option<BTreeMap<String, String>>,
    #[serde(default)]
    network_settings: Networks,
}

impl From<Inspected> for Machine {
    fn from(one: Inspected) -> Self {
        let created_ms = parse_ms(&one.created).ok();
        let labels = one.config.labels.unwrap_or_default();
        machine(&one.name, &one.state.status, labels, one.network_settings, created_ms)
    }
}

impl From<Listed> for Machine {
    fn from(one: Listed) -> Self {
        let name = one.names.first().cloned().unwrap_or_default();
        let labels = one.labels.unwrap_or_default();
        machine(&name, &one.state, labels, one.network_settings, Some(one.created * 1_000))
    }
}

fn machine(
    name: &str,
    status: &str,
    mut labels: BTreeMap<String, String>,
    networks: Networks,
    created_at_ms: Option<u64>,
) -> Machine {
    let name = name.trim_start_matches('/').to_owned();
    let mut take = |label| labels.remove(label).unwrap_or_default();
    let (instance_type, region, zone) = (take(TYPE), take(REGION), take(ZONE));
    let addresses = networks.networks.into_values().map(|network| network.address);
    Machine {
        id: name.clone(),
        name,
        idempotency_key: labels.get(labels::INSTANCE).cloned().unwrap_or_default(),
        gpu_count: gpu_count(&instance_type, 0),
        gpu_type: abstract_type(&instance_type).map_or("", |known| known.gpu_type).to_owned(),
        instance_type,
        region,
        zone,
        state: match status {
            "created" => MachineState::Provisioning,
            "removing" => MachineState::Terminating,
            "exited" | "dead" => MachineState::Terminated,
            // A paused or restarting container still counts as running.
            _ => MachineState::Running,
        },
        ip: addresses.into_iter().find(|address| !address.is_empty()),
        ssh_port: None,
        price_per_hour: 0.0,
        labels,
        created_at_ms,
        terminated_at_ms: None,
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write as _,
        process::{Command, Stdio},
    };

    use super::*;

    #[test]
    fn container_with_real_gpus_gets_shared_memory_for_nccl() {
        for (has_gpus, expected) in [(true, json!(1 << 30)), (false, Value::Null)] {
            let (image, network) = Default::default();
            let defaults = ContainerDefaults { image, network, has_gpus, gpu_count: 8 };
            let body = container(&defaults, &OrderTerms::default(), ContainerBoot::default());
            assert_eq!(body["HostConfig"]["ShmSize"], expected);
        }
    }

    #[test]
    fn archive_with_the_ca_certificate_for_containers_can_be_extracted_by_tar() {
        let mut tar = Command::new("tar")
            .args(["-xO", "run/navarch/ca.pem"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let ca = "PEM\n".repeat(200);
        tar.stdin.take().unwrap().write_all(&ca_archive(&ca)).unwrap();
        let ended = tar.wait_with_output().unwrap();
        assert!(ended.status.success());
        assert_eq!(String::from_utf8(ended.stdout).unwrap(), ca);
    }
}

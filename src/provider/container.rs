//! Code shared by the container providers. For these providers, the user data is a JSON description
//! of the container.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    InstanceType, ProviderError,
    catalogue::{AbstractType, abstract_type, abstract_types},
};
use crate::join_key::PLACEHOLDER;

/// Directory in the container that holds the group's CA certificate.
pub(super) const CA_FOLDER: &str = "/run/navarch";
pub(super) const CA_FILE: &str = "ca.pem";
/// The agent's state directory in the container. The image contains it and makes it writable.
pub(super) const STATE_FOLDER: &str = "/var/lib/navarch";

/// The arguments, environment and CA certificate for a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ContainerBoot {
    /// Arguments for the image's entry point. If empty, the image's defaults apply.
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
    /// The group's CA certificate in PEM format. Empty if a public CA is used.
    pub(super) ca: String,
}

impl ContainerBoot {
    /// Parses the user data of a launch request.
    pub(super) fn read(user_data: &str) -> Result<Self, ProviderError> {
        if user_data.trim().is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_str(user_data).map_err(|error| {
            ProviderError::Invalid(format!(
                "a container's user data must be JSON like \
                 {{\"arguments\": [\"agent\"], \"environment\": {{\"NAME\": \"value\"}}}}: \
                 {error}"
            ))
        })
    }

    /// Adds `--fake-gpus` to the arguments if the container runs an agent.
    pub(super) fn with_fake_gpus(mut self, count: u32) -> Self {
        if self.arguments.first().is_some_and(|first| first == "agent") {
            self.arguments.extend(["--fake-gpus".to_owned(), count.to_string()]);
        }
        self
    }
}

/// Returns the user data for a container that runs an agent. It uses the same image as a replica.
pub(super) fn agent(servers: &[String], node_id: &str, ca: &str) -> String {
    let mut arguments = vec!["agent", "--node-id", node_id, "--state-dir", STATE_FOLDER];
    let ca_path = format!("{CA_FOLDER}/{CA_FILE}");
    if !ca.is_empty() {
        arguments.extend(["--ca-file", &ca_path]);
    }
    let environment =
        [("NAVARCH_SERVER", servers.join(",")), ("NAVARCH_AGENT_TOKEN", PLACEHOLDER.to_owned())];
    let boot = ContainerBoot {
        arguments: arguments.into_iter().map(ToOwned::to_owned).collect(),
        environment: environment.map(|(name, value)| (name.to_owned(), value)).into(),
        ca: ca.to_owned(),
    };
    // Serializing strings cannot fail.
    serde_json::to_string(&boot).unwrap_or_default()
}

/// Returns a container's GPU count: that of a cloud-independent instance type such as `h100-8x`, or
/// `default` for any other type.
pub(super) fn gpu_count(instance_type: &str, default: u32) -> u32 {
    abstract_type(instance_type).map_or(default, |known| known.gpu_count)
}

/// Returns the cloud-independent instance types, because containers have no native ones. `prices`
/// is in US dollars per hour.
pub(super) fn offers(prices: &BTreeMap<String, f64>) -> Vec<InstanceType> {
    let offer = |known: &AbstractType| InstanceType {
        name: known.name.to_owned(),
        gpu_count: known.gpu_count,
        gpu_type: known.gpu_type.to_owned(),
        memory_gb: 0,
        vcpus: 0,
        price_per_hour: prices.get(known.name).copied().unwrap_or_default(),
        regions: Vec::new(),
        available: true,
    };
    abstract_types().map(offer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_user_data_contains_agent_arguments_and_environment() {
        let text = agent(&["https://a:1".to_owned()], "i-1", "PEM\n");
        assert!(text.contains(PLACEHOLDER), "{text}");
        let boot = ContainerBoot::read(&text).unwrap().with_fake_gpus(8);
        assert_eq!(
            boot.arguments.join(" "),
            "agent --node-id i-1 --state-dir /var/lib/navarch --ca-file /run/navarch/ca.pem --fake-gpus 8"
        );
        assert_eq!(boot.environment["NAVARCH_SERVER"], "https://a:1");
        assert_eq!(ContainerBoot::read("").unwrap(), ContainerBoot::default());
        assert!(ContainerBoot::read("#cloud-config").is_err());
    }
}

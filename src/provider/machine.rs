use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};

use super::timestamp;

/// A machine as reported by its provider. Only `id` and `state` are required.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Machine {
    /// The provider's ID for the machine, stored as the instance's `ProviderRef`.
    pub id: String,
    /// The name from the launch request.
    #[serde(default, deserialize_with = "null_as_default")]
    pub name: String,
    /// The `InstanceId` of the request that launched the machine.
    #[serde(default, deserialize_with = "null_as_default")]
    pub idempotency_key: String,
    /// The provider's name for the instance type.
    #[serde(default, deserialize_with = "null_as_default")]
    pub instance_type: String,
    /// The machine's region.
    #[serde(default, deserialize_with = "null_as_default")]
    pub region: String,
    /// The machine's zone within the region.
    #[serde(default, deserialize_with = "null_as_default")]
    pub zone: String,
    /// The machine's lifecycle state.
    pub state: MachineState,
    /// The machine's IP address, or `None` until it is running.
    #[serde(default)]
    pub ip: Option<String>,
    /// The machine's SSH port.
    #[serde(default)]
    pub ssh_port: Option<u16>,
    /// Number of GPUs in the machine.
    #[serde(default, deserialize_with = "null_as_default")]
    pub gpu_count: u32,
    /// The GPU model.
    #[serde(default, deserialize_with = "null_as_default")]
    pub gpu_type: String,
    /// Price in US dollars per hour, or 0 if unknown.
    #[serde(default, deserialize_with = "null_as_default")]
    pub price_per_hour: f64,
    /// The machine's tags.
    #[serde(default, deserialize_with = "null_as_default")]
    pub labels: BTreeMap<String, String>,
    /// Launch time by the provider's clock, in milliseconds since the Unix epoch. Serialized as
    /// RFC 3339.
    #[serde(default, rename = "created_at", with = "timestamp::optional")]
    pub created_at_ms: Option<u64>,
    /// Termination time by the provider's clock, in milliseconds since the Unix epoch. Serialized
    /// as RFC 3339.
    #[serde(default, rename = "terminated_at", with = "timestamp::optional")]
    pub terminated_at_ms: Option<u64>,
}

fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// The lifecycle state of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "kebab-case")]
pub enum MachineState {
    /// The machine has been launched but is not running yet.
    Provisioning,
    /// The machine is running.
    Running,
    /// Termination has been requested but has not completed.
    Terminating,
    /// The machine has been terminated.
    Terminated,
}

impl MachineState {
    /// Returns whether the machine is provisioning or running.
    pub fn is_live(self) -> bool {
        match self {
            Self::Provisioning | Self::Running => true,
            Self::Terminating | Self::Terminated => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_json_requires_only_id_and_state() {
        let machine: Machine =
            serde_json::from_str(r#"{"id":"m","state":"running","zone":null,"new":1}"#).unwrap();
        assert_eq!((machine.zone.as_str(), machine.created_at_ms, machine.ip), ("", None, None));
        for broken in [
            r#"{"state":"running"}"#,
            r#"{"id":"m"}"#,
            r#"{"id":"m","state":"asleep"}"#,
            r#"{"id":"m","state":"running","created_at":"yesterday"}"#,
        ] {
            assert!(serde_json::from_str::<Machine>(broken).is_err(), "{broken}");
        }
    }

    #[test]
    fn machine_timestamps_round_trip_as_rfc_3339() {
        let text = r#"{"id":"m","state":"terminated","created_at":"2026-01-02T03:04:05.678Z"}"#;
        let machine: Machine = serde_json::from_str(text).unwrap();
        let json = serde_json::to_value(&machine).unwrap();
        assert_eq!(json["created_at"], "2026-01-02T03:04:05.678Z");
        assert_eq!(json["terminated_at"], serde_json::Value::Null);
    }
}

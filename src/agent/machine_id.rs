//! Detects the machine's instance ID for `navarch agent --node-id auto`.

use std::{fs, time::Duration};

use navarch_host::Clock;
use serde::Deserialize;

use super::NoticeSource;

/// Path of cloud-init's instance data (see "Instance metadata" in the cloud-init documentation).
const CLOUD_INIT: &str = "/run/cloud-init/instance-data.json";
/// Number of metadata requests to try. The service may be unreachable while the network starts.
const ATTEMPTS: u32 = 30;
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
struct InstanceData {
    v1: Standard,
}

#[derive(Deserialize)]
struct Standard {
    #[serde(default)]
    cloud_name: String,
    #[serde(default)]
    instance_id: String,
}

/// Returns the ID by which the control plane knows this machine. The ID comes from the configured
/// metadata service or, if there is none, from cloud-init. The host name is never used, because
/// machines cloned from one image share it.
///
/// # Errors
/// Fails if the ID cannot be determined. The message explains what is missing.
pub async fn machine_id(source: Option<&NoticeSource>, clock: &Clock) -> Result<String, String> {
    let Some(source) = source else {
        let text = fs::read_to_string(CLOUD_INIT).unwrap_or_default();
        return from_cloud_init(&text).ok_or_else(|| {
            "--node-id auto: cannot detect this machine's id; select its cloud with --notices \
             aws or gcp, or set --node-id to the provider's id for it"
                .to_owned()
        });
    };
    let mut last = String::new();
    for _ in 0..ATTEMPTS {
        match source.machine_id(clock).await {
            Ok(id) => return Ok(id),
            Err(error) => last = error,
        }
        clock.sleep(PAUSE).await;
    }
    Err(format!("--node-id auto: cannot get this machine's id from the metadata service: {last}"))
}

/// Returns the instance ID from cloud-init data. Only on EC2 does that ID match the one that the
/// provider uses.
fn from_cloud_init(text: &str) -> Option<String> {
    let InstanceData { v1 } = serde_json::from_str(text).ok()?;
    (v1.cloud_name == "aws" && !v1.instance_id.is_empty()).then_some(v1.instance_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cloud_init_instance_id_is_used_as_node_id_on_aws_but_not_on_other_clouds() {
        let data =
            |cloud: &str| format!(r#"{{"v1":{{"cloud_name":"{cloud}","instance_id":"i-0a"}}}}"#);
        assert_eq!(from_cloud_init(&data("aws")).as_deref(), Some("i-0a"));
        assert_eq!(from_cloud_init(&data("gce")), None);
        assert_eq!(from_cloud_init(""), None);
    }
}

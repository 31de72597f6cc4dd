use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{OrderSpec, OrderTerms, ProviderError, cloud::CloudOptions};

/// The image where the configuration names none: Ubuntu with NVIDIA's driver, which Google and Canonical keep for machines with
/// accelerators.
const IMAGE: &str = "projects/ubuntu-os-accelerator-images/global/images/family/ubuntu-accelerator-2404-amd64-with-nvidia-580";

/// Longest label, key and value alike. Source: "Organize resources using labels", Compute Engine.
const LABEL_LIMIT: usize = 63;
/// Bytes of one value of a machine's metadata. Source: "About VM metadata", Compute Engine.
const METADATA_LIMIT: usize = 256 * 1_024;

/// The item of a machine's metadata that holds all labels as they are: Google's own allow few characters.
pub(super) const LABELS_ITEM: &str = "navarch-labels";

/// What the provider's configuration says of every machine.
pub(super) struct InsertOptions {
    image: String,
    disk_gb: String,
    disk_type: String,
    network: String,
    subnetwork: String,
    service_account: String,
}

impl InsertOptions {
    pub(super) fn new(options: CloudOptions<'_>) -> Self {
        let text = |key| options.text(key).to_owned();
        Self {
            image: text("image"),
            disk_gb: text("disk_gb"),
            disk_type: text("disk_type"),
            network: text("network"),
            subnetwork: text("subnetwork"),
            service_account: text("service_account"),
        }
    }

    /// The machine that an order asks for, in `zone`.
    ///
    /// # Errors
    ///
    /// It asks for what Google does not have.
    pub(super) fn body(&self, terms: &OrderTerms, zone: &str) -> Result<Value, ProviderError> {
        let order = &terms.spec;
        if order.user_data.len() > METADATA_LIMIT {
            let bytes = order.user_data.len();
            let message =
                format!("the user data has {bytes} bytes, and Google takes {METADATA_LIMIT}");
            return Err(ProviderError::Invalid(message));
        }
        let mut body = json!({
            "name": order.name,
            "machineType": format!("zones/{zone}/machineTypes/{}", order.instance_type),
            "disks": [self.disk(&order.instance_type, zone)],
            "networkInterfaces": [self.interface()],
            "labels": labels(&order.labels),
            "metadata": { "items": metadata(order) },
            "scheduling": scheduling(&terms.market)?,
        });
        if !self.service_account.is_empty() {
            let scopes = ["https://www.googleapis.com/auth/cloud-platform"];
            body["serviceAccounts"] = json!([{ "email": self.service_account, "scopes": scopes }]);
        }
        if !terms.reservation.is_empty() {
            body["reservationAffinity"] = json!({
                "consumeReservationType": "SPECIFIC_RESERVATION",
                "key": "compute.googleapis.com/reservation-name",
                "values": [terms.reservation],
            });
        }
        Ok(body)
    }

    fn disk(&self, machine_type: &str, zone: &str) -> Value {
        let kind = match self.disk_type.as_str() {
            "" => disk_type(machine_type),
            named => named,
        };
        let image = if self.image.is_empty() { IMAGE } else { &self.image };
        let mut made = json!({
            "sourceImage": image,
            "diskType": format!("zones/{zone}/diskTypes/{kind}"),
        });
        if !self.disk_gb.is_empty() {
            made["diskSizeGb"] = json!(self.disk_gb);
        }
        json!({ "boot": true, "autoDelete": true, "initializeParams": made })
    }

    fn interface(&self) -> Value {
        let mut interface = json!({
            "accessConfigs": [{ "name": "External NAT", "type": "ONE_TO_ONE_NAT" }],
        });
        for (key, value) in [("network", &self.network), ("subnetwork", &self.subnetwork)] {
            if !value.is_empty() {
                interface[key] = json!(value);
            }
        }
        if interface.as_object().is_some_and(|one| one.len() == 1) {
            interface["network"] = json!("global/networks/default");
        }
        interface
    }
}

/// Newer machines take no other disks than these. Source: "Accelerator-optimized machine family", Compute Engine.
fn disk_type(machine_type: &str) -> &'static str {
    let newer = ["a3-ultragpu", "a4", "g4"].iter().any(|family| machine_type.starts_with(family));
    if newer { "hyperdisk-balanced" } else { "pd-balanced" }
}

/// Machines with GPUs cannot be moved while they run.
fn scheduling(market: &str) -> Result<Value, ProviderError> {
    let mut scheduling = json!({ "onHostMaintenance": "TERMINATE" });
    match market {
        "" | "on-demand" | "reserved" => scheduling["automaticRestart"] = json!(true),
        "spot" => {
            scheduling["provisioningModel"] = json!("SPOT");
            scheduling["instanceTerminationAction"] = json!("DELETE");
        }
        "reservation-bound" => {
            scheduling["provisioningModel"] = json!("RESERVATION_BOUND");
            scheduling["instanceTerminationAction"] = json!("DELETE");
            scheduling["automaticRestart"] = json!(true);
        }
        "flex" => scheduling["provisioningModel"] = json!("FLEX_START"),
        other => {
            let message = format!(
                "Google has no market {other:?}; use on-demand, spot, reserved, reservation-bound or flex"
            );
            return Err(ProviderError::Invalid(message));
        }
    }
    Ok(scheduling)
}

fn metadata(order: &OrderSpec) -> Vec<Value> {
    // Google keeps no named keys: names are for other clouds of the pool.
    let keys: Vec<_> = order.ssh_keys.iter().filter(|key| key.contains(':')).cloned().collect();
    let all_labels = serde_json::to_string(&order.labels).unwrap_or_default();
    let items = [
        ("user-data", order.user_data.clone()),
        ("ssh-keys", keys.join("\n")),
        (LABELS_ITEM, all_labels),
    ];
    let given = items.into_iter().filter(|(_, value)| !value.is_empty());
    given.map(|(key, value)| json!({ "key": key, "value": value })).collect()
}

/// The labels by which machines are found and paid for: lower case letters, digits, `_` and `-`.
fn labels(labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let labels = labels.iter().map(|(key, value)| (label_key(key), label_value(value)));
    labels.filter(|(key, _)| key.starts_with(|one: char| one.is_ascii_lowercase())).collect()
}

/// What a label is called at Google.
pub(super) fn label_key(key: &str) -> String {
    let fits = |one: char| if is_allowed(one) { one } else { '-' };
    key.to_lowercase().chars().map(fits).take(LABEL_LIMIT).collect()
}

/// A label's value; of one that does not fit, its hash, by which it is found all the same.
pub fn label_value(value: &str) -> String {
    if value.len() <= LABEL_LIMIT && value.chars().all(is_allowed) {
        return value.to_owned();
    }
    format!("x{}", &blake3::hash(value.as_bytes()).to_hex()[..32])
}

fn is_allowed(one: char) -> bool {
    one.is_ascii_lowercase() || one.is_ascii_digit() || one == '_' || one == '-'
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::ProviderSpec;

    use super::*;

    /// Without it a machine would be refused for a label, or not be found again by ours.
    #[test]
    fn labels_fit_googles_rules() {
        assert_eq!(label_key("navarch.cluster"), "navarch-cluster");
        assert_eq!(label_value("training_1"), "training_1");
        let hashed = label_value("Big Team");
        assert!(hashed.len() == 33 && hashed.chars().all(is_allowed), "{hashed}");
        assert_ne!(hashed, label_value("big team"));
    }

    /// Without it a machine would come at another price, or be refused for its disk.
    #[test]
    fn an_order_becomes_a_machine() {
        let spec = ProviderSpec::default();
        let options = InsertOptions::new(CloudOptions(&spec));
        let order = OrderSpec { instance_type: "a4-highgpu-8g".into(), ..OrderSpec::default() };
        let terms = OrderTerms { spec: order, market: "spot".into(), reservation: "mine".into() };
        let body = options.body(&terms, "us-east1-b").unwrap();
        assert_eq!(body["scheduling"]["provisioningModel"], "SPOT");
        assert_eq!(body["reservationAffinity"]["values"][0], "mine");
        let disk = &body["disks"][0]["initializeParams"];
        assert_eq!(disk["diskType"], "zones/us-east1-b/diskTypes/hyperdisk-balanced");
        assert_eq!(body["networkInterfaces"][0]["network"], "global/networks/default");
        let unknown = OrderTerms { market: "capacity-block".into(), ..terms };
        assert!(options.body(&unknown, "us-east1-b").is_err());
    }
}

use std::collections::BTreeMap;

use navarch_config::ProviderType;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{template::Template, wire::region};
use crate::{
    OrderSpec, OrderTerms, ProviderError, architecture::Architecture, cloud::CloudOptions,
};

/// Boot disk size for the default image, whose own size leaves no room for a job's container image.
/// Other images keep their own size, because they could be larger than this value.
const DEFAULT_DISK_GB: &str = "200";

/// Maximum length of a label's key and of its value. Source: "Organize resources using labels",
/// Compute Engine.
const LABEL_LIMIT: usize = 63;
/// Maximum size in bytes of one instance metadata value. Source: "About VM metadata", Compute
/// Engine.
const METADATA_LIMIT: usize = 256 * 1_024;

/// How long a flex-start machine runs by default, and how long its request waits for capacity. Both
/// are Google's limits. Source: "About Flex-start VMs", Compute Engine.
const FLEX_RUN_S: u64 = 7 * 86_400;
const FLEX_WAIT_S: u64 = 7_200;

/// The instance metadata key that stores the unmodified labels, because Google's labels allow only
/// a few characters.
pub(super) const LABELS_ITEM: &str = "navarch-labels";

/// The provider's settings that apply to every Compute Engine launch.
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

    /// Builds the instance resource for a launch in `zone`, omitting fields set by `template`.
    ///
    /// # Errors
    /// Fails if the user data is too large or the market is unsupported.
    pub(super) fn body(
        &self,
        terms: &OrderTerms,
        zone: &str,
        template: &Template,
    ) -> Result<Value, ProviderError> {
        let order = &terms.spec;
        if order.user_data.len() > METADATA_LIMIT {
            let bytes = order.user_data.len();
            let message = format!(
                "the user data has {bytes} bytes, but Google allows at most {METADATA_LIMIT}"
            );
            return Err(ProviderError::Invalid(message));
        }
        let mut body = json!({
            "name": order.name,
            "machineType": format!("zones/{zone}/machineTypes/{}", order.instance_type),
            "labels": labels(&order.labels),
            "metadata": { "items": template.with_metadata(metadata(order)) },
        });
        if !template.sets("disks") {
            body["disks"] = json!([self.disk(terms, zone)]);
        } else if let Some(disks) = template.disks_for(terms, zone) {
            body["disks"] = disks;
        }
        if !template.sets("networkInterfaces") {
            body["networkInterfaces"] = self.interfaces(terms, zone);
        }
        if !(template.sets("scheduling") && terms.market.is_empty()) {
            body["scheduling"] = scheduling(terms)?;
        }
        if terms.market == "flex" {
            body["params"] = json!({ "requestValidForDuration": seconds(FLEX_WAIT_S) });
            body["reservationAffinity"] = json!({ "consumeReservationType": "NO_RESERVATION" });
        }
        let (tags, policy) = (terms.option("tags"), terms.option("placement_policy"));
        if !tags.is_empty() && !template.sets("tags") {
            body["tags"] = json!({ "items": tags.split(',').collect::<Vec<_>>() });
        }
        if !policy.is_empty() && !template.sets("resourcePolicies") {
            body["resourcePolicies"] = json!([in_region("resourcePolicies", policy, zone)]);
        }
        if !self.service_account.is_empty() && !template.sets("serviceAccounts") {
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

    fn disk(&self, terms: &OrderTerms, zone: &str) -> Value {
        let kind = match (terms.disk_type.as_str(), self.disk_type.as_str()) {
            ("", "") => disk_type(&terms.spec.instance_type),
            ("", named) | (named, _) => named,
        };
        let default = default_image(&terms.spec.instance_type);
        let image = terms.image_or(if self.image.is_empty() { &default } else { &self.image });
        let mut made = json!({
            "sourceImage": image,
            "diskType": format!("zones/{zone}/diskTypes/{kind}"),
        });
        let size = terms.disk_gb_or(&self.disk_gb);
        if !size.is_empty() {
            made["diskSizeGb"] = json!(size);
        } else if image == default {
            made["diskSizeGb"] = json!(DEFAULT_DISK_GB);
        }
        json!({ "boot": true, "autoDelete": true, "initializeParams": made })
    }

    /// Builds the instance's network interfaces: the primary interface and those in `extra_nics`.
    /// Source: "Create an AI-optimized instance", AI Hypercomputer.
    fn interfaces(&self, terms: &OrderTerms, zone: &str) -> Value {
        let card = |subnetwork: &str, network: &str| {
            let mut card = json!({});
            if !subnetwork.is_empty() {
                card["subnetwork"] = json!(in_region("subnetworks", subnetwork, zone));
            }
            match network {
                "" if subnetwork.is_empty() => card["network"] = json!("global/networks/default"),
                "" => {}
                path if path.contains('/') => card["network"] = json!(path),
                name => card["network"] = json!(format!("global/networks/{name}")),
            }
            card
        };
        let mut cards = vec![card(&self.subnetwork, &self.network)];
        if terms.option("external_ip") != "false" {
            cards[0]["accessConfigs"] =
                json!([{ "name": "External NAT", "type": "ONE_TO_ONE_NAT" }]);
        }
        for extra in terms.option("extra_nics").split(',') {
            let Some((kind, names)) = extra.split_once(' ') else { continue };
            let (subnetwork, network) = names.split_once(' ').unwrap_or((names, ""));
            let mut extra = card(subnetwork, network);
            extra["nicType"] = json!(kind.to_uppercase());
            cards[0]["nicType"] = json!("GVNIC");
            cards.push(extra);
        }
        cards.into()
    }
}

/// Returns the path of a regional resource that may be given by its name alone.
fn in_region(collection: &str, name: &str, zone: &str) -> String {
    match name.contains('/') {
        true => name.to_owned(),
        false => format!("regions/{}/{collection}/{name}", region(zone)),
    }
}

fn seconds(count: u64) -> Value {
    json!({ "seconds": count.to_string() })
}

/// Returns Ubuntu with NVIDIA's driver, which Google and Canonical maintain for machines with
/// accelerators.
fn default_image(machine_type: &str) -> String {
    let architecture =
        Architecture::of_type(ProviderType::Gcp, machine_type).unwrap_or(Architecture::X86);
    format!(
        "projects/ubuntu-os-accelerator-images/global/images/family/ubuntu-accelerator-2404-{architecture}-with-nvidia-580"
    )
}

/// Returns the default boot disk type. Newer machine families support only Hyperdisk. Source:
/// "Accelerator-optimized machine family", Compute Engine.
fn disk_type(machine_type: &str) -> &'static str {
    let newer = ["a3-ultragpu", "a4", "g4"].iter().any(|family| machine_type.starts_with(family));
    if newer { "hyperdisk-balanced" } else { "pd-balanced" }
}

/// Returns the scheduling options for the launch's purchasing option, such as spot. GPU machines
/// cannot be live-migrated, so they stop for host maintenance.
fn scheduling(terms: &OrderTerms) -> Result<Value, ProviderError> {
    let mut scheduling = json!({ "onHostMaintenance": "TERMINATE" });
    match terms.market.as_str() {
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
        "flex" => {
            let run_s = terms.option("max_run_duration").parse().map(|ms: u64| ms / 1_000);
            scheduling["provisioningModel"] = json!("FLEX_START");
            scheduling["instanceTerminationAction"] = json!("DELETE");
            scheduling["maxRunDuration"] = seconds(run_s.unwrap_or(FLEX_RUN_S));
        }
        other => {
            let message = format!(
                "`market` {other:?} is not supported on Google Cloud; use on-demand, spot, \
                 reserved, reservation-bound or flex"
            );
            return Err(ProviderError::Invalid(message));
        }
    }
    Ok(scheduling)
}

fn metadata(order: &OrderSpec) -> Vec<Value> {
    // Google accepts SSH keys only as literal `USER:KEY` entries. Key names in `ssh_keys` are
    // skipped, because they are meant for the pool's other providers.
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

/// Converts labels to Google's format, which allows lowercase letters, digits, `_` and `-`. They
/// are used for filtering and billing.
fn labels(labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let labels = labels.iter().map(|(key, value)| (label_key(key), label_value(value)));
    labels.filter(|(key, _)| key.starts_with(|one: char| one.is_ascii_lowercase())).collect()
}

/// Converts a label key to Google's format.
pub(super) fn label_key(key: &str) -> String {
    let fits = |one: char| if is_allowed(one) { one } else { '-' };
    key.to_lowercase().chars().map(fits).take(LABEL_LIMIT).collect()
}

/// Converts a label value to Google's format. An invalid value is replaced by its hash, so that
/// filtering still works.
pub fn label_value(value: &str) -> String {
    if value.len() <= LABEL_LIMIT && value.chars().all(is_allowed) {
        return value.to_owned();
    }
    format!("x{}", &blake3::hash(value.as_bytes()).to_hex()[..32])
}

fn is_allowed(one: char) -> bool {
    one.is_ascii_lowercase() || one.is_ascii_digit() || one == '_' || one == '-'
}

/// Converts an instance ID to the UUID that Google requires as an idempotency key.
pub(super) fn request_id(instance_id: &str) -> Uuid {
    let hex = instance_id.strip_prefix("i-").unwrap_or_default();
    Uuid::try_parse(hex).unwrap_or_else(|_| {
        let hash = blake3::hash(instance_id.as_bytes());
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash.as_bytes()[..16]);
        Uuid::from_bytes(bytes)
    })
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::ProviderSpec;

    use super::*;

    #[test]
    fn labels_are_converted_to_googles_format() {
        assert_eq!(label_key("navarch.cluster"), "navarch-cluster");
        assert_eq!(label_value("training_1"), "training_1");
        let hashed = label_value("Big Team");
        assert!(hashed.len() == 33 && hashed.chars().all(is_allowed), "{hashed}");
        assert_ne!(hashed, label_value("big team"));
    }

    #[test]
    fn default_image_has_the_architecture_of_the_machine_type_and_a_large_disk() {
        let options = InsertOptions::new(CloudOptions(&ProviderSpec::default()));
        let disk = |machine_type: &str, image: &str| {
            let spec = OrderSpec { instance_type: machine_type.into(), ..OrderSpec::default() };
            let terms = OrderTerms { spec, image: image.into(), ..OrderTerms::default() };
            let disk = options.disk(&terms, "z")["initializeParams"].take();
            (disk["sourceImage"].as_str().unwrap().contains("arm64"), disk["diskSizeGb"].clone())
        };
        assert_eq!(disk("a4x-highgpu-4g", ""), (true, json!("200")));
        assert_eq!(disk("a4-highgpu-8g", ""), (false, json!("200")));
        assert_eq!(disk("a4x-highgpu-4g", "mine"), (false, Value::Null));
    }

    #[test]
    fn gcp_insert_request_includes_spot_reservation_disk_and_network_settings() {
        let spec = ProviderSpec::default();
        let options = InsertOptions::new(CloudOptions(&spec));
        let order = OrderSpec { instance_type: "a4-highgpu-8g".into(), ..OrderSpec::default() };
        let (market, reservation) = ("spot".into(), "mine".into());
        let terms = OrderTerms { spec: order, market, reservation, ..OrderTerms::default() };
        let body = options.body(&terms, "us-east1-b", &Template::default()).unwrap();
        assert_eq!(body["scheduling"]["provisioningModel"], "SPOT");
        assert_eq!(body["reservationAffinity"]["values"][0], "mine");
        let disk = &body["disks"][0]["initializeParams"];
        assert_eq!(disk["diskType"], "zones/us-east1-b/diskTypes/hyperdisk-balanced");
        assert_eq!(body["networkInterfaces"][0]["network"], "global/networks/default");
        let (image, disk_type) = ("mine".into(), "pd-ssd".into());
        let of_pool = OrderTerms { image, disk_gb: Some(500), disk_type, ..terms.clone() };
        let body = options.body(&of_pool, "z", &Template::default()).unwrap();
        let expected = json!({"sourceImage": "mine", "diskSizeGb": "500", "diskType": "zones/z/diskTypes/pd-ssd"});
        assert_eq!(body["disks"][0]["initializeParams"], expected);
        let unknown = OrderTerms { market: "capacity-block".into(), ..terms };
        assert!(options.body(&unknown, "us-east1-b", &Template::default()).is_err());
    }
}

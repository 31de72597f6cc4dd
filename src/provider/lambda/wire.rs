use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{InstanceType, Machine, MachineState, OrderSpec, labels};

/// Maximum length of a tag key. Source: the pattern in the API's validation error.
const KEY_LIMIT: usize = 55;

/// The envelope of a successful Lambda response.
#[derive(Deserialize)]
pub(super) struct Answer<T> {
    pub(super) data: T,
}

#[derive(Serialize)]
pub(super) struct Launch<'a> {
    region_name: &'a str,
    instance_type_name: &'a str,
    /// Lambda requires exactly one SSH key name.
    ssh_key_names: Vec<&'a String>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    file_system_names: &'a [String],
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    image: Option<Image<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    user_data: &'a str,
    tags: Vec<Tag>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Image<'a> {
    Id(&'a str),
    Family(&'a str),
}

impl<'a> Launch<'a> {
    /// Builds the launch body. `image` is an image UUID, a family such as `lambda-stack-24-04`, or
    /// empty for Lambda's default.
    pub(super) fn new(order: &'a OrderSpec, image: &'a str, file_systems: &'a [String]) -> Self {
        let is_id = uuid::Uuid::try_parse(image).is_ok();
        let image = match image {
            "" => None,
            id if is_id => Some(Image::Id(id)),
            family => Some(Image::Family(family)),
        };
        Self {
            region_name: &order.region,
            instance_type_name: &order.instance_type,
            ssh_key_names: order.key_name().into_iter().collect(),
            file_system_names: file_systems,
            name: &order.name,
            image,
            user_data: &order.user_data,
            tags: tags(&order.labels),
        }
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tag {
    key: String,
    value: String,
}

/// Converts labels to tags, replacing dots in keys with dashes. Keys that do not match
/// `^[a-z][a-z0-9-:]+$` are dropped. Navarch's keys always match.
fn tags(labels: &BTreeMap<String, String>) -> Vec<Tag> {
    let fits = |key: &str| {
        let allowed =
            |one: u8| one.is_ascii_lowercase() || one.is_ascii_digit() || b"-:".contains(&one);
        (2..=KEY_LIMIT).contains(&key.len())
            && key.as_bytes()[0].is_ascii_lowercase()
            && key.bytes().all(allowed)
    };
    let tags =
        labels.iter().map(|(key, value)| Tag { key: key.replace('.', "-"), value: value.clone() });
    tags.filter(|tag| fits(&tag.key)).collect()
}

/// Converts a tag back to a label, restoring the dot in Navarch's keys.
fn label(tag: Tag) -> (String, String) {
    let ours =
        [labels::CLUSTER, labels::POOL, labels::INSTANCE, labels::PROVIDER, labels::RESTORED];
    let known = ours.into_iter().find(|label| label.replace('.', "-") == tag.key);
    (known.map_or(tag.key, ToOwned::to_owned), tag.value)
}

#[derive(Deserialize)]
pub(super) struct Launched {
    pub(super) instance_ids: Vec<String>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Booting,
    Active,
    Unhealthy,
    Terminating,
    Terminated,
    Preempted,
    /// A status from a newer API version. The machine is assumed to be running and billed.
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
struct Region {
    name: String,
}

#[derive(Deserialize)]
struct Specs {
    #[serde(default)]
    vcpus: u32,
    #[serde(default)]
    memory_gib: u32,
    #[serde(default)]
    gpus: u32,
}

#[derive(Deserialize)]
struct Type {
    name: String,
    #[serde(default)]
    gpu_description: String,
    #[serde(default)]
    price_cents_per_hour: u32,
    specs: Specs,
}

impl Type {
    fn price(&self) -> f64 {
        f64::from(self.price_cents_per_hour) / 100.0
    }
}

#[derive(Deserialize)]
pub(super) struct Instance {
    pub(super) id: String,
    #[serde(default)]
    pub(super) name: Option<String>,
    status: Status,
    #[serde(default)]
    ip: Option<String>,
    region: Region,
    instance_type: Type,
    #[serde(default)]
    tags: Vec<Tag>,
}

impl Instance {
    /// Returns the machine's original name from its tags, if Navarch launched the machine. Users
    /// can rename a machine but cannot change its tags ("Update instance details" in the API
    /// specification).
    pub(super) fn launch_name(&self) -> Option<&str> {
        let key = labels::INSTANCE.replace('.', "-");
        self.tags.iter().find(|tag| tag.key == key).map(|tag| tag.value.as_str())
    }

    /// Converts a Lambda instance to a machine with the given `id`.
    pub(super) fn into_machine(self, id: String) -> Machine {
        let labels: BTreeMap<_, _> = self.tags.into_iter().map(label).collect();
        Machine {
            idempotency_key: labels.get(labels::INSTANCE).cloned().unwrap_or_default(),
            id,
            name: self.name.unwrap_or_default(),
            gpu_count: self.instance_type.specs.gpus,
            price_per_hour: self.instance_type.price(),
            instance_type: self.instance_type.name,
            gpu_type: self.instance_type.gpu_description,
            region: self.region.name,
            zone: String::new(),
            state: match self.status {
                Status::Booting => MachineState::Provisioning,
                Status::Active | Status::Unhealthy | Status::Other => MachineState::Running,
                Status::Terminating => MachineState::Terminating,
                Status::Terminated | Status::Preempted => MachineState::Terminated,
            },
            ip: self.ip,
            ssh_port: Some(22),
            labels,
            created_at_ms: None,
            terminated_at_ms: None,
        }
    }
}

#[derive(Deserialize)]
pub(super) struct Offer {
    instance_type: Type,
    #[serde(default)]
    regions_with_capacity_available: Vec<Region>,
}

impl From<Offer> for InstanceType {
    fn from(offer: Offer) -> Self {
        let regions = offer.regions_with_capacity_available;
        Self {
            price_per_hour: offer.instance_type.price(),
            name: offer.instance_type.name,
            gpu_count: offer.instance_type.specs.gpus,
            gpu_type: offer.instance_type.gpu_description,
            memory_gb: offer.instance_type.specs.memory_gib,
            vcpus: offer.instance_type.specs.vcpus,
            available: !regions.is_empty(),
            regions: regions.into_iter().map(|region| region.name).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_round_trip_as_lambda_tags_and_invalid_keys_are_dropped() {
        let labels = [
            (labels::CLUSTER, "c"),
            (labels::INSTANCE, "i-1"),
            ("team", "ml"),
            ("Cost Center", "7"),
            ("x", "short"),
        ];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let tags = tags(&BTreeMap::from(labels));
        let keys: Vec<_> = tags.iter().map(|tag| tag.key.as_str()).collect();
        assert_eq!(keys, ["navarch-cluster", "navarch-instance", "team"]);
        let back: BTreeMap<_, _> = tags.into_iter().map(label).collect();
        assert_eq!(back[labels::CLUSTER], "c");
        assert_eq!(back["team"], "ml");
    }

    #[test]
    fn lambda_image_is_sent_as_id_or_family_or_omitted() {
        let order = OrderSpec::default();
        let body = |image| serde_json::to_value(Launch::new(&order, image, &[])).unwrap();
        assert_eq!(body("lambda-stack-24-04")["image"]["family"], "lambda-stack-24-04");
        let id = "43336648-096d-4cba-9aa2-f9bb7727639d";
        assert_eq!(body(id)["image"]["id"], id);
        assert!(body("").get("image").is_none());
    }
}

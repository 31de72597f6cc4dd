//! Reads EC2 launch templates. Launch parameters override the template, so Navarch omits those that
//! the template sets. Source: "Launch EC2 instances using a launch template", EC2 user guide.

use serde::Deserialize;

use super::{
    ec2::{Ec2, Parameters, Purpose, parameters},
    errors::has_code,
    wire::Items,
};
use crate::ProviderError;

/// The fields of `ResponseLaunchTemplateData` that matter for a launch request.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Template {
    /// Whether the template could not be read. If so, it is assumed to set every launch parameter.
    #[serde(skip)]
    pub(super) is_unread: bool,
    pub(super) image_id: String,
    pub(super) key_name: String,
    pub(super) user_data: String,
    pub(super) iam_instance_profile: Profile,
    pub(super) placement: Placement,
    pub(super) metadata_options: MetadataOptions,
    pub(super) network_interface_set: Items<Card>,
    pub(super) block_device_mapping_set: Items<Device>,
    security_group_id_set: Items<String>,
    security_group_set: Items<String>,
}

#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Profile {
    arn: String,
    name: String,
}

#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct MetadataOptions {
    http_endpoint: String,
    http_tokens: String,
    http_put_response_hop_limit: String,
    http_protocol_ipv6: String,
    instance_metadata_tags: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Placement {
    pub(super) availability_zone: String,
    pub(super) group_name: String,
    pub(super) group_id: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Device {
    device_name: String,
}

/// A network interface, of a template or of a launch request.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Card {
    pub(super) network_card_index: u32,
    pub(super) device_index: u32,
    pub(super) interface_type: String,
    pub(super) subnet_id: String,
    pub(super) network_interface_id: String,
    pub(super) associate_public_ip_address: String,
    pub(super) group_set: Groups,
    pub(super) ipv6_address_count: String,
    pub(super) ipv6_prefix_count: String,
    pub(super) primary_ipv6: String,
    pub(super) ipv4_prefix_count: String,
    pub(super) secondary_private_ip_address_count: String,
}

/// EC2 names the entries of this list `groupId`, unlike those of other lists.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Groups {
    #[serde(rename = "groupId", alias = "item")]
    pub(super) ids: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Versions {
    #[serde(default)]
    launch_template_version_set: Items<Version>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    #[serde(default)]
    launch_template_data: Template,
}

/// Splits `ID_OR_NAME[:VERSION]` into the name of EC2's parameter, its value, and the version.
pub(super) fn reference(option: &str) -> (&'static str, &str, &str) {
    let (name, version) = option.split_once(':').unwrap_or((option, "$Default"));
    let is_id =
        name.strip_prefix("lt-").is_some_and(|id| id.chars().all(|c| c.is_ascii_hexdigit()));
    (if is_id { "LaunchTemplateId" } else { "LaunchTemplateName" }, name, version)
}

impl Template {
    pub(super) async fn read(ec2: &Ec2, region: &str, option: &str) -> Result<Self, ProviderError> {
        let (kind, name, version) = reference(option);
        let wanted: Parameters = parameters([(kind, name), ("LaunchTemplateVersion.1", version)]);
        let answer = ec2.call(region, "DescribeLaunchTemplateVersions", &wanted, Purpose::Read);
        let found = match answer.await {
            Ok(Versions { launch_template_version_set: versions }) => versions.items,
            Err(error) if has_code(&error, &["InvalidLaunchTemplate"]) => {
                return Err(ProviderError::Invalid(format!(
                    "there is no launch template {option} in {region}; correct `launch_template`"
                )));
            }
            Err(ProviderError::Unauthorized(text)) if text.starts_with("UnauthorizedOperation") => {
                Vec::new()
            }
            Err(error) => return Err(error),
        };
        let unread = || Self { is_unread: true, ..Self::default() };
        Ok(found.into_iter().next().map_or_else(unread, |one| one.launch_template_data))
    }

    pub(super) fn sets_groups(&self) -> bool {
        !(self.security_group_id_set.items.is_empty() && self.security_group_set.items.is_empty())
    }

    pub(super) fn groups(&self) -> &[String] {
        &self.security_group_id_set.items
    }

    pub(super) fn sets_device(&self, name: &str) -> bool {
        self.block_device_mapping_set.items.iter().any(|one| one.device_name == name)
    }

    /// Returns whether the template's network interfaces set a subnet. True if it is unreadable.
    pub(super) fn sets_subnet(&self) -> bool {
        let is_placed =
            |card: &Card| !card.subnet_id.is_empty() || !card.network_interface_id.is_empty();
        self.is_unread || self.network_interface_set.items.iter().any(is_placed)
    }
}

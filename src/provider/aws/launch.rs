use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_config::ProviderType;

use super::{
    ec2::Parameters,
    template::{self, Card, MetadataOptions, Profile, Template},
};
use crate::{
    OrderTerms, ProviderError, architecture::Architecture, cloud::CloudOptions,
    launch::OPTIONAL_ZONE,
};

/// Maximum size of user data in bytes, before Base64 encoding. Source: "Run commands when you
/// launch an EC2 instance", EC2 user guide.
pub(crate) const USER_DATA_LIMIT: usize = 16 * 1_024;

/// The provider's settings that apply to every EC2 launch.
pub(super) struct LaunchOptions {
    image: String,
    /// AMI IDs by region, because an AMI belongs to one region.
    images: BTreeMap<String, String>,
    disk_gb: String,
    /// Subnet IDs by zone.
    subnets: BTreeMap<String, String>,
    security_groups: Vec<String>,
    instance_profile: String,
}

impl LaunchOptions {
    pub(super) fn new(options: CloudOptions<'_>) -> Self {
        Self {
            image: options.text("image").to_owned(),
            images: options.map("images"),
            disk_gb: options.text("disk_gb").to_owned(),
            subnets: options.map("subnets"),
            security_groups: options.list("security_groups"),
            instance_profile: options.text("instance_profile").to_owned(),
        }
    }

    /// Returns the `RunInstances` parameters for a launch request. `template` takes precedence over
    /// the provider's settings. `efa` holds the interfaces for `efa: true`, and is otherwise empty.
    ///
    /// # Errors
    /// Fails if the user data is too large, the market is unsupported, or the zone has no subnet.
    pub(super) fn parameters(
        &self,
        instance_id: &str,
        region: &str,
        terms: &OrderTerms,
        (template, efa): (&Template, Vec<Card>),
    ) -> Result<Parameters, ProviderError> {
        let order = &terms.spec;
        let mut parameters = Form::default();
        parameters.put("ClientToken", instance_id);
        parameters.put("MinCount", "1");
        parameters.put("MaxCount", "1");
        parameters.put("InstanceType", &order.instance_type);
        if !terms.option("launch_template").is_empty() {
            let (kind, name, version) = template::reference(terms.option("launch_template"));
            parameters.put(&format!("LaunchTemplate.{kind}"), name);
            parameters.put("LaunchTemplate.Version", version);
        }
        let is_open = |is_unset: bool| is_unset && !template.is_unread;
        let default = default_image(&order.instance_type);
        let images = [self.images.get(region).unwrap_or(&self.image), &default];
        let image = images.into_iter().find(|image| !image.is_empty());
        let image = image.filter(|_| is_open(template.image_id.is_empty()));
        parameters.put("ImageId", terms.image_or(image.map_or("", String::as_str)));
        if let Some(key) = order.key_name().filter(|_| is_open(template.key_name.is_empty())) {
            parameters.put("KeyName", key);
        }
        if order.user_data.len() > USER_DATA_LIMIT {
            let bytes = order.user_data.len();
            return Err(ProviderError::Invalid(format!(
                "the user data has {bytes} bytes, but EC2 allows at most {USER_DATA_LIMIT}"
            )));
        }
        parameters.put("UserData", &STANDARD.encode(&order.user_data));
        if is_open(template.iam_instance_profile == Profile::default()) {
            let profile = if self.instance_profile.starts_with("arn:") { "Arn" } else { "Name" };
            parameters.put(&format!("IamInstanceProfile.{profile}"), &self.instance_profile);
        }
        // The metadata service returns the user data, which has the join credential. These options
        // keep it from containers with their own network, and from a forged GET request. Source:
        // "Configure the instance metadata options", EC2 user guide.
        if is_open(template.metadata_options == MetadataOptions::default()) {
            parameters.put("MetadataOptions.HttpEndpoint", "enabled");
            parameters.put("MetadataOptions.HttpTokens", "required");
            parameters.put("MetadataOptions.HttpPutResponseHopLimit", "1");
        }
        if template.placement.group_name.is_empty() && template.placement.group_id.is_empty() {
            parameters.put("Placement.GroupName", terms.option("placement_group"));
        }
        self.network(&mut parameters, terms, template, efa)?;
        parameters.market(terms)?;
        parameters.tags(order);
        Ok(parameters.0)
    }

    /// Adds the zone, the subnet, the security groups and the network interfaces.
    fn network(
        &self,
        form: &mut Form,
        terms: &OrderTerms,
        template: &Template,
        efa: Vec<Card>,
    ) -> Result<(), ProviderError> {
        let fixed = template.placement.availability_zone.as_str();
        let is_placed = template.sets_subnet() || !fixed.is_empty();
        let mut zone = terms.spec.zone.as_str();
        // The launch template's subnet or zone overrides a zone that Navarch chose. A zone that the
        // operator configured is always sent, so that EC2 rejects a conflicting template.
        if is_placed && !terms.option(OPTIONAL_ZONE).is_empty() {
            zone = "";
        }
        form.put("Placement.AvailabilityZone", zone);
        if template.sets_subnet() {
            return Ok(());
        }
        let subnet = self.subnet(if zone.is_empty() { fixed } else { zone })?;
        let own = &template.network_interface_set.items;
        let public = terms.option("external_ip");
        let cards = match (own.is_empty(), efa.is_empty()) {
            (false, _) if subnet.is_empty() => return Ok(()),
            // With several network interfaces, EC2 requires the subnet to be set on each one.
            (false, _) => own.clone(),
            (true, false) => efa,
            (true, true) if !public.is_empty() => vec![Card::default()],
            (true, true) => {
                form.put("SubnetId", subnet);
                let groups = self.security_groups.iter().filter(|_| !template.sets_groups());
                for (number, group) in (1..).zip(groups) {
                    form.put(&format!("SecurityGroupId.{number}"), group);
                }
                return Ok(());
            }
        };
        let groups = if template.sets_groups() { template.groups() } else { &self.security_groups };
        form.cards(&cards, subnet, groups, public)
    }

    /// Returns the parameters that set the root volume's size. `root_device` must be the AMI's root
    /// device name.
    pub(super) fn disk(&self, root_device: &str, terms: &OrderTerms) -> Parameters {
        let mut parameters = Form::default();
        parameters.put("BlockDeviceMapping.1.DeviceName", root_device);
        parameters.put("BlockDeviceMapping.1.Ebs.VolumeSize", &terms.disk_gb_or(&self.disk_gb));
        parameters.put("BlockDeviceMapping.1.Ebs.VolumeType", "gp3");
        parameters.put("BlockDeviceMapping.1.Ebs.DeleteOnTermination", "true");
        parameters.0
    }

    /// Returns whether the configuration overrides the AMI's root volume size.
    pub(super) fn has_disk(&self, terms: &OrderTerms) -> bool {
        !terms.disk_gb_or(&self.disk_gb).is_empty()
    }

    /// Returns the subnet for a zone. Without a zone, returns the first configured subnet.
    fn subnet(&self, zone: &str) -> Result<&str, ProviderError> {
        match (self.subnets.get(zone), self.subnets.len()) {
            (Some(subnet), _) => Ok(subnet),
            (None, 0) => Ok(""),
            (None, _) if zone.is_empty() => {
                Ok(self.subnets.values().next().map_or("", String::as_str))
            }
            (None, _) => Err(ProviderError::Invalid(format!(
                "no subnet is configured for zone {zone:?}; add one to the provider's subnets"
            ))),
        }
    }
}

/// Returns the latest Deep Learning base image with NVIDIA's driver, as a public SSM parameter.
/// Source: "Finding the ID of a DLAMI", Deep Learning AMIs guide.
fn default_image(instance_type: &str) -> String {
    let is_arm = Architecture::of_type(ProviderType::Aws, instance_type) == Some(Architecture::Arm);
    let architecture = if is_arm { "arm64" } else { "x86_64" };
    format!(
        "resolve:ssm:/aws/service/deeplearning/ami/{architecture}/base-oss-nvidia-driver-gpu-ubuntu-22.04/latest/ami-id"
    )
}

/// Builds a parameter list, skipping empty values.
#[derive(Default)]
struct Form(Parameters);

impl Form {
    fn put(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.0.push((name.to_owned(), value.to_owned()));
        }
    }

    /// Adds network interfaces to the launch request. `public` is the `external_ip` setting, which
    /// controls whether the instance gets a public IP address.
    fn cards(
        &mut self,
        cards: &[Card],
        subnet: &str,
        groups: &[String],
        public: &str,
    ) -> Result<(), ProviderError> {
        // EC2 assigns a public IP address only to an instance with a single network interface.
        // Source: `AssociatePublicIpAddress` in `InstanceNetworkInterfaceSpecification`.
        if cards.len() > 1 && public == "true" {
            let message = "EC2 gives no public address to an instance with several network cards; \
                           remove `external_ip`, and give the subnet a NAT gateway";
            return Err(ProviderError::Invalid(message.to_owned()));
        }
        for (number, card) in (1..).zip(cards) {
            let mut put = |name: &str, value: &str| {
                self.put(&format!("NetworkInterface.{number}.{name}"), value);
            };
            put("NetworkCardIndex", &card.network_card_index.to_string());
            put("DeviceIndex", &card.device_index.to_string());
            put("InterfaceType", &card.interface_type);
            put("SubnetId", subnet);
            put("Ipv6AddressCount", &card.ipv6_address_count);
            put("Ipv6PrefixCount", &card.ipv6_prefix_count);
            put("PrimaryIpv6", &card.primary_ipv6);
            put("Ipv4PrefixCount", &card.ipv4_prefix_count);
            put("SecondaryPrivateIpAddressCount", &card.secondary_private_ip_address_count);
            put("DeleteOnTermination", "true");
            let (own, address) = (&card.group_set.ids, card.associate_public_ip_address.as_str());
            for (number, group) in (1..).zip(if own.is_empty() { groups } else { own }) {
                put(&format!("SecurityGroupId.{number}"), group);
            }
            if cards.len() == 1 {
                put("AssociatePublicIpAddress", if address.is_empty() { public } else { address });
            }
        }
        Ok(())
    }

    fn market(&mut self, terms: &OrderTerms) -> Result<(), ProviderError> {
        const MARKET: &str = "InstanceMarketOptions.MarketType";
        match terms.market.as_str() {
            "" | "on-demand" | "reserved" => {}
            // An interrupted spot instance must terminate instead of stopping and resuming later.
            "spot" => {
                self.put(MARKET, "spot");
                let interrupted = "InstanceMarketOptions.SpotOptions.InstanceInterruptionBehavior";
                self.put(interrupted, "terminate");
            }
            "capacity-block" => self.put(MARKET, "capacity-block"),
            other => {
                let message = format!(
                    "`market` {other:?} is not supported on EC2; use on-demand, spot, reserved or \
                     capacity-block"
                );
                return Err(ProviderError::Invalid(message));
            }
        }
        let target = "CapacityReservationSpecification.CapacityReservationTarget";
        let kind = if terms.reservation.starts_with("arn:") {
            "CapacityReservationResourceGroupArn"
        } else {
            "CapacityReservationId"
        };
        self.put(&format!("{target}.{kind}"), &terms.reservation);
        Ok(())
    }

    /// Adds the launch request's labels as tags on the instance and its volumes.
    fn tags(&mut self, order: &crate::OrderSpec) {
        for (position, resource) in [(1, "instance"), (2, "volume")] {
            self.put(&format!("TagSpecification.{position}.ResourceType"), resource);
            let name = [("Name", order.name.as_str())];
            let labels = order.labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            let named = name.into_iter().filter(|_| !order.labels.contains_key("Name"));
            for (number, (key, value)) in (1..).zip(named.chain(labels)) {
                let tag = format!("TagSpecification.{position}.Tag.{number}");
                self.put(&format!("{tag}.Key"), key);
                self.0.push((format!("{tag}.Value"), value.to_owned()));
            }
        }
    }
}

#[cfg(test)]
#[path = "launch_test.rs"]
mod tests;

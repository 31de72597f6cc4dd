use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::ec2::Parameters;
use crate::{OrderTerms, ProviderError, cloud::CloudOptions};

/// Maximum size of user data in bytes, before Base64 encoding. Source: "Run commands when you
/// launch an EC2 instance", EC2 user guide.
const USER_DATA_LIMIT: usize = 16 * 1_024;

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

    /// Returns the `RunInstances` parameters for a launch request.
    ///
    /// # Errors
    /// Fails if the user data is too large, the market is unsupported, or the zone has no subnet.
    pub(super) fn parameters(
        &self,
        instance_id: &str,
        region: &str,
        terms: &OrderTerms,
    ) -> Result<Parameters, ProviderError> {
        let invalid = |message: String| Err(ProviderError::Invalid(message));
        let order = &terms.spec;
        let mut parameters = Form::default();
        parameters.put("ClientToken", instance_id);
        parameters.put("MinCount", "1");
        parameters.put("MaxCount", "1");
        parameters.put("InstanceType", &order.instance_type);
        let image = terms.image_or(self.images.get(region).unwrap_or(&self.image));
        let default = default_image(&order.instance_type);
        parameters.put("ImageId", if image.is_empty() { &default } else { image });
        parameters.put("Placement.AvailabilityZone", &order.zone);
        if let Some(key) = order.key_name() {
            parameters.put("KeyName", key);
        }
        if order.user_data.len() > USER_DATA_LIMIT {
            let bytes = order.user_data.len();
            return invalid(format!(
                "the user data has {bytes} bytes, but EC2 allows at most {USER_DATA_LIMIT}"
            ));
        }
        parameters.put("UserData", &STANDARD.encode(&order.user_data));
        parameters.put("SubnetId", self.subnet(&order.zone)?);
        for (number, group) in (1..).zip(&self.security_groups) {
            parameters.put(&format!("SecurityGroupId.{number}"), group);
        }
        let profile = if self.instance_profile.starts_with("arn:") { "Arn" } else { "Name" };
        parameters.put(&format!("IamInstanceProfile.{profile}"), &self.instance_profile);
        parameters.market(terms)?;
        parameters.tags(order);
        Ok(parameters.0)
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
    // These GPU types have Graviton or Grace processors.
    let is_arm = instance_type.starts_with("g5g.") || instance_type.contains("-gb");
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
                    "EC2 has no market {other:?}; use on-demand, spot, reserved or capacity-block"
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
mod tests {
    use navarch_proto::fleet::ProviderSpec;

    use super::*;
    use crate::OrderSpec;

    fn options(keys: &[(&str, &str)]) -> LaunchOptions {
        let options = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let spec = ProviderSpec { options: options.collect(), ..ProviderSpec::default() };
        LaunchOptions::new(CloudOptions(&spec))
    }

    fn order(zone: &str) -> OrderTerms {
        let spec = OrderSpec {
            name: "i-1".into(),
            instance_type: "p5.48xlarge".into(),
            zone: zone.into(),
            labels: BTreeMap::from([("navarch.pool".into(), "a".into())]),
            user_data: "#cloud-config".into(),
            ..OrderSpec::default()
        };
        OrderTerms { spec, ..OrderTerms::default() }
    }

    #[test]
    fn ec2_run_instances_request_includes_network_settings_tags_and_spot_options() {
        let options = options(&[
            ("subnets.us-east-1a", "subnet-a"),
            ("subnets.us-east-1b", "subnet-b"),
            ("security_groups", "sg-1,sg-2"),
            ("images.us-east-1", "ami-1"),
            ("image", "ami-other"),
        ]);
        let terms = OrderTerms { market: "spot".into(), ..order("us-east-1b") };
        let parameters = options.parameters("i-1", "us-east-1", &terms).unwrap();
        let parameters: BTreeMap<_, _> = parameters.into_iter().collect();
        for (name, value) in [
            ("ClientToken", "i-1"),
            ("ImageId", "ami-1"),
            ("SubnetId", "subnet-b"),
            ("SecurityGroupId.2", "sg-2"),
            ("UserData", "I2Nsb3VkLWNvbmZpZw=="),
            ("InstanceMarketOptions.MarketType", "spot"),
            ("TagSpecification.1.Tag.2.Key", "navarch.pool"),
            ("TagSpecification.1.Tag.2.Value", "a"),
        ] {
            assert_eq!(parameters.get(name).map(String::as_str), Some(value), "{name}");
        }
        assert!(!parameters.contains_key("KeyName"));
    }

    #[test]
    fn image_and_disk_size_of_a_pool_override_those_of_the_provider() {
        let options = options(&[("images.us-east-1", "ami-1"), ("disk_gb", "100")]);
        let terms = OrderTerms { image: "ami-2".into(), disk_gb: Some(500), ..order("") };
        let mut parameters = options.parameters("i-1", "us-east-1", &terms).unwrap();
        parameters.extend(options.disk("/dev/sda1", &terms));
        let parameters: BTreeMap<_, _> = parameters.into_iter().collect();
        assert_eq!(parameters["ImageId"], "ami-2");
        assert_eq!(parameters["BlockDeviceMapping.1.Ebs.VolumeSize"], "500");
    }

    #[test]
    fn default_image_has_the_architecture_of_the_instance_type() {
        for (instance_type, architecture) in [
            ("p6e-gb200.36xlarge", "/arm64/"),
            ("g5g.xlarge", "/arm64/"),
            ("p6-b200.48xlarge", "/x86_64/"),
        ] {
            let mut terms = order("");
            terms.spec.instance_type = instance_type.into();
            let parameters = options(&[]).parameters("i-1", "us-east-1", &terms).unwrap();
            let parameters: BTreeMap<_, _> = parameters.into_iter().collect();
            assert!(parameters["ImageId"].contains(architecture), "{instance_type}");
        }
    }

    #[test]
    fn unsupported_ec2_launch_settings_fail_with_a_specific_error() {
        let options = options(&[("subnets.us-east-1a", "subnet-a")]);
        let refused = |terms: &OrderTerms| {
            options.parameters("i-1", "us-east-1", terms).unwrap_err().to_string()
        };
        assert!(refused(&order("us-east-1c")).contains("us-east-1c"));
        let flex = OrderTerms { market: "flex".into(), ..order("") };
        assert!(refused(&flex).contains("flex"));
        let mut long = order("");
        long.spec.user_data = "x".repeat(USER_DATA_LIMIT + 1);
        assert!(refused(&long).contains("16384"));
    }
}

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
    let parameters =
        options.parameters("i-1", "us-east-1", &terms, (&Template::default(), Vec::new())).unwrap();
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
    let mut parameters =
        options.parameters("i-1", "us-east-1", &terms, (&Template::default(), Vec::new())).unwrap();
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
        let parameters = options(&[])
            .parameters("i-1", "us-east-1", &terms, (&Template::default(), Vec::new()))
            .unwrap();
        let parameters: BTreeMap<_, _> = parameters.into_iter().collect();
        assert!(parameters["ImageId"].contains(architecture), "{instance_type}");
    }
}

#[test]
fn unsupported_ec2_launch_settings_fail_with_a_specific_error() {
    let options = options(&[("subnets.us-east-1a", "subnet-a")]);
    let refused = |terms: &OrderTerms| {
        options
            .parameters("i-1", "us-east-1", terms, (&Template::default(), Vec::new()))
            .unwrap_err()
            .to_string()
    };
    assert!(refused(&order("us-east-1c")).contains("us-east-1c"));
    let flex = OrderTerms { market: "flex".into(), ..order("") };
    assert!(refused(&flex).contains("flex"));
    let mut long = order("");
    long.spec.user_data = "x".repeat(USER_DATA_LIMIT + 1);
    assert!(refused(&long).contains("16384"));
}

/// Returns the launch parameters for a provider with every setting configured, and the launch
/// template in `xml`.
fn with_template(xml: &str, keys: &[(&str, &str)]) -> BTreeMap<String, String> {
    let options = options(&[
        ("subnets.us-east-1a", "subnet-a"),
        ("security_groups", "sg-1"),
        ("image", "ami-1"),
        ("instance_profile", "mine"),
    ]);
    let template: Template = quick_xml::de::from_str(&format!("<data>{xml}</data>")).unwrap();
    let keys = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let terms = OrderTerms { options: keys.collect(), ..order("us-east-1a") };
    let parameters = options.parameters("i-1", "us-east-1", &terms, (&template, Vec::new()));
    parameters.unwrap().into_iter().collect()
}

#[test]
fn ec2_launch_request_omits_settings_that_the_launch_template_provides() {
    let xml = "<imageId>ami-2</imageId><iamInstanceProfile><name>p</name></iamInstanceProfile>\
               <networkInterfaceSet><item><subnetId>subnet-b</subnetId></item></networkInterfaceSet>";
    let sent = with_template(xml, &[("launch_template", "lt-0abc:3"), (OPTIONAL_ZONE, "true")]);
    assert_eq!(sent["LaunchTemplate.LaunchTemplateId"], "lt-0abc");
    assert_eq!(sent["LaunchTemplate.Version"], "3");
    for name in ["ImageId", "SubnetId", "SecurityGroup", "IamInstance", "Placement", "Network"] {
        assert!(!sent.keys().any(|key| key.starts_with(name)), "{name}: {sent:?}");
    }
    let sent = with_template(xml, &[("launch_template", "lt-0abc:3")]);
    assert_eq!(sent["Placement.AvailabilityZone"], "us-east-1a", "the pool names its zones");
    let sent = with_template("", &[("launch_template", "lt-for-training")]);
    assert_eq!(sent["LaunchTemplate.LaunchTemplateName"], "lt-for-training");
    assert_eq!([&sent["ImageId"], &sent["SubnetId"]], ["ami-1", "subnet-a"]);
}

#[test]
fn ec2_launch_requires_imdsv2_with_one_hop_unless_the_template_has_metadata_options() {
    for keys in [&[][..], &[("launch_template", "t")]] {
        let sent = with_template("", keys);
        assert_eq!(sent["MetadataOptions.HttpTokens"], "required");
        assert_eq!(sent["MetadataOptions.HttpPutResponseHopLimit"], "1");
    }
    let xml =
        "<metadataOptions><httpPutResponseHopLimit>2</httpPutResponseHopLimit></metadataOptions>";
    let sent = with_template(xml, &[("launch_template", "t")]);
    assert!(!sent.keys().any(|key| key.starts_with("MetadataOptions")), "{sent:?}");
}

#[test]
fn launch_template_interfaces_without_a_subnet_get_the_subnet_configured_for_the_zone() {
    let xml = "<networkInterfaceSet><item><deviceIndex>0</deviceIndex>\
               <ipv6AddressCount>1</ipv6AddressCount><primaryIpv6>true</primaryIpv6></item><item>\
               <networkCardIndex>1</networkCardIndex><interfaceType>efa-only</interfaceType>\
               <groupSet><groupId>sg-2</groupId></groupSet></item></networkInterfaceSet>";
    let sent = with_template(xml, &[("launch_template", "t")]);
    for (name, value) in [
        ("1.Ipv6AddressCount", "1"),
        ("1.PrimaryIpv6", "true"),
        ("1.SecurityGroupId.1", "sg-1"),
        ("2.SecurityGroupId.1", "sg-2"),
        ("2.SubnetId", "subnet-a"),
        ("2.InterfaceType", "efa-only"),
    ] {
        assert_eq!(sent[&format!("NetworkInterface.{name}")], value, "{name}");
    }
    assert!(!sent.contains_key("SubnetId"));
}

#[test]
fn launch_without_public_ip_sets_subnet_and_security_groups_on_the_network_interface() {
    let sent = with_template("", &[("external_ip", "false")]);
    assert_eq!(sent["NetworkInterface.1.AssociatePublicIpAddress"], "false");
    assert_eq!(sent["NetworkInterface.1.SubnetId"], "subnet-a");
    assert!(!sent.contains_key("SubnetId") && !sent.contains_key("SecurityGroupId.1"));
}

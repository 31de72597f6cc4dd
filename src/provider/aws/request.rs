//! Builds an EC2 launch request using the details of its template, image and instance type, and
//! validates it with a dry run.

use serde::Deserialize;

use super::{
    AwsProvider,
    ec2::{Parameters, Purpose, endpoint, parameters},
    efa,
    errors::has_code,
    launch::LaunchOptions,
    template::Template,
    wire::{Done, Images, Network, Types},
};
use crate::{
    Order, OrderCheck, OrderTerms, ProviderError,
    cloud::{CloudOptions, Recent},
};

/// The provider's launch settings, with caches of templates, network details and root device names.
pub(super) struct Requests {
    launch: LaunchOptions,
    templates: Recent<Template>,
    networks: Recent<Network>,
    root_devices: Recent<String>,
}

impl Requests {
    pub(super) fn new(options: CloudOptions<'_>) -> Self {
        let (templates, networks, root_devices) = Default::default();
        Self { launch: LaunchOptions::new(options), templates, networks, root_devices }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CallerResponse {
    get_caller_identity_result: Identity,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Identity {
    account: String,
    arn: String,
}

impl AwsProvider {
    /// Returns a launch's region: the requested one, that of its zone, or the only one configured.
    pub(super) fn region<'a>(&'a self, terms: &'a OrderTerms) -> Result<&'a str, ProviderError> {
        let order = &terms.spec;
        let named = if order.region.is_empty() {
            order.zone.trim_end_matches(|letter: char| letter.is_ascii_lowercase())
        } else {
            &order.region
        };
        let mut regions = self.ec2.regions();
        let only = self.ec2.regions().next().filter(|_| self.ec2.regions().count() == 1);
        let found = if named.is_empty() { only } else { regions.find(|one| *one == named) };
        found.ok_or_else(|| {
            let known = self.ec2.regions().collect::<Vec<_>>().join(", ");
            ProviderError::Invalid(format!(
                "region {named:?} is not one of the provider's regions: {known}"
            ))
        })
    }

    /// Returns the `RunInstances` parameters for a launch request, and its template.
    pub(super) async fn run_parameters(
        &self,
        instance_id: &str,
        region: &str,
        terms: &OrderTerms,
    ) -> Result<(Parameters, Template), ProviderError> {
        let Requests { launch, templates, networks, root_devices } = &self.requests;
        let (clock, instance_type) = (&self.services.clock, &terms.spec.instance_type);
        let key = |name: &str| format!("{region} {name}");
        let template = match terms.option("launch_template") {
            "" => Template::default(),
            name => {
                templates.get(key(name), clock, Template::read(&self.ec2, region, name)).await?
            }
        };
        let has_cards = template.is_unread || !template.network_interface_set.items.is_empty();
        let mut cards = Vec::new();
        if terms.option("efa") == "true" && !has_cards {
            let network =
                networks.get(key(instance_type), clock, self.network(region, instance_type));
            cards = efa::cards(instance_type, &network.await?)?;
        }
        let mut sent = launch.parameters(instance_id, region, terms, (&template, cards))?;
        if launch.has_disk(terms) {
            let image = sent.iter().find(|(name, _)| name == "ImageId");
            let image = image.map_or(&template.image_id, |(_, image)| image);
            let device =
                root_devices.get(key(image), clock, self.root_device(region, image)).await?;
            if terms.disk_gb.is_some() || !(template.is_unread || template.sets_device(&device)) {
                sent.extend(launch.disk(&device, terms));
            }
        }
        Ok((sent, template))
    }

    async fn network(&self, region: &str, instance_type: &str) -> Result<Network, ProviderError> {
        let wanted = parameters([("InstanceType.1", instance_type)]);
        let types: Types =
            self.ec2.call(region, "DescribeInstanceTypes", &wanted, Purpose::Read).await?;
        let mut types = types.instance_type_set.items.into_iter();
        let found = types.find(|one| one.instance_type == instance_type);
        Ok(found.map(|one| one.network_info).unwrap_or_default())
    }

    async fn root_device(&self, region: &str, image: &str) -> Result<String, ProviderError> {
        // An AMI named by an SSM parameter is assumed to use Ubuntu's root device name.
        const USUAL: &str = "/dev/sda1";
        if !image.starts_with("ami-") {
            return Ok(USUAL.to_owned());
        }
        let wanted = parameters([("ImageId.1", image)]);
        let answer: Images =
            self.ec2.call(region, "DescribeImages", &wanted, Purpose::Read).await?;
        let image = answer.images_set.items.into_iter().next();
        Ok(image.map_or_else(|| USUAL.to_owned(), |image| image.root_device_name))
    }

    /// Sends a launch request as a dry run, in which EC2 checks permissions but not capacity.
    pub(super) async fn dry_run(&self, order: &Order) -> Result<OrderCheck, ProviderError> {
        let terms = OrderTerms::of(order)?;
        let region = self.region(&terms)?;
        let (mut sent, template) = self.run_parameters(&order.instance_id, region, &terms).await?;
        let has_several_cards =
            sent.iter().any(|(name, _)| name.starts_with("NetworkInterface.2."));
        let warnings = [
            (template.is_unread, UNREAD_TEMPLATE),
            (!template.user_data.is_empty() && !terms.spec.user_data.is_empty(), OWN_USER_DATA),
        ];
        let warnings = warnings.into_iter().filter(|(applies, _)| *applies);
        let warnings = warnings.map(|(_, text)| text.to_owned()).collect();
        let shown = match has_several_cards {
            true => {
                "EC2 accepted a dry run of the launch; with several network cards, a machine has \
                 no public address"
            }
            false => "EC2 accepted a dry run of the launch",
        };
        sent.push(("DryRun".to_owned(), "true".to_owned()));
        let change = Purpose::Change { session: 0 };
        match self.ec2.call::<Done>(region, "RunInstances", &sent, change).await {
            // EC2 reports a successful dry run as the error `DryRunOperation`.
            Err(error) if has_code(&error, &["DryRunOperation"]) => {
                Ok(OrderCheck { shown: shown.to_owned(), warnings })
            }
            // A dry run launches nothing, so a lost response is not an ambiguous launch.
            Err(ProviderError::Ambiguous(message)) => Err(ProviderError::Unanswered(message)),
            Err(error) => Err(error),
            Ok(_) => Err(ProviderError::Unanswered("EC2 ignored DryRun".to_owned())),
        }
    }

    /// Describes the account and the identity of the credentials.
    pub(super) async fn caller(&self, region: &str) -> Result<String, ProviderError> {
        let variables = ["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"].into_iter();
        let url = variables.filter_map(|name| (self.environment)(name)).find(|url| !url.is_empty());
        let url = url.unwrap_or_else(|| self.services.url_or(&endpoint("sts", region)).to_owned());
        let answer: CallerResponse = self.ec2.caller(&self.services.api(&url)?, region).await?;
        let Identity { account, arn } = answer.get_caller_identity_result;
        Ok(format!("account {account}, as {arn}"))
    }
}

const UNREAD_TEMPLATE: &str = "the launch template cannot be read, so launch requests omit the \
    provider's image, key, network and disk settings, and do not require IMDSv2; grant the IAM \
    permission ec2:DescribeLaunchTemplateVersions";
const OWN_USER_DATA: &str = "the pool's user data overrides the launch template's user data; move \
    the template's commands to `user_data_file`, or set `user_data: none`";

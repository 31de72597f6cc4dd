//! Has an Auto Scaling group replace an instance. Source: botocore's model of the service
//! `autoscaling`, version 2011-01-01.

use async_trait::async_trait;
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    AwsProvider,
    ec2::{Parameters, Purpose, VERSION, endpoint, form, parameters},
    wire::{Done, Reservations},
};
use crate::{MachineState, ProviderError, ScalingGroups, cloud::CloudOptions};

/// An AWS service with the Query protocol.
struct Service {
    name: &'static str,
    version: &'static str,
    /// The environment variable that overrides the endpoint.
    variable: &'static str,
}

const EC2: Service = Service { name: "ec2", version: VERSION, variable: "AWS_ENDPOINT_URL_EC2" };
const AUTO_SCALING: Service = Service {
    name: "autoscaling",
    version: "2011-01-01",
    variable: "AWS_ENDPOINT_URL_AUTO_SCALING",
};

#[derive(Deserialize)]
struct Description {
    #[serde(rename = "DescribeAutoScalingInstancesResult")]
    result: Listing,
}

#[derive(Deserialize)]
struct Listing {
    #[serde(default, rename = "AutoScalingInstances")]
    instances: Members,
}

#[derive(Default, Deserialize)]
struct Members {
    #[serde(default)]
    member: Vec<Member>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    instance_id: String,
    lifecycle_state: String,
}

/// Returns the region and the instance ID in a `providerID` such as `aws:///us-east-1a/i-0abc`.
pub fn ec2_machine(provider_id: &str) -> Option<(&str, &str)> {
    let (zone, id) = provider_id.strip_prefix("aws://")?.trim_start_matches('/').split_once('/')?;
    // A region ends with its number, also in a Local Zone such as `us-west-2-lax-1a`.
    let number = zone.trim_start_matches(|one: char| one.is_ascii_lowercase() || one == '-');
    let rest = number.trim_start_matches(|one: char| one.is_ascii_digit());
    let is_id = id.strip_prefix("i-")?.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_id && rest.len() < number.len()).then_some((zone.strip_suffix(rest)?, id))
}

impl AwsProvider {
    /// Calls a service in the provider's first region.
    async fn query<T: DeserializeOwned>(
        &self,
        service: &Service,
        action: &str,
        sent: &Parameters,
        purpose: Purpose,
    ) -> Result<T, ProviderError> {
        let region = self.ec2.regions().next().unwrap_or_default();
        let set = |name: &str| (self.environment)(name).filter(|url| !url.is_empty());
        let url = set(service.variable).or_else(|| set("AWS_ENDPOINT_URL"));
        let api = self.services.api(&url.unwrap_or_else(|| endpoint(service.name, region)))?;
        let body = form(action, service.version, sent);
        self.ec2.send(&api, (service.name, region, action), body, purpose).await
    }

    async fn state_of(&self, machine: &str) -> Result<Option<MachineState>, ProviderError> {
        let wanted = parameters([("Filter.1.Name", "instance-id"), ("Filter.1.Value.1", machine)]);
        let answer: Reservations =
            self.query(&EC2, "DescribeInstances", &wanted, Purpose::Read).await?;
        let mut all =
            answer.reservation_set.items.into_iter().flat_map(|one| one.instances_set.items);
        let found = all.find(|one| one.instance_id == machine);
        Ok(found.map(|one| one.into_machine("", CloudOptions(&self.services.spec)).state))
    }
}

#[async_trait]
impl ScalingGroups for AwsProvider {
    async fn replace(&self, machine: &str, session: u64) -> Result<(), ProviderError> {
        let (action, wanted) =
            ("DescribeAutoScalingInstances", parameters([("InstanceIds.member.1", machine)]));
        let answer: Description = self.query(&AUTO_SCALING, action, &wanted, Purpose::Read).await?;
        let state = self.state_of(machine).await?;
        let member =
            answer.result.instances.member.into_iter().find(|one| one.instance_id == machine);
        match (member, state) {
            (_, Some(MachineState::Terminating | MachineState::Terminated)) => Ok(()),
            // A lifecycle hook can keep the instance running in `Terminating:Wait`.
            (Some(one), _) if one.lifecycle_state.starts_with("Terminat") => Ok(()),
            (Some(_), _) => {
                let action = "TerminateInstanceInAutoScalingGroup";
                let sent = parameters([
                    ("InstanceId", machine),
                    ("ShouldDecrementDesiredCapacity", "false"),
                ]);
                self.query::<Done>(&AUTO_SCALING, action, &sent, Purpose::Change { session })
                    .await
                    .map(drop)
            }
            (None, _) => Err(ProviderError::Invalid(format!(
                "instance {machine} is in no Auto Scaling group of this account; choose another \
                 `external.replace`"
            ))),
        }
    }

    async fn is_terminated(&self, machine: &str) -> Result<bool, ProviderError> {
        Ok(matches!(self.state_of(machine).await?, Some(MachineState::Terminated)))
    }
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;

    use super::*;

    #[test]
    fn provider_id_yields_a_region_that_is_safe_in_a_host_name() {
        for (provider_id, region) in [
            ("aws:///us-east-1a/i-0abc", Some("us-east-1")),
            ("aws:///us-west-2-lax-1a/i-0abc", Some("us-west-2")),
            ("aws:///us-gov-west-1b/i-0abc", Some("us-gov-west-1")),
            ("aws:///other.example#1a/i-0abc", None),
            ("aws:///usw2-az2/sagemaker/cluster/hyperpod-i-0abc", None),
            ("gce://project/zone/i-0abc", None),
        ] {
            assert_eq!(ec2_machine(provider_id), region.map(|one| (one, "i-0abc")));
        }
    }

    #[test]
    fn fuzz_group_descriptions_and_provider_ids_decode_without_panic() {
        let seed = "<R><DescribeAutoScalingInstancesResult><AutoScalingInstances><member>\
                    <InstanceId>i-1</InstanceId><LifecycleState>InService</LifecycleState>\
                    </member></AutoScalingInstances></DescribeAutoScalingInstancesResult></R>";
        assert!(quick_xml::de::from_str::<Description>(seed).is_ok());
        let target = Target::text("aws-group", &["<member>", "/i-"]).seed(seed);
        target.seed("aws:///us-east-1a/i-0abc").check(|input| {
            let text = String::from_utf8_lossy(input);
            let _ = quick_xml::de::from_str::<Description>(&text);
            assert!(ec2_machine(&text).is_none_or(|(region, _)| !region.contains(['.', '/'])));
        });
    }
}

use std::collections::BTreeMap;

use super::{
    ec2::{Ec2, Purpose},
    wire::{Done, Reservations},
};
use crate::ProviderError;

/// Tags a running instance. EC2 can also tag a stopped instance, but that is not allowed here,
/// because the pool would consider the machine lost and replace it.
pub(super) async fn create(
    ec2: &Ec2,
    region: &str,
    id: &str,
    tags: &BTreeMap<String, String>,
) -> Result<(), ProviderError> {
    let wanted = vec![("InstanceId.1".to_owned(), id.to_owned())];
    let found: Reservations = ec2.call(region, "DescribeInstances", &wanted, Purpose::Read).await?;
    let mut instances = found.reservation_set.items.iter().flat_map(|one| &one.instances_set.items);
    if instances.any(|one| one.is_stopped()) {
        return Err(ProviderError::Invalid(format!("instance {id} is stopped; start it first")));
    }
    let mut parameters = vec![("ResourceId.1".to_owned(), id.to_owned())];
    for (number, (key, value)) in (1..).zip(tags) {
        parameters.push((format!("Tag.{number}.Key"), key.clone()));
        parameters.push((format!("Tag.{number}.Value"), value.clone()));
    }
    let change = Purpose::Change { session: 0 };
    ec2.call::<Done>(region, "CreateTags", &parameters, change).await.map(drop)
}

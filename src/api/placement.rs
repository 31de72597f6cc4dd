//! A node's provider, region, zone and instance type. Values that its agent does not report come
//! from the node's instance.

use navarch_fleet::{FleetState, Instance, Node};

pub(crate) struct Placement<'a> {
    pub(crate) provider: &'a str,
    pub(crate) region: &'a str,
    pub(crate) zone: &'a str,
    pub(crate) instance_type: &'a str,
}

impl<'a> Placement<'a> {
    pub(crate) fn of(fleet: &'a FleetState, node: &'a Node) -> Self {
        let instance = node.instance_id.as_ref().and_then(|id| fleet.instance(id.as_str()));
        let or = |stated: &'a str, field: fn(&Instance) -> &str| match instance {
            Some(instance) if stated.is_empty() => field(instance),
            _ => stated,
        };
        Self {
            provider: or(&node.provider, |instance| instance.provider.as_str()),
            region: or(&node.region, |instance| &instance.region),
            zone: or(&node.zone, |instance| &instance.zone),
            instance_type: or(&node.instance_type, |instance| &instance.instance_type),
        }
    }
}

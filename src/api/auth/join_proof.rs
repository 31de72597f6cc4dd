//! Machines that were bought for this group, and register with the proof of it.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, InstanceState};
use navarch_proto::api::RegisterNodeRequest;
use navarch_provider::user_data::Delivery;
use tonic::Status;

/// That the machine of `order` may make itself known as `node_id`. It waits until the purchase is in the log: before that nobody knows
/// which machine it is.
pub(crate) fn check(
    (fleet, order): (&FleetState, &str),
    node_id: &str,
    registers: bool,
) -> Result<(), Status> {
    if !registers {
        let message = format!("the proof of order {order} registers its machine, and nothing else");
        return Err(Status::permission_denied(message));
    }
    let Some(instance) = fleet.instance(order) else {
        // A group that was restored finds the machine by its tags.
        return Err(Status::failed_precondition(format!(
            "instance {order} is not known here yet; the agent tries again"
        )));
    };
    match &instance.provider_ref {
        None if instance.state == InstanceState::Provisioning => Err(Status::failed_precondition(
            format!("the purchase of instance {order} is not recorded yet; the agent tries again"),
        )),
        Some(known) if known.as_str() == node_id => Ok(()),
        known => {
            let known = known.as_ref().map_or("none", |known| known.as_str());
            Err(Status::permission_denied(format!(
                "the machine of instance {order} is {known}, and it registers as {node_id}; start its agent with --node-id auto, \
                 or have the adapter return the name of each order as the machine's id"
            )))
        }
    }
}

/// Says for the machine of `order` whose it is, whatever its agent says.
pub(crate) fn name(fleet: &FleetState, order: &str, request: &mut RegisterNodeRequest) {
    let Some(instance) = fleet.instance(order) else { return };
    instance.provider.as_str().clone_into(&mut request.provider);
    let labels = &mut request.metadata.get_or_insert_default().labels;
    labels.insert(navarch_fleet::INSTANCE_LABEL.to_owned(), order.to_owned());
    labels.insert(navarch_fleet::POOL_LABEL.to_owned(), instance.pool.as_str().to_owned());
}

/// Whether a node's machine was bought with a proof: then the token that all agents share does not speak for it.
pub(crate) fn proves_itself(fleet: &FleetState, node_id: &str) -> bool {
    let providers = fleet.spec().map_or(&[][..], |spec| &spec.providers).iter();
    let mut instances = providers.filter_map(|provider| {
        let instance = fleet.instance_by_ref(&provider.name, node_id)?;
        Some((provider, instance))
    });
    instances.any(|(provider, instance): (_, &Arc<Instance>)| {
        let pool = fleet
            .spec()
            .and_then(|spec| spec.pools.iter().find(|pool| pool.name == instance.pool.as_str()));
        instance.may_have_machine()
            && pool.is_some_and(|pool| Delivery::of(pool, provider).proves(pool))
    })
}

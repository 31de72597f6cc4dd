//! Registration of instances that Navarch launched. Each authenticates with the join credential
//! that it was given at launch.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, InstanceState};
use navarch_proto::api::RegisterNodeRequest;
use navarch_provider::user_data::Delivery;
use tonic::Status;

/// Checks that the instance `instance_id` may register as `node_id`. Returns a retryable
/// error until the launch result is in the log, because the provider's machine id is unknown before
/// that.
pub(crate) fn check(
    fleet: &FleetState,
    instance_id: &str,
    node_id: &str,
    registers: bool,
) -> Result<(), Status> {
    if !registers {
        let message = format!(
            "the join credential of instance {instance_id} can only be used to register \
             that instance"
        );
        return Err(Status::permission_denied(message));
    }
    let Some(instance) = fleet.instance(instance_id) else {
        // After a snapshot restore, the leader rediscovers unknown instances by their tags, so the
        // agent's retry can succeed.
        return Err(Status::failed_precondition(format!(
            "instance {instance_id} is not known to this replica yet; the agent will retry"
        )));
    };
    match &instance.provider_ref {
        None if instance.state == InstanceState::Provisioning => {
            Err(Status::failed_precondition(format!(
                "the launch of instance {instance_id} is not recorded yet; the agent will retry"
            )))
        }
        Some(known) if known.as_str() == node_id => Ok(()),
        known => {
            let known = known.as_ref().map_or("none", |known| known.as_str());
            Err(Status::permission_denied(format!(
                "instance {instance_id} has machine id {known}, but its agent registers as \
                 {node_id}; start the agent with --node-id auto, or have the provider adapter \
                 return the name of each launch request as the machine id"
            )))
        }
    }
}

/// Overwrites the provider, instance label and pool label in `request` with the values recorded for
/// the instance, regardless of what the agent sent.
pub(crate) fn apply_instance_identity(
    fleet: &FleetState,
    instance_id: &str,
    request: &mut RegisterNodeRequest,
) {
    let Some(instance) = fleet.instance(instance_id) else { return };
    instance.provider.as_str().clone_into(&mut request.provider);
    let labels = &mut request.metadata.get_or_insert_default().labels;
    labels.insert(navarch_fleet::INSTANCE_LABEL.to_owned(), instance_id.to_owned());
    labels.insert(navarch_fleet::POOL_LABEL.to_owned(), instance.pool.as_str().to_owned());
}

/// Returns whether the node's instance was launched with a join credential. Such a node cannot
/// register with the shared agent token.
pub(crate) fn has_launch_credential(fleet: &FleetState, node_id: &str) -> bool {
    // A registered node without a secret did not use a join credential, which always sets a secret.
    // It may keep using the shared agent token, because it may have been launched before its pool's
    // user data included the credential.
    if fleet.node(node_id).is_some_and(|node| node.secret.is_none()) {
        return false;
    }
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
            && pool.is_some_and(|pool| Delivery::of(pool, provider).has_join_credential(pool))
    })
}

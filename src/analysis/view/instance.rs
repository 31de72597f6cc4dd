//! Converts instances to API messages.

use navarch_fleet::{FleetState, Instance, LogTime, shell_command};
use navarch_proto::{api, fleet::act::State};

/// Converts the instance to its API message, without its pool's labels.
fn record_info(instance: &Instance) -> api::InstanceInfo {
    api::InstanceInfo {
        instance_id: instance.id.to_string(),
        provider: instance.provider.to_string(),
        region: instance.region.to_string(),
        zone: instance.zone.to_string(),
        instance_type: instance.instance_type.to_string(),
        state: api::InstanceState::from(instance.state).into(),
        pool_name: instance.pool.to_string(),
        created_at: Some(instance.created_at.to_timestamp()),
        ready_at: instance.ready_at.map(LogTime::to_timestamp),
        terminated_at: instance.terminated_at.map(LogTime::to_timestamp),
        node_id: instance.node_id.as_ref().map(ToString::to_string).unwrap_or_default(),
        status_message: instance.status_message.to_string(),
        provider_ref: instance.provider_ref.as_ref().map(ToString::to_string).unwrap_or_default(),
        revision: instance.revision.0,
        price_per_hour: instance.price_per_hour,
        stopped: instance.is_stopped(),
        ..api::InstanceInfo::default()
    }
}

/// Returns an instance's API message, including its pool's labels.
pub fn instance_info(fleet: &FleetState, instance: &Instance) -> api::InstanceInfo {
    let labels = fleet.pool_spec(instance.pool.as_str()).map(|spec| spec.labels.clone());
    let price = fleet.price_of(instance);
    api::InstanceInfo {
        price_per_hour: price.map_or(0.0, |price| price.per_hour),
        price_is_upper_bound: price.is_some_and(|price| price.is_upper_bound),
        labels: labels.unwrap_or_default().into_iter().collect(),
        observed: fleet.provider_spec(instance.provider.as_str()).is_some_and(|one| one.observes()),
        ..record_info(instance)
    }
}

/// Says what the termination of the instance's machine waits for.
pub fn termination_wait(fleet: &FleetState, instance: &Instance) -> String {
    let (id, act) = (instance.id.as_str(), instance.act());
    if fleet.node_of_instance(id).is_some_and(|node| node.delays_termination()) {
        let command = shell_command("instance terminate", id);
        return format!(
            "work that has started since the drain to end; `{command} --force` ends it"
        );
    }
    let verb = if act.state() == State::Accepted { "finish" } else { "accept" };
    match act.answer.as_str() {
        "" => "the provider to confirm the termination".to_owned(),
        answer if act.state() == State::Sent => format!(
            "the provider to accept the termination or, if that is no longer wanted, to show the \
             machine as running for 2 minutes; its last answer was: {answer}"
        ),
        answer => format!("the provider to {verb} the termination; its last answer was: {answer}"),
    }
}

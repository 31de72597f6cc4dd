//! Converts instances to API messages.

use navarch_proto::api;

use super::{model::Instance, state::InstanceState};
use crate::{compat::feature::Feature, state::FleetState, time::LogTime};

impl From<InstanceState> for api::InstanceState {
    fn from(state: InstanceState) -> Self {
        match state {
            InstanceState::Provisioning => Self::Provisioning,
            InstanceState::PendingRegistration => Self::PendingRegistration,
            InstanceState::Running => Self::Running,
            InstanceState::Terminating => Self::Terminating,
            InstanceState::Terminated => Self::Terminated,
            InstanceState::Failed => Self::Failed,
        }
    }
}

impl Instance {
    /// Converts the instance to its API message, without its pool's labels.
    pub fn to_info(&self) -> api::InstanceInfo {
        api::InstanceInfo {
            instance_id: self.id.to_string(),
            provider: self.provider.to_string(),
            region: self.region.to_string(),
            zone: self.zone.to_string(),
            instance_type: self.instance_type.to_string(),
            state: api::InstanceState::from(self.state).into(),
            pool_name: self.pool.to_string(),
            created_at: Some(self.created_at.to_timestamp()),
            ready_at: self.ready_at.map(LogTime::to_timestamp),
            terminated_at: self.terminated_at.map(LogTime::to_timestamp),
            node_id: self.node_id.as_ref().map(ToString::to_string).unwrap_or_default(),
            status_message: self.status_message.to_string(),
            provider_ref: self.provider_ref.as_ref().map(ToString::to_string).unwrap_or_default(),
            revision: self.revision.0,
            price_per_hour: self.price_per_hour,
            ..api::InstanceInfo::default()
        }
    }
}

impl FleetState {
    /// Returns an instance's API message, including its pool's labels.
    pub fn instance_info(&self, instance: &Instance) -> api::InstanceInfo {
        let labels = self.pool_spec(instance.pool.as_str()).map(|spec| spec.labels.clone());
        let price = self.price_of(instance);
        api::InstanceInfo {
            price_per_hour: price.map_or(0.0, |price| price.per_hour),
            price_is_upper_bound: price.is_some_and(|price| price.is_upper_bound),
            labels: labels.unwrap_or_default().into_iter().collect(),
            observed: self.supports(Feature::ObserveMode)
                && self.provider_spec(instance.provider.as_str()).is_some_and(|one| one.observes()),
            ..instance.to_info()
        }
    }
}

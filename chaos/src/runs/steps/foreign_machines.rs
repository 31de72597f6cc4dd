use std::sync::Arc;

use navarch_provider::{
    Order, OrderSpec, Provider as _,
    http::{HttpOptions, HttpProvider},
    labels,
};

use super::settle::tool_error;
use crate::{error::ChaosError, host::Host};

/// Launches instances directly at the fake cloud, bypassing Navarch.
#[derive(Clone)]
pub(super) struct ForeignMachines {
    cloud: Arc<HttpProvider>,
}

impl ForeignMachines {
    /// Creates a client for the fake cloud at `address`, given as `host:port`.
    pub(super) fn new(host: &Host, address: &str) -> Result<Self, ChaosError> {
        let options = HttpOptions::new(format!("http://{address}"), host.clock.clone());
        let cloud = HttpProvider::new(options);
        let cloud = cloud.map_err(|error| tool_error("the fake cloud")(error.to_string()))?;
        Ok(Self { cloud: Arc::new(cloud) })
    }

    /// Launches an instance tagged with `cluster_id` and returns its cloud ID. Its GPUs are idle,
    /// because Navarch does not terminate a busy orphaned instance unless a workload system (such
    /// as Kubernetes) can drain it.
    pub(super) async fn launch(&self, name: &str, cluster_id: &str) -> Result<String, ChaosError> {
        let spec = OrderSpec {
            name: name.to_owned(),
            instance_type: "h100-8x".to_owned(),
            labels: [(labels::CLUSTER, cluster_id), ("fake-cloud.idle", "true")]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..OrderSpec::default()
        };
        let order = Order { instance_id: name.to_owned(), request_body: spec.request_body() };
        let machine = self.cloud.order(&order, 0).await;
        let machine = machine.map_err(|error| tool_error("the fake cloud")(error.to_string()))?;
        Ok(machine.id)
    }
}

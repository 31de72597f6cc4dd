//! The standard gRPC reflection and health services.

use std::{sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;

use super::probes::readiness;
use crate::call::Api;

/// How often the health service's readiness status is refreshed.
const HEALTH_PERIOD: Duration = Duration::from_millis(500);
/// The service names that the health service reports on. The empty name means the whole replica.
const HEALTH_SERVICES: [&str; 4] =
    ["", "navarch.ControlPlaneService", "navarch.OperatorService", "navarch.ReplicaService"];

/// Returns the reflection and health routes, and a task that updates the health status until `stop`
/// is canceled.
pub fn services(
    api: &Arc<Api>,
    stop: CancellationToken,
) -> Result<(Routes, impl Future<Output = ()> + Send + use<>), tonic_reflection::server::Error> {
    let (reporter, health) = tonic_health::server::health_reporter();
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(navarch_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let routes = Routes::default()
        .add_service(health)
        .add_service(reflection().build_v1()?)
        .add_service(reflection().build_v1alpha()?)
        .prepare();

    let api = Arc::clone(api);
    let keep_health = async move {
        let watch = async {
            loop {
                let status = match readiness(&api).await {
                    Ok(()) => ServingStatus::Serving,
                    Err(_) => ServingStatus::NotServing,
                };
                for service in HEALTH_SERVICES {
                    reporter.set_service_status(service, status).await;
                }
                api.clock().sleep(HEALTH_PERIOD).await;
            }
        };
        stop.run_until_cancelled(watch).await;
    };
    Ok((routes, keep_health))
}

//! Handlers that query a provider on behalf of an operator.

use std::{sync::Arc, time::Duration};

use navarch_fleet::FleetState;
use navarch_proto::api::{InstanceTypeInfo, ListInstanceTypesRequest, ListInstanceTypesResponse};
use navarch_provider::{InstanceType, Provider, ProviderError};
use tonic::Status;

use crate::call::{Answer, Call};

/// The timeout for a provider call made on behalf of an operator.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(25);

/// Lists the instance types that a provider offers.
pub(crate) async fn list_instance_types(
    call: Call,
    request: ListInstanceTypesRequest,
) -> Result<Answer<ListInstanceTypesResponse>, Status> {
    let view = call.view().await?;
    let provider = provider(&call, &view.fleet, &request.provider)?;
    let types = within(&call, provider.instance_types()).await.map_err(|error| refused(&error))?;
    let mut types: Vec<_> = types.into_iter().map(|one| info(&request.provider, one)).collect();
    types.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(Answer { message: ListInstanceTypesResponse { types }, index: view.index })
}

fn info(provider: &str, one: InstanceType) -> InstanceTypeInfo {
    InstanceTypeInfo {
        provider: provider.to_owned(),
        name: one.name,
        gpu_type: one.gpu_type,
        gpu_count: one.gpu_count,
        vcpus: one.vcpus,
        memory_gb: one.memory_gb,
        price_per_hour: one.price_per_hour,
        regions: one.regions,
        available: one.available,
    }
}

pub(crate) fn provider(
    call: &Call,
    fleet: &FleetState,
    name: &str,
) -> Result<Arc<dyn Provider>, Status> {
    let Some(spec) = fleet.provider_spec(name) else {
        let known = fleet.spec().map_or(&[][..], |spec| &spec.providers).iter();
        let known = known.map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ");
        let message = format!("there is no provider {name:?}; configured providers: {known}");
        return Err(Status::not_found(message));
    };
    let source = call.api.providers.get();
    let source = source
        .ok_or_else(|| Status::unavailable("this replica is not set up to call providers"))?;
    source(spec).map_err(Status::failed_precondition)
}

pub(crate) async fn within<T>(
    call: &Call,
    provider_call: impl Future<Output = Result<T, ProviderError>>,
) -> Result<T, ProviderError> {
    let late =
        |_| Err(ProviderError::Unanswered(format!("no response within {PROVIDER_TIMEOUT:?}")));
    call.api.clock().timeout(PROVIDER_TIMEOUT, provider_call).await.unwrap_or_else(late)
}

pub(crate) fn refused(error: &ProviderError) -> Status {
    match error {
        ProviderError::Unreachable(_)
        | ProviderError::Unanswered(_)
        | ProviderError::RateLimited { .. } => Status::unavailable(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

//! Handlers that query a provider on behalf of an operator.

use std::{sync::Arc, time::Duration};

use navarch_fleet::FleetState;
use navarch_proto::api::{
    CheckProviderRequest, CheckProviderResponse, InstanceTypeInfo, ListInstanceTypesRequest,
    ListInstanceTypesResponse, ProviderCheck,
};
use navarch_provider::{InstanceType, Provider, ProviderError, labels};
use tonic::Status;

use super::adopt_mode::cluster_id;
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

/// Checks the provider access that Navarch needs, without launching anything.
pub(crate) async fn check_provider(
    call: Call,
    request: CheckProviderRequest,
) -> Result<Answer<CheckProviderResponse>, Status> {
    let view = call.view().await?;
    let mut checks = Vec::new();
    let mut note = |topic: &str, result: Result<String, String>| {
        let (passed, text) = match result {
            Ok(text) => (true, text),
            Err(text) => (false, text),
        };
        checks.push(ProviderCheck { topic: topic.to_owned(), passed, text });
    };
    match provider(&call, &view.fleet, &request.provider) {
        Err(status) => note("configuration", Err(status.message().to_owned())),
        Ok(provider) => {
            let count = |what: &str, count: usize| Ok(format!("{count} {what}"));
            let to_message = |error: ProviderError| Err(error.to_string());
            let cluster_id = cluster_id(&call.api, &view.fleet);
            let label = (labels::CLUSTER, cluster_id.as_str());
            let listed = within(&call, provider.list(label)).await;
            note(
                "list machines",
                listed.map_or_else(to_message, |one| count("in this group", one.len())),
            );
            let types = within(&call, provider.instance_types()).await;
            note(
                "list instance types",
                types.map_or_else(to_message, |one| count("with GPUs", one.len())),
            );
            if let Some(result) = provider.may_order().await {
                note("buy machines", result.map_or_else(to_message, |()| Ok("allowed".to_owned())));
            }
        }
    }
    Ok(Answer { message: CheckProviderResponse { checks }, index: view.index })
}

pub(super) fn provider(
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

pub(super) async fn within<T>(
    call: &Call,
    provider_call: impl Future<Output = Result<T, ProviderError>>,
) -> Result<T, ProviderError> {
    let late =
        |_| Err(ProviderError::Unanswered(format!("no response within {PROVIDER_TIMEOUT:?}")));
    call.api.clock().timeout(PROVIDER_TIMEOUT, provider_call).await.unwrap_or_else(late)
}

pub(super) fn refused(error: &ProviderError) -> Status {
    match error {
        ProviderError::Unreachable(_)
        | ProviderError::Unanswered(_)
        | ProviderError::RateLimited { .. } => Status::unavailable(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

use navarch_config::{configured, export};
use navarch_fleet::FleetState;
use navarch_proto::{
    api::{
        ConfigRevision, GetConfigRequest, GetConfigResponse, ListConfigRevisionsRequest,
        ListConfigRevisionsResponse,
    },
    fleet::FleetSpec,
};
use tonic::Status;

use super::secrets;
use crate::call::{Answer, Call};

pub(crate) async fn get_config(
    call: Call,
    request: GetConfigRequest,
) -> Result<Answer<GetConfigResponse>, Status> {
    let (view, sees_all) = (call.view().await?, call.context.principal.scope().is_all());
    if request.revision > 0 && !sees_all {
        return Err(Status::permission_denied(
            "only an operator of all pools may read earlier revisions of the configuration",
        ));
    }
    let mut spec = revision(&view.fleet, request.revision)?;
    secrets::hide(&call, &mut spec);
    if let Some(name) =
        request.pools.iter().find(|name| !spec.pools.iter().any(|pool| pool.name == **name))
    {
        return Err(Status::not_found(format!("the configuration has no pool {name}")));
    }
    let message = if sees_all && request.pools.is_empty() {
        let yaml = export(&spec).write();
        // Parse the exported configuration again and warn of errors, because this release may
        // reject what an earlier release stored.
        let warnings = match navarch_config::parse_fleet(&yaml, "") {
            Ok(again) => navarch_config::diff(&spec, &again),
            Err(error) => vec![error.to_string()],
        };
        GetConfigResponse { yaml, warnings }
    } else {
        spec.pools.retain(|pool| request.pools.is_empty() || request.pools.contains(&pool.name));
        GetConfigResponse {
            yaml: export(&FleetSpec { pools: spec.pools, ..FleetSpec::default() }).write(),
            warnings: Vec::new(),
        }
    };
    Ok(Answer { message, index: view.index })
}

pub(crate) async fn list_config_revisions(
    call: Call,
    _: ListConfigRevisionsRequest,
) -> Result<Answer<ListConfigRevisionsResponse>, Status> {
    let view = call.view().await?;
    let mut revisions: Vec<_> =
        view.fleet.spec_history().filter_map(|(_, one)| one.info.clone()).collect();
    if revisions.is_empty() && view.fleet.spec().is_some() {
        revisions
            .push(ConfigRevision { revision: view.fleet.spec_revision(), ..Default::default() });
    }
    Ok(Answer { message: ListConfigRevisionsResponse { revisions }, index: view.index })
}

/// Returns revision `number` of the configuration, or the current revision if `number` is 0.
pub(crate) fn revision(fleet: &FleetState, number: u64) -> Result<FleetSpec, Status> {
    if [0, fleet.spec_revision()].contains(&number) {
        return fleet.spec().map(|spec| configured(spec)).ok_or_else(|| {
            Status::not_found("the fleet has no configuration yet; run `navarch apply`")
        });
    }
    let kept = fleet.spec_history().find(|(kept, _)| *kept == number);
    kept.and_then(|(_, one)| one.spec.as_ref()).map(configured).ok_or_else(|| {
        Status::not_found(format!(
            "there is no revision {number}; `navarch config history` lists those that are kept"
        ))
    })
}

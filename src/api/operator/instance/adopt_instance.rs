//! Adopts a running machine into a pool in three steps. The call can safely be interrupted after
//! any step, and repeating it completes the adoption.
//!
//! 1. The machine gets only the provider tag. This proves that the provider can tag it, and no
//!    controller searches for that tag.
//! 2. One log entry records the machine and changes the pool's target.
//! 3. The machine gets the cluster tag. Before step 2, that tag would have made it an orphan.

use std::collections::BTreeMap;

use navarch_analysis::instance_info;
use navarch_fleet::{FleetState, Instance, InstanceState};
use navarch_proto::{
    api::{AdoptInstanceRequest, AdoptInstanceResponse},
    fleet::{AdoptMachine, proposal::Kind},
};
use navarch_provider::{Machine, MachineState, Provider, ProviderError, drift, labels};
use tonic::Status;

use super::adopt_mode::cluster_id;
use crate::{
    call::{Answer, Call},
    errors::{from_rejection, with_clear_faults},
    operator::provider::providers::{provider, refused, within},
};

pub(crate) async fn adopt_instance(
    call: Call,
    request: AdoptInstanceRequest,
) -> Result<Answer<AdoptInstanceResponse>, Status> {
    let AdoptInstanceRequest { provider: name, provider_ref: id, pool, .. } = &request;
    let view = call.view().await?;
    let provider = provider(&call, &view.fleet, name)?;
    let known = view.fleet.instance_by_ref(name, id);
    let index = match known.filter(|known| known.is_live() && known.pool.as_str() == pool) {
        Some(_) => {
            read_machine(&call, &request, &view.fleet, &*provider).await?;
            view.index
        }
        None => record(&call, &request, &view.fleet, &*provider).await?,
    };
    // Look up the adopted machine's instance id in the fleet state, because a retried request keeps
    // the id that its first attempt assigned.
    let fleet = call.api.store.view().fleet;
    let Some(instance) = fleet.instance_by_ref(name, id) else {
        return Err(Status::aborted(format!(
            "the instance record of machine {id} no longer exists; run the command again"
        )));
    };
    let tags = tags(cluster_id(&call.api, &fleet), &fleet, instance);
    within(&call, provider.set_labels(id, &tags)).await.map_err(|error| {
        let outcome = format!(
            "the machine was added to pool {pool}, but without its tags Navarch would not find \
             it after a snapshot restore; run the command again"
        );
        not_tagged(&request, &error, &outcome)
    })?;
    let instance = Some(instance_info(&fleet, instance));
    Ok(Answer { message: AdoptInstanceResponse { instance }, index })
}

/// Validates the request, tags the machine with its provider's name, and records the machine in the
/// Raft log. Returns the index of the log entry.
async fn record(
    call: &Call,
    request: &AdoptInstanceRequest,
    fleet: &FleetState,
    provider: &dyn Provider,
) -> Result<u64, Status> {
    let AdoptInstanceRequest { provider: name, provider_ref: id, pool, reason } = request;
    // The creation time is omitted so that the machine's earlier cost does not count against the
    // pool's cost budget.
    let adopt = AdoptMachine {
        instance_id: format!("i-{}", call.api.new_id().replace('-', "")),
        pool: pool.clone(),
        provider: name.clone(),
        provider_ref: id.clone(),
        reason: if reason.is_empty() { "adopted by an operator" } else { reason }.to_owned(),
        by_operator: true,
        ..AdoptMachine::default()
    };
    let checked = fleet.check_adoption(&adopt).map_err(|rejection| from_rejection(&rejection));
    let is_unhealthy = fleet.node(id).is_some_and(|node| node.health.latched);
    checked.map_err(|one| if is_unhealthy { with_clear_faults(one) } else { one })?;
    let machine = read_machine(call, request, fleet, provider).await?;
    check_fit(fleet, request, &machine).map_err(Status::failed_precondition)?;
    let probe = BTreeMap::from([(labels::PROVIDER.to_owned(), name.clone())]);
    let tagged = within(call, provider.set_labels(id, &probe)).await;
    tagged.map_err(|error| not_tagged(request, &error, "the machine was not added to the pool"))?;
    let Machine { region, zone, instance_type, price_per_hour, .. } = machine;
    let adopt = AdoptMachine { region, zone, instance_type, price_per_hour, ..adopt };
    let author = call.operator_once("AdoptInstance", request);
    let committed = call.propose(Kind::AdoptMachine(adopt), &author).await?;
    Ok(committed.index)
}

async fn read_machine(
    call: &Call,
    request: &AdoptInstanceRequest,
    fleet: &FleetState,
    provider: &dyn Provider,
) -> Result<Machine, Status> {
    let AdoptInstanceRequest { provider: name, provider_ref: id, .. } = request;
    let machine = within(call, provider.get(id)).await.map_err(|error| refused(&error))?;
    let machine =
        machine.ok_or_else(|| Status::not_found(format!("provider {name} has no machine {id}")))?;
    check_machine(fleet, &cluster_id(&call.api, fleet), &machine)
        .map_err(Status::failed_precondition)?;
    Ok(machine)
}

/// Checks that the machine is running and does not belong to another cluster or to a pending launch
/// of this cluster.
fn check_machine(fleet: &FleetState, cluster_id: &str, machine: &Machine) -> Result<(), String> {
    let Machine { id, state, labels: tags, .. } = machine;
    if *state != MachineState::Running {
        return Err(format!(
            "machine {id} is {state}; only a running machine can be adopted into a pool"
        ));
    }
    let owner = tags.get(labels::CLUSTER).filter(|owner| !owner.is_empty());
    if let Some(owner) = owner.filter(|owner| *owner != cluster_id) {
        return Err(format!(
            "machine {id} belongs to cluster {owner}, which could terminate it; if that cluster no longer manages it, delete its \
             tag {}",
            labels::CLUSTER
        ));
    }
    let launch = tags.get(labels::INSTANCE).and_then(|id| fleet.instance(id));
    match launch.filter(|launch| launch.state == InstanceState::Provisioning) {
        None => Ok(()),
        Some(launch) => Err(format!(
            "machine {id} is already managed: it was launched as instance {} of pool {}, and \
             needs no adoption",
            launch.id, launch.pool
        )),
    }
}

/// Checks that the machine's type, region and zone match the pool, because it will count as a
/// regular instance of the pool.
fn check_fit(
    fleet: &FleetState,
    request: &AdoptInstanceRequest,
    machine: &Machine,
) -> Result<(), String> {
    let AdoptInstanceRequest { provider, pool: name, .. } = request;
    let (Some(pool), Some(spec)) = (fleet.pool_spec(name), fleet.provider_spec(provider)) else {
        return Err(format!("pool {name} is not configured"));
    };
    let fits = |what: &str, allowed: &[String], value: &str| {
        // A machine's attribute also matches the pool if it is empty (unknown), or if the pool
        // leaves that attribute empty (any value).
        let allows = |one: &String| one.is_empty() || one == value;
        if value.is_empty() || allowed.is_empty() || allowed.iter().any(allows) {
            return Ok(());
        }
        let (id, allowed) = (&machine.id, allowed.join(", "));
        Err(format!("the {what} of machine {id} is {value}, and pool {name} uses {allowed}"))
    };
    let mut fit = Err(format!("pool {name} does not use provider {provider}"));
    for entry in pool.providers.iter().filter(|entry| entry.name == *provider) {
        let instance_type = drift::instance_type(pool, entry, spec)?;
        let mut types = drift::known_types(entry, instance_type, 0);
        types.retain(|one| drift::is_spot(one));
        types.push(instance_type.to_owned());
        fit = fit.or_else(|_| {
            fits("instance type", &types, &machine.instance_type)?;
            fits("region", drift::regions(pool, entry, spec), &machine.region)?;
            fits("zone", &pool.zones, &machine.zone)
        });
    }
    fit.map_err(|reason| {
        format!("{reason}; choose another pool, or change this pool's configuration")
    })
}

/// Returns the tags that the machine would have if the group had launched it.
fn tags(cluster_id: String, fleet: &FleetState, instance: &Instance) -> BTreeMap<String, String> {
    let restored_ms = fleet.restored_ms();
    let restored = (restored_ms > 0).then(|| (labels::RESTORED, restored_ms.to_string()));
    let tags = [
        (labels::CLUSTER, cluster_id),
        (labels::POOL, instance.pool.to_string()),
        (labels::INSTANCE, instance.id.to_string()),
        (labels::PROVIDER, instance.provider.to_string()),
    ];
    tags.into_iter().chain(restored).map(|(key, value)| (key.to_owned(), value)).collect()
}

fn not_tagged(request: &AdoptInstanceRequest, error: &ProviderError, outcome: &str) -> Status {
    let AdoptInstanceRequest { provider, provider_ref: id, .. } = request;
    let reason = match error {
        // The full message of `ProviderError::Invalid` refers to a launch, so only its reason is
        // shown.
        ProviderError::Invalid(reason) => reason.clone(),
        other => other.to_string(),
    };
    let message = format!("provider {provider} did not tag machine {id}: {reason}; {outcome}");
    Status::new(refused(error).code(), message)
}

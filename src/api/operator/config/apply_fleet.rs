use std::collections::BTreeSet;

use navarch_config::{configured, unenforceable_budget};
use navarch_fleet::FleetState;
use navarch_health::Policy;
use navarch_proto::{
    api::{ApplyFleetRequest, ApplyFleetResponse},
    fleet::{ApplyFleetSpec, FleetSpec, PoolSpec, proposal::Kind},
};
use navarch_provider::launch::EXAMPLE_INSTANCE;
use navarch_store::View;
use navarch_util::plural;
use tonic::{Code, Status};

use super::{
    config_access, dropped_workloads,
    get_config::revision,
    moved_providers,
    observe_mode::{cordon_changes, pending_terminations, released_operations},
    pool_operator, secrets, shrinking_pools,
};
use crate::call::{Answer, Call};

/// Changes the fleet's configuration. A dry run only reports the changes.
pub(crate) async fn apply_fleet(
    call: Call,
    request: ApplyFleetRequest,
) -> Result<Answer<ApplyFleetResponse>, Status> {
    let scope = call.context.principal.scope();
    let is_in_scope = !request.pools.is_empty() && request.pools.iter().all(|pool| scope.has(pool));
    if !scope.is_all() && !is_in_scope {
        let pools: Vec<_> = scope.pools().iter().map(ToString::to_string).collect();
        return Err(Status::permission_denied(format!(
            "{} is limited to pool {}; use --pool to apply only the pools that it may change",
            call.context.principal.name(),
            pools.join(", ")
        )));
    }
    loop {
        let view = call.api.store.view();
        match attempt(&call, &request, &view).await {
            // Another configuration change was committed first, so merge and authorize this request
            // again.
            Err(status)
                if status.code() == Code::Aborted
                    && call.api.store.view().fleet.spec_revision()
                        != view.fleet.spec_revision() => {}
            result => return result,
        }
    }
}

fn proposal(
    fleet: &FleetState,
    request: &ApplyFleetRequest,
    wanted: FleetSpec,
    changes: &[String],
) -> Kind {
    Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec: Some(wanted),
        force: request.force,
        reason: request.reason.clone(),
        if_unchanged: true,
        changes: changes.join("; "),
        compared_revision: fleet.spec_revision(),
        ..ApplyFleetSpec::default()
    })
}

async fn attempt(
    call: &Call,
    request: &ApplyFleetRequest,
    view: &View,
) -> Result<Answer<ApplyFleetResponse>, Status> {
    let (fleet, scope) = (&view.fleet, call.context.principal.scope());
    let present = fleet.spec().map_or_else(FleetSpec::default, |spec| FleetSpec::clone(spec));
    let (mut wanted, mut warnings) = wanted(request, fleet, &present)?;
    secrets::restore(&present, &mut wanted)?;
    warnings.extend(check_policy(&mut wanted)?.filter(|_| request.pools.is_empty()));
    if !scope.is_all() {
        pool_operator::check(&present, &wanted)?;
    }
    config_access::require_admin_for_new_destinations(call, &present, &wanted)?;
    secrets::check_new(call, &present, &wanted)?;
    if scope.is_all() {
        warnings.extend(secrets::withheld(call, &wanted));
    }
    check_budgets(&present, &wanted)?;
    warnings.extend(moved_providers::check(fleet, &wanted, request.force)?);
    if request.dry_run && !request.force {
        warnings.extend(fleet.changed_clouds(&wanted));
    }
    warnings.extend(dropped_workloads::check(fleet, &wanted, request.force, request.dry_run)?);
    let next = fleet.with_modes_of(&wanted).map_err(|why| crate::errors::from_rejection(&why))?;
    let changed = wanted.pools.iter().filter(|pool| fleet.pool_spec(&pool.name) != Some(*pool));
    warnings.extend(changed.filter_map(|pool| fleet.evidence_warning(pool)));
    warnings.extend(boot_warnings(call, fleet, &wanted));
    let left = |block: &str, name: &str| left(fleet, block, name, request.force);
    let added = wanted.pools.iter().filter(|pool| fleet.pool_spec(&pool.name).is_none());
    let warnings = warnings.iter().map(|warning| format!("warning: {warning}"));
    let mut message = ApplyFleetResponse {
        changes: navarch_config::diff_with_removal_notes(&present, &wanted, left),
        applied: false,
        released_operations: released_operations(fleet, &next, &mut call.api.gate(view)),
        drift: navarch_rollout::drift_changes(fleet, &wanted),
        notes: warnings.chain(added.map(|pool| describe_new_pool(fleet, &wanted, pool))).collect(),
    };
    message.changes.extend(pending_terminations(fleet, &next));
    message.notes.extend(cordon_changes(&fleet.within(&scope), &next));
    message.notes.extend(shrinking_pools::check(&call.api, fleet, &next, request)?);
    message.notes.extend(describe_new_checks(fleet, &wanted));
    message.drift.retain(|one| scope.has(&one.pool));
    message.released_operations.retain(|one| scope.has(&one.pool));
    // A retried request is proposed to the Raft log even if nothing would change, because its first
    // attempt may have applied the configuration already.
    if message.changes.is_empty() && (request.dry_run || !call.context.may_be_retry) {
        return Ok(Answer { message, index: view.index });
    }
    let apply = proposal(fleet, request, wanted, &message.changes);
    if request.dry_run {
        let checked = call.api.store.check_level(&apply).await;
        checked.map_err(|error| crate::errors::from_propose(&error))?;
        return Ok(Answer { message, index: view.index });
    }
    let committed = call.propose(apply, &call.operator_once("ApplyFleet", request)).await?;
    let changes = earlier_changes(call, fleet, committed.accepted.revision);
    message.changes = changes.unwrap_or(message.changes);
    Ok(Answer { message: ApplyFleetResponse { applied: true, ..message }, index: committed.index })
}

/// Returns why the machines of changed pools and providers could not start their agents.
fn boot_warnings(call: &Call, fleet: &FleetState, wanted: &FleetSpec) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    let Some(delivery) = call.api.delivery.get() else { return warnings };
    for pool in &wanted.pools {
        let name = &pool.name;
        for entry in &pool.providers {
            let provider = wanted.providers.iter().find(|one| one.name == entry.name);
            let is_changed =
                fleet.pool_spec(name) != Some(pool) || fleet.provider_spec(&entry.name) != provider;
            let Some(provider) = provider.filter(|_| is_changed) else { continue };
            let boot = delivery.plan(pool, entry, provider, EXAMPLE_INSTANCE);
            let held = format!("pool {name} will launch nothing at {}", entry.name);
            warnings.extend(boot.faults.iter().map(|why| format!("{held}: {why}")));
            warnings.extend(boot.doubts.iter().map(|why| format!("pool {name}: {why}")));
        }
    }
    warnings
}

/// Returns the changes of configuration `revision` if an earlier attempt of this call created it.
fn earlier_changes(call: &Call, fleet: &FleetState, revision: u64) -> Option<Vec<String>> {
    let (_, earlier) = fleet
        .spec_history()
        .find(|(number, one)| *number == revision && *one.request_id == *call.context.request_id)?;
    let info = earlier.info.as_ref().filter(|info| info.actor == call.context.principal.name())?;
    Some(info.changes.clone())
}

/// Returns a warning if the enabled health checks change, because agents receive that list only
/// when they register.
fn describe_new_checks(fleet: &FleetState, wanted: &FleetSpec) -> Option<String> {
    let checks = &wanted.settings.as_ref()?.enabled_health_checks;
    (*checks != fleet.settings().enabled_health_checks && fleet.node_count() > 0).then(|| {
        "warning: running agents keep the old server.enabled_health_checks until restarted"
            .to_owned()
    })
}

/// Returns the requested configuration, and the warnings that only the server can detect.
fn wanted(
    request: &ApplyFleetRequest,
    fleet: &FleetState,
    present: &FleetSpec,
) -> Result<(FleetSpec, Vec<String>), Status> {
    let ApplyFleetRequest { yaml, policy_yaml, files, pools, .. } = request;
    let parsed = match (request.rollback_to, pools.is_empty()) {
        (0, true) => navarch_config::parse_fleet_with(yaml, policy_yaml, files)
            .map(|spec| (spec, Vec::new())),
        (0, false) => navarch_config::with_pools(configured(present), yaml, files, pools),
        (number, true) if yaml.is_empty() => Ok((revision(fleet, number)?, Vec::new())),
        _ => {
            return Err(Status::invalid_argument(
                "rollback_to cannot be combined with yaml or pools",
            ));
        }
    };
    parsed.map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Checks that the health policy compiles, so that an invalid policy never enters the Raft log.
/// Returns its warning.
fn check_policy(wanted: &mut FleetSpec) -> Result<Option<String>, Status> {
    let policy = Policy::complete(&mut wanted.policy_yaml)
        .map_err(|error| Status::invalid_argument(format!("health policy: {error}")))?;
    Ok(policy.warning())
}

/// Refuses a cost budget that could not stop its pool's growth. One that is already stored passes, so
/// that it does not block unrelated changes.
fn check_budgets(present: &FleetSpec, wanted: &FleetSpec) -> Result<(), Status> {
    let mut problems = Vec::new();
    for pool in wanted.pools.iter().filter(|pool| pool.budget.is_some()) {
        let old =
            present.pools.iter().find(|old| old.name == pool.name && old.budget == pool.budget);
        let known = old.map(|old| unenforceable_budget(present, old)).unwrap_or_default();
        let found = unenforceable_budget(wanted, pool);
        problems.extend(found.into_iter().filter(|problem| !known.contains(problem)));
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(Status::invalid_argument(problems.join(". Also, ")))
}

/// Describes a new pool's size. Adds its cost if the price at its first provider is known from the
/// configuration or from a running machine.
pub(crate) fn describe_new_pool(fleet: &FleetState, wanted: &FleetSpec, pool: &PoolSpec) -> String {
    let PoolSpec { name, max_nodes, instance_type, .. } = pool;
    if pool.external.is_some() {
        let mode = navarch_fleet::Mode::of(pool);
        return format!("new pool {name}: external, in {mode} mode: {}", mode.effect());
    }
    let min_nodes = pool.min_nodes.saturating_add(pool.spares).min(*max_nodes);
    let price = || {
        let entry = pool.providers.iter().min_by_key(|entry| entry.priority)?;
        let provider = wanted.providers.iter().find(|one| one.name == entry.name)?;
        let named =
            if entry.instance_type.is_empty() { instance_type } else { &entry.instance_type };
        let native = navarch_config::ProviderType::of(provider)?.native_instance_type(named)?;
        let market = navarch_config::market_of(&entry.market, &entry.reservation);
        let running = fleet.billed_instances().filter(|one| {
            one.provider.as_str() == entry.name && [named, native].contains(&&*one.instance_type)
        });
        let paid =
            running.filter(|one| *one.market == *market).filter_map(|one| fleet.price_of(one));
        let paid = paid.filter(|price| !price.is_upper_bound).map(|price| price.per_hour).next();
        navarch_config::price(provider, native, market).or(paid)
    };
    let cost = price().map_or("the price of its machines is not known yet".to_owned(), |price| {
        format!(
            "about ${:.0} to ${:.0} per hour",
            price * f64::from(min_nodes),
            price * f64::from(*max_nodes)
        )
    });
    format!("new pool {name}: {min_nodes} to {max_nodes} machines of type {instance_type}; {cost}")
}

/// Describes what happens to the machines of a removed pool or provider, as a suffix for its line
/// in the diff.
fn left(fleet: &FleetState, block: &str, name: &str, force: bool) -> String {
    if block == "pools" && fleet.member_count(name).is_some_and(|count| count > 0) {
        return ", once its nodes have left (they keep running, and are not repaired)".to_owned();
    }
    let (machines, verb) = match block {
        "pools" => (fleet.pool_counts(name).occupancy(), "draining"),
        _ => (fleet.machines_at(name), "after terminating"),
    };
    let noun = plural(machines, "machine", "machines");
    match (machines, force) {
        (0, _) => String::new(),
        (_, true) => format!(", {verb} {machines} {noun}"),
        (_, false) => format!(", {verb} {machines} {noun} (needs --force)"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_host::{SharedRng, SystemSpawner};
    use navarch_store::testing::TestGroup;

    use super::*;
    use crate::{
        auth::principal::Principal, local::LocalApi, operator::instance::held_machines_test::apply,
    };

    #[tokio::test(flavor = "current_thread")]
    async fn cost_budget_that_holds_without_a_price_is_refused_unless_it_is_already_stored() {
        let (store, _) = TestGroup::new().leading(1);
        let (spawner, rng) = (SystemSpawner::current(), SharedRng::seeded(1));
        let api = LocalApi::new(store.clone(), Arc::default(), spawner, rng);
        let file = |prices: &str, dollars: u32, max_nodes: u32| {
            format!(
                "providers: {{c: {{type: aws, region: r, prices: {{{prices}}}}}}}\n\
                 pools: {{a: {{provider: c, instance_type: t, max_nodes: {max_nodes}, \
                 budget: {{dollars_a_month: {dollars}, then: hold}}}}}}"
            )
        };
        let refusal = async |yaml: String| {
            let request =
                ApplyFleetRequest { yaml, dry_run: true, force: true, ..Default::default() };
            apply_fleet(api.call(Principal::Operator), request).await.err()
        };
        let keep = |yaml: String| apply(&store, navarch_config::parse_fleet(&yaml, "").unwrap());
        let status = refusal(file("", 5, 2)).await.unwrap();
        assert!(status.message().contains("add t to the provider's `prices`"), "{status}");
        keep(file("t: 1", 5, 2));
        assert!(refusal(file("", 5, 2)).await.is_some(), "the price is removed");
        keep(file("", 5, 2));
        assert!(refusal(file("", 5, 3)).await.is_none());
        assert!(refusal(file("", 6, 2)).await.is_some());
        assert!(refusal(file("t: 1", 6, 2)).await.is_none());
    }
}

use std::collections::{BTreeMap, HashMap};

use navarch_analysis::{breakers_to_show, operation_info};
use navarch_fleet::{Drain, FleetState, LogTime, Mode, Node, OperationState, SchedulingState};
use navarch_proto::{
    api::{GetFleetStatusRequest, GetFleetStatusResponse, InstanceState},
    fleet::{ProviderSpec, RuleRemarkKind},
};
use navarch_store::{View, liveness::Liveness};
use navarch_util::plural;
use tonic::Status;

use super::{
    breaker::list_breakers::line,
    instance::adopt_mode::{adopt_mode, cluster_id},
    node::long_maintenance::long_maintenance,
};
use crate::{
    call::{Answer, Api, Call},
    group::backup_status::backup_status,
    node_counts::NodeCounts,
    problem_list::{MAX_PROBLEMS, ProblemList},
};

/// The maximum number of nodes listed as out of service.
const MAX_UNHEALTHY: usize = 20;

/// The maximum number of example node ids listed per warning.
const MAX_NAMED: usize = 5;

/// Returns a summary of the fleet from this replica's local state.
pub(crate) async fn get_fleet_status(
    call: Call,
    request: GetFleetStatusRequest,
) -> Result<Answer<GetFleetStatusResponse>, Status> {
    call.require_member()?;
    let view = call.local_view();
    let sees_all = call.context.principal.scope().is_all();
    let state_hash = match request.include_state_hash {
        true if sees_all => state_hash(&call.api, &view).await,
        _ => String::new(),
    };
    let fleet = &view.fleet;
    let (now, watched) = (call.api.store.log_time(), call.api.watched_until(fleet));
    let open_breakers: Vec<_> = breakers_to_show(fleet, now).collect();
    let single = call.api.liveness.single_replica_nodes(fleet);
    let pools =
        fleet.pools().map(|pool| crate::pool_info::info(fleet, &call.api.liveness, pool, watched));
    let message = GetFleetStatusResponse {
        cluster_id: cluster_id(&call.api, fleet),
        session: fleet.session().id.0,
        log_time: Some(LogTime::from_ms(fleet.log_time_ms()).to_timestamp()),
        applied_index: view.index,
        state_hash,
        nodes_by_status: nodes_by_status(&view),
        drained_nodes: drained_nodes(fleet),
        instances_by_state: instances_by_state(&view),
        pools: pools.collect(),
        // Controller reports can mention any pool, so scoped tokens do not get them.
        controllers: if sees_all { (call.api.reports)() } else { Vec::new() },
        breakers: open_breakers.iter().map(line).chain(refusals(&call.api, fleet, now)).collect(),
        adopt_mode: adopt_mode(&call.api, fleet),
        pause: fleet.fleet_pause().cloned(),
        failing_rules: failing_rules(&call.api, fleet),
        open_breakers,
        level: fleet.level(),
        backup: backup_status(&call.api, fleet).filter(|_| sees_all),
        superseded: fleet.superseded().unwrap_or_default(),
        cost_warnings: crate::unpriced::cost_warnings(fleet),
        repair_warnings: repair_warnings(fleet),
        provider_warnings: if sees_all { provider_warnings(&call.api, fleet) } else { Vec::new() },
        weaknesses: if sees_all { call.api.security_warnings() } else { Vec::new() },
        duplicate_node_ids: call
            .api
            .liveness
            .duplicates(now.as_ms())
            .into_iter()
            .filter(|id| sees_all || fleet.node(id).is_some())
            .take(MAX_NAMED)
            .collect(),
        single_replica_nodes: u32::try_from(single.len()).unwrap_or(u32::MAX),
        single_replica_node_ids: single
            .iter()
            .take(MAX_NAMED)
            .map(|one| one.id.to_string())
            .collect(),
        ..needing_attention(&call, &view, now)
    };
    Ok(Answer { message, index: view.index })
}

/// Names the pools that repair nothing, in one sentence for each reason.
fn repair_warnings(fleet: &FleetState) -> Vec<String> {
    let observes = |name: &str| fleet.provider_spec(name).is_some_and(ProviderSpec::observes);
    let mut pools = BTreeMap::<_, Vec<_>>::new();
    let specs = fleet.pools().filter_map(|pool| fleet.pool_spec(pool.name.as_str()));
    for spec in specs.filter(|spec| !spec.retiring) {
        let reason = match Mode::of(spec) {
            _ if !spec.auto_replace && spec.repair.is_empty() => {
                "`health.auto_replace: false` or `repair: []`".to_owned()
            }
            mode if mode < Mode::Repair => format!("`mode: {mode}`"),
            _ if spec.external.is_none()
                && spec.providers.iter().all(|one| observes(&one.name)) =>
            {
                "providers with `mode: observe`".to_owned()
            }
            _ => continue,
        };
        pools.entry(reason).or_default().push(spec.name.as_str());
    }
    let sentence = |(reason, names): (String, Vec<&str>)| {
        let noun = plural(names.len(), "pool", "pools");
        format!("off in {noun} {} ({reason})", names.join(", "))
    };
    pools.into_iter().map(sentence).collect()
}

/// Describes the providers whose last call failed, if this replica leads.
fn provider_warnings(api: &Api, fleet: &FleetState) -> Vec<String> {
    let spec = fleet.spec().filter(|_| api.store.leadership_state().session().is_some());
    let providers = spec.into_iter().flat_map(|spec| &spec.providers);
    providers.filter_map(|one| api.metrics.provider_calls.failure(&one.name)).collect()
}

/// Returns a warning that node loss detection is paused, if this replica is the leader and any
/// replica has recently turned clients away.
fn refusals(api: &Api, fleet: &FleetState, now: LogTime) -> Option<String> {
    api.store.leadership_state().session()?;
    api.liveness.refused_connections().warning(fleet, now.as_ms()).map(str::to_owned)
}

/// Returns the nodes that are out of service, in the order of their states.
pub(super) fn out_of_service<'a>(
    fleet: &'a FleetState,
    liveness: &'a Liveness,
    now: LogTime,
) -> impl Iterator<Item = &'a Node> {
    let nodes = fleet.nodes().map(|node| (liveness.node_state(fleet, node, now), &**node));
    let mut nodes: Vec<_> = nodes.filter(|(state, _)| state.is_out_of_service()).collect();
    nodes.sort_by_key(|(state, _)| *state);
    nodes.into_iter().map(|(_, node)| node)
}

/// Returns the part of the status that has the problems and the states of the nodes.
fn needing_attention(call: &Call, view: &View, now: LogTime) -> GetFleetStatusResponse {
    let (api, scope) = (&call.api, call.context.principal.scope());
    let (fleet, mut gate) = (&view.fleet, api.gate(view));
    let (watched, problems) =
        (api.watched_until(fleet), ProblemList::of(fleet, &scope, &api.replica_list(), now));
    let nodes = out_of_service(fleet, &api.liveness, watched).take(MAX_UNHEALTHY);
    let operations = fleet.operations().map(|(_, one)| one);
    let blocked: Vec<_> = operations.filter(|one| one.state == OperationState::Blocked).collect();
    let named = blocked.iter().take(MAX_NAMED);
    let acknowledged = problems.all.iter().filter(|one| one.acknowledgment.is_some()).count();
    let held = long_maintenance(fleet, now);
    GetFleetStatusResponse {
        nodes_by_state: NodeCounts::of(fleet, &api.liveness, fleet.nodes(), watched)
            .by_name()
            .collect(),
        problems: problems
            .all
            .iter()
            .take(MAX_PROBLEMS)
            .map(navarch_analysis::Problem::to_info)
            .collect(),
        problem_count: u32::try_from(problems.all.len()).unwrap_or(u32::MAX),
        acknowledged_problem_count: u32::try_from(acknowledged).unwrap_or(u32::MAX),
        problems_incomplete: problems.incomplete.unwrap_or_default().to_owned(),
        unhealthy_nodes: nodes.map(|node| api.node_info(view, node, &mut gate)).collect(),
        blocked_operations: named.map(|one| operation_info(fleet, one, &mut gate)).collect(),
        blocked_operation_count: u32::try_from(blocked.len()).unwrap_or(u32::MAX),
        rollouts: super::current_rollouts(fleet, api.store.now()),
        long_maintenance_count: u32::try_from(held.len()).unwrap_or(u32::MAX),
        long_maintenance: held.into_iter().take(MAX_NAMED).collect(),
        ..GetFleetStatusResponse::default()
    }
}

/// Describes the health rules that recently failed to evaluate, each with its error and node. If
/// the whole policy does not compile, that is listed first.
fn failing_rules(api: &Api, fleet: &FleetState) -> Vec<String> {
    let unusable = api.health_evaluator.problem(fleet).map(|problem| {
        let revision = fleet.policy_revision();
        format!(
            "every health rule fails, because policy revision {revision} does not compile on \
             this replica (events are treated as degraded): {problem}"
        )
    });
    let failed = fleet.rule_notices().filter(|(key, _)| {
        key.kind == RuleRemarkKind::Failed && fleet.has_rule_notice(key, fleet.log_time())
    });
    let failed = failed
        .map(|(key, notice)| format!("{} {} (on node {})", key.rule, notice.text, notice.node_id));
    unusable.into_iter().chain(failed).collect()
}

/// Computes the state hash on a separate thread, because it reads the whole state.
async fn state_hash(api: &Api, view: &View) -> String {
    let view = view.clone();
    match api.spawner.on_thread("state-hash", move || hex::encode(view.fleet.hash())) {
        Ok(hash) => hash.await.unwrap_or_default(),
        Err(_) => String::new(),
    }
}

fn nodes_by_status(view: &View) -> HashMap<String, u32> {
    let mut counts = HashMap::new();
    for node in view.fleet.nodes() {
        *counts.entry(node.status().as_str_name().to_owned()).or_default() += 1;
    }
    counts
}

fn drained_nodes(fleet: &FleetState) -> u32 {
    let drained = fleet.nodes().filter(|node| {
        matches!(node.scheduling_state, SchedulingState::Draining(Drain { drained: true, .. }))
    });
    u32::try_from(drained.count()).unwrap_or(u32::MAX)
}

fn instances_by_state(view: &View) -> HashMap<String, u32> {
    let mut counts = HashMap::new();
    for instance in view.fleet.instances() {
        *counts.entry(InstanceState::from(instance.state).as_str_name().to_owned()).or_default() +=
            1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::{DrainNode, FinishDrain, proposal::Kind};

    use super::{drained_nodes, repair_warnings};
    use crate::operator::instance::held_machines_test::{accept, fleet, fleet_with};

    #[tokio::test(flavor = "current_thread")]
    async fn status_names_each_pool_that_repairs_nothing() {
        let yaml = "
providers: {cloud: {type: fake}, watched: {type: fake, mode: observe}}
pools:
  a: &plain {provider: cloud, instance_type: h100-8x, min_nodes: 2, max_nodes: 2}
  b: {<<: *plain, health: {auto_replace: false}}
  c: {<<: *plain, health: {repair: []}}
  d: {<<: *plain, health: {repair: [reboot]}}
  e: {external: {}}
  f: {<<: *plain, provider: watched}
";
        let store = fleet_with(navarch_config::parse_fleet(yaml, "").unwrap());
        let expected = [
            "off in pools b, c (`health.auto_replace: false` or `repair: []`)",
            "off in pool e (`mode: observe`)",
            "off in pool f (providers with `mode: observe`)",
        ];
        assert_eq!(repair_warnings(&store.view().fleet), expected);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn node_counts_as_drained_only_after_its_drain_finishes() {
        let store = fleet();
        for (before, node) in [(0, "m1"), (1, "m2")] {
            let drain = DrainNode { node_id: node.to_owned(), ..Default::default() };
            accept(&store, Kind::DrainNode(drain));
            assert_eq!(drained_nodes(&store.view().fleet), before);
            let finish = FinishDrain { node_id: node.to_owned(), ..Default::default() };
            accept(&store, Kind::FinishDrain(finish));
            assert_eq!(drained_nodes(&store.view().fleet), before + 1);
        }
    }
}

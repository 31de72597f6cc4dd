use navarch_analysis::{dispute, member_source, selection_gap};
use navarch_fleet::{BreakerKey, Cooldown, FleetState, LogTime, Now, Pool, PoolCounts};
use navarch_proto::{
    api::{ExplainResponse, Finding},
    fleet::{DecisionInputs, LastDecision, PoolSpec},
};
use navarch_provider::drift::Drift;
use navarch_scaling::{Autoscalers, from_inputs, with_demand, with_floor};
use navarch_store::liveness::Liveness;
use navarch_util::plural;
use tonic::Status;

use super::{
    launch_groups,
    lines::{breakers, finding, paused, when},
    pool_launches, pool_operations, pool_workload,
};
use crate::node_counts::NodeCounts;
use crate::operator::{instance::adopt_mode::suspension, pool::get_pool::no_such_pool};

/// Explains a pool's size and target.
pub(in crate::operator) fn explain(
    fleet: &FleetState,
    name: &str,
    autoscalers: &Autoscalers,
    liveness: &Liveness,
    clocks: impl Into<Now>,
) -> Result<ExplainResponse, Status> {
    let clocks = clocks.into();
    let now = clocks.fleet;
    let Some((pool, spec)) = fleet.pool(name).zip(fleet.pool_spec(name)) else {
        return Err(no_such_pool(name));
    };
    let counts = fleet.pool_counts(name);
    let nodes = NodeCounts::of(fleet, liveness, fleet.nodes_in_pool(name), now);
    let mut findings =
        members(fleet, pool).unwrap_or_else(|| vec![finding("target", target(pool, now))]);
    findings.extend(pool_workload::demand(pool, now));
    findings.extend(launch_groups::findings(fleet, spec, pool, now));
    findings.extend(autoscaler(pool, autoscalers));
    findings.extend(gates(fleet, spec, pool, now));
    if spec.external.is_none() {
        findings.extend(size(spec, pool, counts));
    }
    findings.extend(cost_budget(fleet, spec, now));
    findings.extend((nodes.total() > 0).then(|| finding("nodes", nodes.to_string())));
    let info = crate::pool_info::info(fleet, liveness, pool, now);
    findings
        .extend(info.spares.map(|one| finding("spares", navarch_analysis::spares_summary(&one))));
    let shortfall = navarch_analysis::spares_shortfall(&info);
    findings.extend(shortfall.map(|why| finding("spares", format!("too few are ready: {why}"))));
    if !spec.spares_from.is_empty() {
        let ready = crate::pool_info::ready_spares(fleet, liveness, &spec.spares_from, now);
        findings
            .push(finding("shared spares", format!("{ready} ready in pool {}", spec.spares_from)));
    }
    findings.extend(drift(fleet, spec));
    findings.extend(fleet.evidence_warning(spec).map(|text| finding("evidence", text)));
    findings.extend(pool_launches::launches(fleet, pool, now));
    findings.extend(pool_launches::backoffs(fleet, spec, now));
    findings.extend(breakers(fleet, breakers_of(fleet, name), now));
    findings.extend(pool_workload::nodes(fleet, spec, now));
    findings.extend(pool_operations::findings(fleet, pool, clocks));
    if !pool.scale_down_held.is_empty() {
        findings.push(finding("scale-down", &*pool.scale_down_held));
    }
    if !pool.replacement_held.is_empty() {
        findings.push(finding("replacement", &*pool.replacement_held));
    }
    let decision = pool.decision.as_deref();
    let out = match nodes.count(navarch_fleet::NodeState::is_out_of_service) {
        0 => String::new(),
        count => format!("; {count} out of service"),
    };
    Ok(ExplainResponse {
        summary: summary(fleet, liveness, spec, pool, now) + &out,
        findings,
        inputs: decision.and_then(|one| one.inputs.as_ref()).map(inputs).unwrap_or_default(),
        reproduced: decision.and_then(|one| reproduced(spec, one, autoscalers)),
        ..ExplainResponse::default()
    })
}

/// Describes the members of an external pool. Returns `None` for another pool.
fn members(fleet: &FleetState, pool: &Pool) -> Option<Vec<Finding>> {
    const MAX_CONFLICTS: usize = 10;
    let mut findings = vec![finding("members", member_source(fleet, pool.name.as_str())?)];
    let gap = selection_gap(fleet, pool);
    findings.extend(gap.map(|(what, remedy)| finding("selection", format!("{what}; {remedy}"))));
    let claimed = fleet.tracked_nodes().filter(|node| {
        node.pool.as_ref() == Some(&pool.name) || node.selected_by().contains(&pool.name)
    });
    let conflicts = claimed.filter_map(|node| {
        let (what, remedy) = dispute(fleet, node)?;
        Some(finding("conflict", format!("node {} {what}; {remedy}", node.id)))
    });
    findings.extend(conflicts.take(MAX_CONFLICTS));
    Some(findings)
}

/// Returns the keys of the circuit breakers that can affect a pool. Zone and domain breakers are
/// skipped if no breaker in the fleet has stored state.
fn breakers_of(fleet: &FleetState, pool: &str) -> Vec<BreakerKey> {
    let mut keys = vec![BreakerKey::fleet(), BreakerKey::pool(pool)];
    if fleet.breakers().next().is_some() {
        let zones = fleet.nodes_in_pool(pool).map(|node| BreakerKey::zone(&node.zone_key()));
        let domains =
            fleet.nodes_in_pool(pool).flat_map(|node| node.domains().map(BreakerKey::domain));
        keys.extend(zones.chain(domains).collect::<std::collections::BTreeSet<_>>());
    }
    keys
}

/// Summarizes the pool's size, its target and the main reason for them in one sentence.
fn summary(
    fleet: &FleetState,
    liveness: &Liveness,
    spec: &PoolSpec,
    pool: &Pool,
    now: LogTime,
) -> String {
    if let Some(size) = fleet.member_count(&spec.name) {
        let pause = fleet.pause_of(&spec.name).map(|pause| pause.to_string());
        let removal = "the pool is removed once its nodes are deleted or belong to another pool";
        let why = spec.retiring.then(|| removal.to_owned()).or(suspension(fleet)).or(pause);
        let why = why.as_deref().unwrap_or(navarch_fleet::Mode::of(spec).effect());
        return format!("size {size}, {}: {why}", pool.reason);
    }
    let counts = fleet.pool_counts(&spec.name);
    let (size, target) = (counts.size(), fleet.wanted_size(pool));
    let held = pool.hold_until.filter(|until| *until > now);
    let why = if spec.retiring {
        removal(fleet, pool, counts)
    } else if let Some(suspension) = suspension(fleet) {
        suspension
    } else if let Some(pause) = fleet.pause_of(&spec.name) {
        pause.cause().to_owned()
    } else if size < target && !pool.held_reason.is_empty() {
        format!("launches are paused: {}", pool.held_reason)
    } else if size < target {
        format!("launching {} more", target - size)
    } else if size > target {
        pool_operations::surplus(fleet, liveness, pool, (size - target) as usize, now)
    } else if held.is_some() {
        format!("set manually; {}", pool.reason)
    } else if let Some(demand) = &pool.demand {
        demand.summary.clone()
    } else {
        crate::pool_info::target_reason(pool, now)
    };
    let spares = fleet.wanted_spares(&spec.name, pool.target);
    let extras = [(spares, "spare"), (target - pool.target - spares, "for an outage")];
    let extras = extras.iter().filter(|(count, _)| *count > 0);
    let extras: String = extras.map(|(count, what)| format!(" + {count} {what}")).collect();
    let target = format!("{}{extras}", pool.target);
    format!("size {size}, target {target} (within {} to {}): {why}", spec.min_nodes, spec.max_nodes)
}

/// Describes the progress of a pool's removal.
fn removal(fleet: &FleetState, pool: &Pool, counts: PoolCounts) -> String {
    let left = counts.occupancy();
    let suspension = suspension(fleet);
    let waits = if let Some(suspension) = &suspension {
        suspension
    } else if let Some(pause) = fleet.pause_of(pool.name.as_str()) {
        pause.cause()
    } else if left == 0 {
        "the removal of the pool is about to complete"
    } else {
        "the machines must be drained and terminated first"
    };
    let machines = plural(left, "machine is", "machines are");
    format!("the pool is being removed, {left} {machines} left: {waits}")
}

fn target(pool: &Pool, now: LogTime) -> String {
    match &pool.decision {
        Some(last) if *pool.reason == *last.reason => {
            format!("{}: {} ({}, {})", pool.target, last.reason, last.cause, ago(last, now))
        }
        Some(last) => format!(
            "{}: {}; autoscaler decision {}: {} ({})",
            pool.target,
            pool.reason,
            ago(last, now),
            last.reason,
            last.cause
        ),
        None => format!("{}: {}", pool.target, pool.reason),
    }
}

fn ago(last: &LastDecision, now: LogTime) -> String {
    when(LogTime::from_ms(last.at_ms), now)
}

fn gates(fleet: &FleetState, spec: &PoolSpec, pool: &Pool, now: LogTime) -> Vec<Finding> {
    let mut findings = Vec::new();
    if spec.retiring {
        let text = "the pool was removed from the configuration; apply a configuration that contains it \
             to cancel the removal";
        findings.push(finding("removal", text));
    }
    findings.extend(fleet.pause_of(&spec.name).map(|pause| paused(fleet, pause, now)));
    if let Some(until) = pool.hold_until.filter(|until| *until > now) {
        let text = format!(
            "autoscaling is suspended until {} ({})",
            until.to_timestamp(),
            when(until, now)
        );
        findings.push(finding("set by hand", text));
    }
    findings.extend(cooldowns(pool.cooldown, now));
    findings
}

/// Describes a pool's active scaling cooldowns, with separate lines for scale-up and scale-down if
/// they differ.
fn cooldowns(cooldown: Cooldown, now: LogTime) -> Vec<Finding> {
    let ways = if cooldown.is_common() {
        vec![("scaling", cooldown.up)]
    } else {
        vec![("scaling up", cooldown.up), ("scaling down", cooldown.down)]
    };
    let to_finding = |(way, until): (&str, Option<LogTime>)| {
        let until = until.filter(|until| *until > now)?;
        let at = until.to_timestamp();
        let text = format!(
            "the autoscaler's cooldown blocks load-based {way} until {at} ({})",
            when(until, now)
        );
        Some(finding("cooldown", text))
    };
    ways.into_iter().filter_map(to_finding).collect()
}

fn size(spec: &PoolSpec, pool: &Pool, counts: PoolCounts) -> Vec<Finding> {
    let mut text = format!(
        "{}: {} running, {} booting, {} provisioning",
        counts.size(),
        counts.running,
        counts.pending_registration,
        counts.provisioning
    );
    if counts.being_replaced > 0 {
        text += &format!(
            "; {} being replaced (an instance and its replacement count as one)",
            counts.being_replaced
        );
    }
    let mut findings = vec![finding("size", text)];
    let occupancy = counts.occupancy();
    let machines_count = plural(occupancy, "machine counts", "machines count");
    let more = if occupancy >= spec.max_nodes { ", the pool's maximum" } else { "" };
    let text = format!(
        "{occupancy} {machines_count} toward max_nodes{more} (including {} terminating, and {} \
         failed but not yet terminated)",
        counts.terminating, counts.failed_with_machine
    );
    findings.push(finding("occupancy", text));
    if !pool.held_reason.is_empty() {
        findings.push(finding("purchases", format!("paused: {}", pool.held_reason)));
    }
    findings
}

/// Reports how much of its cost budget the pool has spent.
fn cost_budget(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Option<Finding> {
    let limit = spec.budget.as_ref()?.dollars_a_month;
    let spent = fleet.spent_this_month(&spec.name, now);
    let caveat = crate::unpriced::HourlyCost::of_pool(fleet, &spec.name).caveat();
    let caveat = caveat.map(|text| format!(" ({text})")).unwrap_or_default();
    Some(finding("cost budget", format!("${spent:.0} of ${limit:.0} spent this month{caveat}")))
}

/// Reports instances that were launched with an earlier configuration.
fn drift(fleet: &FleetState, spec: &PoolSpec) -> Option<Finding> {
    let drift = Drift::current(fleet, &spec.name)?;
    let drifted = drift.instances();
    let first = drifted.first()?;
    let name = &spec.name;
    let remedy = match fleet.rollouts().any(|one| one.is_open() && one.has_pool(name)) {
        true => String::new(),
        false => format!(
            "; `navarch rollout start --pool {name} --drifted --action replace` replaces them"
        ),
    };
    let text = format!(
        "{} of the pool's instances {} from the current configuration; for example, {} ({}) \
         differs in its {}{remedy}",
        drifted.len(),
        plural(drifted.len(), "differs", "differ"),
        first.id,
        first.launch_place(),
        drift.difference(first)?,
    );
    Some(finding("drift", text))
}

/// Reports whether a custom autoscaler manages the pool on this replica, or made the last decision.
fn autoscaler(pool: &Pool, autoscalers: &Autoscalers) -> Option<Finding> {
    let here = autoscalers.custom_name(pool.name.as_str());
    let last = pool.decision.as_ref().map(|last| Autoscalers::author(&last.reason));
    let here = here.as_deref();
    let text = match (here, last) {
        (None, None | Some(None)) => return None,
        (Some(here), Some(Some(last))) if here == last => format!("{here} (custom)"),
        (Some(here), None) => format!("{here} (custom), which has made no scaling decision yet"),
        (Some(here), Some(None)) => {
            format!("{here} (custom); the last decision was made by the configured strategy")
        }
        (here, Some(Some(last))) => format!(
            "autoscaler {last} made the last decision on the replica that was then the leader; \
             this replica has {} for the pool, so it cannot reproduce the decision",
            here.unwrap_or("no custom autoscaler")
        ),
    };
    Some(finding("autoscaler", text))
}

/// Returns whether running the autoscaler again on the recorded inputs reproduces its last
/// decision. Returns `None` if no inputs were recorded or this replica lacks the custom autoscaler.
fn reproduced(spec: &PoolSpec, last: &LastDecision, autoscalers: &Autoscalers) -> Option<bool> {
    let inputs = last.inputs.as_ref()?;
    let (view, gates) = from_inputs(inputs);
    let recorded = inputs.demand.as_ref().zip(spec.autoscaling.as_ref());
    let autoscaling = recorded.map(|(demand, strategy)| with_demand(strategy, demand));
    let filled = autoscaling.map(|one| PoolSpec { autoscaling: Some(one), ..spec.clone() });
    let spec = filled.as_ref().unwrap_or(spec);
    let again = match Autoscalers::author(&last.reason) {
        None => Autoscalers::default().plan(spec, &view, gates),
        author if author == autoscalers.custom_name(&spec.name).as_deref() => {
            autoscalers.plan(spec, &view, gates)
        }
        Some(_) => return None,
    };
    let again = with_floor(again, &view, inputs.floor.as_ref());
    let target = view.limits.clamp(again.target);
    Some((target, again.cause.as_str()) == (last.target, last.cause.as_str()))
}

fn inputs(inputs: &DecisionInputs) -> Vec<Finding> {
    let with_origin = |value: Option<String>, origin: &str| {
        let value = value.unwrap_or_else(|| "none".to_owned());
        if origin.is_empty() { value } else { format!("{value} ({origin})") }
    };
    let percent = inputs.utilization.map(|value| format!("{value:.1} %"));
    let count = |value: Option<u32>| value.map(|value| value.to_string());
    let plain = [
        ("target", inputs.target),
        ("size", inputs.size),
        ("healthy", inputs.healthy),
        ("booting", inputs.booting),
        ("replacing", inputs.replacing),
        ("min_nodes", inputs.min_nodes),
        ("max_nodes", inputs.max_nodes),
    ];
    let mut all: Vec<_> =
        plain.map(|(name, value)| finding(name, value.to_string())).into_iter().collect();
    all.push(finding("utilization", with_origin(percent, &inputs.utilization_origin)));
    all.push(finding("samples", inputs.history.len().to_string()));
    let pending = with_origin(count(inputs.pending_jobs), &inputs.pending_jobs_origin);
    all.push(finding("pending_jobs", pending));
    let queue = with_origin(count(inputs.queue_depth), &inputs.queue_depth_origin);
    all.push(finding("queue_depth", queue));
    let delay_s = inputs.provisioning_delay_ms / 1_000;
    all.push(finding("provisioning_delay", format!("{delay_s} s")));
    all
}

#[cfg(test)]
#[path = "pool_test.rs"]
mod tests;

//! Validates an operator's request and converts it into a rollout, without changing any node.

use std::{collections::BTreeMap, sync::Arc};

use navarch_config::{Amount, MAX_WINDOWS, nearest, parse_window};
use navarch_fleet::{
    AWAIT_IDLE, FleetState, LogTime, Node, Now, RepairAction, Rollout, RolloutId, Step,
    limits::{MAX_ID_BYTES, MAX_REASON_BYTES, MAX_ROLLOUT_NODES},
};
use navarch_proto::{
    api::{PlannedNode, RolloutPlan, StartRolloutRequest},
    fleet::{RolloutSpec, StartRollout},
};
use navarch_provider::drift::Drift;
use navarch_util::truncated;
use thiserror::Error;

use crate::{IsBusy, Observe, nodes, preview::preview, windows};

const DEFAULT_MAX_UNAVAILABLE: Amount = Amount::Percent(10);
const DEFAULT_MAX_FAILURES: u32 = 2;

/// Why a rollout request is refused. The text names the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RequestError {
    /// The request has invalid or conflicting options.
    #[error("{0}")]
    Invalid(String),
    /// The request names something that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The fleet's state does not allow the rollout.
    #[error("{0}")]
    Impossible(String),
}

use RequestError::{Impossible, Invalid, NotFound};

/// A validated rollout request, ready to be proposed.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The proposal that starts the rollout. It has no nodes if all are excluded.
    pub proposal: StartRollout,
    /// What the rollout is expected to do.
    pub plan: RolloutPlan,
}

/// Selects the nodes of a rollout, and checks that it can run.
///
/// # Errors
///
/// Fails if the request is invalid, or the rollout could not do what it asks for.
pub fn prepare(
    fleet: &FleetState,
    request: &StartRolloutRequest,
    now: Now,
    is_busy: IsBusy<'_>,
    observe: Observe<'_>,
) -> Result<Prepared, RequestError> {
    let mut rollout = Rollout::new(RolloutId(0), spec(request)?, Arc::default(), now.fleet);
    let (selected, mut excluded) = (select(fleet, request)?, Vec::new());
    if fleet.adoption().is_some() || fleet.superseded().is_some() {
        let reason = "the fleet is in adopt mode; run `navarch snapshot end-adoption` first";
        return Err(Impossible(fleet.superseded().unwrap_or_else(|| reason.to_owned())));
    }
    for node in &selected {
        match obstacle(fleet, &rollout, node) {
            None => rollout.add(node),
            Some(note) => {
                let node_id = node.id.to_string();
                excluded.push(PlannedNode { node_id, note, ..PlannedNode::default() });
            }
        }
    }
    if let Some(first) = excluded.first().filter(|_| !request.exclude_unsuitable) {
        return Err(Impossible(format!(
            "{} is not possible on {} of the {} selected, such as {}: {}",
            rollout.action(),
            excluded.len(),
            nodes(selected.len()),
            first.node_id,
            first.note
        )));
    }
    let node_ids: Vec<_> = rollout.members().map(|(id, _)| id.to_string()).collect();
    fleet.check_unclaimed(node_ids.iter().map(String::as_str), None).map_err(Impossible)?;
    set_limits(fleet, &mut rollout, &request.max_unavailable, &request.max_surge)?;
    check_pools(fleet, &rollout, now.calendar)?;
    let plan = RolloutPlan { excluded, ..preview(fleet, &rollout, now, is_busy, observe) };
    Ok(Prepared { proposal: StartRollout { spec: Some(rollout.spec), node_ids }, plan })
}

/// Builds a rollout's settings from the request, except those that depend on the selected nodes.
pub(crate) fn spec(request: &StartRolloutRequest) -> Result<RolloutSpec, RequestError> {
    let (action, program) = action(request)?;
    if request.windows.len() > MAX_WINDOWS {
        let given = request.windows.len();
        return Err(Invalid(format!(
            "--window is given {given} times; the limit is {MAX_WINDOWS}"
        )));
    }
    if !request.max_surge.is_empty() && action != RepairAction::Replace.name() {
        let action = &request.action;
        return Err(Invalid(format!("{action} launches no machines; remove --max-surge")));
    }
    if let Some(bytes) = request.windows.iter().map(String::len).find(|n| *n > MAX_REASON_BYTES) {
        let limit = MAX_REASON_BYTES;
        return Err(Invalid(format!(
            "a --window value has {bytes} bytes; shorten it to at most {limit}"
        )));
    }
    let windows = request.windows.iter().map(|text| parse_window(text).map_err(Invalid));
    Ok(RolloutSpec {
        action: action.to_owned(),
        program: program.to_owned(),
        then_reboot: request.then_reboot,
        max_failures: Some(request.max_failures).filter(|n| *n > 0).unwrap_or(DEFAULT_MAX_FAILURES),
        drain_deadline_ms: request.drain_deadline_ms,
        windows: windows.collect::<Result<_, _>>()?,
        ignores_pool_windows: request.ignore_pool_windows,
        expected_driver: expected_driver(&request.expected_driver)?,
        only_drifted: request.drifted,
        selection: short(&selection(request)).to_owned(),
        reason: short(&request.reason).to_owned(),
        ..RolloutSpec::default()
    })
}

fn expected_driver(given: &str) -> Result<String, RequestError> {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || ".*-_".contains(one);
    let is_version = |text: &str| !text.is_empty() && text.chars().all(is_allowed);
    let is_valid = given.len() <= MAX_ID_BYTES && given.split(',').map(str::trim).all(is_version);
    if given.is_empty() || is_valid {
        return Ok(given.to_owned());
    }
    Err(Invalid(format!(
        "--expect-driver {:?} is not a version of at most {MAX_ID_BYTES} bytes; write one such as \
         580.65.06 or '580.*'",
        short(given)
    )))
}

fn short(text: &str) -> &str {
    truncated(text, MAX_REASON_BYTES)
}

/// Parses `--action` into the action's name and, for `run:NAME`, the program's name.
fn action(request: &StartRolloutRequest) -> Result<(&str, &str), RequestError> {
    let given = short(&request.action);
    match given.strip_prefix("run:") {
        Some(name) if RepairAction::of_diagnostic(name).is_some() => {
            Err(Invalid(format!("{name} is a built-in action; use --action {name}")))
        }
        Some(name) if ["", AWAIT_IDLE].contains(&name) || name.len() > MAX_ID_BYTES => {
            Err(Invalid(format!(
                "--action {given:?} has no valid program name; use run:NAME, where the agents \
                 were started with --diagnostic NAME=/PROGRAM"
            )))
        }
        Some(name) => Ok((Step::Run.name(), name)),
        None if RepairAction::named(given).is_none() => Err(Invalid(format!(
            "{given:?} is not an action; use replace, reboot, reset-gpu, restart, repair-host or run:NAME"
        ))),
        None if request.then_reboot => Err(Invalid(format!(
            "--then works only with --action run:NAME, not with {given}; remove --then"
        ))),
        None => Ok((given, "")),
    }
}

/// Describes the request's node selectors, such as `pool training, rack=7`.
fn selection(request: &StartRolloutRequest) -> String {
    let named = |word: &str, name: &str| (!name.is_empty()).then(|| format!("{word} {name}"));
    let mut parts = Vec::from_iter(named("pool", &request.pool));
    parts.extend(named("zone", &request.zone));
    parts.extend(request.labels.iter().map(|(key, value)| format!("{key}={value}")));
    parts.extend(request.drifted.then(|| "drifted".to_owned()));
    if parts.is_empty() { "named nodes".to_owned() } else { parts.join(", ") }
}

fn select<'a>(
    fleet: &'a FleetState,
    request: &'a StartRolloutRequest,
) -> Result<Vec<&'a Node>, RequestError> {
    let StartRolloutRequest { labels, zone, .. } = request;
    let mut drifts = BTreeMap::new();
    let mut is_drifted = |node: &'a Node| {
        let instance = fleet.instance_of(node)?;
        let pool = instance.pool.as_str();
        drifts
            .entry(pool)
            .or_insert_with(|| Drift::current(fleet, pool))
            .as_ref()?
            .difference(instance)
    };
    let mut selected = candidates(fleet, request)?;
    selected.retain(|node| {
        let is_in_zone =
            *node.zone == **zone || fleet.instance_of(node).is_some_and(|one| *one.zone == **zone);
        !fleet.has_left(&node.id)
            && (zone.is_empty() || is_in_zone)
            && (labels.is_empty() || node.has_labels(labels))
            && (!request.drifted || is_drifted(node).is_some())
    });
    match selected.len() {
        0 => Err(Impossible(format!(
            "no running node matches the selection ({}); `navarch list -o wide` shows the nodes' \
             pools, zones and labels{}",
            short(&selection(request)),
            if request.drifted {
                ", and `navarch explain pool NAME` shows their drift"
            } else {
                ""
            }
        ))),
        1..=MAX_ROLLOUT_NODES => Ok(selected),
        many => Err(Impossible(format!(
            "{many} nodes are selected, but a rollout has at most {MAX_ROLLOUT_NODES}; start one \
             for each zone or label"
        ))),
    }
}

/// Returns the nodes that the request names. If it names none, returns all nodes of the requested
/// pool or of the fleet.
fn candidates<'a>(
    fleet: &'a FleetState,
    request: &'a StartRolloutRequest,
) -> Result<Vec<&'a Node>, RequestError> {
    let StartRolloutRequest { node_ids, pool, labels, zone, drifted, .. } = request;
    if !pool.is_empty() && fleet.pool(pool).is_none() && fleet.node_count_in_pool(pool) == 0 {
        let names: Vec<_> = fleet.pools().map(|one| one.name.as_str()).collect();
        let hint = nearest(short(pool), &names)
            .map_or("`navarch pool list` shows all pools".to_owned(), |near| {
                format!("did you mean {near}?")
            });
        return Err(NotFound(format!("there is no pool {:?}; {hint}", short(pool))));
    }
    if node_ids.is_empty() {
        return match pool.is_empty() {
            false => Ok(fleet.nodes_in_pool(pool).map(|node| &**node).collect()),
            true if labels.is_empty() && zone.is_empty() && !drifted => Err(Invalid(
                "no nodes are selected; name them, or use --pool, -l, --zone or --drifted"
                    .to_owned(),
            )),
            true => Ok(fleet.nodes().map(|node| &**node).collect()),
        };
    }
    let mut named = BTreeMap::new();
    for id in node_ids {
        let node = fleet.node(id).ok_or_else(|| {
            NotFound(format!("there is no node {:?}; `navarch list` shows all nodes", short(id)))
        })?;
        named.insert(id, &**node);
    }
    let is_in_pool = |node: &&Node| node.pool.as_ref().is_some_and(|own| own.as_str() == pool);
    Ok(named.into_values().filter(|node| pool.is_empty() || is_in_pool(node)).collect())
}

/// Returns why a rollout cannot start on a node. A rollout that would have to wait, as for a paused
/// pool, is rejected so that it does not begin unexpectedly later.
pub(crate) fn obstacle(fleet: &FleetState, rollout: &Rollout, node: &Node) -> Option<String> {
    if let Some(pause) = fleet.pause_of_node(node) {
        return Some(pause.refusal());
    }
    let pool = node.pool.as_ref().and_then(|pool| fleet.pool(pool.as_str()));
    match (pool, fleet.restriction(node)) {
        (Some(pool), _) if fleet.is_retiring(pool.name.as_str()) => {
            Some(format!("pool {} is being removed; narrow the selection", pool.name))
        }
        (_, Some(restriction)) => Some(restriction.with_remedy(navarch_fleet::Mode::Repair)),
        _ if matches!(rollout.goal(), Step::ResetGpu | Step::Reboot)
            && node.has_outdated_agent() =>
        {
            Some("the agent is too old for this action; upgrade it first".to_owned())
        }
        _ => fleet.unsuitability(rollout, node),
    }
}

/// Counts the nodes that a rollout's percentage limits refer to: the nodes of its pools, and its
/// selected nodes that have no pool.
fn population(fleet: &FleetState, rollout: &Rollout) -> usize {
    let pooled = rollout.pools().flatten().flat_map(|pool| fleet.nodes_in_pool(pool.as_str()));
    pooled.filter(|node| !node.is_gone() && node.spare_since.is_none()).count()
        + rollout.members().filter(|(_, member)| member.pool.is_none()).count()
}

/// Converts a text such as `4` or `10%` to a rollout's limit. An empty text means the default.
///
/// # Errors
///
/// Fails if the text is malformed or zero.
pub fn max_unavailable(
    fleet: &FleetState,
    rollout: &Rollout,
    text: &str,
) -> Result<u32, RequestError> {
    let amount = Amount::parse_unavailable(short(text))
        .map_err(|problem| Invalid(format!("--max-unavailable: {problem}")))?;
    Ok(amount.unwrap_or(DEFAULT_MAX_UNAVAILABLE).of(population(fleet, rollout)))
}

pub(crate) fn set_limits(
    fleet: &FleetState,
    rollout: &mut Rollout,
    unavailable: &str,
    surge: &str,
) -> Result<(), RequestError> {
    let surge = Amount::parse(short(surge))
        .map_err(|problem| Invalid(format!("--max-surge: {problem}")))?;
    rollout.spec.max_unavailable = max_unavailable(fleet, rollout, unavailable)?;
    rollout.spec.max_surge = surge.map(|amount| amount.of(population(fleet, rollout)));
    Ok(())
}

/// Checks that each pool has a usable maintenance window, and room below `max_nodes` for the surge.
fn check_pools(fleet: &FleetState, rollout: &Rollout, now: LogTime) -> Result<(), RequestError> {
    for pool in rollout.pools().flatten() {
        if windows::opens_at(fleet, rollout, Some(pool), now).is_none() {
            return Err(Impossible(format!(
                "--window never opens during the `maintenance_windows` of pool {pool}; choose one \
                 that overlaps them, or add --ignore-pool-windows"
            )));
        }
        let Some(spec) = fleet.pool_spec(pool.as_str()) else { continue };
        let own = rollout.members().filter(|(_, member)| member.pool.as_ref() == Some(pool));
        let surge = rollout.spec.max_surge.unwrap_or(0).min(crate::count(own.count()));
        let machines = fleet.pool_counts(pool.as_str()).occupancy();
        if surge > spec.max_nodes.saturating_sub(machines) {
            return Err(Impossible(format!(
                "a surge of {surge} would exceed max_nodes: pool {pool} has {machines} machines, \
                 and its max_nodes is {}; raise max_nodes to {}, or use --max-surge {}",
                spec.max_nodes,
                machines + surge,
                spec.max_nodes.saturating_sub(machines)
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlong_maintenance_window_text_is_rejected_instead_of_truncated() {
        let windows = vec![" ".repeat(MAX_REASON_BYTES + 1)];
        let request =
            StartRolloutRequest { action: "reboot".into(), windows, ..Default::default() };
        assert!(matches!(spec(&request), Err(Invalid(why)) if why.contains("shorten it")));
    }
}

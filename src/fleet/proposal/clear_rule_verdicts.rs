use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::fleet::{Accepted, ClearRuleVerdicts};

use super::{commands, lifecycle, shared, spares};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::PoolName,
    limits::{MAX_CLEARED, MAX_REASON_BYTES},
    model::{Node, SchedulingState, SchedulingStep, verdict_word},
    outcome::Refusal,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Maximum rules listed in a rejection message.
const MAX_LISTED_RULES: usize = 10;

/// Clears all active unhealthy verdicts of one rule or check, for example after a faulty rule.
/// Drains that those verdicts started are canceled. Operators' cordons and drains remain.
pub(super) fn apply(
    proposal: &ClearRuleVerdicts,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.rule.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), empty_rule())));
    }
    if proposal.reason.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), empty_clear_reason())));
    }
    if !proposal.pool.is_empty() && state.nodes.count_in_pool(&proposal.pool) == 0 {
        // The pool name matches no node, so return a specific error if the pool does not exist.
        shared::pool(state, &PoolName::new(&proposal.pool)?.to_string())?;
    }
    let decided = state.standing_verdicts(&proposal.rule, &proposal.pool);
    let decided: Vec<Arc<Node>> = decided.take(MAX_CLEARED).cloned().collect();
    if decided.is_empty() {
        return Err(no_verdicts_error(proposal, state));
    }
    for node in &decided {
        match state.has_operations() {
            true => {
                lifecycle::holds::clear_rule(state, context, node, &proposal.rule, &proposal.reason)
            }
            false => clear(state, context, node, proposal),
        }
    }
    Ok(Accepted { count: decided.len() as u64, ..Accepted::default() })
}

fn clear(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    proposal: &ClearRuleVerdicts,
) {
    let reason = proposal.reason.as_str();
    let health = node.health.cleared_of(&proposal.rule);
    let next = match health.latched {
        // Another rule still marks the node unhealthy, so the node's drain continues.
        true => node.administrative,
        // `CancelDrain` cancels only a drain that an unhealthy verdict started.
        false => {
            node.administrative.next(SchedulingStep::CancelDrain).unwrap_or(node.administrative)
        }
    };
    state.nodes.update(node.id.as_str(), |record| {
        record.health = health.clone();
        if record.administrative != next {
            record.administrative = next;
            record.administrative_reason = stored(reason, MAX_REASON_BYTES);
        }
    });
    if !health.latched {
        commands::cancel_repairs(state, context, node.id.as_str());
    }
    let kind = match node.administrative {
        // This event notifies the workload system that the node accepts work again.
        SchedulingState::Draining(_) if next == SchedulingState::Active => {
            EventKind::NodeUncordoned
        }
        _ => EventKind::NodeHealthChanged,
    };
    let event = Event::new(kind, Subject::Node(node.id.as_str()))
        .reason(reason)
        .change("administrative", node.administrative, next)
        .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
        .change("latched", node.health.latched, health.latched)
        .change("rule", &node.health.rule, &health.rule)
        .change("also", node.health.also_line(), health.also_line());
    context.emit(shared::with_status_change(event, state, node));
    if node.is_idle_as_spare() {
        spares::reserve_if_surplus(state, context, node.id.as_str());
    }
}

/// Builds a rejection that lists the rules with active verdicts, to help spot a misspelled name.
fn no_verdicts_error(proposal: &ClearRuleVerdicts, state: &FleetState) -> Refusal {
    let mut rules: BTreeMap<&str, usize> = BTreeMap::new();
    for node in state.nodes.inactive().filter(|node| node.health.latched) {
        for rule in node.health.standing_rules() {
            *rules.entry(rule).or_default() += 1;
        }
    }
    let known: Vec<String> = rules
        .iter()
        .take(MAX_LISTED_RULES)
        .map(|(rule, count)| format!("{rule} ({count} nodes)"))
        .collect();
    let known = match known.is_empty() {
        true => "no node has an unhealthy verdict".to_owned(),
        false => wording!(state.level(), rules_with_verdicts(known.join(", "))),
    };
    let within = match proposal.pool.as_str() {
        "" => String::new(),
        pool => format!(" in pool {pool}"),
    };
    Refusal::not_found(wording!(state.level(), no_verdict_from_rule(within, &proposal.rule, known)))
}

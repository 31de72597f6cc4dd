use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::fleet::{Accepted, ClearRuleVerdicts};

use crate::{
    event::Context, ids::PoolName, limits::MAX_CLEARED, node::model::Node, operation::apply::holds,
    outcome::Refusal, proposal::shared, replay, state::FleetState, wording::wording,
};

/// Maximum rules listed in a rejection message.
const MAX_LISTED_RULES: usize = 10;

/// Clears all active unhealthy verdicts of one rule or check, for example after a faulty rule.
/// Drains that those verdicts started are canceled. Operators' cordons and drains remain.
pub(crate) fn apply(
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
            true => holds::clear_rule(state, context, node, &proposal.rule, &proposal.reason),
            false => replay::verdicts::clear(state, context, node, proposal),
        }
    }
    Ok(Accepted { count: decided.len() as u64, ..Accepted::default() })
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

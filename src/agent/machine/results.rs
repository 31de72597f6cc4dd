//! Turns scan observations into check results. A problem is ignored for `after`, then keeps the
//! node unschedulable for `hold_for`, and then requests its repair. The node stays unschedulable
//! for `release_after` after the problem clears.

use std::collections::{BTreeMap, BTreeSet};

use navarch_agent_protocol::machine_checks::{
    Action, CARD, RELEASE_AFTER_MS, Rule, problem, result,
};
use navarch_proto::api::{GetMachineChecksResponse, HealthCheckResult, HealthStatus};

use super::{
    auxiliary_cards::may_be_standby,
    memory::{Effect, Memory, Open},
    ports::address_of,
    scan::{Finding, State, rule, span},
};

/// Returns the check results for the current observations. If `waits` is false, all delays are
/// skipped. A `custom` check replaces the built-in check of its name.
pub(super) fn conclude<'a>(
    memory: &mut Memory,
    settings: &GetMachineChecksResponse,
    findings: impl Iterator<Item = &'a Finding>,
    custom: &[Finding],
    (now_ms, waits): (u64, bool),
) -> Vec<HealthCheckResult> {
    let is_custom = |check: &str| custom.iter().any(|one| one.check == check);
    let built_in = findings.cloned().chain(lasting(memory, settings, now_ms));
    let all = built_in.filter(|one| !is_custom(&one.check)).chain(custom.iter().cloned());
    let by_part = worst_by_part(memory, all, now_ms);
    let configured = settings.checks.as_ref().and_then(|checks| checks.release_after_ms);
    let release_ms = if waits { configured.unwrap_or(RELEASE_AFTER_MS) } else { 0 };
    let mut before = std::mem::take(&mut memory.open);
    let mut results = Vec::new();
    for finding in by_part.into_values() {
        let of = if is_custom(&finding.check) { Rule::of_custom } else { Rule::of };
        let mut rule = of(&finding.check, settings.checks.as_ref().unwrap_or(&Default::default()));
        if may_be_standby(memory, settings, &finding) {
            rule.action = rule.action.min(Action::Hold);
        }
        if !waits {
            (rule.after_ms, rule.hold_for_ms) = (0, 0);
        }
        if rule.action == Action::Off {
            continue;
        }
        let mut open = before.get_mut(&finding.check).and_then(|parts| parts.remove(&finding.id));
        let mut concluded = match finding.state {
            State::Good => cleared(&finding, &mut open, rule, (now_ms, release_ms)),
            State::Unknown => unknown(&finding, open.as_mut())
                .unwrap_or_else(|| cleared(&finding, &mut open, rule, (now_ms, release_ms))),
            State::Warning => match cleared(&finding, &mut open, rule, (now_ms, release_ms)) {
                held if open.is_some() => held,
                _ => result(
                    &finding.check,
                    &finding.component,
                    HealthStatus::Degraded,
                    &finding.message,
                ),
            },
            _ => failed(&finding, open.get_or_insert_default(), rule),
        };
        let card = memory.guids.get_key_value(address_of(&finding.id));
        let card = card.map(|(address, guid)| (CARD.to_owned(), format!("{address}={guid:016x}")));
        concluded.details.extend(card);
        results.push(concluded);
        if let Some(open) = open {
            memory.open.entry(finding.check).or_default().insert(finding.id, open);
        }
    }
    results
}

/// Returns the results that a health report contains: the problems, and the identity of each card, by which
/// the control plane notices an exchange. One passing result lets it clear earlier failures even if no check is enabled.
pub(super) fn to_report(all: &[HealthCheckResult]) -> Vec<HealthCheckResult> {
    let passing = || result("machine", "", HealthStatus::Healthy, "the machine was inspected");
    let cards: BTreeSet<_> = all.iter().filter_map(|one| one.details.get(CARD)).collect();
    let of_cards = cards.into_iter().map(|card| {
        let mut present = passing();
        present.details.insert(CARD.to_owned(), card.clone());
        present
    });
    let problems = all.iter().filter(|one| one.status() != HealthStatus::Healthy);
    problems.cloned().chain(of_cards).chain([passing()]).collect()
}

/// Returns the worst observation of each check and component. An open problem without one is gone.
fn worst_by_part(
    memory: &Memory,
    findings: impl Iterator<Item = Finding>,
    now_ms: u64,
) -> BTreeMap<(String, String), Finding> {
    let mut by_part: BTreeMap<(String, String), Finding> = BTreeMap::new();
    for finding in findings {
        let key = (finding.check.clone(), finding.id.clone());
        if by_part.get(&key).is_none_or(|known| (known.state as u8) < finding.state as u8) {
            by_part.insert(key, finding);
        }
    }
    for (check, parts) in &memory.open {
        for (id, open) in parts {
            by_part.entry((check.clone(), id.clone())).or_insert_with(|| Finding {
                check: check.clone(),
                id: id.clone(),
                component: open.component.clone(),
                state: State::Good,
                message: "the problem is gone".to_owned(),
                at_ms: now_ms,
            });
        }
    }
    by_part
}

fn lasting(memory: &mut Memory, settings: &GetMachineChecksResponse, now_ms: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (check, parts) in &mut memory.lasting {
        let rule = rule(settings, check);
        let (is_on, limit) = (rule.action != Action::Off, rule.limit.map(u64::from));
        parts.retain(|_, one| {
            is_on && now_ms < one.until_ms && one.increase.is_none_or(|by| Some(by) > limit)
        });
        findings.extend(parts.iter().map(|(id, one)| Finding {
            check: check.clone(),
            id: id.clone(),
            component: one.component.clone(),
            state: match one.effect {
                Effect::Warning => State::Warning,
                Effect::Hold => State::Held,
                Effect::Action => State::Bad,
            },
            message: one.message.clone(),
            at_ms: now_ms,
        }));
    }
    findings
}

fn failed(finding: &Finding, open: &mut Open, rule: Rule) -> HealthCheckResult {
    let lasted_ms = finding.at_ms.saturating_sub(*open.since_ms.get_or_insert(finding.at_ms));
    (open.component, open.message) = (finding.component.clone(), finding.message.clone());
    open.cleared_ms = None;
    if lasted_ms < rule.after_ms && !open.has_held {
        return result(&finding.check, &finding.component, HealthStatus::Healthy, &finding.message);
    }
    let action =
        if finding.state == State::Held { rule.action.min(Action::Hold) } else { rule.action };
    let is_starting = finding.state == State::Starting;
    open.has_held |= action >= Action::Hold && !is_starting;
    if finding.state == State::Held {
        open.since_ms = None;
    }
    let waits = is_starting || lasted_ms < rule.after_ms + rule.hold_for_ms;
    problem((&finding.check, &finding.component), &finding.message, action, waits)
}

/// Returns an `Unknown` result for a component that could not be checked. Returns `None` if the
/// component's problem has already cleared, so that the `release_after` timer keeps running.
fn unknown(finding: &Finding, open: Option<&mut Open>) -> Option<HealthCheckResult> {
    if let Some(open) = open {
        open.cleared_ms.is_none().then_some(())?;
        open.since_ms = None;
    }
    Some(result(&finding.check, &finding.component, HealthStatus::Unknown, &finding.message))
}

fn cleared(
    finding: &Finding,
    open: &mut Option<Open>,
    rule: Rule,
    (now_ms, release_ms): (u64, u64),
) -> HealthCheckResult {
    if let Some(held) = open.as_mut().filter(|one| one.has_held && rule.action >= Action::Hold) {
        held.since_ms = None;
        if now_ms < held.cleared_ms.get_or_insert(now_ms).saturating_add(release_ms) {
            let (after, earlier) = (span(release_ms), &held.message);
            let message = format!(
                "the problem is no longer detected, but blocks new work on the node until it has \
                 been absent for {after}: {earlier}"
            );
            return problem((&finding.check, &held.component), &message, Action::Hold, false);
        }
    }
    *open = None;
    let status =
        if finding.state == State::Good { HealthStatus::Healthy } else { HealthStatus::Unknown };
    result(&finding.check, &finding.component, status, &finding.message)
}

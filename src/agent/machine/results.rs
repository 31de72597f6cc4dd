//! Turns scan observations into check results. A problem is ignored for `after`, then keeps the
//! node unschedulable for `hold_for`, and then requests its repair. The node stays unschedulable
//! for `release_after` after the problem clears.

use std::collections::BTreeMap;

use navarch_proto::api::{GetMachineChecksResponse, HealthCheckResult, HealthStatus};
use navarch_reports::machine_checks::{Action, RELEASE_AFTER_MS, Rule, problem, result};

use super::{
    memory::{Memory, Open},
    scan::{Sign, State, rule, span},
};

/// Returns the check results for the current observations. If `waits` is false, all delays are
/// skipped.
pub(super) fn conclude<'a>(
    memory: &mut Memory,
    settings: &GetMachineChecksResponse,
    signs: impl Iterator<Item = &'a Sign>,
    (now_ms, waits): (u64, bool),
) -> Vec<HealthCheckResult> {
    let lasting = lasting(memory, settings, now_ms);
    // If a check has several observations of one component, the worst applies.
    let mut by_part: BTreeMap<(String, String), Sign> = BTreeMap::new();
    for sign in signs.cloned().chain(lasting) {
        let key = (sign.check.clone(), sign.id.clone());
        if by_part.get(&key).is_none_or(|known| (known.state as u8) < sign.state as u8) {
            by_part.insert(key, sign);
        }
    }
    for (check, parts) in &memory.open {
        for (id, open) in parts {
            by_part.entry((check.clone(), id.clone())).or_insert_with(|| Sign {
                check: check.clone(),
                id: id.clone(),
                component: open.component.clone(),
                state: State::Good,
                message: "the problem is gone".to_owned(),
                at_ms: now_ms,
            });
        }
    }
    let configured = settings.checks.as_ref().and_then(|checks| checks.release_after_ms);
    let release_ms = if waits { configured.unwrap_or(RELEASE_AFTER_MS) } else { 0 };
    let mut before = std::mem::take(&mut memory.open);
    let mut results = Vec::new();
    for sign in by_part.into_values() {
        let mut rule = rule(settings, &sign.check);
        if !waits {
            (rule.after_ms, rule.hold_for_ms) = (0, 0);
        }
        if rule.action == Action::Off {
            continue;
        }
        let mut open = before.get_mut(&sign.check).and_then(|parts| parts.remove(&sign.id));
        results.push(match sign.state {
            State::Good => cleared(&sign, &mut open, rule, (now_ms, release_ms)),
            State::Unknown => unknown(&sign, open.as_mut())
                .unwrap_or_else(|| cleared(&sign, &mut open, rule, (now_ms, release_ms))),
            State::Warning => match cleared(&sign, &mut open, rule, (now_ms, release_ms)) {
                held if open.is_some() => held,
                _ => result(&sign.check, &sign.component, HealthStatus::Degraded, &sign.message),
            },
            _ => failed(&sign, open.get_or_insert_default(), rule),
        });
        if let Some(open) = open {
            memory.open.entry(sign.check).or_default().insert(sign.id, open);
        }
    }
    results
}

fn lasting(memory: &mut Memory, settings: &GetMachineChecksResponse, now_ms: u64) -> Vec<Sign> {
    let mut signs = Vec::new();
    for (check, parts) in &mut memory.lasting {
        let rule = rule(settings, check);
        let (is_on, limit) = (rule.action != Action::Off, rule.limit.map(u64::from));
        parts.retain(|_, one| {
            is_on && now_ms < one.until_ms && one.increase.is_none_or(|by| Some(by) > limit)
        });
        signs.extend(parts.iter().map(|(id, one)| Sign {
            check: check.clone(),
            id: id.clone(),
            component: one.component.clone(),
            state: State::Bad,
            message: one.message.clone(),
            at_ms: now_ms,
        }));
    }
    signs
}

fn failed(sign: &Sign, open: &mut Open, rule: Rule) -> HealthCheckResult {
    let lasted_ms = sign.at_ms.saturating_sub(*open.since_ms.get_or_insert(sign.at_ms));
    (open.component, open.message) = (sign.component.clone(), sign.message.clone());
    open.cleared_ms = None;
    if lasted_ms < rule.after_ms && !open.has_held {
        return result(&sign.check, &sign.component, HealthStatus::Healthy, &sign.message);
    }
    let action =
        if sign.state == State::TurnedOff { rule.action.min(Action::Hold) } else { rule.action };
    let is_starting = sign.state == State::Starting;
    open.has_held |= action >= Action::Hold && !is_starting;
    if sign.state == State::TurnedOff {
        open.since_ms = None;
    }
    let waits = is_starting || lasted_ms < rule.after_ms + rule.hold_for_ms;
    problem((&sign.check, &sign.component), &sign.message, action, waits)
}

/// Returns an `Unknown` result, or `None` if the problem has already cleared, so that the node's
/// release delay keeps running.
fn unknown(sign: &Sign, open: Option<&mut Open>) -> Option<HealthCheckResult> {
    if let Some(open) = open {
        open.cleared_ms.is_none().then_some(())?;
        open.since_ms = None;
    }
    Some(result(&sign.check, &sign.component, HealthStatus::Unknown, &sign.message))
}

fn cleared(
    sign: &Sign,
    open: &mut Option<Open>,
    rule: Rule,
    (now_ms, release_ms): (u64, u64),
) -> HealthCheckResult {
    if let Some(held) = open.as_mut().filter(|one| one.has_held && rule.action >= Action::Hold) {
        held.since_ms = None;
        if now_ms < held.cleared_ms.get_or_insert(now_ms).saturating_add(release_ms) {
            let (after, earlier) = (span(release_ms), &held.message);
            let message = format!(
                "no longer detected; the hold is released after {after} without a recurrence: \
                 {earlier}"
            );
            return problem((&sign.check, &held.component), &message, Action::Hold, false);
        }
    }
    *open = None;
    let status =
        if sign.state == State::Good { HealthStatus::Healthy } else { HealthStatus::Unknown };
    result(&sign.check, &sign.component, status, &sign.message)
}

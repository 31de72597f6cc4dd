//! Describes a node's conditions (such as GPU faults) and holds (reasons why it is unschedulable).

use std::collections::BTreeSet;

use navarch_analysis::{conditions_info, holds_info, test_obstacle, test_wait};
use navarch_fleet::{Condition, ConditionClass, ConditionSource, FleetState, LogTime, Node, Step};
use navarch_proto::{
    api::{Finding, MachineChecks, NodeHold},
    fleet::not_ready::Verdict,
};

use super::{
    check_clearing,
    lines::{finding, relative_to},
};
use crate::durations::relative;

/// Returns one line of explanation for each of the node's conditions and holds (reasons why it is
/// unschedulable). All holds that conditions cause share one line.
pub(crate) fn findings(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<Finding> {
    let infos = conditions_info(fleet, node, now);
    // The list starts with the conditions that are stored on the node. The rest are derived from
    // the workload scheduler's reports and from missing heartbeats.
    let texts = infos.iter().enumerate().map(|(index, info)| match node.conditions().get(index) {
        Some(stored) => condition(fleet, node, stored, now),
        None if info.class == "unreachable" => format!(
            "marked unreachable {}: {}; it clears with the next heartbeat",
            relative_to(info.first_seen.as_ref(), now).unwrap_or_default(),
            info.message
        ),
        None if !info.rule.is_empty() => not_ready(fleet, node, now).unwrap_or_default(),
        None => format!(
            "fault from the scheduler: {}; it starts no repair, and clears when the scheduler no \
             longer reports it",
            info.message
        ),
    });
    let mut findings: Vec<_> = texts.map(|text| finding("condition", text)).collect();
    let (by_conditions, holds): (Vec<_>, Vec<_>) =
        holds_info(fleet, node, now).into_iter().partition(|one| one.owner == "condition");
    findings.extend(held_by(&by_conditions).map(|text| finding("hold", text)));
    findings.extend(holds.iter().map(|one| finding("hold", hold(fleet, node, one, now))));
    findings
}

/// Describes which conditions make a node unschedulable. Each rule is named only once, even if it
/// has raised conditions for several components.
fn held_by(conditions: &[NodeHold]) -> Option<String> {
    let names: BTreeSet<_> = conditions.iter().map(|one| one.name.as_str()).collect();
    let names = Vec::from_iter(names).join(", ");
    match conditions.len() {
        0 => None,
        1 => Some(format!("unschedulable because of condition {names}, until it clears")),
        count => {
            Some(format!("unschedulable because of {count} conditions ({names}), until they clear"))
        }
    }
}

/// Describes a node that its workload scheduler cannot use, when no stored fault covers the
/// problem.
pub(super) fn not_ready(fleet: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    let (not_ready, timeout_ms) = (node.unusable()?, fleet.enforced_join_timeout_ms(node));
    let since = LogTime::from_ms(not_ready.since_ms);
    let due = since.plus_ms(timeout_ms.unwrap_or_default());
    let outlook = match not_ready.verdict() {
        _ if timeout_ms.is_none() => {
            "Navarch does not repair or replace it for that; `navarch node repair` does".to_owned()
        }
        Verdict::FailedLaunch => "the launch has failed".to_owned(),
        Verdict::Fault => "the node has a fault".to_owned(),
        Verdict::Unspecified if node.maintenance_since().is_some() => {
            "the machine is kept while the node is in maintenance".to_owned()
        }
        Verdict::Unspecified if now < due => {
            format!("`scheduler.join_timeout` ends {}", relative(due, now))
        }
        Verdict::Unspecified => {
            "the machine is kept, because it may be in use or about to recover".to_owned()
        }
    };
    Some(format!("not ready, first seen {}: {}; {outlook}", relative(since, now), not_ready.reason))
}

fn condition(fleet: &FleetState, node: &Node, one: &Condition, now: LogTime) -> String {
    if one.is_untested() {
        let wait = match node.awaits_test() {
            true => test_obstacle(fleet, node, now).unwrap_or_else(|| test_wait(fleet, node)),
            false => "its faults must end first".to_owned(),
        };
        return format!(
            "hold {}, since {}: {}; {wait}",
            one.rule,
            relative(one.first_seen, now),
            one.message
        );
    }
    let reports = match one.count {
        // Conditions that only warn or temporarily block scheduling show no report count, because
        // repeated reports of them are not recorded.
        _ if one.class <= ConditionClass::Hold => String::new(),
        0 => ", not reported since the maintenance ended".to_owned(),
        1 => ", reported once".to_owned(),
        count => format!(", reported {count} times"),
    };
    let source = match one.is_reported() {
        true => "`navarch node report`".to_owned(),
        false => format!("{} {}", one.source, one.rule),
    };
    let mut parts = vec![format!(
        "{} from {source}, first seen {}{reports}: {}",
        one.class,
        relative(one.first_seen, now),
        one.message.trim_end_matches('.')
    )];
    if let Some(at) = one.interrupts_at() {
        let what = if one.is_reboot { "reboots" } else { "interrupts" };
        parts.push(format!(
            "the cloud provider has announced that it {what} the machine at {} ({})",
            at.to_timestamp(),
            relative(at, now)
        ));
    }
    if one.is_unknown {
        parts.push(
            "it is unknown whether the condition persists, so it starts no repair".to_owned(),
        );
    }
    if let Some(at) = one.overridden_at.filter(|_| one.is_overridden(now)) {
        let lapses = one.near_at().filter(|near| now < *near);
        let until = lapses.map(|near| format!(", until the drain starts {}", relative(near, now)));
        let until = until.unwrap_or_default();
        parts.push(format!("an operator overrode it {}{until}", relative(at, now)));
    }
    if one.is_hold() && !one.is_unknown {
        parts.push(match one.repair {
            Some(repair) => {
                format!("if the condition persists, it becomes a fault (repair: {})", repair.name())
            }
            None => "running jobs continue, and nothing is repaired or launched".to_owned(),
        });
    }
    parts.extend(one.is_fault().then(|| confirmation(fleet, node, one, now)));
    parts.extend(one.tried.map(|tried| format!("{} was already tried", tried.name())));
    parts.push(format!("it clears {}", clears(fleet, node, one)));
    parts.join("; ")
}

fn confirmation(fleet: &FleetState, node: &Node, fault: &Condition, now: LogTime) -> String {
    let needed = fleet.reports_to_confirm(node);
    match fault.source {
        _ if fleet.is_confirmed(node, fault, now) => "confirmed".to_owned(),
        ConditionSource::Check if fault.count >= needed => {
            "the fault is not confirmed yet, because a GPU driver gets 10 minutes to start"
                .to_owned()
        }
        ConditionSource::Check => format!(
            "the fault is not confirmed yet: {} of {needed} reports have shown it",
            fault.count
        ),
        _ => format!(
            "the fault is not confirmed yet: {} of {needed} health reports so far (it is also \
             confirmed after 10 minutes)",
            node.health.unhealthy_reports
        ),
    }
}

fn clears(fleet: &FleetState, node: &Node, one: &Condition) -> String {
    match (one.source, one.class) {
        (ConditionSource::Check, _) => {
            let spec = node.pool.as_ref().and_then(|pool| fleet.pool_spec(pool.as_str()));
            let (pool, default) =
                (spec.and_then(|one| one.machine_checks.as_ref()), MachineChecks::default());
            check_clearing::clears(&one.rule, (one.class, one.repair), pool.unwrap_or(&default))
        }
        (ConditionSource::Inventory, _) => {
            "when the node registers without this problem".to_owned()
        }
        (ConditionSource::Scheduler, _) => "when the scheduler can use the node".to_owned(),
        (ConditionSource::Provider, _) => {
            "only if the provider postpones the termination".to_owned()
        }
        (ConditionSource::Notice, _) => {
            "when the cloud's interruption notice is withdrawn or expires".to_owned()
        }
        (ConditionSource::Event, _) if one.is_wrong_values() => {
            format!("only with `navarch uncordon {} --clear-faults`", node.id)
        }
        (ConditionSource::Event, _) if one.is_heat() => {
            "ten minutes after the GPU was last reported as too hot".to_owned()
        }
        (ConditionSource::Event, _) if one.outlasts_boots() && fleet.tracks_parts() => {
            let is_cycled = fleet.next_repair(node, one) == Some(Step::Restart);
            format!(
                "{}when its part is exchanged or its host repaired, or with `navarch uncordon {} \
                 --clear-faults`; a boot is not enough",
                if is_cycled { "after a power cycle, " } else { "" },
                node.id
            )
        }
        (ConditionSource::Event, ConditionClass::Advisory | ConditionClass::Hold) => {
            "with a health report that no longer has this event".to_owned()
        }
        (ConditionSource::Event, ConditionClass::Interruption) => {
            format!(
                "when the cloud's interruption notice expires, or with `navarch uncordon {} --clear-faults`",
                node.id
            )
        }
        (ConditionSource::Event, ConditionClass::Fault) if fleet.leaves_repairs_to_others(node) => {
            format!(
                "when the checks pass after a reboot, or with `navarch uncordon {} --clear-faults`",
                node.id
            )
        }
        (ConditionSource::Event, ConditionClass::Fault) => {
            format!(
                "after a repair that covers this fault, or with `navarch uncordon {} --clear-faults`",
                node.id
            )
        }
    }
}

fn hold(fleet: &FleetState, node: &Node, one: &NodeHold, now: LogTime) -> String {
    let (name, id) = (&one.name, &node.id);
    let (owner, end) = match one.owner.as_str() {
        "operator" => {
            (format!("maintenance by {name}"), format!("`navarch uncordon {id}` ends it"))
        }
        "scheduler" if node.is_being_removed() => {
            return format!("unschedulable while the machine's owner removes it: {}", one.reason);
        }
        "scheduler" if node.activity() == navarch_proto::fleet::MachineActivity::Asleep => {
            return format!("asleep until the scheduler needs the node: {}", one.reason);
        }
        "scheduler" => (
            "maintenance by the scheduler's administrator or another controller".to_owned(),
            "the maintenance ends when that cordon or mark is removed in the scheduler".to_owned(),
        ),
        "operation" => return format!("unschedulable until operation {name} ends"),
        _ => return "unschedulable as a spare, until a pool needs the node".to_owned(),
    };
    let since = relative_to(one.since.as_ref(), now).map(|at| format!(", placed {at}"));
    let until = relative_to(one.until.as_ref(), now).map(|at| format!(", expires {at}"));
    let reason = if one.reason.is_empty() { "no reason was given" } else { &one.reason };
    let protection = match fleet.is_maintenance_overdue(node, now) {
        true => "it has outlasted `server.maintenance_limit`, and Navarch keeps the machine",
        false if fleet.is_kept(node, now) => "Navarch starts no repair on its own",
        false => "it no longer stops automatic repairs",
    };
    let (since, until) = (since.unwrap_or_default(), until.unwrap_or_default());
    let is_removable = fleet.is_kept(node, now)
        && !fleet.is_protected_from_scale_down(node, now)
        && fleet.instance_of(node).is_some();
    let removal = match is_removable {
        true => {
            ", but an operator has shrunk or removed the pool, so the machine can be terminated"
        }
        false => "",
    };
    format!("{owner}{since}{until}: {reason}; {protection}{removal}; {end}")
}

//! Describes when a node's failed health check stops counting against it.

use std::time::Duration;

use navarch_agent_protocol::machine_checks::{
    Action, QUIET_MS, RELEASE_AFTER_MS, Rule, WARNING_LASTS_MS, built_in, check_custom_name,
};
use navarch_fleet::{ConditionClass, RepairAction};
use navarch_proto::api::MachineChecks;

use crate::durations::span;

/// Returns the text that follows "it clears" in the explanation of a failed `check`. `pool` holds
/// the pool's check settings.
pub(super) fn clears(
    check: &str,
    (class, repair): (ConditionClass, Option<RepairAction>),
    pool: &MachineChecks,
) -> String {
    let time = |ms| span(Duration::from_millis(ms));
    let rule = Rule::of(check, pool);
    let (window_ms, is_warning) = (rule.window_ms, class == ConditionClass::Advisory);
    let release = time(pool.release_after_ms.unwrap_or(RELEASE_AFTER_MS));
    let hold =
        format!("the node then stays unschedulable for up to {release} (`health.release_after`)");
    let is_custom = check_custom_name(check).is_ok()
        && built_in(check).is_none()
        && (repair.is_some() || class == ConditionClass::Hold);
    let is_counter = built_in(check).is_some_and(|rule| rule.window_ms > 0);
    let lasts = time(if is_warning { window_ms.max(WARNING_LASTS_MS) } else { window_ms });
    let passes = match check {
        "card-warning" => {
            "a day after the network card's last warning in the kernel log".to_owned()
        }
        "card-fault" => "when the network card recovers or the machine reboots".to_owned(),
        "kernel-log-error" => "when the machine reboots, or an mlx5 card recovers".to_owned(),
        "kernel-log-warning" => "a day after the last such message in the kernel log".to_owned(),
        "read-only" => {
            "when the file system is writable, which takes a new mount if the kernel log \
                        reported the problem"
                .to_owned()
        }
        "nvme-missing" => {
            "when the check passes, which takes a reboot if the kernel log reported the problem"
                .to_owned()
        }
        "gpu-slowdown" => "when the check passes".to_owned(),
        _ if is_counter && repair.is_some() => {
            return counter("with its repair, or with `navarch uncordon --clear-faults`", check);
        }
        // Only a first episode holds the node for a check that is meant to repair it.
        _ if is_counter && class == ConditionClass::Hold && rule.action > Action::Hold => {
            let quiet = time(window_ms.min(QUIET_MS));
            counter(&format!("{quiet} after the check's counter last rose beyond its limit"), check)
        }
        // Kernel log messages also fail the two memory checks, and the configured time window does
        // not apply to those failures.
        "memory-uncorrectable" | "memory-warning" => {
            let logged = if check == "memory-warning" { "a day" } else { "until the next boot" };
            format!(
                "{lasts} after the error counter's last increase (a message in the kernel log \
                 lasts {logged})"
            )
        }
        _ if is_counter => {
            counter(&format!("{lasts} after the check's counter last rose beyond its limit"), check)
        }
        _ => "when the check passes".to_owned(),
    };
    // `health.release_after` does not delay a node's return to service after the `clock` check,
    // because that check runs on the leader.
    let is_released_later = (built_in(check).is_some() && check != "clock") || is_custom;
    if is_released_later && !is_warning { format!("{passes}, and {hold}") } else { passes }
}

fn counter(end: &str, check: &str) -> String {
    format!(
        "{end}, or if `health.checks.{check}.limit` is raised to at least the counter's increase"
    )
}

#[cfg(test)]
mod tests {
    use ConditionClass::{Advisory, Fault, Hold};

    use super::*;

    #[test]
    fn node_explanation_states_when_each_kind_of_failed_health_check_clears() {
        let (replace, held) = (
            Some(RepairAction::Replace),
            "unschedulable for up to 10 min (`health.release_after`)",
        );
        for (check, kind, start, end) in [
            (
                "port-flaps",
                (Fault, replace),
                "with its repair, or with `navarch uncordon --clear-faults`, or if `health.checks",
                "increase",
            ),
            ("port-flaps-daily", (Hold, None), "60 min after the check's counter last", held),
            ("port-flaps", (Hold, None), "5 min after the check's counter last rose", held),
            (
                "port-recoveries",
                (Advisory, None),
                "60 min after the check's counter last rose",
                "increase",
            ),
            ("memory-warning", (Advisory, None), "24 h after", "lasts a day)"),
            ("card-fault", (Fault, replace), "when the network card recovers", held),
            ("port-down", (Hold, replace), "when the check passes", held),
            ("mine", (Hold, None), "when the check passes", held),
            ("gpu-slowdown", (Advisory, None), "when the check passes", "passes"),
            ("clock", (Hold, None), "when the check passes", "passes"),
            ("nvml", (Fault, None), "when the check passes", "passes"),
        ] {
            let text = clears(check, kind, &MachineChecks::default());
            assert!(text.starts_with(start) && text.ends_with(end), "{check}: {text}");
        }
    }
}

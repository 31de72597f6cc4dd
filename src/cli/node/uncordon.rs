use std::collections::BTreeMap;

use clap::Args;
use navarch_agent_protocol::driver_report::DRIVER_CLOSED;
use navarch_client::rpc::ClearRuleVerdicts;
use navarch_fleet::TEST_RULES;
use navarch_proto::api;
use navarch_util::one_line;

use super::{
    get,
    issue::{CLEAR_FAULTS, CommandRequest, send_all},
    selection::NodeSelection,
};
use crate::{
    choices::{CommandTypeChoice, short},
    failure::Failure,
    invocation::Invocation,
    operation::maintenance::is_acting,
    output::{Format, message, message_value},
};

/// `navarch uncordon ID...`, `navarch uncordon --clear-faults --rule NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct UncordonArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// State that the nodes' faults are gone: also clear them, override failing checks and cloud
    /// notices, and cancel repairs and preflight checks; the pool's test still comes first, unless it
    /// cannot run; needs named nodes or --rule
    #[arg(long)]
    clear_faults: bool,
    /// With --clear-faults, clear every unhealthy status that this health rule or check has set,
    /// limited to one pool with --pool; cordons are not removed
    #[arg(long, value_name = "NAME", requires_all = ["reason", "clear_faults"], conflicts_with_all = ["node_ids", "labels"])]
    rule: Option<String>,
    /// Reason to record on the node and in the event log
    #[arg(long)]
    reason: Option<String>,
}

impl UncordonArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let Self { nodes, clear_faults, rule, reason } = self;
        if let Some(rule) = rule {
            let pool = nodes.pool.unwrap_or_default();
            return clear(rule, pool, reason.unwrap_or_default(), invocation).await;
        }
        if clear_faults && !nodes.has_names() {
            return Err(Failure::usage("--clear-faults needs named nodes, or --rule").help(
                "name each node that you have inspected; `navarch list` shows their faults",
            ));
        }
        let mut before = BTreeMap::new();
        let mut requests = Vec::new();
        for node in nodes.resolve(invocation, is_cordoned).await? {
            before.insert(node.clone(), get::fetch(invocation, &node).await?);
            let mut request =
                CommandRequest::new(&node, CommandTypeChoice::Uncordon, reason.clone());
            if clear_faults {
                request.parameters.insert(CLEAR_FAULTS.to_owned(), "true".to_owned());
            }
            requests.push((request, String::new()));
        }
        // There is no confirmation prompt, because it would block a script that was started from a
        // terminal.
        let count = requests.len();
        let (mut done, failures) = send_all(requests, invocation).await?;
        let shows_text = matches!(invocation.printer.format(), Format::Table | Format::Wide);
        for line in &mut done {
            let after = get::fetch(invocation, &line.name).await.ok();
            let faults = match (before.get(&line.name), &after) {
                (Some(before), Some(after)) if clear_faults && awaits_test(before) => {
                    if awaits_test(after) { "" } else { "; it has not been tested" }.to_owned()
                }
                (Some(before), _) if clear_faults => {
                    let lasting = after.as_ref().map(|after| consequences(before, after));
                    overridden(before) + lasting.unwrap_or_default().as_str()
                }
                (Some(before), Some(after)) => {
                    let ended = before.operation.as_ref().filter(|_| after.operation.is_none());
                    remaining(after) + ended.map(canceled).unwrap_or_default().as_str()
                }
                _ => String::new(),
            };
            let field = |name: &str| line.value[name].as_str().unwrap_or_default();
            let outcome = match (field("left_rollout_id"), field("command_id")) {
                ("", _) => outcome(after.as_ref()),
                (id, "") => format!("is removed from rollout {id}, in which it was waiting"),
                (id, _) => format!("{}; it is removed from rollout {id}", outcome(after.as_ref())),
            };
            let text = format!("node {} {outcome}{faults}", line.name);
            line.text = one_line(&text);
            if !shows_text && !faults.is_empty() {
                message(&line.text);
            }
        }
        invocation.printer.results(&done, count > 1)?;
        if !done.is_empty() {
            crate::operation::suspension::warn(invocation).await;
        }
        Failure::of_many(failures, count)
    }
}

/// Returns whether an operator has cordoned or drained the node.
fn is_cordoned(node: &api::NodeInfo) -> bool {
    node.holds.iter().any(|hold| hold.owner == "operator")
}

/// Returns whether the node's only reason to be out of service is that it has to pass a test.
fn awaits_test(node: &api::NodeInfo) -> bool {
    !node.unhealthy_reasons.is_empty() && TEST_RULES.contains(&node.health_rule.as_str())
}

/// Describes the faults and the operation that a plain uncordon has left on the node.
fn remaining(node: &api::NodeInfo) -> String {
    if awaits_test(node) {
        return String::new();
    }
    let is_reported = |one: &&api::NodeCondition| !one.overridden && one.class != "advisory";
    let mut conditions = node.conditions.iter().filter(is_reported);
    let mut text = match node.unhealthy_reasons.join("; ").trim_end_matches('.') {
        "" if node.health_status() == api::HealthStatus::Degraded => overridden(node),
        "" => String::new(),
        reasons => format!("; it keeps its unhealthy status: {reasons}"),
    };
    if !node.unhealthy_reasons.is_empty() {
        text += &match !node.conditions.is_empty() && conditions.all(|one| one.source == "check") {
            true => "; that status ends when its checks pass".to_owned(),
            false => {
                format!("; if that is over, run `navarch uncordon {} --clear-faults`", node.node_id)
            }
        };
    }
    if let Some(operation) = &node.operation {
        text += &format!("; it has operation {} ({})", operation.id, operation.cause);
    }
    text
}

/// Describes the node's state after the uncordon, which does not always make the node schedulable.
fn outcome(after: Option<&api::NodeInfo>) -> String {
    let Some(node) = after else { return "is uncordoned".to_owned() };
    let obstacle = match node.status() {
        _ if node.lost => "sends no heartbeats".to_owned(),
        _ if node.spare => "is kept as a spare node".to_owned(),
        api::NodeStatus::Active if node.cordoned_in_scheduler.is_empty() => {
            return "is schedulable again".to_owned();
        }
        api::NodeStatus::Active => {
            format!("is still out of service in the scheduler ({})", node.cordoned_in_scheduler)
        }
        _ if awaits_test(node) => "takes jobs only once it has passed its test".to_owned(),
        api::NodeStatus::Cordoned
            if node.conditions.iter().any(|one| one.rule == DRIVER_CLOSED) =>
        {
            "takes jobs only once its agent has checked the GPU driver, which takes a few seconds"
                .to_owned()
        }
        api::NodeStatus::Unhealthy | api::NodeStatus::Cordoned => "stays out of service".to_owned(),
        status => format!("is {}", short(status.as_str_name(), "NODE_STATUS")),
    };
    format!("is uncordoned, but {obstacle}")
}

/// Describes the faults that the node had before the uncordon, or returns an empty string if it had
/// none.
fn overridden(before: &api::NodeInfo) -> String {
    const CLEARED: &str = "; the node's unhealthy status is cleared";
    if !before.unhealthy_reasons.is_empty() {
        return format!("{CLEARED}: {}", before.unhealthy_reasons.join("; "));
    }
    match before.health_status() {
        _ if before.status() == api::NodeStatus::Unhealthy && !before.lost => {
            format!("{CLEARED}: {}", before.reason)
        }
        api::HealthStatus::Degraded => {
            format!("; the node is degraded according to the rule or check {}", before.health_rule)
        }
        _ => String::new(),
    }
}

/// Describes the effects of an uncordon: overridden conditions that the node still reports, any
/// canceled operation, and any operation that started in its place.
fn consequences(before: &api::NodeInfo, after: &api::NodeInfo) -> String {
    let is_new = |one: &&api::NodeCondition| {
        let is_same = |old: &api::NodeCondition| {
            (&old.rule, &old.component, old.interrupts_at)
                == (&one.rule, &one.component, one.interrupts_at)
        };
        one.overridden && !before.conditions.iter().any(|old| old.overridden && is_same(old))
    };
    let conditions = after.conditions.iter().filter(is_new).map(|one| match one.interrupts_at {
        Some(at) => {
            format!(
                "; the cloud's interruption notice is overridden, but the interruption is still \
                 due at {at}"
            )
        }
        None => format!(
            "; {} {} still reports a fault, which is ignored unless it clears and then recurs",
            one.source, one.rule
        ),
    });
    let has_ended =
        |one: &&api::OperationInfo| after.operation.as_ref().is_none_or(|new| new.id != one.id);
    let ended = before.operation.as_ref().filter(has_ended);
    let is_new =
        |one: &&api::OperationInfo| before.operation.as_ref().is_none_or(|old| old.id != one.id);
    let started = after.operation.as_ref().filter(is_new).map(|one| {
        let steps: Vec<_> = one.steps.iter().map(|step| step.name.as_str()).collect();
        format!("; operation {} ({}) follows: {}", one.id, one.cause, steps.join(", "))
    });
    conditions.chain(ended.map(canceled)).chain(started).collect()
}

fn canceled(operation: &api::OperationInfo) -> String {
    let step = &operation.step;
    let effect = match operation.cause.as_str() {
        _ if is_acting(operation) => {
            &format!(", but its {step} step has started, and can still end jobs on the node")
        }
        "preflight" => ", so the node skips its preflight check",
        "scale-down" => ", but a node may be drained again if the pool is still above its target",
        "orphan" => ", but the machine is still an orphan, so it may be drained again",
        _ => "",
    };
    format!("; operation {} is canceled{effect}", operation.id)
}

async fn clear(
    rule: String,
    pool: String,
    reason: String,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let what = format!("clear the unhealthy statuses set by health rule {rule}");
    let request = api::ClearRuleVerdictsRequest { rule: rule.clone(), pool, reason };
    let answer = invocation.call::<ClearRuleVerdicts>(&what, request).await?;
    let mut text =
        format!("cleared {} unhealthy statuses set by health rule {rule}", answer.cleared);
    if answer.remaining > 0 {
        text += &format!("; {} remain, run the command again to clear them", answer.remaining);
    }
    let value = message_value("navarch.ClearRuleVerdictsResponse", &answer)?;
    invocation.printer.result(&text, &rule, &value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(status: api::NodeStatus, health: api::HealthStatus) -> api::NodeInfo {
        api::NodeInfo { status: status.into(), health_status: health.into(), ..Default::default() }
    }

    #[test]
    fn plain_uncordon_output_names_the_fault_that_remains_and_how_it_ends() {
        let mut after = node(api::NodeStatus::Unhealthy, api::HealthStatus::Unhealthy);
        (after.node_id, after.unhealthy_reasons) = ("n".to_owned(), vec!["XID 79".to_owned()]);
        after.conditions =
            vec![api::NodeCondition { source: "event".into(), ..Default::default() }];
        assert_eq!(
            outcome(Some(&after)) + &remaining(&after),
            "is uncordoned, but stays out of service; it keeps its unhealthy status: XID 79; if \
             that is over, run `navarch uncordon n --clear-faults`"
        );
        after.conditions[0].source = "check".to_owned();
        assert!(remaining(&after).ends_with("ends when its checks pass"));
        assert_eq!(remaining(&node(api::NodeStatus::Active, api::HealthStatus::Healthy)), "");
    }

    #[test]
    fn uncordon_output_lists_the_unhealthy_reasons_that_it_cleared() {
        let mut before = node(api::NodeStatus::Draining, api::HealthStatus::Healthy);
        assert_eq!(overridden(&before), "");
        before.unhealthy_reasons = vec!["XID 79".to_owned(), "XID 48".to_owned()];
        assert_eq!(overridden(&before), "; the node's unhealthy status is cleared: XID 79; XID 48");
    }

    #[test]
    fn uncordon_output_names_the_health_check_it_overrides_and_the_operation_it_cancels() {
        let with_check = |overridden| {
            let (source, rule) = ("check".to_owned(), "nvml".to_owned());
            let check = api::NodeCondition { source, rule, overridden, ..Default::default() };
            api::NodeInfo { conditions: vec![check], ..Default::default() }
        };
        let (mut before, after) = (with_check(false), with_check(true));
        before.operation = Some(api::OperationInfo { id: "op-3".to_owned(), ..Default::default() });
        let expected = "; check nvml still reports a fault, which is ignored unless it clears and \
                        then recurs; operation op-3 is canceled";
        assert_eq!(consequences(&before, &after), expected);
        assert_eq!(consequences(&after, &after), "");
    }

    #[test]
    fn uncordon_output_warns_of_a_reboot_in_progress_and_names_the_next_operation() {
        let with_operation = |id: &str, cause: &str, step: &str, state: &str| {
            let [id, cause, step, state] = [id, cause, step, state].map(str::to_owned);
            let steps =
                vec![api::OperationStep { name: step.clone(), state, ..Default::default() }];
            let operation = api::OperationInfo { id, cause, step, steps, ..Default::default() };
            api::NodeInfo { operation: Some(operation), ..Default::default() }
        };
        let after = with_operation("op-4", "unreachable", "restart", "pending");
        assert_eq!(
            consequences(&with_operation("op-3", "fault", "reboot", "running"), &after),
            "; operation op-3 is canceled, but its reboot step has started, and can still end jobs \
             on the node; operation op-4 (unreachable) follows: restart"
        );
        let waiting = with_operation("op-3", "fault", "reboot", "pending");
        assert_eq!(consequences(&waiting, &Default::default()), "; operation op-3 is canceled");
    }

    #[test]
    fn uncordon_of_lost_node_reports_missing_heartbeats_instead_of_a_failed_check() {
        let mut lost = node(api::NodeStatus::Unhealthy, api::HealthStatus::Unhealthy);
        lost.lost = true;
        assert_eq!(overridden(&lost), "");
        assert_eq!(outcome(Some(&lost)), "is uncordoned, but sends no heartbeats");
    }

    #[test]
    fn uncordon_output_warns_if_the_workload_scheduler_still_has_the_node_cordoned() {
        let mut after = node(api::NodeStatus::Active, api::HealthStatus::Healthy);
        assert_eq!(outcome(Some(&after)), "is schedulable again");
        after.cordoned_in_scheduler = "new cables".to_owned();
        assert!(
            outcome(Some(&after)).ends_with("still out of service in the scheduler (new cables)")
        );
    }
}

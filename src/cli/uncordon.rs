use std::collections::BTreeMap;

use clap::Args;
use navarch_client::rpc::ClearRuleVerdicts;
use navarch_proto::api;

use super::{
    choices::{CommandTypeChoice, short},
    failure::Failure,
    get,
    invocation::Invocation,
    issue::{CommandRequest, send_all},
    node_selection::NodeSelection,
    output::{Format, message, message_value, one_line_of},
};

/// `navarch uncordon ID...`, `navarch uncordon --rule NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct UncordonArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// Clear all unhealthy verdicts from this rule or check, limited to one pool with --pool;
    /// cordons are not removed
    #[arg(long, value_name = "NAME", requires = "reason", conflicts_with_all = ["node_ids", "labels"])]
    rule: Option<String>,
    /// Reason to record on the node and in the event log
    #[arg(long)]
    reason: Option<String>,
}

impl UncordonArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let Self { nodes, rule, reason } = self;
        if let Some(rule) = rule {
            let pool = nodes.pool.unwrap_or_default();
            return clear(rule, pool, reason.unwrap_or_default(), invocation).await;
        }
        // Selection by pool or label skips unhealthy nodes, because an operator should inspect each
        // node before clearing its verdict.
        let is_cordoned =
            |node: &api::NodeInfo| node.status() == api::NodeStatus::Cordoned && !node.spare;
        let mut before = BTreeMap::new();
        let mut requests = Vec::new();
        for node in nodes.resolve(invocation, is_cordoned).await? {
            before.insert(node.clone(), get::fetch(invocation, &node).await?);
            let request = CommandRequest::new(&node, CommandTypeChoice::Uncordon, reason.clone());
            requests.push((request, String::new()));
        }
        // There is no confirmation prompt, because it would block a script that was started from a
        // terminal.
        let count = requests.len();
        let (mut done, failures) = send_all(requests, invocation).await?;
        let shows_text = matches!(invocation.printer.format(), Format::Table | Format::Wide);
        for line in &mut done {
            let after = get::fetch(invocation, &line.name).await.ok();
            let faults = before.get(&line.name).map(overridden).unwrap_or_default();
            let text = format!("node {} {}{faults}", line.name, outcome(after.as_ref()));
            line.text = one_line_of(&text);
            if !shows_text && !faults.is_empty() {
                message(&line.text);
            }
        }
        invocation.printer.results(&done, count > 1)?;
        Failure::of_many(failures, count)
    }
}

/// Describes the node's state after the uncordon, which does not always make the node schedulable.
fn outcome(after: Option<&api::NodeInfo>) -> String {
    let Some(node) = after else { return "is uncordoned".to_owned() };
    let obstacle = match node.status() {
        _ if node.lost => "sends no heartbeats".to_owned(),
        _ if node.spare => "is kept as a spare".to_owned(),
        api::NodeStatus::Active if node.cordoned_in_scheduler.is_empty() => {
            return "is schedulable again".to_owned();
        }
        api::NodeStatus::Active => {
            format!("is still cordoned in the scheduler ({})", node.cordoned_in_scheduler)
        }
        status => format!("is {} again", short(status.as_str_name(), "NODE_STATUS")),
    };
    format!("is uncordoned, but {obstacle}")
}

/// Describes the faults that the node had before the uncordon, or returns an empty string if it had
/// none.
fn overridden(before: &api::NodeInfo) -> String {
    const CLEARED: &str = "; its unhealthy verdict is cleared";
    if !before.unhealthy_reasons.is_empty() {
        return format!("{CLEARED}: {}", before.unhealthy_reasons.join("; "));
    }
    match before.health_status() {
        // Replicas of releases up to 0.2.0 report the rule, but not its reason.
        api::HealthStatus::Unhealthy if !before.lost => {
            format!("{CLEARED}: {}", before.health_rule)
        }
        _ if before.status() == api::NodeStatus::Unhealthy && !before.lost => {
            format!("{CLEARED}: {}", before.reason)
        }
        api::HealthStatus::Degraded => format!("; it is degraded: {}", before.health_rule),
        _ => String::new(),
    }
}

async fn clear(
    rule: String,
    pool: String,
    reason: String,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let what = format!("clear the verdicts of rule {rule}");
    let request = api::ClearRuleVerdictsRequest { rule: rule.clone(), pool, reason };
    let answer = invocation.call::<ClearRuleVerdicts>(&what, request).await?;
    let mut text = format!("cleared {} unhealthy verdicts of health rule {rule}", answer.cleared);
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
    fn uncordon_lists_verdicts_of_draining_node_that_reports_healthy() {
        let mut before = node(api::NodeStatus::Draining, api::HealthStatus::Healthy);
        assert_eq!(overridden(&before), "");
        before.unhealthy_reasons = vec!["XID 79".to_owned(), "XID 48".to_owned()];
        assert_eq!(overridden(&before), "; its unhealthy verdict is cleared: XID 79; XID 48");
    }

    #[test]
    fn uncordon_names_the_rule_if_replica_reports_no_reasons() {
        let mut before = node(api::NodeStatus::Draining, api::HealthStatus::Unhealthy);
        before.health_rule = "fatal-xid".to_owned();
        assert_eq!(overridden(&before), "; its unhealthy verdict is cleared: fatal-xid");
    }

    #[test]
    fn uncordon_of_lost_node_reports_missing_heartbeats_and_no_verdict() {
        let mut lost = node(api::NodeStatus::Unhealthy, api::HealthStatus::Unhealthy);
        lost.lost = true;
        assert_eq!(overridden(&lost), "");
        assert_eq!(outcome(Some(&lost)), "is uncordoned, but sends no heartbeats");
    }

    #[test]
    fn uncordon_reports_node_still_cordoned_in_scheduler() {
        let mut after = node(api::NodeStatus::Active, api::HealthStatus::Healthy);
        assert_eq!(outcome(Some(&after)), "is schedulable again");
        after.cordoned_in_scheduler = "new cables".to_owned();
        assert!(outcome(Some(&after)).ends_with("still cordoned in the scheduler (new cables)"));
    }
}

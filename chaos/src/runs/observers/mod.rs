//! Kills leaders while nodes become unhealthy and are uncordoned, and checks that a webhook is
//! notified of every change.

mod faulty_nodes;
mod recipient;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use clap::Args;
use navarch_proto::api::FleetEvent;
use serde::Serialize;

use self::{
    faulty_nodes::FaultyNodes,
    recipient::{Notification, Recipient},
};
use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    load::journal,
    proc::{FleetFile, Group, GroupOptions},
    report::Report,
    wait::until,
};

/// Timeout for a replica to become ready, and for pending notifications to arrive.
const LIMIT: Duration = Duration::from_secs(60);
/// Steady-state period before each leader kill.
const STEADY_STATE: Duration = Duration::from_secs(1);

/// Options for `navarch-chaos observers`.
#[derive(Args, Clone, Copy, Debug)]
pub struct ObserversOptions {
    /// Number of leaders to kill
    #[arg(long, default_value_t = 20)]
    pub failovers: usize,
    /// Number of nodes that alternate between unhealthy and uncordoned
    #[arg(long, default_value_t = 50)]
    pub nodes: usize,
}

/// The results of `navarch-chaos observers`.
#[derive(Clone, Debug, Serialize)]
pub struct ObserversReport {
    /// The number of leaders killed.
    pub failovers: usize,
    /// The number of health changes in the event log.
    pub changes: usize,
    /// The number of times that a node became unhealthy.
    pub to_unhealthy: usize,
    /// The number of distinct node health changes that the webhook received.
    #[serde(rename = "told")]
    pub delivered: usize,
    /// The number of duplicate deliveries, identified by event index.
    #[serde(rename = "told_again")]
    pub redelivered: usize,
    /// The number of webhook calls that were deliberately rejected to force a retry.
    pub troubles: usize,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Kills leaders while node health changes, and compares the webhook's notifications with the event
/// log.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn observers(
    host: &Host,
    group: GroupOptions,
    options: ObserversOptions,
) -> Result<ObserversReport, ChaosError> {
    let recipient = Recipient::default();
    let url = recipient.listen(host).await?;
    let mut group = Group::start(host, prepared(group, &url)).await?;
    let client = group.client()?;
    let patients = FaultyNodes::start(host, client.clone(), options.nodes).await?;
    for failover in 1..=options.failovers {
        host.clock.sleep(STEADY_STATE).await;
        let leader = group.leader(LIMIT).await?;
        group.kill(leader).await?;
        group.leader(LIMIT).await?;
        group.restart_and_wait(leader, LIMIT).await?;
        progress::print_progress(failover, options.failovers, "leaders killed");
    }
    let failed = patients.stop().await;
    let events = journal(&client, 0).await?;
    let changes: BTreeMap<_, _> = events.iter().filter_map(change).collect();
    let all_delivered =
        until(host, "delivery of every node health change to the webhook", LIMIT, || async {
            let counts = recipient.counts();
            let missing = changes.keys().filter(|index| !counts.contains_key(index)).count();
            if missing == 0 { Ok(()) } else { Err(format!("{missing} are missing")) }
        });
    let missing = all_delivered.await.err().map(|late| late.to_string());
    let mut violations = compare(&changes, &recipient.received());
    violations.extend(missing);
    if failed > 0 {
        violations.push(format!("{failed} health reports or uncordon commands failed"));
    }
    let counts = recipient.counts();
    Ok(ObserversReport {
        failovers: options.failovers,
        changes: changes.len(),
        to_unhealthy: changes.values().filter(|change| change.to == "unhealthy").count(),
        delivered: counts.len(),
        redelivered: counts.values().map(|count| count - 1).sum(),
        troubles: recipient.rejections(),
        violations,
    })
}

/// Extracts the health change from an event, keyed by event index.
fn change(event: &FleetEvent) -> Option<(u64, Notification)> {
    let to = event.changes.iter().find(|change| change.field == "health")?.after.clone();
    let node_id = event.subject.strip_prefix("node/")?.to_owned();
    Some((event.index, Notification { event_index: event.index, node_id, to }))
}

/// Checks that every webhook notification matches an event in the event log, and that each node's
/// notifications arrive in event order, ignoring redeliveries.
fn compare(changes: &BTreeMap<u64, Notification>, received: &[Notification]) -> Vec<String> {
    let (mut last, mut seen) = (BTreeMap::new(), BTreeSet::new());
    let mut violations = Vec::new();
    for one in received {
        let Notification { event_index: index, node_id, .. } = one;
        if changes.get(index) != Some(one) {
            violations.push(format!(
                "the webhook received {one:?}, which matches no change in the event log"
            ));
        }
        if !seen.insert(*index) {
            continue;
        }
        let before = last.insert(node_id.as_str(), *index).unwrap_or(0);
        if before > *index {
            violations.push(format!("{node_id}: event {index} was delivered after event {before}"));
        }
    }
    violations
}

fn prepared(group: GroupOptions, url: &str) -> GroupOptions {
    let mut fleet = FleetFile::quiet();
    fleet.server.push(format!("notifier: {{type: webhook, webhook: {{health_url: \"{url}\"}}}}"));
    GroupOptions { fleet, ..group }
}

impl Report for ObserversReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: usize| vec![name.to_owned(), value.to_string()];
        vec![
            row("leaders killed", self.failovers),
            row("health changes", self.changes),
            row("to unhealthy", self.to_unhealthy),
            row("delivered", self.delivered),
            row("delivered again", self.redelivered),
            row("webhook calls rejected", self.troubles),
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notification(event_index: u64, node_id: &str, to: &str) -> Notification {
        Notification { event_index, node_id: node_id.to_owned(), to: to.to_owned() }
    }

    #[test]
    fn webhook_notification_that_matches_no_event_or_arrives_out_of_order_is_a_violation() {
        let all = [
            notification(1, "a", "unhealthy"),
            notification(2, "b", "unhealthy"),
            notification(3, "a", "unknown"),
        ];
        let changes: BTreeMap<_, _> =
            all.iter().map(|one| (one.event_index, one.clone())).collect();
        let [first, second, third] = all.clone();
        assert!(compare(&changes, &all).is_empty());
        let again = [first.clone(), third.clone(), first.clone(), second.clone(), third.clone()];
        assert!(
            compare(&changes, &again).is_empty(),
            "duplicates and reordering across nodes are allowed"
        );
        assert_eq!(
            compare(&changes, &[third, first]).len(),
            1,
            "one node's events are out of order"
        );
        assert_eq!(
            compare(&changes, &[notification(2, "a", "unhealthy")]).len(),
            1,
            "the notification names the wrong node"
        );
        assert_eq!(
            compare(&changes, &[notification(9, "a", "unhealthy")]).len(),
            1,
            "no such event"
        );
    }
}

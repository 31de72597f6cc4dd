//! Generates random evaluated health reports for the property tests.

use navarch_proto::{
    api::DecidingEvent,
    fleet::{HealthFinding, RecordVerdict, ReportedEvent, RuleRemark},
};

use crate::harness::Fleet;

/// Builds a random evaluated health report, which is occasionally invalid.
pub(crate) fn random(fleet: &Fleet, node_id: String, [one, two, three]: [u8; 3]) -> RecordVerdict {
    let node = fleet.state.node(&node_id);
    let history = fleet.state.history(&node_id).map_or(0, |history| history.revision);
    // Health events get few distinct deduplication keys, so that some are duplicates.
    let event = |number: u8| ReportedEvent {
        identity: u64::from(number),
        kind: i32::from(two) + 1 - i32::from(three == 9) * 9,
        code: u32::from(three),
        gpu_index: i32::from(one),
    };
    let notice = RuleRemark {
        kind: i32::from(three % 3),
        rule: format!("rule {one}"),
        text: "would".to_owned(),
    };
    RecordVerdict {
        exchanged_cards: Vec::new(),
        machine_facts: Default::default(),
        coverage: Default::default(),
        verdict: i32::from(two),
        checks: i32::from(three % 4),
        events: i32::from(two % 4),
        policy_revision: fleet.state.policy_revision(),
        node_incarnation: node.map_or(0, |node| node.incarnation),
        node_id,
        rule: format!("rule {}", one % 3),
        reason: format!("reason {three}"),
        // Request ids occasionally repeat.
        request_id: format!("report {three}"),
        reported_events: (one..one + three % 4).map(event).collect(),
        history_revision: (two > 2).then_some(history + u64::from(three == 7)),
        remarks: (two < 2).then_some(notice).into_iter().collect(),
        deciding_event: (two == 3).then(|| DecidingEvent { code: 79, ..DecidingEvent::default() }),
        also_found: (two == 3 && one > 2).then(|| also(one)).into_iter().collect(),
        observations: Vec::new(),
        lists_notices: one == 0 && fleet.state.level() >= 2,
    }
}

fn also(one: u8) -> HealthFinding {
    let event = (one > 4).then(DecidingEvent::default);
    HealthFinding { rule: format!("rule {one}"), event, ..HealthFinding::default() }
}

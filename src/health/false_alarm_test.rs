//! Tests of DCGM's events, and of faults that are reported more than once.

use navarch_agent_protocol::dcgm::Incident;
use navarch_proto::api::{
    HealthEvent, HealthEventType,
    HealthStatus::{Degraded, Unhealthy},
    ReportHealthRequest,
};

use super::{Policy, Verdict};

fn judge(policy: &str, events: Vec<HealthEvent>) -> Verdict {
    let report = ReportHealthRequest { events, ..ReportHealthRequest::default() };
    let verdict = Policy::compile(policy, 0).unwrap().judge(&report).unwrap();
    assert_eq!(verdict.failures, []);
    verdict
}

fn action(verdict: &Verdict) -> &str {
    &verdict.event.as_ref().unwrap().action
}

/// Returns the events that an agent sends when a DCGM health watch reports "Failure".
fn dcgm(text: &str) -> Vec<HealthEvent> {
    let (system, text) = text.split_once(": ").unwrap();
    Incident::parse(0, system, "failure", text).iter().map(Incident::event).collect()
}

fn xid(id: &str, code: u32, message: &str) -> HealthEvent {
    HealthEvent {
        event_id: id.to_owned(),
        event_type: HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        message: message.to_owned(),
        ..HealthEvent::default()
    }
}

#[test]
fn dcgm_failure_is_classified_by_its_message() {
    let degraded = [
        ("Internal error: Detected XID 94 for GPU 0", "other-xid"),
        ("NVLINK system: GPU 0's NvLink link 0 is currently down", "nvlink"),
        ("Memory system: Something new happened.", "dcgm-warning"),
    ];
    for (text, rule) in degraded {
        let verdict = judge("", dcgm(text));
        assert_eq!((verdict.overall, &*verdict.rule), (Degraded, rule), "{text}");
    }
    let unhealthy = [
        ("Internal error: Detected XID 94 for GPU 0, Detected XID 119 for GPU 0", "reset-gpu"),
        ("Internal error: GPU 0 has fallen off the bus", "reboot"),
        ("Memory system: Detected 1 volatile double-bit ECC error(s) in GPU 0.", "reset-gpu"),
        ("Driver: GPU 0 fault may have left the OS in an inconsistent state.", "reboot"),
    ];
    for (text, repair) in unhealthy {
        let verdict = judge("", dcgm(text));
        assert_eq!((verdict.overall, action(&verdict)), (Unhealthy, repair), "{text}");
    }
}

#[test]
fn configured_xid_actions_apply_to_xids_that_agents_report_through_dcgm() {
    let policy =
        include_str!("built_in.yaml").to_owned() + "xid_actions: {94: reboot, 119: none}\n";
    let verdict =
        |code| judge(&policy, dcgm(&format!("Internal error: Detected XID {code} for GPU 0")));
    assert_eq!((verdict(94).overall, action(&verdict(94))), (Unhealthy, "reboot"));
    assert_eq!(verdict(119).overall, Degraded);
}

#[test]
fn node_health_history_counts_a_repeatedly_reported_fault_once() {
    let mut fatal = xid("second", 149, "NETIR Fatal");
    fatal.metrics.insert("repeat_of".to_owned(), "first".to_owned());
    let verdict = judge("", vec![xid("first", 149, "NETIR Nonfatal"), fatal]);
    assert_eq!((verdict.overall, verdict.reported.len()), (Unhealthy, 1));
}

#[test]
fn health_report_with_several_xid_errors_selects_the_most_disruptive_of_their_repairs() {
    for codes in [[119, 79], [79, 119]] {
        let events = codes.map(|code| xid(&code.to_string(), code, ""));
        assert_eq!(action(&judge("", events.into())), "reboot", "{codes:?}");
    }
    // The fleet state stores one finding per health rule, so a later report of the same fault is
    // kept only if it matches a different rule.
    let first = judge("", vec![xid("a", 154, "changed from 0x0 (None) to 0x1 (Reset)")]);
    let later = judge("", vec![xid("b", 154, "changed from 0x1 (Reset) to 0x2 (Reboot)")]);
    assert_eq!((action(&first), action(&later)), ("reset-gpu", "reboot"));
    assert_ne!(first.rule, later.rule);
}

//! Tests of the wait for the evidence of a fault.

use navarch_fleet::{EVIDENCE_LABEL, IncidentId, InstanceState, LogTime};
use navarch_proto::{
    api::{Evidence, EvidenceRequest, ReportEvidenceRequest},
    fleet::{RejectionCode, proposal::Kind},
};

use crate::testing::fixture::{Fixture, NODE, xid};

/// Returns a fleet in which a node whose agent collects evidence needs a repair.
async fn faulty(action: &str) -> Fixture {
    let mut fleet = Fixture::with(|pool| pool.max_nodes = 5).await;
    fleet.register_with(&[("pool", "a"), (EVIDENCE_LABEL, "local")], NODE, "boot-1");
    fleet.event(NODE, xid(79, action, "m-i1-gpu1")).await;
    fleet.report(NODE, vec![]).await;
    fleet.finish_drain(NODE).await;
    fleet
}

fn wanted(fleet: &Fixture) -> Option<EvidenceRequest> {
    let now = LogTime::from_ms(fleet.world.now_ms());
    fleet.world.fleet().wanted_evidence(&fleet.world.node(NODE), now)
}

fn has_acted(fleet: &Fixture) -> bool {
    fleet.command(NODE).is_some() || fleet.instance_state(NODE) != InstanceState::Running
}

fn report(node: &str, request: Option<EvidenceRequest>, evidence: Evidence) -> Kind {
    let (node_id, evidence) = (node.to_owned(), Some(evidence));
    Kind::RecordEvidence(ReportEvidenceRequest { node_id, request, evidence })
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn repair_waits_for_evidence_until_two_minutes_after_the_fault(
    #[values("reset-gpu", "reboot", "replace")] action: &str,
) {
    let mut fleet = faulty(action).await;
    let waited_ms = fleet.world.now_ms() - wanted(&fleet).unwrap().requested_ms;
    fleet.run(119 - waited_ms / 1_000).await;
    assert!(!has_acted(&fleet) && fleet.info(NODE).message.contains("evidence"));
    fleet.run(1).await;
    assert!(has_acted(&fleet));
}

#[tokio::test(flavor = "current_thread")]
async fn failed_collection_ends_the_wait_and_does_not_escalate_the_repair() {
    let mut fleet = faulty("reset-gpu").await;
    let request = wanted(&fleet);
    let partial = Evidence { summary: "é".repeat(5_000), ..Evidence::default() };
    let failed = Evidence { finished: true, error: "disk full".to_owned(), ..Evidence::default() };
    fleet.world.accept(report(NODE, request, partial.clone()));
    assert_eq!(
        fleet.world.reject(report("m-i2", request, failed.clone())),
        RejectionCode::NotFound
    );
    fleet.run(1).await;
    assert!(!has_acted(&fleet));
    fleet.world.accept(report(NODE, request, failed));
    fleet.world.accept(report(NODE, request, partial));
    fleet.run(1).await;
    assert_eq!((&*fleet.progress(NODE), wanted(&fleet)), ("fault reset-gpu running", None));
    assert!(has_acted(&fleet));
    let (state, id) = (fleet.world.fleet(), IncidentId(request.unwrap().incident_number));
    let evidence = state.incident(id, state.log_time()).unwrap().evidence.unwrap();
    assert_eq!((evidence.summary.len(), &*evidence.error), (4_096, "disk full"));
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn lost_agent_or_imminent_interruption_ends_the_wait(#[values(false, true)] is_lost: bool) {
    let mut fleet = Fixture::with(|pool| pool.max_nodes = 5).await;
    fleet.configure(|spec| spec.settings.as_mut().unwrap().evidence_timeout_ms = 3_600_000);
    fleet.register_with(&[("pool", "a"), (EVIDENCE_LABEL, "local")], NODE, "boot-1");
    fleet.event(NODE, xid(79, "reboot", "m-i1-gpu1")).await;
    fleet.finish_drain(NODE).await;
    fleet.run(130).await;
    assert!(!has_acted(&fleet));
    match is_lost {
        true => fleet.lose(NODE).await,
        false => fleet.report(NODE, vec![fleet.notice(120)]).await,
    }
    fleet.run(130).await;
    assert!(has_acted(&fleet), "{:?}", fleet.info(NODE));
}

use navarch_fleet::{LogTime, OperationId};
use navarch_proto::{
    api::{HealthStatus, JobOutcome, JobRecord, NodeMetadata, RegisterNodeRequest},
    fleet::{
        CordonNode, CreateOperation, DeclareLost, DrainNode, MachineActivity, Observation,
        RecordJobs, RecordSchedulerNodes, RecordVerdict, RegisterNode, SchedulerNodeRecord,
        UncordonNode, proposal::Kind,
    },
};
use navarch_store::{
    Author, FleetStore,
    testing::{TestGroup, propose},
};

use super::*;

/// Returns a fleet with the standalone node `n`.
fn fleet() -> FleetStore {
    let (store, _) = TestGroup::new().leading(1);
    let request = RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    accept(
        &store,
        Kind::RegisterNode(RegisterNode { request: Some(request), ..Default::default() }),
    );
    store
}

fn accept(store: &FleetStore, kind: Kind) -> u64 {
    propose(store, kind, &Author::caller("ada")).unwrap().accepted.operation_id
}

fn fail_check(store: &FleetStore) {
    let verdict = RecordVerdict {
        node_id: "n".to_owned(),
        verdict: HealthStatus::Unhealthy.into(),
        checks: HealthStatus::Unhealthy.into(),
        rule: "nvlink".to_owned(),
        reason: "link 3 is down".to_owned(),
        node_incarnation: 1,
        ..RecordVerdict::default()
    };
    accept(store, Kind::RecordVerdict(verdict));
}

#[track_caller]
fn assert_explains(store: &FleetStore, parts: &[&str]) {
    let now = store.log_time();
    let explained = node::explain(&store.view().fleet, "n", &Default::default(), now).unwrap();
    let lines = explained.findings.iter().map(|one| format!("{}: {}", one.topic, one.text));
    let text = [explained.summary].into_iter().chain(lines).collect::<Vec<_>>().join("\n");
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in\n{text}");
    }
    assert!(!text.contains("nothing is wrong") && !text.contains("until an operator"), "{text}");
}

#[tokio::test(flavor = "current_thread")]
async fn node_explanation_reports_missing_heartbeats_before_the_node_is_marked_lost() {
    let store = fleet();
    let later = LogTime::from_ms(store.log_time_ms() + 3_600_000);
    let summary =
        node::explain(&store.view().fleet, "n", &Default::default(), later).unwrap().summary;
    assert!(summary.starts_with("silent: heartbeat overdue, but not marked lost"), "{summary}");
}

#[tokio::test(flavor = "current_thread")]
async fn node_explanation_shows_whether_a_fault_is_unconfirmed_confirmed_or_overridden() {
    let store = fleet();
    fail_check(&store);
    let first = ["fault from check nvlink", "1 of 2 reports", "none: the fault is not confirmed"];
    assert_explains(&store, &first);
    fail_check(&store);
    assert_explains(&store, &["; confirmed;", "when the check passes", "the node is standalone"]);
    accept(
        &store,
        Kind::UncordonNode(UncordonNode { node_id: "n".to_owned(), ..Default::default() }),
    );
    assert_explains(&store, &["active: overridden fault: link 3", "an operator overrode it"]);
}

#[tokio::test(flavor = "current_thread")]
async fn report_with_an_inconclusive_check_is_not_called_healthy_while_its_fault_remains() {
    let store = fleet();
    fail_check(&store);
    let status = HealthStatus::Unknown.into();
    let verdict = RecordVerdict {
        node_id: "n".to_owned(),
        verdict: HealthStatus::Healthy.into(),
        checks: HealthStatus::Healthy.into(),
        observations: vec![Observation { rule: "nvlink".to_owned(), status, ..Default::default() }],
        node_incarnation: 1,
        ..RecordVerdict::default()
    };
    accept(&store, Kind::RecordVerdict(verdict));
    assert_explains(&store, &["health: inconclusive in its latest report, but marked unhealthy"]);
}

#[tokio::test(flavor = "current_thread")]
async fn unhealthy_node_that_is_lost_during_its_drain_is_explained_as_lost() {
    let store = fleet();
    let node_id = || "n".to_owned();
    fail_check(&store);
    accept(&store, Kind::DrainNode(DrainNode { node_id: node_id(), ..Default::default() }));
    assert_explains(&store, &["unhealthy (draining): "]);
    let node_revision = store.view().fleet.node("n").unwrap().revision.0;
    let loss = DeclareLost { node_id: node_id(), node_revision, ..Default::default() };
    accept(&store, Kind::DeclareLost(loss));
    assert_explains(&store, &["unhealthy (lost): "]);
}

#[tokio::test(flavor = "current_thread")]
async fn explanation_shows_when_a_cordon_expires_and_that_it_stops_automatic_repairs() {
    let store = fleet();
    let until_ms = store.log_time_ms() + 4 * 3_600_000;
    let cordon = CordonNode { node_id: "n".to_owned(), until_ms, ..Default::default() };
    accept(&store, Kind::CordonNode(cordon));
    assert_explains(&store, &["hold: maintenance by ada", "expires in 4 h"]);
    fail_check(&store);
    assert_explains(&store, &["expires in 4 h", "Navarch starts no repair on its own"]);
}

#[tokio::test(flavor = "current_thread")]
async fn removal_by_the_owner_is_not_explained_as_an_administrators_maintenance() {
    for (activity, expected) in [
        (MachineActivity::Unspecified, "hold: maintenance by the scheduler's administrator"),
        (MachineActivity::Removing, "hold: unschedulable while the machine's owner removes it"),
    ] {
        let store = fleet();
        let record = SchedulerNodeRecord {
            node_id: "n".to_owned(),
            cordoned_by_others: "cordoned".to_owned(),
            activity: activity.into(),
            ..Default::default()
        };
        let records = RecordSchedulerNodes { nodes: vec![record], joined: Vec::new() };
        accept(&store, Kind::RecordSchedulerNodes(records));
        assert_explains(&store, &[expected]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn explanation_shows_the_current_and_next_steps_of_a_requested_repair() {
    let store = fleet();
    let create = CreateOperation {
        node_id: "n".to_owned(),
        cause: "operator".to_owned(),
        action: "reboot".to_owned(),
        reason: "new firmware".to_owned(),
    };
    let id = OperationId(accept(&store, Kind::CreateOperation(create)));
    let headline = format!("operation: {id} (operator) is waiting");
    assert_explains(&store, &[&headline, "current step: drain", "next steps: reboot, verify"]);
}

#[tokio::test(flavor = "current_thread")]
async fn explanation_names_a_pool_that_is_not_configured() {
    let (store, _) = TestGroup::new().leading(1);
    let labels = [("pool".to_owned(), "other".to_owned())].into();
    let metadata = Some(NodeMetadata { labels, ..Default::default() });
    let request =
        Some(RegisterNodeRequest { node_id: "n".to_owned(), metadata, ..Default::default() });
    accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    fail_check(&store);
    assert_explains(&store, &["its pool other is not configured"]);
}

#[tokio::test(flavor = "current_thread")]
async fn explanation_shows_the_earlier_deadline_of_dead_jobs() {
    use navarch_proto::{
        api::{DecidingEvent, HealthEventType},
        fleet as log,
    };
    let (store, _) = TestGroup::new().leading(1);
    let slurm =
        Some(log::SlurmSpec { url: "http://slurm.example".to_owned(), ..Default::default() });
    let pools = vec![log::PoolSpec {
        name: "a".to_owned(),
        mode: "repair".to_owned(),
        external: Some(log::ExternalPool::default()),
        notifier: Some(log::NotifierSpec {
            r#type: "slurm".to_owned(),
            slurm,
            ..Default::default()
        }),
        auto_replace: true,
        ..Default::default()
    }];
    let spec = Some(log::FleetSpec { pools, ..Default::default() });
    accept(&store, Kind::ApplyFleetSpec(log::ApplyFleetSpec { spec, ..Default::default() }));
    let labels = [("pool".to_owned(), "a".to_owned())].into();
    let metadata = Some(NodeMetadata { labels, ..Default::default() });
    let request =
        Some(RegisterNodeRequest { node_id: "n".to_owned(), metadata, ..Default::default() });
    accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    let (status, event_type) = (HealthStatus::Unhealthy.into(), HealthEventType::Xid.into());
    let verdict = RecordVerdict {
        node_id: "n".to_owned(),
        node_incarnation: 1,
        policy_revision: store.view().fleet.policy_revision(),
        verdict: status,
        events: status,
        rule: "fatal-xid".to_owned(),
        deciding_event: Some(DecidingEvent { code: 79, event_type, ..Default::default() }),
        ..RecordVerdict::default()
    };
    accept(&store, Kind::RecordVerdict(verdict));
    assert_explains(&store, &["has a deadline of its own, in 30 s"]);
}

#[tokio::test(flavor = "current_thread")]
async fn brief_names_each_fault_and_reason_once_and_begins_with_the_answers() {
    let store = fleet();
    fail_check(&store);
    fail_check(&store);
    let create = CreateOperation {
        node_id: "n".to_owned(),
        cause: "operator".to_owned(),
        action: "reboot".to_owned(),
        reason: "new firmware".to_owned(),
    };
    accept(&store, Kind::CreateOperation(create));
    let (fleet, now) = (store.view().fleet, store.log_time());
    let mut brief = node::explain(&fleet, "n", &Default::default(), now).unwrap().brief.unwrap();
    let events: Vec<_> =
        fleet.events_since(0, usize::MAX).map(|one| FleetEvent::clone(one)).collect();
    brief.events = brief::events(&fleet, fleet.node("n").unwrap(), &events, now);
    let topics: Vec<_> = brief.answers.iter().map(|one| one.topic.as_str()).collect();
    assert_eq!(topics, ["doing", "until", "you can"], "{brief:#?}");
    assert_eq!(brief.cause, "nvlink: link 3 is down");
    for part in ["link 3 is down", "new firmware", "then reboot, verify"] {
        assert_eq!(format!("{brief:?}").matches(part).count(), 1, "{part}: {brief:#?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn job_explanation_has_the_problems_of_its_node_only_while_its_incident_is_open() {
    let store = fleet();
    let problems = || {
        let explained =
            job::explain(&store.view().fleet, "17", &Ok(Vec::new()), store.log_time()).unwrap();
        explained.findings.iter().filter(|one| one.topic == "problem").count()
    };
    (0..2).for_each(|_| fail_check(&store));
    let (id, outcome) = ("job 17".to_owned(), JobOutcome::Hit.into());
    let jobs = vec![JobRecord { id, outcome, ..JobRecord::default() }];
    accept(&store, Kind::RecordJobs(RecordJobs { node_id: "n".to_owned(), jobs }));
    assert_eq!(problems(), 1);
    let (node_id, verdict) = ("n".to_owned(), HealthStatus::Healthy.into());
    let healthy = RecordVerdict {
        node_id,
        verdict,
        checks: verdict,
        node_incarnation: 1,
        ..Default::default()
    };
    (0..3).for_each(|_| _ = accept(&store, Kind::RecordVerdict(healthy.clone())));
    (0..2).for_each(|_| fail_check(&store));
    assert_eq!(problems(), 0, "a later fault does not concern the job");
}

#[tokio::test(flavor = "current_thread")]
async fn job_without_a_record_is_explained_by_the_xids_of_its_own_gpus() {
    let store = fleet();
    let (node_id, verdict) = ("n".to_owned(), HealthStatus::Healthy.into());
    let (kind, started_at) = (navarch_proto::api::HealthEventType::Xid.into(), store.log_time());
    let xid =
        navarch_proto::fleet::ReportedEvent { kind, code: 31, gpu_index: 1, ..Default::default() };
    let reported =
        RecordVerdict { node_id, verdict, reported_events: vec![xid], ..RecordVerdict::default() };
    accept(&store, Kind::RecordVerdict(RecordVerdict { node_incarnation: 1, ..reported }));
    for (gpus, age_ms, verdict) in [
        (Some(vec![1]), 60_000, "its own code has caused an XID"),
        (Some(vec![0]), 60_000, "its nodes had no fault"),
        (None, 60_000, "its nodes had no fault, but have logged an XID"),
        (Some(vec![1]), 0, "its nodes had no fault, but have logged an XID"),
    ] {
        let job = navarch_fleet::KnownJob {
            record: JobRecord { id: "job 4".to_owned(), ..JobRecord::default() },
            state: "is running".to_owned(),
            started_at: Some(started_at.minus_ms(age_ms)),
            nodes: vec![("n".to_owned(), gpus)],
            ..Default::default()
        };
        let explained =
            job::explain(&store.view().fleet, "4", &Ok(vec![job]), store.log_time()).unwrap();
        assert_eq!(explained.summary, format!("job 4 is running; {verdict}"));
    }
    let unasked =
        job::explain(&store.view().fleet, "4", &Err("no answer".to_owned()), store.log_time());
    assert!(unasked.unwrap_err().message().ends_with("could not be asked: no answer"));
}

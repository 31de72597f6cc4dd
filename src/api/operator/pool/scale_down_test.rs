//! Tests that `pool scale`, `explain pool` and `snapshot end-adoption` correctly predict which
//! machines are terminated.

use navarch_analysis::forecast;
use navarch_fleet::{GPU_PROCESSES_LABEL, LogTime, REPAIR_LABEL};
use navarch_proto::{
    api::{GpuProcesses, NodeMetadata, RegisterNodeRequest, ScalePoolRequest},
    fleet::{
        AdvanceOperation, ApplyFleetSpec, BeginAdoption, CancelOperation, CordonNode,
        CreateOperation, DeclareLost, DrainNode, EndAdoption, HoldScaleDown, NotifierSpec,
        PausePool, RegisterNode, ScalePool, SlurmSpec, advance_operation::Change, proposal::Kind,
    },
};
use navarch_scaling::Autoscalers;
use navarch_store::{Author, FleetStore, liveness::Liveness, testing::propose};

use super::{pause_pool::overdue_drains, scale_pool::outlook};
use crate::operator::{
    explain::explain_pool,
    instance::{
        end_adoption::{disruption, recently_faulty, restored_faults},
        held_machines_test::{accept, apply, fleet, spec},
    },
};

fn now(store: &FleetStore) -> LogTime {
    store.log_time()
}

/// Returns the nodes that `pool scale --nodes 1` would remove, and its warning.
fn scaled_to_one(store: &FleetStore, liveness: &Liveness) -> (Vec<String>, String) {
    let request = ScalePoolRequest { name: "a".to_owned(), nodes: 1, ..Default::default() };
    let response = outlook(&store.view().fleet, liveness, &request, now(store));
    (response.surplus.into_iter().map(|one| one.node_id).collect(), response.warning)
}

/// Returns what `explain pool` prints about the machines above the pool's target.
fn explained(store: &FleetStore, liveness: &Liveness) -> String {
    let fleet = store.view().fleet;
    let response = explain_pool(&fleet, "a", &Autoscalers::default(), liveness, now(store));
    response.unwrap().summary.split_once("): ").unwrap().1.to_owned()
}

/// Returns a pool of two machines whose target is 1.
fn above_target(mode: &str) -> FleetStore {
    let (store, mut spec) = (fleet(), spec(mode));
    spec.pools[0].min_nodes = 0;
    apply(&store, spec);
    let scale = ScalePool { pool: "a".to_owned(), target: 1, ..Default::default() };
    accept(&store, Kind::ScalePool(scale));
    store
}

fn request(store: &FleetStore, node: &str, cause: &str, action: &str) -> u64 {
    let [node_id, cause, action] = [node, cause, action].map(str::to_owned);
    let create = CreateOperation { node_id, cause, action, ..Default::default() };
    accept(store, Kind::CreateOperation(create));
    store.view().fleet.node(node).unwrap().operation().unwrap().id.0
}

fn restore(store: &FleetStore) {
    let (machine_tag, restored_ms) = ("cluster".to_owned(), store.log_time_ms() + 1);
    let begin = BeginAdoption { machine_tag, snapshot_index: 1, restored_ms };
    accept(store, Kind::BeginAdoption(begin));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_preview_warns_if_blocked_or_if_different_machines_may_be_terminated() {
    let (store, liveness) = (fleet(), Liveness::default());
    assert_eq!(scaled_to_one(&store, &liveness), (vec!["m1".to_owned()], String::new()));
    let warning = || scaled_to_one(&store, &liveness).1;
    let (mut with_slurm, slurm) = (spec(""), Some(SlurmSpec::default()));
    with_slurm.pools[0].notifier =
        Some(NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() });
    apply(&store, with_slurm);
    assert!(warning().starts_with("other machines may be chosen"));
    apply(&store, spec(", mode: observe"));
    assert_eq!(warning(), "provider cloud is in observe mode, in which nothing is terminated");
    let growth = ScalePoolRequest { name: "a".to_owned(), nodes: 3, ..Default::default() };
    let growth = outlook(&store.view().fleet, &liveness, &growth, now(&store)).warning;
    assert_eq!(growth, "the pool cannot add machines now: its providers are in observe mode");
    restore(&store);
    assert_eq!(
        warning(),
        "the fleet is in adopt mode after a snapshot restore: no instances are launched or terminated"
    );
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    accept(&store, Kind::PausePool(pause));
    assert_eq!(warning(), "a paused pool does not shrink; run `navarch pool resume a`");
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_removes_no_healthy_machine_if_another_machine_is_already_being_removed() {
    let (store, liveness) = (above_target(""), Liveness::default());
    assert_eq!(explained(&store, &liveness), "1 will be terminated");
    let operation_id = request(&store, "m2", "operator", "replace");
    let (node_id, step) = ("m2".to_owned(), "launch-replacement".to_owned());
    let change = Change::Skip.into();
    let skip = AdvanceOperation { operation_id, node_id, step, change, ..Default::default() };
    accept(&store, Kind::AdvanceOperation(skip));
    assert_eq!(scaled_to_one(&store, &liveness), (vec![], String::new()));
    assert_eq!(
        explained(&store, &liveness),
        "1 will be removed by another operation; 1 out of service"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_after_snapshot_restore_reports_the_node_whose_heartbeat_it_waits_for() {
    let (store, liveness) = (above_target(""), Liveness::default());
    restore(&store);
    accept(&store, Kind::EndAdoption(EndAdoption {}));
    let fleet = store.view().fleet;
    liveness.record_heartbeat(fleet.node("m1").unwrap().number, fleet.restored_ms(), None, 10_000);
    let (named, warning) = scaled_to_one(&store, &liveness);
    assert_eq!(named, ["m2"]);
    assert!(warning.starts_with("the pool does not shrink until node m2"), "{warning}");
    assert_eq!(explained(&store, &liveness), format!("{warning}; 2 out of service"));
    let (node_id, node_revision) = ("m2".to_owned(), fleet.node("m2").unwrap().revision.0);
    accept(&store, Kind::DeclareLost(DeclareLost { node_id, node_revision, ..Default::default() }));
    assert_eq!(scaled_to_one(&store, &liveness), (vec!["m2".to_owned()], String::new()));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_shows_that_scale_down_is_blocked_by_slurm_or_observe_only_mode() {
    let (store, liveness) = (above_target(", mode: observe"), Liveness::default());
    assert_eq!(
        explained(&store, &liveness),
        "1 above the target will stay because of observe mode"
    );
    let (pool, reason) = ("a".to_owned(), "slurm does not respond".to_owned());
    accept(&store, Kind::HoldScaleDown(HoldScaleDown { pool, reason }));
    let expected = "1 above the target; scale-down is held: slurm does not respond";
    assert_eq!(explained(&store, &liveness), expected);
}

#[tokio::test(flavor = "current_thread")]
async fn preview_of_resuming_after_a_restore_lists_overdue_drains_and_pending_terminations() {
    let store = above_target("");
    restore(&store);
    let (node_id, deadline_ms) = ("m1".to_owned(), store.log_time_ms() + 60_000);
    accept(&store, Kind::DrainNode(DrainNode { node_id, deadline_ms, ..Default::default() }));
    request(&store, "m2", "operator", "replace");
    let (fleet, later) = (store.view().fleet, now(&store).plus_ms(660_000));
    let listed: Vec<_> = fleet.nodes().filter_map(|node| disruption(&fleet, node, later)).collect();
    assert_eq!(listed, ["m1: the deadline of its drain was 10 min ago"]);
    let forecast = forecast(&fleet);
    assert_eq!(forecast.terminations, ["i2 (running, machine m2 of cloud, pool a)"]);
    assert_eq!(forecast.pools[0].to_terminate, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn post_restore_dry_run_lists_no_repair_that_the_mode_forbids() {
    let store = fleet();
    let metadata = Some(NodeMetadata {
        labels: [(REPAIR_LABEL.to_owned(), "reboot".to_owned())].into_iter().collect(),
        boot_id: "boot-1".to_owned(),
        ..Default::default()
    });
    let (node_id, provider) = ("m1".to_owned(), "cloud".to_owned());
    let agent = Some(RegisterNodeRequest { node_id, provider, metadata, ..Default::default() });
    accept(&store, Kind::RegisterNode(RegisterNode { request: agent, ..Default::default() }));
    request(&store, "m1", "operator", "reboot");
    let is_listed = || {
        let fleet = store.view().fleet;
        disruption(&fleet, fleet.node("m1").unwrap(), now(&store)).is_some()
    };
    assert!(is_listed());
    apply(&store, spec(", mode: observe"));
    assert!(!is_listed());
}

#[tokio::test(flavor = "current_thread")]
async fn post_restore_dry_run_predicts_no_terminations_in_paused_or_observe_only_pools() {
    let (observed, paused) = (above_target(", mode: observe"), above_target(""));
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    accept(&paused, Kind::PausePool(pause));
    let to_terminate = |store: FleetStore| forecast(&store.view().fleet).pools[0].to_terminate;
    assert_eq!([observed, paused].map(to_terminate), [0, 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn pool_removal_cannot_be_canceled_per_node_and_includes_nodes_in_maintenance() {
    let (store, mut spec) = (fleet(), spec(""));
    accept(&store, Kind::CordonNode(CordonNode { node_id: "m2".to_owned(), ..Default::default() }));
    let is_warned = || {
        let fleet = store.view().fleet;
        let findings = crate::operator::explain::condition_findings(
            &fleet,
            fleet.node("m2").unwrap(),
            now(&store),
        );
        findings.iter().any(|one| one.text.contains("the machine can be terminated"))
    };
    assert!(!is_warned());
    spec.pools.clear();
    let removal = ApplyFleetSpec { spec: Some(spec), force: true, ..Default::default() };
    accept(&store, Kind::ApplyFleetSpec(removal));
    assert!(is_warned());
    let operation_id = request(&store, "m1", "scale-down", "");
    let cancel = CancelOperation { operation_id, by_operator: true, ..Default::default() };
    let refusal = propose(&store, Kind::CancelOperation(cancel), &Author::caller("ada"));
    assert!(refusal.unwrap_err().to_string().contains("its pool is being removed"));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_preview_reports_which_nodes_are_in_maintenance() {
    let store = fleet();
    accept(&store, Kind::CordonNode(CordonNode { node_id: "m2".to_owned(), ..Default::default() }));
    let request = ScalePoolRequest { name: "a".to_owned(), nodes: 0, ..Default::default() };
    let response = outlook(&store.view().fleet, &Liveness::default(), &request, now(&store));
    let marked = response.surplus.into_iter().filter(|one| one.in_maintenance);
    assert_eq!(marked.map(|one| one.node_id).collect::<Vec<_>>(), ["m2"]);
}

#[tokio::test(flavor = "current_thread")]
async fn resuming_a_pool_warns_about_drain_deadlines_that_passed_during_the_pause() {
    let store = above_target("");
    let mut spec = (**store.view().fleet.spec().unwrap()).clone();
    spec.pools[0].workload.get_or_insert_default().drain_deadline_ms = 3_600_000;
    let apply = navarch_proto::fleet::ApplyFleetSpec { spec: Some(spec), ..Default::default() };
    accept(&store, Kind::ApplyFleetSpec(apply));
    let operation_id = request(&store, "m2", "operator", "replace");
    for (step, change) in [("launch-replacement", Change::Skip), ("drain", Change::Start)] {
        let (node_id, step, change) = ("m2".to_owned(), step.to_owned(), change.into());
        let node_revision = store.view().fleet.node("m2").unwrap().revision.0;
        let advance = AdvanceOperation {
            operation_id,
            node_id,
            step,
            change,
            node_revision,
            ..Default::default()
        };
        accept(&store, Kind::AdvanceOperation(advance));
    }
    let warnings = |paused: bool, minutes: u64| {
        let pause = PausePool { pool: "a".to_owned(), paused, ..Default::default() };
        accept(&store, Kind::PausePool(pause));
        overdue_drains(&store.view().fleet, "a", now(&store).plus_ms(minutes * 60_000))
    };
    assert_eq!(warnings(false, 50), [""; 0]);
    assert_eq!(warnings(true, 70), [""; 0]);
    let expected =
        "the drain deadline of node m2 was 10 min ago, so any jobs on it may be ended now";
    assert_eq!(warnings(false, 70), [expected]);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_preview_prefers_a_machine_without_gpu_processes() {
    let (store, liveness) = (fleet(), Liveness::default());
    let labels = [(GPU_PROCESSES_LABEL.to_owned(), "true".to_owned())].into_iter().collect();
    let metadata = Some(NodeMetadata { labels, ..Default::default() });
    let (node_id, provider) = ("m1".to_owned(), "cloud".to_owned());
    let request = Some(RegisterNodeRequest { node_id, provider, metadata, ..Default::default() });
    accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    let number = store.view().fleet.node("m1").unwrap().number;
    let report = GpuProcesses { in_use: true, ..Default::default() };
    liveness.witnesses().record_processes(number, report, now(&store));
    assert_eq!(scaled_to_one(&store, &liveness).0, ["m2"]);
}

#[tokio::test(flavor = "current_thread")]
async fn end_of_adoption_names_the_usable_nodes_that_had_a_fault_in_the_week_before() {
    use navarch_proto::{api::HealthStatus, fleet::RecordVerdict};
    let store = fleet();
    let (bad, good) = (HealthStatus::Unhealthy, HealthStatus::Healthy);
    for (id, status) in [("m1", bad), ("m1", good), ("m2", bad)] {
        let verdict = RecordVerdict {
            node_id: id.to_owned(),
            node_incarnation: 1,
            policy_revision: store.view().fleet.policy_revision(),
            verdict: status.into(),
            checks: status.into(),
            rule: "nvlink".to_owned(),
            ..RecordVerdict::default()
        };
        accept(&store, Kind::RecordVerdict(verdict));
    }
    let (fleet, now) = (store.view().fleet, now(&store));
    assert_eq!(recently_faulty(&fleet, now, now), ["m1: nvlink (inc-1)"]);
    let later = now.plus_ms(8 * 24 * 3_600_000);
    assert_eq!(recently_faulty(&fleet, later, later), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn end_of_adoption_objects_to_an_unconfirmed_xid_until_its_node_is_cordoned() {
    use navarch_proto::{
        api::{DecidingEvent, HealthStatus},
        fleet::RecordVerdict,
    };
    let (store, status) = (fleet(), HealthStatus::Unhealthy.into());
    let verdict = RecordVerdict {
        node_id: "m1".to_owned(),
        node_incarnation: 1,
        policy_revision: store.view().fleet.policy_revision(),
        verdict: status,
        events: status,
        rule: "fatal-xid".to_owned(),
        deciding_event: Some(DecidingEvent { code: 79, ..Default::default() }),
        ..RecordVerdict::default()
    };
    accept(&store, Kind::RecordVerdict(verdict));
    restore(&store);
    let objection = || {
        let fleet = store.view().fleet;
        restored_faults(&fleet, &["m1", "m2"].map(|id| &**fleet.node(id).unwrap()))
    };
    assert!(objection().unwrap().contains("since: m1; run"));
    accept(&store, Kind::CordonNode(CordonNode { node_id: "m1".to_owned(), ..Default::default() }));
    assert_eq!(objection(), None);
}

use navarch_proto::fleet::{
    CordonNode, CreateOperation, DrainNode, FleetSpec, KubernetesSpec, NotifierSpec,
    RecordSchedulerNodes, SchedulerNodeRecord, proposal::Kind,
};

use super::check;
use crate::operator::instance::held_machines_test::{accept, fleet_with, spec};

fn webhook(status_url: &str) -> Option<NotifierSpec> {
    let (drain_url, drain_status_url) = ("http://jobs.invalid/drain".into(), status_url.into());
    Some(NotifierSpec {
        r#type: "webhook".into(),
        drain_url,
        drain_status_url,
        ..Default::default()
    })
}

fn kubernetes(context: &str) -> Option<NotifierSpec> {
    let kubernetes = Some(KubernetesSpec { context: context.into(), ..Default::default() });
    Some(NotifierSpec { r#type: "kubernetes".into(), kubernetes, ..Default::default() })
}

fn with(of_fleet: Option<NotifierSpec>, of_pool: Option<NotifierSpec>) -> FleetSpec {
    let mut spec = spec("");
    spec.settings.get_or_insert_default().notifier = of_fleet;
    spec.pools[0].notifier = of_pool;
    spec
}

#[tokio::test(flavor = "current_thread")]
async fn workload_system_cannot_be_dropped_or_exchanged_while_a_drain_waits_for_it() {
    let jobs = || webhook("http://jobs.invalid/status");
    let table = [
        (with(jobs(), None), with(None, None), true),
        (with(None, jobs()), with(None, None), true),
        (with(jobs(), None), with(webhook(""), None), true),
        (with(jobs(), None), with(jobs(), kubernetes("a")), true),
        (with(kubernetes("a"), None), with(kubernetes("b"), None), true),
        (with(jobs(), None), with(None, jobs()), false),
        (with(jobs(), None), with(webhook("http://moved.invalid/status"), None), false),
        (with(None, None), with(jobs(), None), false),
    ];
    for (row, (before, after, is_refused)) in table.into_iter().enumerate() {
        let store = fleet_with(before);
        let outcome = |force, dry_run| check(&store.view().fleet, &after, force, dry_run);
        assert_eq!(outcome(false, false).unwrap().len(), usize::from(is_refused), "row {row}");
        accept(&store, Kind::DrainNode(DrainNode { node_id: "m2".into(), ..Default::default() }));
        if is_refused {
            let refusal = outcome(false, false).unwrap_err();
            assert!(refusal.message().contains("may end the jobs on m2; change"), "{refusal}");
            assert!(outcome(false, true).unwrap()[0].ends_with("on m2 (needs --force)"));
            assert!(outcome(true, false).unwrap()[0].ends_with("on m2"));
        } else {
            assert_eq!(outcome(false, false).unwrap(), [""; 0], "row {row}");
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn workload_system_cannot_be_dropped_by_a_change_that_may_also_remove_machines() {
    let changes: [fn(&mut FleetSpec); 4] = [
        |spec| (spec.pools[0].min_nodes, spec.pools[0].max_nodes) = (1, 1),
        |spec| spec.pools[0].instance_type = "b200-8x".to_owned(),
        |spec| spec.providers[0].region = "us".to_owned(),
        |spec| spec.pools.clear(),
    ];
    let store = fleet_with(with(webhook("http://jobs.invalid/status"), None));
    for (row, change) in changes.into_iter().enumerate() {
        let mut after = with(webhook(""), None);
        change(&mut after);
        let refusal = check(&store.view().fleet, &after, false, false).unwrap_err();
        assert!(refusal.message().contains("the jobs on m1, m2;"), "row {row}: {refusal}");
    }
    let mut removed = with(None, None);
    removed.pools.clear();
    let warnings = check(&store.view().fleet, &removed, false, false).unwrap();
    assert_eq!(warnings, [""; 0], "a pool that is removed keeps its workload system");
}

#[tokio::test(flavor = "current_thread")]
async fn dropping_a_scheduler_warns_of_its_cordons_and_is_refused_for_those_of_operations() {
    let (store, id) = (fleet_with(with(kubernetes("a"), None)), || "m1".to_owned());
    let outcome = || check(&store.view().fleet, &with(None, None), false, false);
    accept(&store, Kind::CordonNode(CordonNode { node_id: id(), ..Default::default() }));
    let record = SchedulerNodeRecord { node_id: id(), cordoned_by_us: true, ..Default::default() };
    let records = RecordSchedulerNodes { nodes: vec![record], joined: Vec::new() };
    accept(&store, Kind::RecordSchedulerNodes(records));
    let expected = "no longer undo its cordon and other changes on m1 through";
    assert!(outcome().unwrap().concat().contains(expected));
    let (cause, action) = ("operator".to_owned(), "replace".to_owned());
    let replace = CreateOperation { node_id: id(), cause, action, ..Default::default() };
    accept(&store, Kind::CreateOperation(replace));
    assert!(outcome().unwrap_err().message().contains(expected));
}

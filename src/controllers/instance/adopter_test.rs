use navarch_fleet::InstanceState;
use navarch_proto::fleet::{BeginAdoption, EndAdoption, TerminateInstance};
use serde_json::json;

use super::*;
use crate::testing::{TestFleet, pool};

/// Returns a machine that is labeled as `instance` of pool `a`.
fn machine(id: &str, instance: &str, state: &str) -> Machine {
    let labels = json!({
        labels::CLUSTER: "cluster-1", labels::INSTANCE: instance, labels::POOL: "a",
    });
    let machine = json!({ "id": id, "state": state, "labels": labels, "region": "eu" });
    serde_json::from_value(machine).unwrap()
}

fn begin() -> Kind {
    Kind::BeginAdoption(BeginAdoption {
        machine_tag: "cluster-1".to_owned(),
        ..BeginAdoption::default()
    })
}

/// Returns a restored fleet with one running instance, one terminating instance and one unconfirmed
/// launch.
fn restored() -> (TestFleet, Adopter) {
    let world = TestFleet::new(vec![pool("a", 0, 4)]);
    world.running("i1", "a");
    world.launched("i2", "a");
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: "i2".to_owned(),
        ..TerminateInstance::default()
    }));
    world.order("i3", "a");
    world.accept(begin());
    world.clouds["other"].list_from_now(Vec::new());
    let adopter = new_adopter(&world);
    (world, adopter)
}

fn new_adopter(world: &TestFleet) -> Adopter {
    let scheduler = Arc::new(crate::testing::scheduler::ScriptedScheduler::default());
    Adopter::new(Arc::clone(&world.providers), Arc::new(scheduler.notifiers()))
}

#[tokio::test]
async fn only_live_machines_without_an_instance_record_are_imported_after_a_restore() {
    let (world, mut adopter) = restored();
    let listed = || {
        vec![
            machine("m-i1", "i1", "running"),
            machine("m-i2", "i2", "running"),
            machine("m-i3", "i3", "running"),
            machine("m-i4", "i4", "provisioning"),
            machine("m-i5", "i5", "terminating"),
            machine("m-i6", "i6", "terminated"),
        ]
    };
    world.cloud().list_from_now(listed());
    let report = world.reconcile(&mut adopter);
    assert_eq!((report.steps, report.failed), (2, 0), "{report:?}");
    assert_eq!(report.summary, "4 live machines have this cluster's label");
    let state = |id: &str| world.fleet().instance(id).map(|one| one.state);
    assert_eq!(state("i2"), Some(InstanceState::Terminating));
    assert_eq!(state("i3"), Some(InstanceState::PendingRegistration));
    assert_eq!(state("i4"), Some(InstanceState::PendingRegistration));
    assert_eq!((state("i5"), state("i6")), (None, None));
    world.cloud().list_from_now(listed());
    assert_eq!(world.reconcile(&mut adopter).steps, 0, "a second pass must adopt nothing");
    assert!(
        world.cloud().take_calls().is_empty(),
        "the adopter must make no provider calls except listings"
    );
}

#[tokio::test]
async fn import_after_a_restore_reports_provider_errors_and_machines_that_it_cannot_import() {
    let (world, mut adopter) = restored();
    let report = world.reconcile(&mut adopter);
    assert!(
        report.failed == 1
            && report.last_error.contains("cannot list the machines of provider cloud: "),
        "{report:?}"
    );
    let mut bare = machine("m-0", "i9", "running");
    bare.labels.retain(|key, _| key == labels::CLUSTER);
    world.cloud().list_from_now(vec![bare]);
    let report = world.reconcile(&mut adopter);
    assert!(
        report
            .last_error
            .contains("machine m-0 of cloud: the machine has this cluster's label but is missing"),
        "{report:?}"
    );
    world.cloud().list_from_now(vec![machine("m-9", "i1", "running")]);
    let report = world.reconcile(&mut adopter);
    assert!(report.last_error.contains("that instance already has machine m-i1"), "{report:?}");
    let mut elsewhere = machine("m-9", "i9", "running");
    elsewhere.labels.insert(labels::POOL.to_owned(), "zzz".to_owned());
    world.cloud().list_from_now(vec![elsewhere]);
    let report = world.reconcile(&mut adopter);
    assert!(report.last_error.contains("pool zzz is not configured"), "{report:?}");
}

/// A provider may ignore the label filter and list machines of other clusters.
#[tokio::test]
async fn machine_of_another_cluster_is_not_imported_after_a_restore() {
    let (world, mut adopter) = restored();
    let mut theirs = machine("m-9", "i9", "running");
    theirs.labels.insert(labels::CLUSTER.to_owned(), "cluster-2".to_owned());
    world.cloud().list_from_now(vec![theirs]);
    let report = world.reconcile(&mut adopter);
    assert_eq!((report.steps, report.failed), (0, 0), "{report:?}");
    assert!(world.fleet().instance("i9").is_none());
}

#[tokio::test]
async fn machines_are_no_longer_imported_once_recovery_from_a_backup_has_ended() {
    let (world, mut adopter) = restored();
    world.accept(Kind::EndAdoption(EndAdoption {}));
    world.cloud().list_from_now(vec![machine("m-i4", "i4", "running")]);
    assert_eq!(world.reconcile(&mut adopter), Report::default());
    assert!(world.fleet().instance("i4").is_none());
}

#[test]
fn only_allowlisted_controllers_run_while_machines_are_imported_after_a_restore() {
    let (world, _) = restored();
    let parts = crate::ControllerParts {
        liveness: Arc::clone(&world.liveness),
        providers: Arc::clone(&world.providers),
        notifiers: Arc::clone(&world.notifiers),
        observers: navarch_notify::Observers::default(),
        metrics: Arc::clone(&world.metrics),
        autoscalers: navarch_scaling::Autoscalers::default(),
    };
    let working: Vec<_> = crate::all(&parts)
        .iter()
        .filter(|controller| controller.works_while_adopting())
        .map(|controller| controller.name())
        .collect();
    let expected = [
        "scheduler-nodes",
        "drainer",
        "silences",
        "operations",
        "announcer",
        "observation",
        "digest",
        "retention",
        "alerts",
        "adopter",
    ];
    assert_eq!(working, expected);
}

#[tokio::test]
async fn machine_listed_by_two_providers_is_imported_under_the_provider_that_launched_it() {
    let (world, mut adopter) = restored();
    let mut listed = machine("m-i9", "i9", "running");
    listed.labels.insert(labels::PROVIDER.to_owned(), "other".to_owned());
    world.clouds.values().for_each(|cloud| cloud.list_from_now(vec![listed.clone()]));
    assert_eq!(world.reconcile(&mut adopter).steps, 1);
    assert_eq!(world.instance("i9").provider.as_str(), "other");
}

#[tokio::test]
async fn restore_does_not_terminate_a_machine_that_appeared_after_its_launch_timed_out() {
    use navarch_proto::fleet::{FailInstance, FailureKind};

    let world = TestFleet::new(vec![pool("a", 0, 4)]);
    world.order("i1", "a");
    let (instance_id, kind) = ("i1".to_owned(), FailureKind::LaunchTimeout.into());
    world.accept(Kind::FailInstance(FailInstance { instance_id, kind, ..Default::default() }));
    world.register("m-i1", "z1", Some("a"));
    world.accept(begin());
    world.clouds["other"].list_from_now(Vec::new());
    world.cloud().list_from_now(vec![machine("m-i1", "i1", "running")]);
    world.reconcile(&mut new_adopter(&world));
    assert_eq!(world.instance("i1").state, InstanceState::Failed);
}

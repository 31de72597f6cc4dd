use navarch_proto::{
    api::{HealthStatus, NodeCommandType},
    fleet::{CordonNode, CreateOperation, DeclareLost, FailInstance, FailureKind, QueueCommand},
};

use super::*;
use crate::testing::{TestFleet, pool, spec, words};

fn planned(world: &TestFleet) -> Vec<String> {
    words(&plan(&world.fleet(), LogTime::from_ms(world.now_ms())))
}

#[tokio::test(flavor = "current_thread")]
async fn failed_instance_record_is_deleted_after_one_day() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.order("i1", "a");
    let (instance_id, kind) = ("i1".to_owned(), FailureKind::LaunchTimeout.into());
    world.accept(Kind::FailInstance(FailInstance { instance_id, kind, ..FailInstance::default() }));
    world.advance(86_399).await;
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["drop-expired"]);
    assert_eq!(world.reconcile(&mut Retention).steps, 1);
    assert_eq!((world.fleet().instance_count(), planned(&world)), (0, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn queued_command_expires_at_its_deadline() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    world.accept(Kind::QueueCommand(QueueCommand {
        command_id: "c1".to_owned(),
        node_id: "m-i1".to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        deadline_ms: world.now_ms() + 10_500,
        ..QueueCommand::default()
    }));
    let period = || Retention.period(&world.fleet(), world.now_ms());
    assert_eq!(period(), Duration::from_millis(10_500));
    world.advance(10).await;
    assert_eq!((planned(&world), period()), (vec![], SHORTEST_PERIOD));
    world.advance(1).await;
    assert_eq!(planned(&world), ["expire-commands"]);
    world.reconcile(&mut Retention);
    assert_eq!((planned(&world), period()), (vec![], LONGEST_PERIOD));
}

#[tokio::test(flavor = "current_thread")]
async fn host_that_is_switched_off_keeps_its_cordon_and_its_fault() {
    let world = TestFleet::with_spec(spec(vec![]));
    let hosts = ["cordoned", "faulty", "in-repair", "plain"];
    hosts.iter().for_each(|host| world.register(host, "z1", None));
    let cordon = CordonNode { node_id: "cordoned".to_owned(), ..CordonNode::default() };
    world.accept(Kind::CordonNode(cordon));
    world.report("faulty", HealthStatus::Healthy, HealthStatus::Unhealthy);
    let [node_id, cause, action] = ["in-repair", "operator", "reboot"].map(str::to_owned);
    let repair = CreateOperation { node_id, cause, action, ..CreateOperation::default() };
    world.accept(Kind::CreateOperation(repair));
    for host in hosts {
        let (node_id, node_revision) = (host.to_owned(), world.node(host).revision.0);
        let lost = DeclareLost { node_id, node_revision, ..DeclareLost::default() };
        world.accept(Kind::DeclareLost(lost));
    }
    let known = || hosts.map(|host| world.fleet().node(host).is_some());
    world.advance(30 * 86_400).await;
    world.reconcile(&mut Retention);
    assert_eq!((known(), planned(&world)), ([true, true, true, false], vec![]));
}

use navarch_proto::fleet::{PoolProvider, PoolSpec, RecordBoot};
use navarch_provider::{Machine, MachineState, labels};

use super::*;
use crate::{
    instance::launch::provisioner::Provisioner,
    testing::{Call, LaunchResponse, TestFleet, machine, pool, pool_provider, spec},
};

fn controller(world: &TestFleet) -> StaleInstances {
    StaleInstances::new(
        Arc::clone(&world.liveness),
        Arc::clone(&world.providers),
        Default::default(),
        Default::default(),
    )
}

/// Returns a fleet with the launched instance `i1`.
fn launched(pool: PoolSpec) -> TestFleet {
    let world = TestFleet::with_spec(spec(vec![pool]));
    world.launched("i1", "a");
    world
}

/// Runs one pass per minute while the provider reports `state(minute)`. Returns the minute in which
/// `i1` failed, and the reason.
async fn failure(world: &TestFleet, state: impl Fn(u64) -> Option<MachineState>) -> (u64, String) {
    world.cloud().script_lookups((1..=300).map(state));
    let mut controller = controller(world);
    for minute in 1..=300 {
        world.advance(60).await;
        world.reconcile(&mut controller);
        let instance = world.instance("i1");
        if instance.state == InstanceState::Failed {
            return (minute, instance.status_message.to_string());
        }
    }
    panic!("the instance never failed");
}

fn boots_for(minutes: u64) -> impl Fn(u64) -> Option<MachineState> {
    move |minute| {
        Some(if minute < minutes { MachineState::Provisioning } else { MachineState::Running })
    }
}

#[tokio::test(flavor = "current_thread")]
async fn registration_timeout_starts_when_machine_is_running() {
    let world = launched(pool("a", 0, 5));
    world.running("i2", "a");
    world.order("i3", "a");
    let reason = "no agent registered within 600 s of cloud reporting the machine as running";
    assert_eq!(failure(&world, boots_for(22)).await, (32, reason.to_owned()));
    assert_eq!(world.events("instance-failed").len(), 1);
    assert_eq!(world.events("instance-booted").len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_keeps_booting_fails_at_boot_timeout() {
    let flex = PoolProvider { market: "flex".to_owned(), ..pool_provider("cloud") };
    // Each row has the provider entry, then `boot_timeout`, `registration_timeout` and the expected
    // limit in minutes.
    for (entry, boot, registration, expected) in [
        (pool_provider("cloud"), 0, 0, 45),
        (pool_provider("cloud"), 5, 0, 5),
        (pool_provider("cloud"), 0, 90, 90),
        (flex, 0, 0, 165),
    ] {
        let mut spec = spec(vec![PoolSpec { providers: vec![entry], ..pool("a", 0, 5) }]);
        let settings = spec.settings.get_or_insert_default();
        settings.boot_timeout_ms = boot * 60_000;
        settings.registration_timeout_ms = registration * 60_000;
        let world = TestFleet::with_spec(spec);
        world.launched("i1", "a");
        let (minute, reason) = failure(&world, boots_for(u64::MAX)).await;
        assert_eq!(minute, expected);
        assert!(reason.contains("still reports the machine as booting"), "{reason}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn one_spurious_not_found_response_does_not_fail_a_booting_machine() {
    let world = launched(pool("a", 0, 5));
    let state = |minute| boots_for(22)(minute).filter(|_| minute != 15);
    assert_eq!(failure(&world, state).await.0, 32);
    let world = launched(pool("a", 0, 5));
    let (minute, reason) =
        failure(&world, |minute| boots_for(22)(minute).filter(|_| minute < 15)).await;
    assert_eq!(minute, 25, "{reason}");
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_boots_instantly_but_never_registers_fails_exactly_at_registration_timeout() {
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.order("i1", "a");
    world.cloud().script_launches([LaunchResponse::Launched(MachineState::Running)]);
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    world.advance(599).await;
    assert_eq!(world.reconcile(&mut controller(&world)).steps, 0);
    world.advance(1).await;
    assert_eq!(world.reconcile(&mut controller(&world)).steps, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_keeps_registration_deadline_but_adds_grace_period() {
    for (failover_s, stale_s) in [(300, 600), (580, 610), (700, 730)] {
        let mut world = launched(pool("a", 0, 5));
        world.accept(Kind::RecordBoot(RecordBoot { instance_id: "i1".to_owned() }));
        world.advance(failover_s).await;
        world.new_session();
        world.advance(stale_s - failover_s - 1).await;
        assert_eq!(world.reconcile(&mut controller(&world)).steps, 0, "after {failover_s} s");
        world.advance(1).await;
        assert_eq!(world.reconcile(&mut controller(&world)).steps, 1, "after {failover_s} s");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn states_of_many_booting_machines_are_polled_with_one_list_call_to_the_provider() {
    let world = TestFleet::new(vec![pool("a", 40, 50)]);
    let listed = (0..40).map(|number| {
        world.launched(&format!("i{number}"), "a");
        let labels = [(labels::CLUSTER.to_owned(), "cluster-1".to_owned())].into();
        let state = if number < 30 { MachineState::Provisioning } else { MachineState::Running };
        Machine { labels, ..machine(&format!("m-i{number}"), state) }
    });
    world.cloud().list_from_now(listed.collect());
    world.advance(60).await;
    world.reconcile(&mut controller(&world));
    assert_eq!(world.cloud().take_calls(), Vec::<Call>::new(), "no machine may be read by ID");
    assert_eq!(world.events("instance-booted").len(), 10);
}

#[tokio::test(flavor = "current_thread")]
async fn paused_pool_keeps_a_machine_whose_agent_has_not_registered() {
    use navarch_proto::fleet::{PausePool, RecordBoot};

    let world = launched(pool("a", 0, 5));
    world.accept(Kind::RecordBoot(RecordBoot { instance_id: "i1".to_owned() }));
    for paused in [true, false] {
        world.accept(Kind::PausePool(PausePool {
            pool: "a".to_owned(),
            paused,
            ..Default::default()
        }));
        world.advance(700).await;
        world.reconcile(&mut controller(&world));
        assert_eq!(world.instance("i1").is_live(), paused);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_is_not_failed_for_a_missing_agent_while_any_replica_turns_agents_away() {
    let world = launched(pool("a", 0, 5));
    world.cloud().script_lookups([Some(MachineState::Running); 40]);
    let mut controller = controller(&world);
    // The other replica's count starts again when it restarts.
    for refused in (1..=30).chain([0]) {
        assert_eq!(world.instance("i1").state, InstanceState::PendingRegistration);
        world.liveness.refused_connections().set_elsewhere(refused);
        world.advance(100).await;
        world.reconcile(&mut controller);
    }
    assert_eq!(world.instance("i1").state, InstanceState::Failed);
}

use navarch_fleet::InstanceState;
use navarch_proto::fleet::{FinishDrain, FleetSpec, RecordTermination, TerminateInstance};
use navarch_provider::MachineState;

use super::*;
use crate::testing::{Call, TestFleet, machine, pool, spec};

pub(super) const MINE: &str = "cluster-1";

/// Returns a running machine, created ten minutes ago, as a provider would list it.
pub(super) fn listed(world: &TestFleet, id: &str, labels: &[(&str, &str)]) -> Machine {
    let mut machine = machine(id, MachineState::Running);
    let label = |&(key, value): &(&str, &str)| (key.to_owned(), value.to_owned());
    machine.labels = labels.iter().map(label).collect();
    let wall_ms = world.store.clock().wall_ms();
    machine.created_at_ms = Some(wall_ms.saturating_sub(600_000));
    machine
}

pub(super) fn orphans(world: &TestFleet) -> Orphans {
    Orphans::new(
        Arc::clone(&world.liveness),
        Arc::clone(&world.providers),
        Default::default(),
        Default::default(),
        Default::default(),
    )
}

/// Runs the orphans controller immediately, then `times` more times, 70 seconds apart.
pub(super) async fn sweep(world: &TestFleet, controller: &mut Orphans, times: usize) {
    world.reconcile(controller);
    for _ in 0..times {
        world.advance(70).await;
        world.reconcile(controller);
    }
}

/// Like `sweep`, but the nodes that `is_alive` selects send heartbeats, so that no breaker opens.
async fn sweep_with_heartbeats(
    world: &TestFleet,
    controller: &mut Orphans,
    times: usize,
    is_alive: impl Fn(usize) -> bool,
) {
    let heartbeat = || {
        let is_alive = (0..10).filter(|number| is_alive(*number));
        is_alive.for_each(|number| world.heartbeat(&format!("m-i{number}"), 50.0));
    };
    heartbeat();
    world.reconcile(controller);
    for _ in 0..times {
        world.advance(70).await;
        heartbeat();
        world.reconcile(controller);
    }
}

/// Runs the controller that starts drains.
pub(super) fn run_operations(world: &TestFleet) {
    world.reconcile(&mut crate::operation::controller::Operations {
        providers: Arc::clone(&world.providers),
        liveness: Arc::clone(&world.liveness),
        missing_instances: MissingInstances::default(),
        schedulers: Schedulers::default(),
    });
}

pub(super) fn finish_drain(world: &TestFleet, node_id: &str) {
    let finish = FinishDrain { node_id: node_id.to_owned(), ..FinishDrain::default() };
    world.accept(Kind::FinishDrain(finish));
}

pub(super) fn terminating(world: &TestFleet) -> Vec<String> {
    let fleet = world.fleet();
    let all = fleet.instances_in_state(InstanceState::Terminating);
    all.filter_map(|one| one.provider_ref.as_ref()).map(ToString::to_string).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machines_of_this_cluster_are_terminated_after_appearing_in_two_provider_listings() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    let mine = (labels::CLUSTER, MINE);
    let mut young = listed(&world, "young", &[mine]);
    young.created_at_ms = Some(world.store.clock().wall_ms());
    let mut ended = listed(&world, "ended", &[mine]);
    ended.state = MachineState::Terminated;
    world.cloud().list_from_now(vec![
        listed(&world, "m-i1", &[mine, (labels::INSTANCE, "i1")]),
        listed(&world, "stray", &[mine, (labels::INSTANCE, "i9"), (labels::POOL, "a")]),
        // This second machine with the label of `i1` is an orphan, because an instance has only one
        // machine.
        listed(&world, "twin", &[mine, (labels::INSTANCE, "i1"), (labels::POOL, "a")]),
        listed(&world, "theirs", &[(labels::CLUSTER, "cluster-2")]),
        listed(&world, "untagged", &[]),
        young,
        ended,
    ]);
    let mut controller = orphans(&world);
    sweep(&world, &mut controller, 0).await;
    assert!(terminating(&world).is_empty(), "one listing is not enough");
    sweep(&world, &mut controller, 1).await;
    let mut ended = terminating(&world);
    ended.sort();
    assert_eq!(ended, ["stray", "twin"]);
    assert_eq!(world.events("orphan"), ["orphan-found"; 2]);
    assert_eq!(world.instance("i9").pool.as_str(), "a");
    assert_eq!(world.instance("i1").state, InstanceState::Running);
    sweep(&world, &mut controller, 4).await;
    assert!(
        terminating(&world).contains(&"young".to_owned()),
        "the machine has reached the minimum orphan age"
    );
    assert_eq!(world.events("orphan").len(), 3, "each orphan must be reported once");
}

#[tokio::test(flavor = "current_thread")]
async fn report_only_mode_does_not_terminate_orphans() {
    let mut only = spec(vec![pool("a", 0, 5)]);
    only.settings.get_or_insert_default().orphans_report_only = true;
    let world = TestFleet::with_spec(only);
    let stray = listed(&world, "stray", &[(labels::CLUSTER, MINE)]);
    world.cloud().list_from_now(vec![stray]);
    sweep(&world, &mut orphans(&world), 4).await;
    assert!(terminating(&world).is_empty());
    assert_eq!(world.events("orphan"), ["orphan-found"]);
}

#[tokio::test(flavor = "current_thread")]
async fn listed_machine_confirms_its_pending_launch_or_is_terminated_if_its_record_is_closed() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.order("open", "a");
    world.launched("closed", "a");
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: "closed".to_owned(),
        ..TerminateInstance::default()
    }));
    let instance_id = "closed".to_owned();
    world.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    let tags = |id| [(labels::CLUSTER, MINE), (labels::INSTANCE, id)];
    world.cloud().list_from_now(vec![
        listed(&world, "m-open", &tags("open")),
        listed(&world, "m-closed", &tags("closed")),
    ]);
    let mut controller = orphans(&world);
    sweep(&world, &mut controller, 0).await;
    assert_eq!(world.instance("open").state, InstanceState::PendingRegistration);
    assert_eq!(world.instance("closed").state, InstanceState::Terminated, "the listing may lag");
    sweep(&world, &mut controller, 1).await;
    assert_eq!(world.instance("closed").state, InstanceState::Terminating);
}

/// Returns a fleet with running instances `i0`, `i1`, ... in pool `a`, none of which sends
/// heartbeats.
async fn silent(count: usize) -> TestFleet {
    let world = TestFleet::new(vec![pool("a", 0, 50)]);
    for number in 0..count {
        world.running(&format!("i{number}"), "a");
    }
    world.advance(600).await;
    world
}

fn all_but(world: &TestFleet, count: usize, missing: &[usize]) -> Vec<Machine> {
    let there = (0..count).filter(|number| !missing.contains(number));
    let label = (labels::CLUSTER, MINE);
    there.map(|number| listed(world, &format!("m-i{number}"), &[label])).collect()
}

fn failed(world: &TestFleet) -> Vec<String> {
    let fleet = world.fleet();
    fleet.instances_in_state(InstanceState::Failed).map(|one| one.id.to_string()).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn instance_fails_when_provider_cannot_find_its_machine_and_heartbeats_stop() {
    let world = silent(10).await;
    world.cloud().list_from_now(all_but(&world, 10, &[3]));
    world.cloud().script_lookups([Some(MachineState::Running), None, None]);
    let mut controller = orphans(&world);
    let others = |number| number != 3;
    sweep_with_heartbeats(&world, &mut controller, 0, others).await;
    assert!(failed(&world).is_empty() && world.cloud().take_calls().is_empty());
    sweep_with_heartbeats(&world, &mut controller, 1, others).await;
    assert!(failed(&world).is_empty(), "a lookup by ID still finds the machine");
    assert_eq!(world.cloud().take_calls(), [Call::Get("m-i3".to_owned())]);
    world.heartbeat("m-i3", 50.0);
    sweep_with_heartbeats(&world, &mut controller, 1, others).await;
    assert_eq!(failed(&world), ["i3"], "its agent has been silent for 70 s");
    let node = world.fleet().node("m-i3").unwrap().clone();
    assert_eq!(node.scheduling_state, navarch_fleet::SchedulingState::Terminated);
}

#[tokio::test(flavor = "current_thread")]
async fn second_machine_for_an_instance_is_terminated_only_if_the_provider_lists_both_machines() {
    for (missing, terminated) in [(&[3][..], 0), (&[][..], 1)] {
        let world = silent(10).await;
        let mut machines = all_but(&world, 10, missing);
        machines.push(listed(&world, "new", &[(labels::CLUSTER, MINE), (labels::INSTANCE, "i3")]));
        world.cloud().list_from_now(machines);
        sweep_with_heartbeats(&world, &mut orphans(&world), 10, |_| true).await;
        assert_eq!(terminating(&world), vec!["new"; terminated]);
        assert!(failed(&world).is_empty());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn instances_missing_at_provider_are_not_marked_failed_during_a_mass_outage() {
    let world = silent(10).await;
    world.cloud().list_from_now(all_but(&world, 10, &[0, 1, 2, 3, 4]));
    world.cloud().script_lookups([None; 50]);
    let mut controller = orphans(&world);
    // Five of ten machines are missing, which is below the breaker threshold. A sixth, silent node
    // exceeds it.
    sweep_with_heartbeats(&world, &mut controller, 3, |number| number > 5).await;
    assert!(failed(&world).is_empty());
    sweep_with_heartbeats(&world, &mut controller, 1, |number| number > 4).await;
    assert_eq!(failed(&world), ["i0"]);
}

#[tokio::test(flavor = "current_thread")]
async fn instance_missing_from_provider_listing_is_not_marked_failed_while_it_sends_heartbeats() {
    let world = silent(10).await;
    world.cloud().list_from_now(all_but(&world, 10, &[3]));
    world.cloud().script_lookups([None, None, None]);
    let mut controller = orphans(&world);
    for _ in 0..4 {
        world.heartbeat("m-i3", 50.0);
        world.reconcile(&mut controller);
        world.advance(70).await;
    }
    assert_eq!(world.cloud().take_calls().len(), 3, "the machine must be looked up by ID");
    assert!(failed(&world).is_empty());
}

/// An empty listing during a provider outage must not cause the whole fleet to be replaced.
#[tokio::test(flavor = "current_thread")]
async fn many_machines_missing_from_provider_listing_are_treated_as_provider_outage() {
    let world = silent(10).await;
    world.cloud().script_lookups([None; 50]);
    let mut controller = orphans(&world);
    for (missing, gone) in
        [((0..10).collect::<Vec<_>>(), 0), ((0..6).collect(), 0), ((0..5).collect(), 1)]
    {
        world.cloud().list_from_now(all_but(&world, 10, &missing));
        sweep_with_heartbeats(&world, &mut controller, 1, |number| number >= 5).await;
        assert!(failed(&world).len() <= gone, "{missing:?}: {:?}", failed(&world));
    }
    sweep_with_heartbeats(&world, &mut controller, 0, |number| number >= 5).await;
    assert_eq!(failed(&world).len(), 1, "at most a tenth of the pool after one listing");
}

/// If all machines are gone, no heartbeat can close the breaker, so the breaker must not keep the
/// instances from being marked as failed forever.
#[tokio::test(flavor = "current_thread")]
async fn instances_eventually_fail_even_if_the_provider_reports_all_machines_as_gone() {
    for (ended, passes, expected) in [(false, 8, 0), (false, 12, 3), (true, 0, 3)] {
        let world = silent(3).await;
        let mut listed = if ended { all_but(&world, 3, &[]) } else { Vec::new() };
        listed.iter_mut().for_each(|machine| machine.state = MachineState::Terminated);
        world.cloud().list_from_now(listed);
        world.cloud().script_lookups([ended.then_some(MachineState::Terminated); 50]);
        sweep(&world, &mut orphans(&world), passes).await;
        assert_eq!(failed(&world).len(), expected, "ended: {ended}, after {passes} passes");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn removed_provider_is_no_longer_polled_for_machines() {
    let world = TestFleet::new(Vec::new());
    let mut controller = orphans(&world);
    world.reconcile(&mut controller);
    assert_eq!(controller.known.len(), 2);
    world.accept(Kind::ApplyFleetSpec(navarch_proto::fleet::ApplyFleetSpec {
        spec: Some(FleetSpec {
            providers: spec(Vec::new()).providers[..1].to_vec(),
            ..FleetSpec::default()
        }),
        ..navarch_proto::fleet::ApplyFleetSpec::default()
    }));
    world.advance(200).await;
    world.reconcile(&mut controller);
    assert_eq!(controller.known.len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn unconfirmed_launch_at_non_idempotent_provider_times_out() {
    for (forgets, shown, expected) in [
        (true, false, "failed"),
        (true, true, "pending_registration"),
        (false, false, "provisioning"),
    ] {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        if forgets {
            world.cloud().disable_idempotency();
        }
        world.order("i1", "a");
        world.cloud().list_from_now(Vec::new());
        let mut controller = orphans(&world);
        sweep(&world, &mut controller, 3).await;
        assert_eq!(world.states("a")[0].1, "provisioning", "the launch timeout has not passed");
        world.advance(120).await;
        if shown {
            let tags = [(labels::CLUSTER, MINE), (labels::INSTANCE, "i1"), (labels::POOL, "a")];
            world.cloud().list_from_now(vec![listed(&world, "m-i1", &tags)]);
        }
        sweep(&world, &mut controller, 0).await;
        let early = if shown { expected } else { "provisioning" };
        assert_eq!(world.states("a")[0].1, early, "one listing is not enough");
        sweep(&world, &mut controller, 2).await;
        assert_eq!(world.states("a")[0].1, expected, "{forgets} {shown}");
        let failure = world.instance("i1").failure;
        let timed_out = expected == "failed";
        assert_eq!(failure == navarch_proto::fleet::FailureKind::LaunchTimeout, timed_out);
    }
}

/// Old replicas that come back after a restore must not terminate the restored group's machines.
#[tokio::test(flavor = "current_thread")]
async fn control_plane_stops_launching_if_it_finds_a_machine_launched_by_its_restored_copy() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    let newer = [(labels::CLUSTER, MINE), (labels::RESTORED, "1700000000000")];
    world.cloud().list_from_now(vec![listed(&world, "theirs", &newer)]);
    let mut orphans = orphans(&world);
    sweep(&world, &mut orphans, 5).await;
    assert!(terminating(&world).is_empty());
    let why = world.fleet().superseded().unwrap();
    assert!(why.contains("2023-11-14T22:13:20Z manages the machines"), "{why}");
    assert_eq!(world.events("fleet-superseded").len(), 1);
    let scale =
        navarch_proto::fleet::RequestInstance { pool: "a".to_owned(), ..Default::default() };
    world.reject(Kind::RequestInstance(scale));
}

#[tokio::test(flavor = "current_thread")]
async fn instances_of_terminated_machines_are_marked_failed_despite_a_low_provider_rate_limit() {
    let world = silent(8).await;
    let mut spec = FleetSpec::clone(world.fleet().spec().unwrap());
    spec.providers[0].max_calls_per_second = 1;
    let apply = navarch_proto::fleet::ApplyFleetSpec { spec: Some(spec), ..Default::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    let mut listed = all_but(&world, 8, &[]);
    listed.iter_mut().for_each(|machine| machine.state = MachineState::Terminated);
    world.cloud().list_from_now(listed);
    world.clouds["other"].list_from_now(Vec::new());
    world.cloud().script_lookups([Some(MachineState::Terminated); 16]);
    let (mut controller, leader) = (orphans(&world), world.leader("orphans"));
    for expected in [5, 8] {
        let seconds = async {
            for _ in 0..70 {
                world.advance(1).await;
            }
        };
        let (report, ()) = tokio::join!(controller.reconcile(&leader), seconds);
        assert_eq!(report.last_error, "");
        assert_eq!(failed(&world).len(), expected);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn stopped_machine_is_shown_as_stopped_and_not_billed_until_its_agent_is_back() {
    let mut whole = spec(vec![pool("a", 0, 5)]);
    whole.providers[0].r#type = "aws".to_owned();
    let world = TestFleet::with_spec(whole);
    world.running("i1", "a");
    world.cloud().list_from_now(vec![listed(&world, "m-i1", &[(labels::CLUSTER, MINE)])]);
    world.cloud().stop("m-i1");
    let spent = || world.fleet().spent_this_month("a", LogTime::from_ms(world.now_ms()));
    world.advance(3_600).await;
    world.reconcile(&mut orphans(&world));
    assert!(navarch_analysis::instance_info(&world.fleet(), &world.instance("i1")).stopped);
    world.advance(36_000).await;
    assert!((spent() - 2.0).abs() < 0.01, "{}", spent());
    world.register("m-i1", "z1", None);
    world.advance(3_600).await;
    assert!(!world.instance("i1").is_stopped() && (spent() - 4.0).abs() < 0.01, "{}", spent());
}

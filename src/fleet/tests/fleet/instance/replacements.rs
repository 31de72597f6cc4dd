//! Tests of replacements, GPU quarantine and orphaned machines.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::RegisterNodeRequest,
    fleet::{
        FailureKind, ForgiveGpu, KeepInstance, RecordOrphan, RejectionCode, RequestInstance,
        ScalePool, proposal::Kind,
    },
};

use super::lifecycle::{fail, fail_for_node, gone, state_of, terminate};
use crate::harness::{Fleet, launch_request, launch_result, node_request, register};

/// Builds a launch request that replaces the instance `replaces`.
fn replacement(id: &str, replaces: &str) -> Kind {
    let Kind::RequestInstance(order) = launch_request(id, "a") else {
        unreachable!("expected a launch request")
    };
    Kind::RequestInstance(RequestInstance { replaces: replaces.to_owned(), ..order })
}

/// A registration of `node` whose only GPU is `uuid`.
fn with_gpu(node: &str, uuid: &str) -> RegisterNodeRequest {
    let mut request = node_request(node, &[]);
    request.gpus.truncate(1);
    request.gpus[0].uuid = uuid.to_owned();
    request
}

fn running(fleet: &mut Fleet, id: &str, uuid: &str) {
    fleet.accept(launch_request(id, "a"));
    come_up(fleet, id, uuid);
}

fn come_up(fleet: &mut Fleet, id: &str, uuid: &str) {
    let node = format!("m-{id}");
    fleet.accept(launch_result(id, &node));
    fleet.accept(register(with_gpu(&node, uuid), ""));
}

/// Runs the instance `i1` until it is no longer new, and then terminates it for a fault of its GPU.
fn quarantine(fleet: &mut Fleet, uuid: &str) {
    running(fleet, "i1", uuid);
    fleet.advance(3_600_000);
    fail_for_node(fleet, "i1", FailureKind::NodeUnhealthy);
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
}

fn size_and_occupancy(fleet: &Fleet) -> (u32, u32) {
    let counts = fleet.state.pool_counts("a");
    (counts.size(), counts.occupancy())
}

#[test]
fn instance_and_its_replacement_count_once_in_pool_size_but_twice_toward_max_nodes() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "g1");
    fleet.accept(replacement("i2", "i1"));
    assert_eq!(size_and_occupancy(&fleet), (1, 2));
    assert_eq!(fleet.reject(replacement("i3", "i1")), RejectionCode::Precondition);
    come_up(&mut fleet, "i2", "g2");
    assert_eq!(size_and_occupancy(&fleet), (1, 2));
    fail_for_node(&mut fleet, "i1", FailureKind::NodeUnhealthy);
    assert_eq!(size_and_occupancy(&fleet), (1, 2), "the failed machine counts until terminated");
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
    assert_eq!(size_and_occupancy(&fleet), (1, 1));
    fleet.check_indexes();
}

/// A failed instance already leaves a vacancy, so replacing it too would launch two machines.
#[test]
fn only_a_running_instance_can_be_replaced() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "g1");
    fleet.accept(fail("i1", FailureKind::Vanished));
    assert_eq!(fleet.reject(replacement("i2", "i1")), RejectionCode::Stale);
    fleet.accept(launch_request("i3", "a"));
    assert_eq!(fleet.reject(replacement("i4", "i3")), RejectionCode::Stale, "boots");
}

#[test]
fn launch_to_reach_the_target_pool_size_is_rejected_once_the_pool_has_reached_that_size() {
    let within = |id: &str, replaces: &str| {
        let Kind::RequestInstance(order) = replacement(id, replaces) else { unreachable!() };
        Kind::RequestInstance(RequestInstance { within_target: true, ..order })
    };
    let scale = |target| {
        Kind::ScalePool(ScalePool {
            pool: "a".to_owned(),
            target,
            hold_until_ms: 0,
            ..Default::default()
        })
    };
    let mut fleet = Fleet::configured();
    fleet.accept(scale(1));
    running(&mut fleet, "i1", "g1");
    assert_eq!(fleet.reject(within("more", "")), RejectionCode::Stale);
    fleet.accept(within("other", "i1"));
    assert_eq!(
        fleet.reject(within("more", "")),
        RejectionCode::Stale,
        "an instance and its replacement count as one"
    );
    fleet.accept(scale(2));
    fleet.accept(within("more", ""));
}

#[test]
fn failed_or_canceled_replacement_keeps_the_original_instance() {
    let ends: [&dyn Fn(&mut Fleet); 3] = [
        &|fleet| drop(fleet.accept(fail("i2", FailureKind::Capacity))),
        &|fleet| {
            fleet.accept(launch_result("i2", "m-i2"));
            fleet.accept(terminate("i2"));
        },
        &|fleet| {
            fleet.accept(Kind::KeepInstance(KeepInstance {
                instance_id: "i1".to_owned(),
                ..KeepInstance::default()
            }));
        },
    ];
    for (number, end) in ends.iter().enumerate() {
        let mut fleet = Fleet::configured();
        running(&mut fleet, "i1", "g1");
        fleet.accept(replacement("i2", "i1"));
        let before = fleet.state.last_event_index();
        end(&mut fleet);
        let counts = fleet.state.pool_counts("a");
        assert_eq!((counts.being_replaced, counts.running), (0, 1), "way {number}");
        let kinds = fleet.kinds_since(before);
        assert!(kinds.iter().any(|kind| kind == "replacement-cancelled"), "{kinds:?}");
    }
}

#[test]
fn machine_with_quarantined_gpu_is_rejected_for_a_week() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let mut fleet = Fleet::configured();
    quarantine(&mut fleet, "bad");
    running(&mut fleet, "i2", "good");
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
    running(&mut fleet, "i3", "bad");
    let refused = fleet.state.instance("i3").unwrap();
    assert_eq!((refused.state, refused.failure), (InstanceState::Failed, FailureKind::BadGpu));
    assert!(refused.status_message.contains("GPU bad"), "{}", refused.status_message);
    assert_eq!(fleet.state.backoffs().count(), 1, "the location is in backoff");
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = navarch_fleet::FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    assert_eq!(restored.hash(), fleet.state.hash(), "a snapshot keeps the quarantine");
    fleet.advance(7 * DAY_MS);
    fleet.accept(terminate("i3"));
    fleet.accept(gone("i3"));
    running(&mut fleet, "i4", "bad");
    assert_eq!(state_of(&fleet, "i4"), InstanceState::Running);
}

/// A provider may offer the same faulty machine again as soon as it is terminated.
#[test]
fn launch_backoff_doubles_each_time_a_launched_machine_has_a_quarantined_gpu() {
    for requested_region in ["eu", ""] {
        let mut fleet = Fleet::configured();
        quarantine(&mut fleet, "bad");
        let launch = |fleet: &mut Fleet, id: &str, uuid: &str| {
            let Kind::RequestInstance(order) = launch_request(id, "b") else {
                unreachable!("expected a launch request")
            };
            let ordered = RequestInstance { region: requested_region.to_owned(), ..order };
            fleet.accept(Kind::RequestInstance(ordered));
            come_up(fleet, id, uuid);
            let pause = fleet.state.backoffs().next().map(|(_, backoff)| backoff);
            fleet.accept(terminate(id));
            fleet.accept(gone(id));
            pause
        };
        for (number, pause_ms) in [30_000, 60_000, 120_000].into_iter().enumerate() {
            let pause = launch(&mut fleet, &format!("b{number}"), "bad").unwrap();
            assert_eq!(
                pause.until.as_ms() - fleet.now_ms,
                pause_ms,
                "requested region {requested_region:?}"
            );
            let Kind::RequestInstance(order) = launch_request("early", "b") else { unreachable!() };
            let early = RequestInstance { region: requested_region.to_owned(), ..order };
            assert_eq!(
                fleet.reject(Kind::RequestInstance(early)),
                RejectionCode::Precondition,
                "requested region {requested_region:?}"
            );
            fleet.advance(pause_ms);
        }
        assert_eq!(launch(&mut fleet, "good", "good"), None);
    }
}

#[test]
fn instance_with_a_quarantined_gpu_fails_even_if_it_registers_before_the_launch_response() {
    let mut fleet = Fleet::configured();
    quarantine(&mut fleet, "bad");
    fleet.accept(launch_request("i2", "a"));
    let mut early = with_gpu("m-i2", "bad");
    let labels = &mut early.metadata.get_or_insert_default().labels;
    labels.insert("navarch.instance".to_owned(), "i2".to_owned());
    fleet.accept(register(early, ""));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Provisioning);
    fleet.accept(launch_result("i2", "m-i2"));
    assert_eq!(fleet.state.instance("i2").unwrap().failure, FailureKind::BadGpu);
}

#[test]
fn releasing_a_gpu_from_quarantine_logs_who_released_it() {
    let mut fleet = Fleet::configured();
    let forgive = |uuid: &str, reason: &str| {
        let (uuid, reason) = (uuid.to_owned(), reason.to_owned());
        Kind::ForgiveGpu(ForgiveGpu { uuid, reason })
    };
    running(&mut fleet, "i1", "bad");
    fail_for_node(&mut fleet, "i1", FailureKind::NodeUnhealthy);
    let (_, gpu) = fleet.state.quarantined_gpus().next().unwrap();
    assert_eq!((&*gpu.instance_id, gpu.at), ("i1", Some(fleet.state.log_time())));
    let reason = &fleet.state.instance("i1").unwrap().status_message;
    assert_eq!(&gpu.reason, reason, "the quarantine keeps the instance's failure reason");
    assert_eq!(fleet.reject(forgive("good", "why not")), RejectionCode::NotFound);
    assert_eq!(fleet.reject(forgive("bad", "")), RejectionCode::Invalid);
    fleet.accept(forgive("bad", "reseated"));
    let logged = fleet.state.events_since(0, usize::MAX).last().unwrap();
    let who = [&logged.kind, &logged.subject, &logged.actor, &logged.reason];
    assert_eq!(who, ["gpu-forgiven", "gpu/bad", "operator", "reseated"]);
    assert_eq!(fleet.reject(forgive("bad", "again")), RejectionCode::NotFound);
    running(&mut fleet, "i2", "bad");
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
}

#[test]
fn expired_gpu_quarantine_is_not_listed() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "bad");
    fail_for_node(&mut fleet, "i1", FailureKind::NodeUnhealthy);
    assert_eq!(fleet.state.quarantined_gpus().count(), 1);
    fleet.advance(7 * 24 * 3_600_000);
    fleet.accept(crate::harness::register_plain("other"));
    assert_eq!(fleet.state.quarantined_gpus().count(), 0);
    assert!(fleet.state.quarantined_gpu("bad").is_none());
}

#[test]
fn lost_node_does_not_quarantine_its_gpus() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "g1");
    fail_for_node(&mut fleet, "i1", FailureKind::NodeLost);
    running(&mut fleet, "i2", "g1");
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
}

#[test]
fn replacements_older_than_an_hour_do_not_count_toward_the_pools_hourly_limit() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "g1");
    running(&mut fleet, "i2", "g2");
    fail_for_node(&mut fleet, "i1", FailureKind::NodeLost);
    fleet.advance(3_599_999);
    fail_for_node(&mut fleet, "i2", FailureKind::NodeUnhealthy);
    assert_eq!(fleet.state.pool("a").unwrap().replaced_at.len(), 2);
    fleet.advance(1);
    running(&mut fleet, "i3", "g3");
    fail_for_node(&mut fleet, "i3", FailureKind::NodeUnhealthy);
    assert_eq!(fleet.state.pool("a").unwrap().replaced_at.len(), 2, "hour-old replacements expire");
}

fn orphan(id: &str, provider_ref: &str, report_only: bool) -> Kind {
    Kind::RecordOrphan(RecordOrphan {
        instance_id: id.to_owned(),
        pool: "a".to_owned(),
        provider: "cloud".to_owned(),
        provider_ref: provider_ref.to_owned(),
        reason: "no record explains it".to_owned(),
        report_only,
        ..RecordOrphan::default()
    })
}

#[test]
fn provider_machine_without_a_record_is_recorded_as_a_terminating_instance() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "g1");
    assert_eq!(fleet.reject(orphan("o1", "m-i1", false)), RejectionCode::Stale);
    assert_eq!(fleet.reject(orphan("i1", "stray", false)), RejectionCode::AlreadyExists);
    fleet.accept(orphan("o1", "stray", true));
    assert!(fleet.state.instance("o1").is_none(), "report_only creates no record");
    fleet.accept(orphan("o1", "stray", false));
    assert_eq!(state_of(&fleet, "o1"), InstanceState::Terminating);
    assert_eq!(size_and_occupancy(&fleet), (1, 2));
    assert_eq!(fleet.reject(orphan("o2", "stray", false)), RejectionCode::Stale, "once");
    fleet.accept(gone("o1"));
    assert_eq!(size_and_occupancy(&fleet), (1, 1));
}

#[test]
fn old_instance_counts_toward_pool_size_if_its_replacement_has_a_quarantined_gpu() {
    let mut fleet = Fleet::configured();
    quarantine(&mut fleet, "bad");
    running(&mut fleet, "i2", "good");
    fleet.accept(replacement("i3", "i2"));
    come_up(&mut fleet, "i3", "bad");
    assert_eq!(state_of(&fleet, "i3"), InstanceState::Failed);
    assert_eq!(size_and_occupancy(&fleet), (1, 2));
}

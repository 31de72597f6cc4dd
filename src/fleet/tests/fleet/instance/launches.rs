//! Tests of launch backoff for instances that never became ready, and of the hourly relaunch limit.

use navarch_fleet::{LaunchFailures, LogTime, limits::LONGEST_LAUNCH_BACKOFF};
use navarch_proto::{
    api::HealthStatus,
    fleet::{FailureKind, RejectionCode, RetryPool, ScalePool, proposal::Kind},
};

use super::lifecycle::{fail, gone, terminate};
use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, pool_spec, register_plain, spec, verdict,
};

/// The defaults of `launch_backoff` and `min_ready_time`.
const FIRST_PAUSE_MS: u64 = 120_000;
const MIN_READY_MS: u64 = 300_000;

/// Returns a fleet whose pool `a` allows up to 50 machines.
fn fleet() -> Fleet {
    let mut fleet = Fleet::configured();
    let mut large = spec();
    large.pools[1] = pool_spec("a", 1, 50);
    fleet.accept(apply_spec(large));
    fleet
}

fn scale(fleet: &mut Fleet, target: u32) {
    let pool = "a".to_owned();
    fleet.accept(Kind::ScalePool(ScalePool { pool, target, ..ScalePool::default() }));
}

fn retry(instance_id: &str) -> Kind {
    let instance_id = instance_id.to_owned();
    Kind::RetryPool(RetryPool { pool: "a".to_owned(), instance_id, ..RetryPool::default() })
}

fn failures(fleet: &Fleet) -> Option<&LaunchFailures> {
    fleet.state.pool("a").unwrap().launch_failures.first()
}

/// Launches machine `m-<id>` and fails it because its agent never registers.
fn dead(fleet: &mut Fleet, id: &str) {
    fleet.accept(launch_request(id, "a"));
    fleet.accept(launch_result(id, &format!("m-{id}")));
    fleet.advance(1_000);
    fleet.accept(fail(id, FailureKind::Stale));
}

#[test]
fn launch_backoff_doubles_with_each_failed_attempt() {
    let mut fleet = fleet();
    scale(&mut fleet, 20);
    for id in ["i1", "i2"] {
        fleet.accept(launch_request(id, "a"));
        fleet.accept(launch_result(id, id));
    }
    fleet.advance(600_000);
    fleet.accept(fail("i1", FailureKind::Stale));
    fleet.advance(1_000);
    fleet.accept(fail("i2", FailureKind::Vanished));
    let first = failures(&fleet).unwrap();
    assert_eq!((first.machines, first.tries), (2, 1), "concurrent launches count as one attempt");
    let mut pauses = Vec::new();
    for number in 3..12 {
        let until_ms = failures(&fleet).unwrap().until.as_ms();
        if until_ms > fleet.now_ms {
            assert_eq!(fleet.reject(launch_request("early", "a")), RejectionCode::Precondition);
            fleet.now_ms = until_ms;
        }
        let id = format!("i{number}");
        fleet.accept(launch_request(&id, "a"));
        assert_eq!(
            fleet.reject(launch_request("beside", "a")),
            RejectionCode::Precondition,
            "one is tried"
        );
        fleet.accept(launch_result(&id, &id));
        fleet.advance(600_000);
        fleet.accept(fail(&id, FailureKind::Stale));
        let pause = failures(&fleet).unwrap().until.as_ms() - fleet.now_ms;
        pauses.push(pause / FIRST_PAUSE_MS);
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60, 60]);
    assert_eq!(pauses.last(), Some(&LONGEST_LAUNCH_BACKOFF));
    assert_eq!(failures(&fleet).unwrap().machines, 11);
    fleet.check_indexes();
}

#[test]
fn launch_backoff_is_cleared_once_a_new_instance_stays_ready_for_the_minimum_time() {
    let mut fleet = fleet();
    scale(&mut fleet, 5);
    dead(&mut fleet, "i1");
    let serving = |fleet: &Fleet| {
        let now = LogTime::from_ms(fleet.now_ms);
        let failures = failures(fleet).unwrap();
        fleet.state.served_since("a", failures, now).map(|one| one.id.to_string())
    };
    fleet.advance(1_000);
    fleet.accept(launch_request("i2", "a"));
    fleet.accept(launch_result("i2", "m2"));
    fleet.accept(register_plain("m2"));
    assert_eq!(serving(&fleet), None, "min_ready_time has not elapsed");
    fleet.advance(MIN_READY_MS);
    assert_eq!(serving(&fleet).as_deref(), Some("i2"));
    fleet.accept(retry("i2"));
    assert_eq!(failures(&fleet), None);
    for id in ["i3", "i4"] {
        fleet.accept(launch_request(id, "a"));
    }
}

#[test]
fn unhealthy_new_node_counts_as_launch_failure_unless_other_nodes_are_healthy() {
    for (beside, expected) in [(false, Some(1)), (true, None)] {
        let mut fleet = fleet();
        scale(&mut fleet, 5);
        for id in ["i1", "i2"].into_iter().take(1 + usize::from(beside)) {
            fleet.accept(launch_request(id, "a"));
            fleet.accept(launch_result(id, id));
            fleet.accept(register_plain(id));
        }
        for _ in 0..2 {
            let unhealthy = verdict("i1", HealthStatus::Unhealthy, HealthStatus::Healthy);
            fleet.accept(Kind::RecordVerdict(unhealthy));
        }
        assert!(fleet.state.node("i1").unwrap().health.latched);
        assert_eq!(
            failures(&fleet).map(|one| one.machines),
            expected,
            "beside a good one: {beside}"
        );
    }
}

/// A provider may choose the zone or rename the region, which must not bypass the backoff.
#[test]
fn launch_failure_is_recorded_for_the_requested_location_not_the_one_the_provider_chose() {
    let mut fleet = fleet();
    dead(&mut fleet, "i1");
    let place = &failures(&fleet).unwrap().place;
    assert_eq!((&*place.region, &*place.zone), ("eu", ""), "the provider chose zone eu-1");
    fleet.accept(launch_request("i2", "a"));
    assert_eq!(fleet.reject(launch_request("i3", "a")), RejectionCode::Precondition);
}

#[test]
fn launch_backoff_is_cleared_by_changed_launch_settings_or_an_operators_retry_request() {
    let mut fleet = fleet();
    dead(&mut fleet, "i1");
    let mut changed = (**fleet.state.spec().unwrap()).clone();
    changed.pools[0].max_nodes = 40;
    fleet.accept(apply_spec(changed.clone()));
    assert!(failures(&fleet).is_some());
    changed.pools[0].labels.insert("image".to_owned(), "fixed".to_owned());
    fleet.accept(apply_spec(changed));
    assert_eq!(failures(&fleet), None);
    dead(&mut fleet, "i2");
    let before = fleet.state.last_event_index();
    fleet.accept(retry(""));
    assert_eq!(
        (failures(&fleet), fleet.kinds_since(before)),
        (None, vec!["pool-retried".to_owned()])
    );
}

#[test]
fn hourly_launch_limit_applies_to_replacement_launches_but_not_to_pool_growth() {
    let mut fleet = fleet();
    let now = |fleet: &Fleet| LogTime::from_ms(fleet.now_ms);
    let left = |fleet: &Fleet| {
        let spec = fleet.state.pool_spec("a").unwrap();
        fleet.state.orders_left(spec, now(fleet))
    };
    scale(&mut fleet, 12);
    assert_eq!(left(&fleet), 24, "12 for growth and 12 relaunches");
    let serve = |fleet: &mut Fleet, number: u32| {
        let id = format!("i{number}");
        fleet.accept(launch_request(&id, "a"));
        fleet.accept(launch_result(&id, &id));
        fleet.accept(register_plain(&id));
        id
    };
    let mut ids: Vec<_> = (0..12).map(|number| serve(&mut fleet, number)).collect();
    assert_eq!(left(&fleet), 12);
    fleet.advance(MIN_READY_MS);
    for number in 12..24 {
        fleet.accept(fail(&ids.remove(0), FailureKind::Vanished));
        ids.push(serve(&mut fleet, number));
        fleet.advance(MIN_READY_MS / 12);
    }
    fleet.accept(fail(&ids.remove(0), FailureKind::Vanished));
    assert_eq!(left(&fleet), 0);
    assert_eq!(fleet.reject(launch_request("more", "a")), RejectionCode::Exhausted);
    scale(&mut fleet, 13);
    assert_eq!(
        left(&fleet),
        2,
        "one for growth, and one because the relaunch limit follows the target"
    );
    // A launch request that yields no machine does not count against the hourly launch limit.
    fleet.accept(launch_request("refused", "a"));
    fleet.accept(fail("refused", FailureKind::LaunchTimeout));
    assert_eq!(left(&fleet), 2);
    fleet.advance(3_600_000);
    assert_eq!(left(&fleet), 14);
}

#[test]
fn scale_down_lowers_the_recorded_peak_pool_size() {
    let mut fleet = fleet();
    scale(&mut fleet, 2);
    for id in ["i1", "i2"] {
        fleet.accept(launch_request(id, "a"));
        fleet.accept(launch_result(id, id));
    }
    assert_eq!(fleet.state.pool("a").unwrap().grown_to, 2);
    scale(&mut fleet, 1);
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
    assert_eq!(fleet.state.pool("a").unwrap().grown_to, 1);
}

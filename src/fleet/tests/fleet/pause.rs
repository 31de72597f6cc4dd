//! Tests of the pause of the whole fleet.

use navarch_fleet::{FleetState, GateRule, LogTime, Step};
use navarch_proto::fleet::{CreateOperation, PauseFleet, PausePool, Witness, proposal::Kind};

use crate::harness::{Fleet, START_MS, apply_spec, pool_spec, register_plain, spec};

fn pause(reason: &str, until_ms: u64) -> Kind {
    let reason = reason.to_owned();
    Kind::PauseFleet(PauseFleet { paused: true, reason, until_ms, if_expired: false })
}

fn resume(if_expired: bool) -> Kind {
    Kind::PauseFleet(PauseFleet { if_expired, ..PauseFleet::default() })
}

#[test]
fn fleet_pause_covers_later_pools_and_nodes_without_a_pool() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    let [node_id, cause, action] = ["n", "operator", "reboot"].map(str::to_owned);
    let repair = CreateOperation { node_id, cause, action, ..CreateOperation::default() };
    fleet.accept(Kind::CreateOperation(repair));
    let denial = |Fleet { state, .. }: &Fleet| {
        let mut gate = state.gate(state.log_time());
        gate.check(state.node("n").unwrap(), Step::Drain, Witness::Idle).err().map(|one| one.rule)
    };
    fleet.accept(pause("", 0));
    let mut larger = spec();
    larger.pools.push(pool_spec("c", 1, 1));
    fleet.accept(apply_spec(larger));
    assert_eq!((denial(&fleet), fleet.state.is_paused("c")), (Some(GateRule::Pause), true));
    fleet.accept(resume(false));
    assert_eq!((denial(&fleet), fleet.state.is_paused("c")), (None, false));
}

#[test]
fn fleet_pause_and_pool_pause_end_separately() {
    let mut fleet = Fleet::configured();
    let (pool, until_ms) = ("a".to_owned(), START_MS + 9);
    fleet.accept(Kind::PausePool(PausePool { pool, paused: true, until_ms, ..Default::default() }));
    let both = "`navarch resume` and `navarch pool resume a`";
    for (change, remedy, until) in [
        (pause("", 0), both, None),
        (pause("", until_ms - 1), both, Some(until_ms)),
        (pause("", until_ms + 1), both, Some(until_ms + 1)),
        (resume(false), "`navarch pool resume a`", Some(until_ms)),
    ] {
        fleet.accept(change);
        let pause = fleet.state.pause_of("a").unwrap();
        assert_eq!((&*pause.remedy(), pause.until), (remedy, until.map(LogTime::from_ms)));
    }
}

#[test]
fn extended_fleet_pause_survives_its_old_expiry_and_a_snapshot() {
    let mut fleet = Fleet::configured();
    let index = fleet.state.last_event_index();
    fleet.accept(pause("power work", START_MS + 10));
    fleet.advance(10);
    for change in [pause("", START_MS + 20), pause("", START_MS + 20), resume(true)] {
        fleet.accept(change);
    }
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    fleet.state = FleetState::read_snapshot(&mut &bytes[..]).unwrap();
    assert_eq!(fleet.state.fleet_pause().unwrap().reason, "power work");
    fleet.advance(10);
    fleet.accept(resume(true));
    assert_eq!(fleet.kinds_since(index), ["fleet-paused", "fleet-paused", "fleet-resumed"]);
}

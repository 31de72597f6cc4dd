//! Tests of rack-aware circuit breakers, spare selection and scale-down.

use std::sync::Arc;

use navarch_analysis::{breakers_to_show, pool_info};
use navarch_fleet::{InstanceState, LogTime, NVLINK_LABEL, TOPOLOGY_LABEL};
use navarch_proto::fleet::{BreakerForce, BreakerScope, OverrideBreaker, PoolSpec, proposal::Kind};

use crate::{
    breaker::missing_instances::MissingInstances,
    node::lost_nodes::LostNodes,
    pool::spares::Spares,
    scheduler::schedulers::Schedulers,
    testing::fixture::{Fixture, HOUR, xid},
};

/// Creates a pool with four racks of `size` machines, `m-i1` and so on, under two spine switches.
async fn racks(size: u32, target: u32, change: impl FnOnce(&mut PoolSpec)) -> Fixture {
    let mut fleet = Fixture::with(|pool| pool.max_nodes = 100).await;
    fleet.scale(4 * size);
    for number in 1..=4 * size {
        if number > 5 {
            fleet.world.launched(&format!("i{number}"), "a");
        }
        let rack = (number - 1) / size;
        let (path, name) = (format!("spine-{}/leaf-{rack}", rack / 2), format!("rack-{rack}"));
        let labels = [("pool", "a"), (TOPOLOGY_LABEL, &path), (NVLINK_LABEL, &name)];
        fleet.register_with(&labels, &format!("m-i{number}"), "boot-1");
    }
    let liveness = || Arc::clone(&fleet.world.liveness);
    let lost = LostNodes::new(liveness(), MissingInstances::default());
    let spares = Spares::new(liveness(), Schedulers::default());
    fleet.controllers.extend([Box::new(lost) as _, Box::new(spares) as _]);
    fleet.configure(|spec| change(&mut spec.pools[0]));
    fleet.scale(target);
    fleet.run(1).await;
    fleet
}

impl Fixture {
    async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds / 30 {
            self.run(30).await;
        }
    }

    fn incidents(&self) -> Vec<String> {
        let (fleet, now) = (self.world.fleet(), LogTime::from_ms(self.world.now_ms()));
        breakers_to_show(&fleet, now).map(|one| format!("{}: {}", one.name, one.reason)).collect()
    }

    fn spare_racks(&self) -> Vec<String> {
        let fleet = self.world.fleet();
        let mut racks: Vec<_> =
            fleet.ready_spares("a").map(|one| one.path().replace("spine-", "")).collect();
        racks.sort();
        racks
    }

    fn wanted(&self) -> u32 {
        let fleet = self.world.fleet();
        fleet.wanted_size(fleet.pool("a").unwrap())
    }
}

#[tokio::test(flavor = "current_thread")]
async fn rack_outage_opens_one_circuit_breaker_and_replaces_no_node_until_an_operator_acts() {
    let mut fleet = racks(18, 72, |_| {}).await;
    let rack: Vec<_> = (19..=36).map(|number| format!("m-i{number}")).collect();
    fleet.silent.extend(rack[..11].iter().cloned());
    fleet.run(30).await;
    fleet.silent.extend(rack.iter().cloned());
    fleet.pass(HOUR - 60).await;
    assert_eq!(fleet.incidents(), ["spine-0/leaf-1: 18 of 18 nodes are unreachable"]);
    assert_eq!((fleet.world.events("breaker-opened").len(), fleet.alerts().len()), (1, 1));
    let state = fleet.world.fleet();
    assert_eq!(
        (fleet.wanted(), pool_info(&state, state.pool("a").unwrap()).healthy_nodes),
        (72, 54)
    );
    // The pool grows by 10% per hour to cover for the unreachable rack. Neither the extra machines
    // nor a lower target cause a termination.
    for wanted in [79, 86, 90, 90] {
        fleet.pass(if wanted == 79 { 300 } else { HOUR }).await;
        fleet.scale(72);
        assert_eq!(fleet.wanted(), wanted);
    }
    fleet.scale(60);
    fleet.pass(300).await;
    assert_eq!(fleet.world.fleet().operations().count(), 0);
    assert!(rack.iter().all(|node| fleet.instance_state(node) == InstanceState::Running));

    fleet.scale(72);
    fleet.world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: BreakerScope::Domain.into(),
        name: "spine-0/leaf-1".to_owned(),
        force: BreakerForce::Closed.into(),
        duration_ms: 3_600_000,
        reason: "the rack is gone".to_owned(),
        breaker_revision: 0,
    }));
    fleet.pass(600).await;
    assert!(rack.iter().all(|node| fleet.world.node(node).is_lost()));
    assert_eq!(fleet.world.events("breaker-opened").len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn spares_in_other_racks_cover_a_rack_outage_and_the_breaker_closes_on_recovery() {
    let mut fleet = racks(4, 12, |pool| pool.spares = 4).await;
    assert_eq!(fleet.spare_racks(), ["0/leaf-0", "0/leaf-1", "1/leaf-2", "1/leaf-3"]);
    fleet.silent.extend((1..=4).map(|number| format!("m-i{number}")));
    fleet.pass(300).await;
    assert_eq!((fleet.spare_racks().len(), fleet.world.events("spare-activated").len()), (0, 3));
    fleet.silent.clear();
    fleet.pass(900).await;
    assert_eq!((fleet.incidents().len(), fleet.spare_racks().len()), (0, 4));
    assert!(fleet.world.events("node-lost").is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn healthy_spare_in_another_rack_is_preferred_to_a_silent_spare_in_the_same_rack() {
    let mut fleet = racks(4, 12, |pool| pool.spares = 4).await;
    let state = fleet.world.fleet();
    let is_spare = |id: &String| state.node(id).unwrap().is_ready_spare();
    let (spare, others): (Vec<_>, Vec<_>) =
        (1..=4).map(|at| format!("m-i{at}")).partition(is_spare);
    fleet.silent.extend(spare);
    fleet.run(25).await;
    fleet.cordon(&others[0], 0);
    fleet.run(1).await;
    assert_eq!(fleet.spare_racks(), ["0/leaf-0", "1/leaf-2", "1/leaf-3"]);
}

#[tokio::test(flavor = "current_thread")]
async fn spare_node_replaces_only_a_node_in_its_own_nvlink_domain() {
    let mut fleet =
        racks(6, 20, |pool| (pool.spares, pool.spares_per_nvlink_domain) = (1, true)).await;
    assert_eq!(fleet.spare_racks().len(), 4);
    let working = (13..=18).map(|number| format!("m-i{number}"));
    let working: Vec<_> = working.filter(|id| !fleet.world.node(id).wants_attention()).collect();
    for node in &working[..2] {
        fleet.event(node, xid(79, "reboot", "")).await;
        assert_eq!(fleet.spare_racks(), ["0/leaf-0", "0/leaf-1", "1/leaf-3"]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_empties_whole_racks() {
    let mut fleet = racks(4, 16, |_| {}).await;
    // Moving `m-i12` leaves three machines in its former rack. Scale-down must remove those three
    // instead of the oldest machines.
    fleet.register_with(&[("pool", "a"), (NVLINK_LABEL, "rack-0")], "m-i12", "boot-1");
    fleet.scale(13);
    fleet.run(1).await;
    let state = fleet.world.fleet();
    let removed: Vec<_> = state.operations().map(|(node, _)| node.id.as_str()).collect();
    assert_eq!(removed, ["m-i10", "m-i11", "m-i9"]);
}

#[tokio::test(flavor = "current_thread")]
async fn spare_nodes_are_rebalanced_so_that_each_nvlink_domain_has_one() {
    let mut fleet = racks(6, 20, |pool| pool.spares = 4).await;
    let state = fleet.world.fleet();
    for spare in state.ready_spares("a") {
        let labels = [("pool", "a"), (TOPOLOGY_LABEL, "spine-0/leaf-0"), (NVLINK_LABEL, "rack-0")];
        fleet.register_with(&labels, spare.id.as_str(), "boot-1");
    }
    fleet.run(1).await;
    assert_eq!(fleet.spare_racks(), ["0/leaf-0"; 4]);
    fleet.configure(|spec| {
        (spec.pools[0].spares, spec.pools[0].spares_per_nvlink_domain) = (1, true)
    });
    fleet.pass(300).await;
    assert_eq!(fleet.spare_racks(), ["0/leaf-0", "0/leaf-1", "1/leaf-2", "1/leaf-3"]);
    assert_eq!(fleet.world.events("spare-activated").len(), 3);
    assert_eq!(fleet.world.fleet().operations().count(), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_counts_each_node_of_an_unreachable_rack_once_and_continues_when_it_recovers() {
    let mut fleet = racks(4, 16, |_| {}).await;
    fleet.silent.extend((5..=8).map(|number| format!("m-i{number}")));
    fleet.pass(300).await;
    fleet.cordon("m-i5", 0);
    fleet.start(crate::rollout::rollouts_test::request("reboot", 2)).await.unwrap();
    assert_eq!(fleet.rollout().unavailable, Some(4));
    assert_eq!(fleet.world.fleet().operations().count(), 0);
    fleet.silent.clear();
    fleet.pass(120).await;
    assert_eq!(fleet.rollout().unavailable, Some(2));
    assert_eq!(fleet.world.fleet().operations().count(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn dark_rack_that_is_most_of_its_pool_is_one_problem_and_activates_spares() {
    let mut fleet = racks(4, 16, |_| {}).await;
    let rack: Vec<_> = (1..=10).map(|number| format!("m-i{number}")).collect();
    for node in &rack {
        fleet.register_with(&[("pool", "a"), (TOPOLOGY_LABEL, "spine-1/big")], node, "boot-1");
    }
    fleet.configure(|spec| spec.pools[0].spares = 3);
    fleet.scale(13);
    fleet.run(1).await;
    let outside = fleet.spare_racks().iter().filter(|rack| *rack != "1/big").count();
    fleet.silent.extend(rack);
    fleet.pass(600).await;
    assert!(outside > 0 && fleet.incidents().iter().any(|one| one.starts_with("a: ")));
    assert_eq!(fleet.world.events("spare-activated").len(), outside);
    assert_eq!(fleet.alerts(), ["breaker/domain spine-1/big"]);
    assert_eq!(fleet.listed().iter().map(|one| one.nodes.len()).collect::<Vec<_>>(), [10]);
    fleet.silent.clear();
    fleet.pass(900).await;
    assert_eq!(fleet.world.events("alert"), ["alert-firing", "alert-resolved"]);
}

#[tokio::test(flavor = "current_thread")]
async fn fleet_wide_silence_is_one_problem_that_names_no_rack() {
    let mut fleet = racks(4, 12, |pool| pool.spares = 4).await;
    fleet.silent.extend((2..=16).map(|number| format!("m-i{number}")));
    fleet.pass(600).await;
    assert_eq!(fleet.alerts(), ["breaker/pool a"]);
    assert!(fleet.world.events("spare-activated").is_empty());
}

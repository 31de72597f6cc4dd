use navarch_analysis::{Severity, list_problems, plan_acknowledgment};
use navarch_fleet::{FleetState, PoolName, Scope};
use navarch_proto::fleet::{
    AcknowledgeProblem, BreakerCounts, BreakerScope, EndAcknowledgments, HoldPool, RecordBreaker,
    RejectionCode, end_acknowledgments::Ended, proposal::Kind,
};

use super::{alerts::Alerts, problems_test::standalone};
use crate::testing::fixture::{Fixture, HOUR, NODE, xid};

const NONE: [&str; 0] = [];

impl Fixture {
    fn acknowledgment(&self, name: &str, reason: &str, seconds: u64) -> Kind {
        let now = self.world.store.log_time();
        let plan = plan_acknowledgment(&self.world.fleet(), name, now).expect(name);
        let until_ms = if seconds == 0 { 0 } else { now.as_ms() + seconds * 1_000 };
        Kind::AcknowledgeProblem(AcknowledgeProblem { reason: reason.to_owned(), until_ms, ..plan })
    }

    pub(crate) async fn acknowledge(&mut self, name: &str, seconds: u64) {
        self.world.accept(self.acknowledgment(name, "RMA-7", seconds));
        self.run(5).await;
    }

    async fn break_nodes(&mut self, nodes: std::ops::Range<u32>) {
        for number in nodes {
            self.event(&format!("s{number}"), xid(79, "reboot", "")).await;
        }
    }

    fn endings(&self) -> Vec<String> {
        let fleet = self.world.fleet();
        let events = fleet.events_since(0, usize::MAX);
        let endings = events.filter(|one| one.kind == "acknowledgment-ended");
        endings.map(|one| one.reason.clone()).collect()
    }

    fn record_breaker(&self, silent: u32, is_calm: bool) {
        let breaker_revision = self.world.fleet().breakers().map(|(_, one)| one.revision.0).sum();
        self.world.accept(Kind::RecordBreaker(RecordBreaker {
            breaker_revision,
            scope: BreakerScope::Domain.into(),
            name: "rack-7".to_owned(),
            open: true,
            reason: "nodes are unreachable".to_owned(),
            counts: Some(BreakerCounts { silent, size: 18, ..BreakerCounts::default() }),
            calm_since_ms: if is_calm { self.world.now_ms() } else { 0 },
            ..RecordBreaker::default()
        }));
    }

    fn lead_with_alerts_only(&mut self) {
        self.world.new_session();
        self.controllers = vec![Box::new(Alerts::default())];
    }
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledged_problem_stays_listed_without_an_alert_until_the_time_is_up() {
    let mut fleet = standalone().await;
    fleet.break_nodes(0..2).await;
    let keys = fleet.alerts();
    fleet.acknowledge("s0", HOUR).await;
    fleet.lead_with_alerts_only();
    fleet.run(HOUR - 60).await;
    assert_eq!(fleet.alerts(), keys[1..]);
    let reasons = fleet.listed().into_iter().map(|one| Some(one.to_info().acknowledgment?.reason));
    assert_eq!(reasons.collect::<Vec<_>>(), [None, Some("RMA-7".to_owned())]);
    let state = fleet.world.fleet();
    let mut bytes = Vec::new();
    state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &bytes[..]).unwrap();
    assert_eq!(list_problems(&restored, fleet.world.store.log_time()), fleet.listed());
    fleet.run(60).await;
    assert_eq!(
        (fleet.alerts(), fleet.endings()),
        (keys, vec!["the acknowledgment expired".into()])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledgment_ends_with_a_further_fault_with_its_problem_and_on_request() {
    let mut fleet = standalone().await;
    fleet.break_nodes(0..1).await;
    let keys = fleet.alerts();
    fleet.acknowledge(&keys[0], HOUR).await;
    fleet.break_nodes(0..1).await;
    assert_eq!(fleet.alerts(), NONE, "the same fault again is not worse");
    fleet.event("s0", xid(48, "reset-gpu", "s0-gpu0")).await;
    assert_eq!(fleet.alerts(), keys);
    fleet.acknowledge("s0", HOUR).await;
    fleet.uncordon("s0");
    fleet.run(5).await;
    fleet.break_nodes(0..1).await;
    assert_eq!(fleet.alerts(), keys);
    fleet.acknowledge("s0", HOUR).await;
    fleet.acknowledge("s0", 0).await;
    assert_eq!(fleet.alerts(), keys);
    assert_eq!(fleet.endings(), ["the problem got worse", "the problem ended", "RMA-7"]);
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledgment_of_a_combined_problem_covers_its_nodes_but_not_the_next_one() {
    let mut fleet = standalone().await;
    fleet.break_nodes(0..6).await;
    let key = fleet.listed()[0].key.clone();
    assert_eq!(fleet.alerts().len(), 4);
    fleet.acknowledge(&key, HOUR).await;
    assert_eq!((fleet.alerts(), &fleet.listed()[0].key), (vec![], &key));
    fleet.break_nodes(6..7).await;
    assert_eq!(fleet.listed_kinds(), [("no-repair", 1), ("no-repair", 6)]);
    assert_eq!(fleet.alerts().len(), 1);
    fleet.run(HOUR).await;
    assert!(fleet.alerts().contains(&key), "{:?}", fleet.alerts());
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledgment_of_a_breaker_also_resolves_the_earlier_alerts_of_its_nodes() {
    let mut fleet = standalone().await;
    fleet.break_nodes(0..60).await;
    fleet.run(300).await;
    let key = fleet.listed()[0].key.clone();
    fleet.acknowledge(&key, HOUR).await;
    assert_eq!((fleet.listed_kinds(), fleet.alerts()), (vec![("breaker", 60)], vec![]));
    fleet.break_nodes(60..61).await;
    assert!(fleet.alerts().contains(&key), "{:?}", fleet.alerts());
}

#[tokio::test(flavor = "current_thread")]
async fn breaker_pages_only_while_its_nodes_fail_and_again_when_more_of_them_do() {
    let (mut fleet, key) = (Fixture::new().await, "breaker/domain rack-7");
    for node in ["s0", "s1"] {
        fleet.register_with(&[("navarch.topology", "rack-7")], node, "boot");
    }
    fleet.break_nodes(0..2).await;
    fleet.lead_with_alerts_only();
    for (silent, is_calm, seconds, pages) in [
        (12, false, 120, false),
        (0, true, 480, false),
        (12, false, 240, false),
        (12, false, 120, true),
        (0, true, 5, false),
    ] {
        fleet.record_breaker(silent, is_calm);
        fleet.run(5).await;
        fleet.run(seconds).await;
        assert_eq!(fleet.alerts().iter().any(|one| one == key), pages, "{silent} for {seconds} s");
        assert_eq!(fleet.listed()[0].severity() == Severity::Warning, is_calm);
    }
    fleet.record_breaker(12, false);
    fleet.acknowledge(key, HOUR).await;
    fleet.run(600).await;
    assert_eq!(fleet.alerts(), NONE);
    fleet.record_breaker(18, false);
    fleet.run(5).await;
    assert_eq!(fleet.alerts(), [key]);
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledgment_of_a_short_pool_outlasts_a_retry_but_not_a_larger_shortage() {
    let mut fleet = Fixture::new().await;
    fleet.lead_with_alerts_only();
    let hold = |reason: &str| {
        Kind::HoldPool(HoldPool { pool: "a".into(), reason: reason.into(), kind: String::new() })
    };
    fleet.scale(7);
    fleet.world.accept(hold("sold out"));
    fleet.acknowledge("pool-short/a", 9 * HOUR).await;
    for reason in ["", "sold out", "sold out"] {
        fleet.world.accept(hold(reason));
        fleet.run(HOUR).await;
        assert_eq!(fleet.alerts(), NONE);
    }
    fleet.scale(8);
    fleet.run(5).await;
    assert_eq!(fleet.alerts(), ["pool-short/a"]);
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_resolves_the_alert_of_a_blocked_repair() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.finish_drain(NODE).await;
    for pause in [5, 15, 45, 120, 600] {
        fleet.answer(NODE, "reset-gpu", "not run: no space left on device").await;
        fleet.run(pause).await;
    }
    assert_eq!(fleet.alerts(), ["operation-blocked/1"]);
    fleet.cordon(NODE, 0);
    fleet.run(5).await;
    assert_eq!((fleet.listed(), fleet.alerts()), (vec![], vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn leader_does_not_end_an_acknowledgment_that_was_renewed_meanwhile() {
    let mut fleet = standalone().await;
    fleet.break_nodes(0..1).await;
    fleet.acknowledge("s0", HOUR).await;
    let old = fleet.world.fleet().acknowledgments().next().unwrap().clone();
    fleet.acknowledge("s0", 2 * HOUR).await;
    let ended = vec![Ended { key: old.key, revision: old.revision, reason: String::new() }];
    fleet.world.accept(Kind::EndAcknowledgments(EndAcknowledgments { ended }));
    assert_eq!(fleet.world.fleet().acknowledgments().count(), 1);
    for reason in [" ".to_owned(), "x".repeat(5_000)] {
        let code = fleet.world.reject(fleet.acknowledgment("s0", &reason, HOUR));
        assert_eq!(code, RejectionCode::Invalid);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_scoped_view_has_the_acknowledgment_of_a_shared_problem_without_its_reason() {
    let mut fleet = Fixture::new().await;
    fleet.lead_with_alerts_only();
    let (scope, reason) = (BreakerScope::Fleet.into(), "all are silent".to_owned());
    let open = RecordBreaker { scope, reason, open: true, ..RecordBreaker::default() };
    fleet.world.accept(Kind::RecordBreaker(open));
    fleet.acknowledge("breaker/the fleet", HOUR).await;
    let view = fleet.world.fleet().within(&Scope::new(vec![PoolName::new("a").unwrap()]));
    let seen =
        list_problems(&view, fleet.world.store.log_time())[0].to_info().acknowledgment.unwrap();
    assert_eq!((&*seen.reason, &*seen.actor), ("", ""));
}

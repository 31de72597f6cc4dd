//! Tests of the test that a node must pass before it returns to service.

use navarch_analysis::{list_problems, test_obstacle};
use navarch_fleet::LogTime;
use navarch_proto::{
    api::{
        CheckVerdict, HealthStatus, NodeMetadata, NodeStatus, RegisterNodeRequest, SweepTrigger,
    },
    fleet::{RegisterNode, StartSweep, UncordonNode, proposal::Kind},
};

use super::checks_test::checked_in_groups;
use crate::testing::fixture::{Fixture, HOUR, NODE, check, xid};

const GPU: &str = "m-i1-gpu0";

/// Returns five idle nodes that are tested after a fault.
async fn tested() -> Fixture {
    let (mut fleet, _) = checked_in_groups(1, &[SweepTrigger::Repair]).await;
    fleet.utilization = 0.0;
    fleet.run(1).await;
    fleet
}

impl Fixture {
    /// Completes the node's next repair, which must be `name`.
    async fn repair(&mut self, name: &str) {
        if self.command(NODE).is_none() {
            assert_eq!(self.progress(NODE), "fault drain running", "{:?}", self.info(NODE));
            self.finish_drain(NODE).await;
        }
        self.answer(NODE, name, "").await;
        if name == "reboot" {
            self.register_checked(NODE, &self.world.now_ms().to_string());
        }
        self.report(NODE, vec![]).await;
    }

    async fn exchange_gpu(&mut self, uuid: &str) {
        let node = self.world.node(NODE);
        let mut request = RegisterNodeRequest {
            node_id: NODE.to_owned(),
            provider: "cloud".to_owned(),
            gpus: node.inventory().gpus,
            metadata: Some(NodeMetadata { boot_id: uuid.to_owned(), ..node.metadata() }),
            ..Default::default()
        };
        uuid.clone_into(&mut request.gpus[0].uuid);
        let registration = RegisterNode { request: Some(request), ..Default::default() };
        self.world.accept(Kind::RegisterNode(registration));
        self.report(NODE, vec![]).await;
        self.run(10).await;
    }

    fn tests(&self) -> Vec<String> {
        self.last_incident(NODE).tests.into_iter().map(|one| one.result).collect()
    }

    fn is_being_tested(&self) -> bool {
        self.held() == [NODE] && self.status(NODE) != NodeStatus::Active
    }

    fn now(&self) -> LogTime {
        LogTime::from_ms(self.world.now_ms())
    }
}

#[tokio::test(flavor = "current_thread")]
async fn every_end_of_a_fault_is_followed_by_the_test() {
    for way in ["repair", "boot", "reading", "operator"] {
        let mut fleet = tested().await;
        if way != "repair" {
            fleet.configure(|spec| spec.pools[0].mode = "cordon".to_owned());
        }
        match way {
            "reading" => fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await,
            _ => fleet.event(NODE, xid(119, "reset-gpu", GPU)).await,
        }
        match way {
            "repair" => fleet.repair("reset-gpu").await,
            "boot" => fleet.register_checked(NODE, "boot-2"),
            "operator" => fleet.uncordon(NODE),
            _ => {}
        }
        fleet.report(NODE, vec![]).await;
        fleet.run(10).await;
        assert!(fleet.is_being_tested(), "{way}: {:?}", fleet.world.node(NODE).conditions());
        assert_eq!(fleet.last_incident(NODE).ended_at, None, "{way}");
        fleet.measure("").await;
        assert_eq!(
            (fleet.status(NODE), fleet.tests()),
            (NodeStatus::Active, vec!["passed".into()])
        );
    }
}

#[tokio::test(flavor = "current_thread")]
async fn failed_test_continues_the_incident_with_the_next_repair() {
    let mut fleet = tested().await;
    fleet.report_fault(NODE, "reset-gpu", true).await;
    let id = fleet.last_incident(NODE).id;
    for repair in ["reset-gpu", "reboot"] {
        fleet.repair(repair).await;
        fleet.measure(NODE).await;
    }
    assert_eq!((fleet.last_incident(NODE).id, fleet.tests()), (id, vec!["failed".to_owned(); 2]));
    assert_eq!(fleet.requested().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn each_new_gpu_is_tested_and_inherits_no_repair() {
    let mut fleet = tested().await;
    fleet.configure(|spec| {
        (spec.pools[0].auto_replace, spec.pools[0].repair) = (false, vec!["reboot".into()]);
    });
    fleet.report_fault(NODE, "reboot", true).await;
    fleet.repair("reboot").await;
    fleet.measure(NODE).await;
    for uuid in ["second", "third"] {
        fleet.exchange_gpu(uuid).await;
        assert!(fleet.is_being_tested(), "{uuid}: {:?}", fleet.world.node(NODE).conditions());
        fleet.measure(NODE).await;
        if uuid == "second" {
            fleet.repair("reboot").await;
            fleet.measure(NODE).await;
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn second_fault_voids_the_test_that_began_before_it() {
    let mut fleet = tested().await;
    fleet.configure(|spec| spec.pools[0].mode = "cordon".to_owned());
    for _ in 0..2 {
        fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
        fleet.uncordon(NODE);
        fleet.run(10).await;
    }
    fleet.measure("").await;
    let fleet_state = fleet.world.fleet();
    let verdicts: Vec<_> = fleet_state.sweeps().map(|one| one.nodes[0].verdict()).collect();
    assert_eq!(verdicts, [CheckVerdict::Unknown, CheckVerdict::Passed]);
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn run_that_outlasts_a_brief_fault_is_repeated() {
    let mut fleet = tested().await;
    fleet.report_fault(NODE, "reset-gpu", true).await;
    fleet.repair("reset-gpu").await;
    fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await;
    fleet.report(NODE, vec![]).await;
    fleet.measure("").await;
    assert_eq!((fleet.world.fleet().sweeps().count(), fleet.status(NODE)), (2, NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn test_waits_for_a_job_without_a_deadline() {
    let mut fleet = tested().await;
    fleet.utilization = 90.0;
    fleet.configure(|spec| spec.pools[0].mode = "cordon".to_owned());
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    fleet.uncordon(NODE);
    fleet.configure(|spec| spec.pools[0].mode = "repair".to_owned());
    for _ in 0..100 {
        fleet.run(HOUR).await;
    }
    assert_eq!((fleet.progress(NODE), fleet.requested()), ("none".to_owned(), vec![]));
    assert_ne!(fleet.status(NODE), NodeStatus::Active);
    fleet.utilization = 0.0;
    fleet.run(10).await;
    assert!(fleet.is_being_tested());
}

#[tokio::test(flavor = "current_thread")]
async fn test_that_cannot_run_is_a_problem_and_can_be_skipped() {
    let mut fleet = tested().await;
    fleet.report_fault(NODE, "reset-gpu", true).await;
    fleet.repair("reset-gpu").await;
    assert_eq!(test_obstacle(&fleet.world.fleet(), &fleet.world.node(NODE), fleet.now()), None);
    while let Some(node) = fleet.held().first() {
        fleet.answer(node, "ring", "not run: no such file").await;
    }
    let problems = list_problems(&fleet.world.fleet(), fleet.now());
    assert!(problems.iter().any(|one| one.text.contains("no such file")), "{problems:?}");
    assert_eq!((fleet.progress(NODE), fleet.tests()), ("none".to_owned(), vec![]));

    let skip = UncordonNode { node_id: NODE.to_owned(), skips_test: true, ..Default::default() };
    fleet.world.accept(Kind::UncordonNode(skip));
    fleet.run(10).await;
    assert_eq!((fleet.status(NODE), fleet.tests()), (NodeStatus::Active, vec!["skipped".into()]));
    assert_eq!(fleet.last_incident(NODE).resolution, "untested");
}

#[tokio::test(flavor = "current_thread")]
async fn busy_pool_judges_a_test_by_the_last_passes_of_its_nodes() {
    for (has_passed, expected) in [(true, vec!["failed".to_owned()]), (false, vec![])] {
        let mut fleet = tested().await;
        if has_passed {
            fleet.start_sweep().await;
            fleet.measure("").await;
        }
        (2..=5).for_each(|number| fleet.cordon(&format!("m-i{number}"), 0));
        fleet.report_fault(NODE, "reset-gpu", true).await;
        fleet.repair("reset-gpu").await;
        fleet.measure(NODE).await;
        fleet.run(180).await;
        assert_eq!(fleet.tests(), expected);
        assert_ne!(fleet.status(NODE), NodeStatus::Active);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn named_node_gets_a_verdict_while_it_stays_cordoned() {
    let mut fleet = tested().await;
    fleet.cordon(NODE, 0);
    fleet.world.accept(Kind::StartSweep(StartSweep {
        pool: "a".to_owned(),
        trigger: SweepTrigger::Operator.into(),
        node_ids: vec![NODE.to_owned()],
        includes_cordoned: true,
        ..Default::default()
    }));
    fleet.run(1).await;
    fleet.measure("").await;
    assert_eq!(fleet.sweep().nodes[0].verdict(), CheckVerdict::Passed);
    assert!(fleet.world.node(NODE).operator_hold().is_some());
}

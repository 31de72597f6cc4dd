use std::sync::Arc;

use navarch_analysis::{Problem, ProblemKind, list_problems};
use navarch_fleet::{NodeState, Scope};
use navarch_proto::{
    api::ControllerReport,
    fleet::{NotifierSpec, PausePool, SlurmSpec, proposal::Kind},
};

use super::{
    alerts::Alerts,
    sources::{Agents, of_controllers},
};
use crate::{
    keyed_calls::BusyKeys,
    node::cordon_notifier::CordonNotifier,
    scheduler::{problems::SchedulerProblems, scheduler_nodes::SchedulerNodes},
    testing::{
        fixture::{Fixture, HOUR, NODE, xid},
        scheduler::ScriptedScheduler,
        workloads::{failed, refused},
    },
};

impl Fixture {
    pub(crate) fn listed(&self) -> Vec<Problem> {
        list_problems(&self.world.fleet(), self.world.store.log_time())
    }

    /// Returns each problem's kind and number of nodes.
    pub(super) fn listed_kinds(&self) -> Vec<(&'static str, usize)> {
        self.listed().iter().map(|one| (one.kind.name(), one.nodes.len())).collect()
    }

    async fn tick_for(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.run(5).await;
        }
    }

    /// Starts the controllers of a new leader. The alerts are checked before the first poll.
    fn lead_with(&mut self, slurm: &Arc<ScriptedScheduler>) {
        let schedulers = self.world.schedulers();
        self.controllers = vec![
            Box::new(
                Alerts::default().with_source(Box::new(SchedulerProblems(schedulers.clone()))),
            ),
            Box::new(SchedulerNodes::new(Arc::new(slurm.notifiers()), schedulers)),
        ];
    }
}

/// Returns a fleet with the standalone nodes `s0` to `s99`, for which no repair is allowed.
pub(super) async fn standalone() -> Fixture {
    let fleet = Fixture::new().await;
    (0..100).for_each(|number| fleet.register_in("own", &format!("s{number}"), "boot-1"));
    fleet
}

async fn with_slurm() -> (Fixture, Arc<ScriptedScheduler>) {
    let mut fleet = Fixture::new().await;
    let slurm = Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..Default::default() });
    let notifier = NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() };
    fleet.configure(|spec| spec.settings.get_or_insert_default().notifier = Some(notifier));
    let slurm = Arc::new(ScriptedScheduler::default());
    (1..=5).for_each(|number| slurm.join(&format!("n{number}"), &format!("i{number}")));
    fleet.lead_with(&slurm);
    fleet.tick_for(20).await;
    assert_eq!(fleet.listed(), []);
    (fleet, slurm)
}

#[tokio::test(flavor = "current_thread")]
async fn broken_node_is_a_problem_unless_navarch_or_an_operator_is_working_on_it() {
    let mut fleet = standalone().await;
    for node in [NODE, "s0"] {
        fleet.event(node, xid(79, "reboot", "")).await;
    }
    fleet.lose("s1").await;
    assert_eq!(fleet.listed_kinds(), [("no-repair", 1), ("node-lost", 1)]);
    assert_eq!(fleet.alerts().len(), 2);
    fleet.cordon("s0", 0);
    fleet.find("s1").await;
    assert_eq!((fleet.listed(), fleet.alerts()), (vec![], vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn many_faults_are_one_problem_and_a_later_fault_raises_its_own_alert() {
    let mut fleet = standalone().await;
    for number in 0..40 {
        fleet.event(&format!("s{number}"), xid(79, "reboot", "")).await;
    }
    assert_eq!(fleet.listed_kinds(), [("no-repair", 40)]);
    assert_eq!(fleet.world.events("alert"), ["alert-firing"; 4]);
    fleet.run(HOUR).await;
    fleet.event("s99", xid(79, "reboot", "")).await;
    (3..39).for_each(|number| fleet.uncordon(&format!("s{number}")));
    fleet.controllers = vec![Box::new(Alerts::default())];
    fleet.run(5).await;
    assert_eq!(fleet.listed_kinds(), [("no-repair", 4), ("no-repair", 1)]);
    assert_eq!(fleet.world.events("alert"), ["alert-firing"; 5]);
    ["s0", "s1", "s2"].iter().for_each(|node| fleet.uncordon(node));
    fleet.run(5).await;
    assert_eq!((fleet.alerts().len(), fleet.world.events("alert-firing").len()), (2, 5));
}

#[tokio::test(flavor = "current_thread")]
async fn breaker_takes_over_the_problems_of_its_nodes_without_resolving_their_alerts() {
    let mut fleet = standalone().await;
    for number in 0..60 {
        fleet.event(&format!("s{number}"), xid(79, "reboot", "")).await;
    }
    fleet.run(300).await;
    assert_eq!(fleet.listed_kinds(), [("breaker", 60)]);
    assert_eq!(fleet.world.events("alert"), ["alert-firing"; 5]);
}

#[tokio::test(flavor = "current_thread")]
async fn repair_in_a_paused_pool_is_a_problem_at_once_and_an_alert_after_an_hour() {
    let mut fleet = Fixture::new().await;
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    fleet.world.accept(Kind::PausePool(pause));
    fleet.event(NODE, xid(79, "reboot", "")).await;
    assert_eq!((fleet.listed_kinds(), fleet.alerts()), (vec![("operation-stopped", 1)], vec![]));
    fleet.run(HOUR).await;
    assert_eq!(fleet.alerts(), ["operation-stopped/1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn unusable_scheduler_is_one_problem_that_survives_a_leader_change() {
    let (mut fleet, slurm) = with_slurm().await;
    slurm.silence(true);
    fleet.tick_for(240).await;
    assert_eq!(fleet.alerts(), [""; 0], "a restart of the scheduler is no reason for a page");
    for _ in 0..2 {
        fleet.tick_for(90).await;
        assert_eq!(fleet.listed_kinds(), [("scheduler", 0)]);
        assert_eq!(fleet.world.events("alert"), ["alert-firing"]);
        fleet.lead_with(&slurm);
    }
    slurm.silence(false);
    fleet.tick_for(20).await;
    assert_eq!((fleet.listed(), fleet.alerts()), (vec![], vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_scoped_view_has_the_problem_of_a_shared_scheduler_without_its_error() {
    let (mut fleet, slurm) = with_slurm().await;
    slurm.silence(true);
    fleet.tick_for(20).await;
    assert!(fleet.listed()[0].text.contains("slurmctld"));
    let seen_by = |pool: &str| {
        let scope = Scope::new(vec![navarch_fleet::PoolName::new(pool).unwrap()]);
        list_problems(&fleet.world.fleet().within(&scope), fleet.world.store.log_time())
    };
    assert!(!seen_by("a")[0].text.contains("slurmctld") && seen_by("b").is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_that_the_scheduler_refuses_is_a_problem_until_it_is_accepted() {
    let (mut fleet, slurm) = with_slurm().await;
    slurm.refuse_writes(true);
    fleet.cordon(NODE, 0);
    for _ in 0..2 {
        fleet.tick_for(90).await;
        assert_eq!(fleet.listed_kinds(), [("not-delivered", 1)]);
        assert_eq!(fleet.world.events("alert"), ["alert-firing"]);
        fleet.lead_with(&slurm);
    }
    slurm.refuse_writes(false);
    fleet.tick_for(30).await;
    assert_eq!(fleet.listed(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_its_scheduler_cannot_use_is_not_ready_and_a_problem() {
    let (mut fleet, slurm) = with_slurm().await;
    slurm.leave("n1");
    fleet.tick_for(180).await;
    assert_eq!(fleet.world.fleet().node_state(&fleet.world.node(NODE), false), NodeState::NotReady);
    assert_eq!(fleet.listed_kinds(), [("node-not-ready", 1)]);
}

fn start_announcer(fleet: &mut Fixture) {
    let announcer = CordonNotifier::new(Arc::clone(&fleet.world.notifiers), BusyKeys::default());
    let alerts = Alerts::default().with_source(Box::new(announcer.undelivered.clone()));
    fleet.controllers = vec![Box::new(announcer), Box::new(alerts)];
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_that_a_webhook_misses_is_a_problem_until_any_leader_delivers_it() {
    for changes_leader in [false, true] {
        let mut fleet = Fixture::new().await;
        fleet.use_webhook();
        start_announcer(&mut fleet);
        fleet.world.workloads.answer((0..12).map(|_| failed()));
        fleet.cordon(NODE, 0);
        fleet.tick_for(200).await;
        assert_eq!(fleet.alerts(), ["not-delivered/1/cordon"]);
        if changes_leader {
            fleet.world.new_session();
            start_announcer(&mut fleet);
        }
        fleet.tick_for(600).await;
        assert_eq!((fleet.world.workloads.take_calls().len(), fleet.listed()), (13, vec![]));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_keeps_the_problem_of_a_long_webhook_outage() {
    let mut fleet = Fixture::new().await;
    fleet.use_webhook();
    start_announcer(&mut fleet);
    fleet.world.workloads.answer((0..1_000).map(|_| failed()));
    fleet.cordon(NODE, 0);
    fleet.tick_for(4_000).await;
    fleet.world.new_session();
    start_announcer(&mut fleet);
    // The new leader's own attempts become a problem only after about a minute.
    for _ in 0..12 {
        fleet.tick_for(10).await;
        assert_eq!(fleet.listed_kinds(), [("not-delivered", 1)]);
    }
    assert_eq!(fleet.world.events("alert"), ["alert-firing"]);
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_that_a_webhook_refuses_is_a_problem_until_the_node_is_uncordoned() {
    let mut fleet = Fixture::new().await;
    fleet.use_webhook();
    start_announcer(&mut fleet);
    fleet.world.workloads.answer([refused()]);
    fleet.cordon(NODE, 0);
    fleet.tick_for(10).await;
    assert_eq!(fleet.alerts(), ["not-delivered/1/cordon"]);
    fleet.uncordon(NODE);
    fleet.tick_for(10).await;
    assert_eq!(fleet.listed(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn silent_node_that_is_not_declared_lost_becomes_a_problem() {
    let mut fleet = Fixture::new().await;
    let source = Agents(Arc::clone(&fleet.world.liveness));
    fleet.controllers = vec![Box::new(Alerts::default().with_source(Box::new(source)))];
    fleet.silent.insert(NODE.to_owned());
    fleet.tick_for(120).await;
    assert_eq!(fleet.listed(), []);
    fleet.tick_for(120).await;
    assert_eq!(fleet.alerts(), ["node-silent/1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn overload_problem_outlasts_a_leader_change_by_the_stretched_heartbeat_timeout() {
    let mut fleet = standalone().await;
    fleet.configure(|spec| spec.settings.get_or_insert_default().max_heartbeats_per_second = 1);
    let liveness = Arc::clone(&fleet.world.liveness);
    let source = Agents(Arc::clone(&liveness));
    fleet.controllers = vec![Box::new(Alerts::default().with_source(Box::new(source)))];
    liveness.refused_connections().record_deferral();
    fleet.run(1).await;
    liveness.open_session(fleet.world.now_ms());
    // The 105 nodes have an interval of 105 seconds.
    fleet.run(310).await;
    assert_eq!(fleet.listed_kinds(), [("overload", 0)]);
    fleet.run(10).await;
    assert_eq!(fleet.listed(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn failing_controller_is_a_problem_unless_it_polls_the_schedulers() {
    let fleet = Fixture::new().await;
    let reports = ["backup", "scheduler-nodes"]
        .map(|name| ControllerReport { controller: name.to_owned(), ..Default::default() });
    let problems = of_controllers(&fleet.world.fleet(), &reports, fleet.world.now_ms());
    let found: Vec<_> = problems.iter().map(|one| (one.kind, one.key.as_str())).collect();
    assert_eq!(found, [(ProblemKind::Controller, "controller/backup")]);
}

use std::sync::Mutex;

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState};
use navarch_host::{Clock, Instant, SystemSpawner};
use navarch_proto::fleet::{BeginAdoption, EndAdoption, OpenSession, proposal::Kind};

use super::*;
use crate::{
    Author, LocalFault,
    testing::{TestGroup, propose},
};

/// What the test controller does each time it runs.
#[derive(Clone, Copy, PartialEq)]
enum Action {
    Nothing,
    /// Submits a proposal that emits no event.
    Propose,
    Panic,
    /// Sleeps for the given duration.
    Take(Duration),
}

struct Scripted {
    clock: Clock,
    period: Duration,
    action: Action,
    passes: Arc<Mutex<Vec<Instant>>>,
    wakes: bool,
}

#[async_trait]
impl Controller for Scripted {
    fn name(&self) -> &'static str {
        "scripted"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        self.period
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        if self.wakes { &[EventKind::SessionOpened] } else { &[] }
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        self.passes.lock().unwrap().push(self.clock.now());
        let mut report = Report::default();
        match self.action {
            Action::Nothing => {}
            Action::Propose => {
                let expire = Kind::ExpireCommands(navarch_proto::fleet::ExpireCommands {});
                let _ = report.proposed(leader.propose(expire).await);
            }
            Action::Panic => panic!("a bug"),
            Action::Take(long) => self.clock.sleep(long).await,
        }
        report
    }
}

struct Fixture {
    group: TestGroup,
    leader: LeaderSession,
    reports: Reports,
    passes: Arc<Mutex<Vec<Instant>>>,
}

impl Fixture {
    fn new() -> Self {
        let group = TestGroup::new();
        let (store, session) = group.leading(1);
        let leader = LeaderSession::new(session, store, Duration::from_millis(300));
        Self { group, leader, reports: Reports::default(), passes: Arc::default() }
    }

    fn start(&self, period: Duration, action: Action, wakes: bool) -> ControllerRunner {
        let (clock, passes) = (self.group.clock.clone(), Arc::clone(&self.passes));
        let scripted = Scripted { clock, period, action, passes, wakes };
        let spawner = SystemSpawner::current();
        ControllerRunner::start(vec![Box::new(scripted)], &self.leader, &self.reports, &spawner)
    }

    /// Returns the start time of each controller run, in milliseconds since the first run.
    fn passes_ms(&self) -> Vec<u128> {
        let passes = self.passes.lock().unwrap();
        passes.iter().map(|at| at.since(passes[0]).as_millis()).collect()
    }

    /// Emits a fleet event attributed to `author`.
    fn event(&self, author: &Author) {
        // `OpenSession` is used only because it is the simplest proposal that emits an event. The
        // new leader session does not affect the controller runner.
        let open = OpenSession { replica: "r".to_owned(), ..OpenSession::default() };
        propose(self.leader.store(), Kind::OpenSession(open), author).unwrap();
    }
}

#[tokio::test(flavor = "current_thread")]
async fn controller_period_is_measured_from_the_start_of_a_reconcile() {
    let table = [
        (1_000, Action::Nothing, vec![0, 1_000, 2_000, 3_000]),
        (1_000, Action::Take(Duration::from_millis(400)), vec![0, 1_000, 2_000, 3_000]),
        (1_000, Action::Take(Duration::from_millis(1_400)), vec![0, 1_500, 3_000]),
        (0, Action::Take(Duration::from_millis(900)), vec![0, 1_000, 2_000, 3_000]),
    ];
    for (period_ms, action, expected) in table {
        let fixture = Fixture::new();
        fixture.start(Duration::from_millis(period_ms), action, false);
        fixture.group.advance(3).await;
        assert_eq!(fixture.passes_ms(), expected, "{period_ms}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn event_triggers_a_controller_reconcile_and_event_bursts_are_throttled() {
    let fixture = Fixture::new();
    fixture.start(Duration::from_secs(60), Action::Nothing, true);
    fixture.group.advance(10).await;
    let operator = Author::caller("operator");
    fixture.event(&operator);
    fixture.group.advance(10).await;
    assert_eq!(fixture.passes_ms(), [0, 10_000]);
    // The loop emits one event every 10 ms for 10 s.
    for _ in 0..1_000 {
        fixture.event(&operator);
        fixture.group.time.advance(Duration::from_millis(10)).await;
    }
    let passes = fixture.passes_ms().len();
    assert!((6..=12).contains(&passes), "{passes} passes");
}

#[tokio::test(flavor = "current_thread")]
async fn controller_is_not_triggered_by_events_it_caused() {
    let fixture = Fixture::new();
    fixture.start(Duration::from_secs(60), Action::Nothing, true);
    fixture.group.advance(1).await;
    fixture.event(&Author { actor: "controller:scripted".to_owned(), ..Author::default() });
    fixture.group.advance(10).await;
    assert_eq!(fixture.passes_ms(), [0]);
    fixture.event(&Author { actor: "controller:other".to_owned(), ..Author::default() });
    fixture.group.advance(10).await;
    assert_eq!(fixture.passes_ms(), [0, 11_000]);
}

#[tokio::test(flavor = "current_thread")]
async fn controller_panic_is_reported_as_a_failed_reconcile() {
    let fixture = Fixture::new();
    fixture.start(Duration::from_secs(1), Action::Panic, false);
    fixture.group.advance(2).await;
    assert_eq!(fixture.passes_ms(), [0, 1_000, 2_000]);
    let report = &fixture.reports.all()[0];
    assert_eq!((report.failed, report.last_error.as_str()), (1, "panicked: a bug"));
}

#[tokio::test(flavor = "current_thread")]
async fn controllers_pause_while_a_restored_cluster_adopts_machines_and_resume_afterward() {
    let fixture = Fixture::new();
    let operator = Author::caller("operator");
    let begin = BeginAdoption { machine_tag: "c".to_owned(), ..BeginAdoption::default() };
    propose(fixture.leader.store(), Kind::BeginAdoption(begin), &operator).unwrap();
    fixture.start(Duration::from_secs(60), Action::Nothing, true);
    fixture.event(&operator);
    fixture.group.advance(30).await;
    assert!(fixture.passes.lock().unwrap().is_empty());
    assert!(
        fixture.reports.all()[0].summary.contains("paused: the fleet is in adopt mode"),
        "{:?}",
        fixture.reports.all()
    );
    propose(fixture.leader.store(), Kind::EndAdoption(EndAdoption {}), &operator).unwrap();
    fixture.group.advance(1).await;
    assert_eq!(fixture.passes_ms(), [0]);
}

/// Planning while an earlier proposal may still be applied could make the same decision twice.
#[tokio::test(flavor = "current_thread")]
async fn next_reconcile_waits_until_a_proposal_with_unknown_outcome_is_resolved() {
    let fixture = Fixture::new();
    fixture.group.group.fault([LocalFault::Lose, LocalFault::Lose, LocalFault::Refuse]);
    fixture.start(Duration::from_secs(1), Action::Propose, false);
    fixture.group.advance(0).await;
    assert_eq!(fixture.passes_ms(), [0]);
    fixture.group.advance(2).await;
    assert_eq!(
        fixture.passes_ms(),
        [0],
        "the barrier's outcome is unknown at first, and its retry is refused"
    );
    assert!(
        fixture.reports.all()[0]
            .last_error
            .starts_with("the outcome of an earlier write by this controller is still unknown")
    );
    fixture.group.advance(1).await;
    assert_eq!(fixture.passes_ms(), [0, 3_000]);
    fixture.group.advance(1).await;
    assert_eq!(fixture.passes_ms(), [0, 3_000, 4_000]);
}

#[tokio::test(flavor = "current_thread")]
async fn ending_a_leadership_period_cancels_a_running_reconcile() {
    let fixture = Fixture::new();
    let runner =
        fixture.start(Duration::from_secs(1), Action::Take(Duration::from_secs(3_600)), false);
    fixture.group.advance(1).await;
    fixture.leader.end();
    runner.join().await;
    assert!(fixture.reports.all().is_empty());
}

#[test]
fn proposal_rejected_as_stale_is_not_counted_as_a_controller_failure() {
    use navarch_proto::fleet::{Rejection, RejectionCode};

    use crate::ProposeError;

    let rejected = |code: RejectionCode| {
        let rejection = Rejection { code: code.into(), message: "m".to_owned() };
        Err(ProposeError::Rejected { index: 1, rejection })
    };
    let reason = || "m".to_owned();
    let table = [
        (rejected(RejectionCode::Stale), false, 0),
        (rejected(RejectionCode::Precondition), false, 1),
        (rejected(RejectionCode::Fenced), true, 1),
        (Err(ProposeError::TooLarge { reason: reason() }), false, 1),
        (Err(ProposeError::NotProposed { reason: reason() }), true, 1),
        (Err(ProposeError::Unknown { reason: reason() }), true, 1),
    ];
    for (outcome, breaks, failed) in table {
        let mut report = Report::default();
        let described = format!("{outcome:?}");
        let next = report.proposed(outcome);
        assert_eq!((next.is_break(), report.failed), (breaks, failed), "{described}");
    }
}

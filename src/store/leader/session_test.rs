use std::sync::Mutex;

use async_trait::async_trait;
use navarch_cluster::ReplicaId;
use navarch_fleet::FleetState;
use navarch_host::{Clock, SystemSpawner};

use super::*;
use crate::{
    LocalFault,
    leader::Report,
    testing::{START_MS, TestGroup, propose, raise_level_to},
};

/// The replica ID and leader session ID of each controller run.
type Passes = Arc<Mutex<Vec<(u64, u64)>>>;

/// A controller that records each of its runs.
struct PassRecorder {
    replica: u64,
    passes: Passes,
}

#[async_trait]
impl Controller for PassRecorder {
    fn name(&self) -> &'static str {
        "witness"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        Duration::from_secs(1)
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        self.passes.lock().unwrap().push((self.replica, leader.session()));
        Report::default()
    }
}

struct Replica {
    store: FleetStore,
    liveness: Arc<Liveness>,
    reports: Reports,
}

struct Fixture {
    group: TestGroup,
    passes: Passes,
    replicas: Vec<Replica>,
    stop: CancellationToken,
}

impl Fixture {
    /// Starts two replicas and their leader tasks, without electing either.
    fn start() -> Self {
        let (group, passes, stop) = (TestGroup::new(), Passes::default(), CancellationToken::new());
        let replicas = [1, 2].map(|id| {
            let store = group.store(id);
            let (liveness, reports) = (Arc::<Liveness>::default(), Reports::default());
            let noted = Arc::clone(&passes);
            let parts = LeaderParts {
                store: store.clone(),
                liveness: Arc::clone(&liveness),
                controllers: Arc::new(move || {
                    let passes = Arc::clone(&noted);
                    vec![Box::new(PassRecorder { replica: id, passes }) as Box<dyn Controller>]
                }),
                reports: reports.clone(),
                spawner: SystemSpawner::current(),
                name: format!("r{id}"),
                half_lease: Duration::from_millis(300),
            };
            tokio::spawn(Leader::new(parts, "boot".to_owned()).run(stop.clone()));
            Replica { store, liveness, reports }
        });
        Self { group, passes, replicas: replicas.into(), stop }
    }

    fn leadership_state(&self, id: usize) -> LeadershipState {
        self.replicas[id - 1].store.leadership_state()
    }

    fn take_passes(&self) -> Vec<(u64, u64)> {
        std::mem::take(&mut self.passes.lock().unwrap())
    }

    fn session(&self) -> u64 {
        self.replicas[0].store.view().fleet.session().id.0
    }
}

#[tokio::test(flavor = "current_thread")]
async fn controllers_run_only_while_their_replica_is_the_active_leader() {
    let fixture = Fixture::start();
    fixture.group.advance(1).await;
    assert_eq!(
        (fixture.leadership_state(1), fixture.take_passes()),
        (LeadershipState::Following, vec![])
    );
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(2).await;
    let first = fixture.session();
    assert_eq!(fixture.leadership_state(1), LeadershipState::Leading { session: first });
    assert_eq!(fixture.take_passes(), [(1, first); 3]);
    assert_eq!(fixture.replicas[0].reports.all().len(), 1);
    assert_eq!(fixture.replicas[0].liveness.session_opened_ms(), START_MS + 1_000);
    fixture.group.group.elect(Some(ReplicaId(2)));
    fixture.group.advance(2).await;
    let second = fixture.session();
    assert!(second > first);
    assert_eq!(fixture.leadership_state(1), LeadershipState::Following);
    assert_eq!(fixture.take_passes(), [(2, second); 3]);
    assert!(fixture.replicas[0].reports.all().is_empty());
    fixture.stop.cancel();
    fixture.group.advance(2).await;
    assert_eq!(fixture.leadership_state(2), LeadershipState::Following);
    assert_eq!(fixture.take_passes(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn leader_becomes_active_only_after_a_quorum_confirms_its_leadership() {
    let fixture = Fixture::start();
    fixture.group.group.elect_unconfirmed(ReplicaId(1));
    fixture.group.advance(30).await;
    assert_eq!(
        (fixture.leadership_state(1), fixture.take_passes()),
        (LeadershipState::Opening, vec![])
    );
    assert_eq!(
        fixture.group.group.leader(),
        Some(ReplicaId(1)),
        "leadership must not be transferred"
    );
    fixture.group.group.confirm();
    fixture.group.advance(1).await;
    assert_eq!(
        fixture.leadership_state(1),
        LeadershipState::Leading { session: fixture.session() }
    );
    assert_eq!(fixture.replicas[0].liveness.session_opened_ms(), START_MS + 30_000);
    fixture.group.group.elect_unconfirmed(ReplicaId(2));
    fixture.group.advance(1).await;
    assert_eq!(
        (fixture.leadership_state(1), fixture.leadership_state(2)),
        (LeadershipState::Following, LeadershipState::Opening)
    );
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(1).await;
    assert_eq!(fixture.leadership_state(2), LeadershipState::Following);
}

/// A leader that did not notice that it briefly lost leadership would keep proposing under its old
/// session, and every proposal would be rejected.
#[tokio::test(flavor = "current_thread")]
async fn replica_that_briefly_loses_and_regains_leadership_starts_a_new_leadership_period() {
    let fixture = Fixture::start();
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(1).await;
    let first = fixture.session();
    fixture.group.group.elect(Some(ReplicaId(2)));
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(1).await;
    assert!(fixture.session() > first);
    assert_eq!(
        fixture.leadership_state(1),
        LeadershipState::Leading { session: fixture.session() }
    );
}

/// One term can have two consecutive leaders, so the term alone does not reveal the newer session.
#[tokio::test(flavor = "current_thread")]
async fn leader_starts_a_new_leadership_period_if_another_replica_started_one_in_the_same_term() {
    let fixture = Fixture::start();
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(1).await;
    let open = OpenSession { replica: "other".to_owned(), ..OpenSession::default() };
    let store = &fixture.replicas[0].store;
    let author = Author::caller("replica:other");
    let deadline = store.clock().now() + OPEN_TIMEOUT;
    let other = store.propose(Kind::OpenSession(open), &author, deadline).await.unwrap();
    fixture.take_passes();
    fixture.group.advance(1).await;
    assert!(fixture.session() > other.accepted.session, "the leader must open a new session");
    assert!(fixture.take_passes().iter().all(|&(_, session)| session == fixture.session()));
}

#[tokio::test(flavor = "current_thread")]
async fn leader_transfers_leadership_if_it_cannot_commit_its_initial_log_entry() {
    let fixture = Fixture::start();
    fixture.group.group.fault([LocalFault::Refuse, LocalFault::Lose, LocalFault::Lose]);
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(2).await;
    assert_eq!(fixture.group.group.leader(), Some(ReplicaId(2)));
    assert_eq!(
        fixture.leadership_state(2),
        LeadershipState::Leading { session: fixture.session() }
    );
    assert_eq!(fixture.leadership_state(1), LeadershipState::Following);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_proposes_its_initial_log_entry_again_if_the_response_is_lost() {
    let fixture = Fixture::start();
    fixture.group.group.fault([LocalFault::DropAnswer]);
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(2).await;
    assert_eq!(
        fixture.leadership_state(1),
        LeadershipState::Leading { session: fixture.session() }
    );
    assert_eq!(fixture.session(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn leader_lease_check_fails_without_quorum_or_after_the_leadership_period_ends() {
    let group = TestGroup::new();
    let (store, session) = group.leading(1);
    let leader = LeaderSession::new(session, store, Duration::from_millis(300));
    assert_eq!(leader.check_lease(), Ok(()));
    group.group.cut_off(ReplicaId(1));
    assert!(leader.check_lease().is_err());
    group.group.reconnect(ReplicaId(1));
    assert_eq!(leader.check_lease(), Ok(()));
    leader.end();
    assert!(leader.check_lease().is_err());
}

#[tokio::test(flavor = "current_thread")]
async fn replicated_clock_is_continuous_across_failover() {
    let fixture = Fixture::start();
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.advance(100).await;
    fixture.group.group.elect(None);
    fixture.group.advance(3).await;
    fixture.group.group.elect(Some(ReplicaId(2)));
    fixture.group.advance(1).await;
    let clock: &Clock = &fixture.group.clock;
    assert_eq!(fixture.replicas[1].store.log_time_ms(), clock.wall_ms());
    assert_eq!(fixture.replicas[1].liveness.session_opened_ms(), START_MS + 103_000);
}

#[tokio::test(flavor = "current_thread")]
async fn new_group_is_at_the_operating_level_when_its_first_leader_serves() {
    let fixture = Fixture::start();
    let store = &fixture.replicas[0].store;
    store.back_up_before_raises(Box::new(|_| panic!("a new group needs no backup")));
    fixture.group.group.elect(Some(ReplicaId(1)));
    fixture.group.time.advance(Duration::ZERO).await;
    assert_eq!(store.leadership_state(), LeadershipState::Leading { session: 1 });
    assert_eq!(store.view().fleet.level(), OPERATING_LEVEL);
}

#[tokio::test(flavor = "current_thread")]
async fn group_between_two_raises_accepts_no_write_until_its_leader_has_finished_them() {
    let fixture = Fixture::start();
    let store = &fixture.replicas[0].store;
    // The leader's task does not run before the next `await`.
    fixture.group.group.elect(Some(ReplicaId(1)));
    raise_level_to(store, 2);
    let expire = Kind::ExpireCommands(Default::default());
    let refused = propose(store, expire.clone(), &Author::caller("operator")).unwrap_err();
    assert!(refused.to_string().contains("once a leader has raised it"), "{refused}");
    fixture.group.advance(1).await;
    assert_eq!(store.view().fleet.level(), OPERATING_LEVEL);
    propose(store, expire, &Author::caller("operator")).unwrap();
}

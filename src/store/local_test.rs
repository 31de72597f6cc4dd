use std::io;

use futures::FutureExt as _;
use navarch_cluster::{ApplyFault, InstallError, StateSnapshot};
use navarch_host::FakeClock;

use super::*;

/// A state machine that records applied entries and fails on the payload `bad`.
#[derive(Default)]
struct Register(Arc<Mutex<Vec<(u64, Bytes)>>>);

impl StateMachine for Register {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault> {
        if payload == b"bad" {
            return Err(ApplyFault::new("unknown"));
        }
        let payload = Bytes::copy_from_slice(payload);
        self.0.lock().push((index, payload.clone()));
        Ok(payload)
    }

    fn batch_applied(&mut self, _: u64) {}

    fn image(&self) -> Box<dyn StateSnapshot> {
        unreachable!("no snapshots here")
    }

    fn install(&mut self, _: u64, _: &mut dyn io::Read) -> Result<(), InstallError> {
        unreachable!("no snapshots here")
    }
}

struct Fixture {
    time: Arc<FakeClock>,
    clock: Clock,
    group: LocalGroup,
    applied: Arc<Mutex<Vec<(u64, Bytes)>>>,
}

const ONE: ReplicaId = ReplicaId(1);
const TWO: ReplicaId = ReplicaId(2);

impl Fixture {
    fn new() -> Self {
        let time = FakeClock::new(1_000);
        let clock = Clock::fake(Arc::clone(&time));
        let register = Register::default();
        let applied = Arc::clone(&register.0);
        let group = LocalGroup::new(Box::new(register), 2, clock.clone());
        Self { time, clock, group, applied }
    }

    fn propose(&self, id: ReplicaId, text: &'static str) -> Option<Result<Applied, ProposeError>> {
        let deadline = self.clock.now() + Duration::from_secs(1);
        self.group.replica(id).propose(Bytes::from(text), deadline).now_or_never()
    }

    fn applied(&self) -> Vec<String> {
        let applied = self.applied.lock();
        applied.iter().map(|(_, text)| String::from_utf8_lossy(text).into_owned()).collect()
    }
}

#[test]
fn in_memory_raft_group_accepts_proposals_only_from_the_leader() {
    let fixture = Fixture::new();
    assert_eq!(fixture.propose(ONE, "a"), Some(Err(ProposeError::NotLeader { leader: None })));
    fixture.group.elect(Some(TWO));
    assert_eq!(fixture.propose(ONE, "b"), Some(Err(ProposeError::NotLeader { leader: Some(TWO) })));
    let applied = fixture.propose(TWO, "c").unwrap().unwrap();
    assert_eq!((applied.index, &*applied.answer), (1, &b"c"[..]));
    assert_eq!(fixture.applied(), ["c"]);
}

#[test]
fn injected_raft_faults_control_the_response_to_a_proposal_and_whether_it_is_applied() {
    let unknown = || Some(Err(unknown()));
    let table = [
        (LocalFault::Refuse, Some(Err(ProposeError::Overloaded { limit: 0 })), vec!["next"]),
        (LocalFault::Lose, unknown(), vec!["next"]),
        (LocalFault::DropAnswer, unknown(), vec!["it", "next"]),
        (LocalFault::Delay, None, vec!["it", "next"]),
    ];
    for (fault, answer, applied) in table {
        let fixture = Fixture::new();
        fixture.group.elect(Some(ONE));
        fixture.group.fault([fault]);
        assert_eq!(fixture.propose(ONE, "it"), answer, "{fault:?}");
        assert!(fixture.propose(ONE, "next").unwrap().is_ok(), "{fault:?}");
        assert_eq!(fixture.applied(), applied, "{fault:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn partitioned_leader_misses_new_election_and_cannot_commit() {
    let fixture = Fixture::new();
    fixture.group.elect(Some(ONE));
    let old = fixture.group.replica(ONE);
    fixture.group.cut_off(ONE);
    fixture.group.elect(Some(TWO));
    assert!(old.leadership().borrow().local);
    assert!(!old.quorum_acknowledged_within(Duration::from_secs(1)));
    let deadline = fixture.clock.now() + Duration::from_secs(1);
    let proposed = tokio::spawn(async move { old.propose(Bytes::from("a"), deadline).await });
    fixture.time.advance(Duration::from_secs(1)).await;
    assert_eq!(proposed.await.unwrap(), Err(unknown()));
    assert!(fixture.propose(TWO, "b").unwrap().is_ok());
    fixture.group.reconnect(ONE);
    let latest = *fixture.group.replica(ONE).leadership().borrow();
    assert_eq!((latest.term, latest.leader, latest.local), (2, Some(TWO), false));
    assert_eq!(fixture.applied(), ["b"]);
}

#[test]
fn leadership_transfer_requires_a_connected_voter() {
    let fixture = Fixture::new();
    fixture.group.elect(Some(ONE));
    let deadline = fixture.clock.now();
    let handed = fixture.group.replica(ONE).hand_over(deadline).now_or_never().unwrap();
    assert_eq!((handed, fixture.group.leader()), (Ok(TWO), Some(TWO)));
    fixture.group.cut_off(ONE);
    let stuck = fixture.group.replica(TWO).hand_over(deadline).now_or_never().unwrap();
    assert!(matches!(stuck, Err(MembershipError::BadTarget { .. })), "{stuck:?}");
}

#[test]
fn in_memory_raft_group_stops_after_a_log_entry_fails_to_apply() {
    let fixture = Fixture::new();
    fixture.group.elect(Some(ONE));
    for text in ["bad", "good"] {
        assert_eq!(fixture.propose(ONE, text), Some(Err(ProposeError::Stopping)));
    }
    assert!(fixture.applied().is_empty());
}

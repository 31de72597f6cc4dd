use navarch_proto::fleet::{ForgetNode, OpenSession, RejectionCode, proposal::Kind};

use super::{
    testing::{START_MS, TestGroup, propose},
    *,
};

fn open_session() -> Kind {
    let replica = "r1".to_owned();
    Kind::OpenSession(OpenSession { replica, wall_clock_ms: START_MS, ..OpenSession::default() })
}

#[tokio::test(flavor = "current_thread")]
async fn proposal_errors_distinguish_rejected_from_unknown_outcome_from_never_submitted() {
    let fixture = TestGroup::new();
    let (store, session) = fixture.leading(1);
    let author = Author::caller("operator");
    let forget = || Kind::ForgetNode(ForgetNode { node_id: "none".to_owned() });
    let rejected = propose(&store, forget(), &author).unwrap_err();
    assert_eq!(rejected.rejection_code(), Some(RejectionCode::NotFound));
    fixture.group.fault([LocalFault::DropAnswer, LocalFault::Refuse]);
    let unknown = propose(&store, open_session(), &author).unwrap_err();
    assert!(matches!(unknown, ProposeError::Unknown { .. }), "{unknown}");
    assert_ne!(store.view().fleet.session().id.0, session, "the proposal must have been applied");
    let refused = propose(&store, open_session(), &author).unwrap_err();
    assert!(matches!(refused, ProposeError::NotProposed { .. }), "{refused}");
    let follower = propose(&fixture.store(2), open_session(), &author).unwrap_err();
    assert!(matches!(follower, ProposeError::NotProposed { .. }), "{follower}");
}

#[tokio::test(flavor = "current_thread")]
async fn committed_proposal_is_immediately_visible_to_reads() {
    let fixture = TestGroup::new();
    let (store, _) = fixture.leading(1);
    let committed = propose(&store, open_session(), &Author::caller("replica")).unwrap();
    let view = store.view();
    assert_eq!(view.index, committed.index);
    assert_eq!(view.fleet.session().id.0, committed.accepted.session);
    let read = store.linearizable_view(fixture.clock.now() + Duration::from_secs(1)).await.unwrap();
    assert_eq!(read.index, committed.index);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_rejects_proposals_from_an_earlier_leadership_period() {
    let fixture = TestGroup::new();
    let (_, old) = fixture.leading(1);
    let (store, new) = fixture.leading(2);
    let attempt = |session| {
        let author = Author::controller("provisioner", session);
        let forget = Kind::ForgetNode(ForgetNode { node_id: "none".to_owned() });
        propose(&store, forget, &author).unwrap_err().rejection_code()
    };
    assert_eq!(attempt(old), Some(RejectionCode::Fenced));
    assert_eq!(attempt(new), Some(RejectionCode::NotFound));
}

#[tokio::test(flavor = "current_thread")]
async fn proposal_fails_once_its_deadline_has_passed() {
    let fixture = TestGroup::new();
    let (store, _) = fixture.leading(1);
    let author = Author::caller("operator");
    let late = store.propose(open_session(), &author, fixture.clock.now()).await.unwrap_err();
    assert!(matches!(late, ProposeError::NotProposed { .. }), "{late}");
    fixture.group.fault([LocalFault::Delay]);
    let session = store.view().fleet.session().id;
    let (slow, time) = (store.clone(), fixture.clock.now() + Duration::from_secs(2));
    let delayed =
        tokio::spawn(async move { slow.propose(open_session(), &Author::default(), time).await });
    fixture.advance(1).await;
    fixture.advance(2).await;
    assert!(matches!(delayed.await.unwrap(), Err(ProposeError::Unknown { .. })));
    // The delayed proposal enters the Raft log just before the next proposal. According to its
    // timestamp, the delayed proposal has not expired.
    propose(&store, open_session(), &author).unwrap();
    assert_ne!(store.view().fleet.session().id, session);
}

#[tokio::test(flavor = "current_thread")]
async fn replicated_clock_advances_between_log_entries_only_on_the_leader() {
    let fixture = TestGroup::new();
    let (store, _) = fixture.leading(1);
    fixture.advance(7).await;
    assert_eq!(store.log_time_ms(), START_MS + 7_000);
    store.set_leadership_state(LeadershipState::Following);
    assert_eq!(store.log_time_ms(), START_MS);
}

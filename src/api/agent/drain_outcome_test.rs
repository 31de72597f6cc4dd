use navarch_proto::{
    api::RegisterNodeRequest,
    fleet::{
        AcceptDrain, ApplyFleetSpec, DrainNode, FinishDrain, FleetSpec, NotifierSpec, RefuseDrain,
        RegisterNode, Settings, UncordonNode, proposal::Kind,
    },
};
use navarch_store::{
    Author, FleetStore,
    testing::{TestGroup, propose},
};
use tonic::Code;

use super::*;

/// A test fleet with a single node, `n`.
struct TestFleet {
    store: FleetStore,
}

impl TestFleet {
    fn new(notifier: &str) -> Self {
        let (store, _) = TestGroup::new().leading(1);
        let fleet_under_test = Self { store };
        let r#type = notifier.to_owned();
        let settings = Settings {
            notifier: Some(NotifierSpec { r#type, ..NotifierSpec::default() }),
            ..Settings::default()
        };
        let spec = FleetSpec { settings: Some(settings), ..FleetSpec::default() };
        fleet_under_test.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
            spec: Some(spec),
            ..ApplyFleetSpec::default()
        }));
        let node_id = "n".to_owned();
        let request = Some(RegisterNodeRequest { node_id, ..RegisterNodeRequest::default() });
        fleet_under_test
            .accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
        fleet_under_test
    }

    fn accept(&self, kind: Kind) {
        propose(&self.store, kind, &Author::caller("operator")).unwrap();
    }

    fn newest(&self) -> u64 {
        self.store.view().fleet.last_event_index()
    }

    /// Returns the outcome of a drain requested after event `since`: `pending`, `accepted`, or the
    /// error message.
    fn outcome_since(&self, since: u64) -> String {
        match outcome(&self.store.view().fleet, "n", since) {
            None => "pending".to_owned(),
            Some(Ok(())) => "accepted".to_owned(),
            Some(Err(status)) => {
                assert_eq!(status.code(), Code::FailedPrecondition);
                status.message().to_owned()
            }
        }
    }
}

fn drain() -> Kind {
    Kind::DrainNode(DrainNode { node_id: "n".to_owned(), ..DrainNode::default() })
}

fn accept() -> Kind {
    Kind::AcceptDrain(AcceptDrain { node_id: "n".to_owned(), node_revision: 0 })
}

fn refuse(reason: &str) -> Kind {
    let (node_id, reason) = ("n".to_owned(), reason.to_owned());
    Kind::RefuseDrain(RefuseDrain { node_id, reason, node_revision: 0 })
}

fn finish() -> Kind {
    Kind::FinishDrain(FinishDrain { node_id: "n".to_owned(), ..FinishDrain::default() })
}

fn uncordon() -> Kind {
    let reason = "never mind".to_owned();
    Kind::UncordonNode(UncordonNode { node_id: "n".to_owned(), reason, ..UncordonNode::default() })
}

#[tokio::test(flavor = "current_thread")]
async fn drain_is_accepted_or_refused_according_to_the_workload_scheduler_response() {
    let table: [(&[Kind], &str); 7] = [
        (&[], "pending"),
        (&[accept()], "accepted"),
        (&[refuse("job 7")], "job 7"),
        (&[refuse("job 7"), drain(), accept()], "job 7"),
        (&[accept(), finish(), uncordon()], "accepted"),
        (&[finish()], "accepted"),
        (&[uncordon()], "the drain was canceled by operator: never mind"),
    ];
    for (then, expected) in table {
        let fleet_under_test = TestFleet::new("webhook");
        // An earlier drain of the same node must not affect the outcome of the new drain.
        fleet_under_test.accept(drain());
        fleet_under_test.accept(refuse("an older one"));
        let since = fleet_under_test.newest();
        fleet_under_test.accept(drain());
        then.iter().for_each(|kind| fleet_under_test.accept(kind.clone()));
        assert_eq!(fleet_under_test.outcome_since(since), expected, "{then:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn drain_call_returns_immediately_if_the_workload_scheduler_need_not_be_notified() {
    let fleet_under_test = TestFleet::new("noop");
    let since = fleet_under_test.newest();
    fleet_under_test.accept(drain());
    assert_eq!(fleet_under_test.outcome_since(since), "accepted");
    // A drain that the workload system already accepted needs no second notification.
    let fleet_under_test = TestFleet::new("webhook");
    fleet_under_test.accept(drain());
    fleet_under_test.accept(accept());
    let since = fleet_under_test.newest();
    fleet_under_test.accept(drain());
    assert_eq!(fleet_under_test.outcome_since(since), "accepted");
}

#[tokio::test(flavor = "current_thread")]
async fn retrying_a_drain_that_the_workload_scheduler_refused_returns_the_refusal_reason() {
    let fleet_under_test = TestFleet::new("webhook");
    fleet_under_test.accept(drain());
    fleet_under_test.accept(refuse("job 7"));
    assert_eq!(fleet_under_test.outcome_since(fleet_under_test.newest()), "job 7");
}

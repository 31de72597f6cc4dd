//! Tests of an operator's drain of a node that is already drained.

use navarch_fleet::SchedulingState;
use navarch_proto::fleet::{DrainNode, FinishDrain, NotifierSpec, RefuseDrain, proposal::Kind};

use crate::harness::{Fleet, apply_spec, node_request, register, spec};

fn drained_twice(notifier: &str) -> Fleet {
    let (mut fleet, mut spec) = (Fleet::configured(), spec());
    spec.pools[1].notifier =
        Some(NotifierSpec { r#type: notifier.to_owned(), ..Default::default() });
    fleet.accept(apply_spec(spec));
    fleet.accept(register(node_request("n", &[("pool", "a")]), ""));
    let drain = Kind::DrainNode(DrainNode { node_id: "n".to_owned(), ..Default::default() });
    fleet.accept(drain.clone());
    fleet.accept(Kind::FinishDrain(FinishDrain { node_id: "n".to_owned(), ..Default::default() }));
    fleet.accept(drain);
    fleet
}

#[test]
fn repeated_drain_is_reopened_for_a_webhook_but_not_without_a_workload_system() {
    for (notifier, expected, events) in [("webhook", "draining", 2), ("noop", "drained", 1)] {
        let fleet = drained_twice(notifier);
        assert_eq!(fleet.state.node("n").unwrap().scheduling_state.to_string(), expected);
        let kinds = fleet.kinds_since(0);
        assert_eq!(kinds.iter().filter(|kind| *kind == "node-draining").count(), events);
    }
}

#[test]
fn refusal_of_a_repeated_drain_keeps_the_node_in_maintenance() {
    let mut fleet = drained_twice("webhook");
    fleet.accept(Kind::RefuseDrain(RefuseDrain { node_id: "n".to_owned(), ..Default::default() }));
    let node = fleet.state.node("n").unwrap();
    assert_eq!(node.scheduling_state, SchedulingState::Cordoned);
    assert!(node.operator_hold().is_some());
}

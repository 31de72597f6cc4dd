use std::time::Duration;

use navarch_proto::fleet::{NodeShape, Taint};

use crate::{
    Gang, IdleCheck, SchedulerNode, WaitingWork,
    fit_test::{GPU, pool, shape, work},
};

const MINUTE: u64 = 60;

fn node(name: &str) -> SchedulerNode {
    SchedulerNode { name: name.to_owned(), shape: Some(shape()), ..SchedulerNode::default() }
}

/// Records a snapshot in which the pool's nodes are `idle`. Returns whether the first job counts as
/// demand, and the number of idle nodes that the jobs cannot use.
fn observe(
    check: &mut IdleCheck,
    second: u64,
    idle: &[&SchedulerNode],
    waiting: &[WaitingWork],
) -> (bool, u32) {
    let shape = shape();
    let pool = pool(Some(&shape));
    let obstructed = check.observe(&pool, idle, waiting, Duration::from_secs(30), second * 1_000);
    (!check.unplaceable().contains_key(&waiting[0].id), obstructed)
}

#[test]
fn job_that_stays_pending_despite_an_idle_node_is_temporarily_excluded_from_demand() {
    let (mut check, one, waiting) = (IdleCheck::default(), node("a"), [work(1, &[(GPU, 8)])]);
    let mut counts =
        |second, idle: &[&SchedulerNode]| observe(&mut check, second, idle, &waiting).0;
    assert!(counts(0, &[]) && counts(600, &[&one]) && counts(629, &[&one]));
    assert!(!counts(630, &[&one]) && !counts(900, &[&one]));
    assert!(!counts(899 + 30 * MINUTE, &[]));
    assert!(counts(900 + 30 * MINUTE, &[]));
    assert!(counts(4_000, &[&one]) && counts(4_059, &[&one]) && !counts(4_060, &[&one]));
    assert!(!counts(4_059 + 60 * MINUTE, &[]) && counts(4_060 + 60 * MINUTE, &[]));
}

#[test]
fn pending_job_still_adds_demand_while_the_scheduler_may_be_reserving_the_idle_nodes() {
    let (one, two, small) = (node("a"), node("b"), || work(1, &[(GPU, 8)]));
    let wide = WaitingWork { id: "wide".to_owned(), nodes: 2, ..small() };
    let gang = WaitingWork { gang: Some(Gang::default()), ..work(2, &[(GPU, 8)]) };
    for (idle, waiting, counts) in [
        (&[&one][..], vec![small(), wide.clone()], true),
        (&[&one, &two], vec![small(), wide], false),
        (&[&one], vec![gang.clone()], true),
        (&[&one, &two], vec![gang], false),
        (&[&one], vec![WaitingWork { is_delayed: true, ..small() }], true),
    ] {
        let mut check = IdleCheck::default();
        observe(&mut check, 0, idle, &waiting);
        assert_eq!(observe(&mut check, 100, idle, &waiting).0, counts, "{waiting:?}");
    }
}

#[test]
fn job_marked_unschedulable_adds_demand_again_once_some_of_its_tasks_start() {
    let (mut check, one) = (IdleCheck::default(), node("a"));
    observe(&mut check, 0, &[&one], &[work(3, &[(GPU, 8)])]);
    assert!(!observe(&mut check, 30, &[&one], &[work(3, &[(GPU, 8)])]).0);
    assert!(observe(&mut check, 32, &[], &[work(2, &[(GPU, 8)])]).0);
}

#[test]
fn job_is_excluded_from_demand_if_a_tainted_node_becomes_idle_while_the_job_is_pending() {
    let taints = vec![Taint { key: "debug".to_owned(), ..Taint::default() }];
    let tainted = |name| SchedulerNode {
        shape: Some(NodeShape { taints: taints.clone(), ..shape() }),
        ..node(name)
    };
    let (mut check, old, new, waiting) =
        (IdleCheck::default(), tainted("a"), tainted("b"), [work(1, &[(GPU, 8)])]);
    observe(&mut check, 0, &[&old], &waiting);
    assert_eq!(observe(&mut check, 100, &[&old], &waiting), (true, 1));
    observe(&mut check, 200, &[&old, &new], &waiting);
    assert_eq!(observe(&mut check, 230, &[&old, &new], &waiting), (false, 1));
}

//! Tests of repairs that wait for their turn.

use navarch::client::{
    CallOptions,
    rpc::{GetRollout, IssueCommand, RegisterNode, StartRollout},
};
use navarch_chaos::{proc::Group, until};
use navarch_proto::api;
use tonic::Code;

use crate::group::{
    LIMIT, Turn,
    command_line::run,
    group,
    nodes::{OPERATORS, client, start_with_tokens},
};

#[tokio::test]
async fn uncordon_cancels_a_repair_that_waits_in_a_rollout_even_if_the_node_was_cordoned() {
    assert_eq!(uncordon_waiting_nodes(true).await, ["skipped", "skipped"]);
}

#[tokio::test]
async fn node_that_returns_from_maintenance_keeps_its_turn_in_a_planned_rollout() {
    assert_eq!(uncordon_waiting_nodes(false).await, ["skipped", "pending"]);
}

#[tokio::test]
async fn repeated_repair_of_two_nodes_leaves_the_second_waiting_in_its_rollout() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let (agent, options) = (group.client().unwrap(), CallOptions::within(LIMIT));
    for node_id in ["a", "b"].map(str::to_owned) {
        agent.call::<RegisterNode>(registration(node_id), &options).await.unwrap();
    }
    let repair = "node repair a b --action reset-gpu --max-unavailable 1 --yes";
    for (line, expected) in [(repair, "queued in rollout ro-1"), ("operation list", "op-")] {
        until(&turn.host, expected, LIMIT, || async {
            let (_, text) = run(group.address(0), line);
            text.contains(expected).then_some(()).ok_or(text)
        })
        .await
        .unwrap();
    }
    let (code, text) = run(group.address(0), repair);
    assert!(code == 1 && text.contains("already part of rollout ro-1"), "{code}: {text}");
}

#[tokio::test]
async fn cordon_and_drain_warn_of_a_reset_that_has_started() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let (agent, options) = (group.client().unwrap(), CallOptions::within(LIMIT));
    for node_id in ["a", "b", "c"].map(str::to_owned) {
        agent.call::<RegisterNode>(registration(node_id), &options).await.unwrap();
    }
    let warning = "has started on node a";
    let repair = "node repair a --action reset-gpu";
    for (line, expected) in [(repair, "op-"), ("cordon a", warning), ("drain a b --yes", warning)] {
        until(&turn.host, expected, LIMIT, || async {
            let (_, text) = run(group.address(0), line);
            text.contains(expected).then_some(()).ok_or(text)
        })
        .await
        .unwrap();
    }
    let (code, text) = run(group.address(0), "cordon b c");
    assert!(code == 0 && !text.contains("has started"), "{code}: {text}");
}

fn registration(node_id: String) -> api::RegisterNodeRequest {
    let labels = [(navarch_fleet::REPAIR_LABEL.to_owned(), "reset-gpu".to_owned())].into();
    let metadata = Some(api::NodeMetadata { labels, ..Default::default() });
    api::RegisterNodeRequest { node_id, metadata, ..Default::default() }
}

/// Uncordons two nodes that wait in a rollout, of which the second was cordoned. Returns their
/// states in the rollout.
async fn uncordon_waiting_nodes(is_repair: bool) -> Vec<String> {
    let turn = Turn::take().await;
    let group = start_with_tokens(&turn).await;
    let (operator, options) = (client(&turn, &group, OPERATORS), CallOptions::default());
    // No agent runs the first node's reset, so the others never get their turn.
    let node_ids = ["a", "b", "c"].map(str::to_owned).to_vec();
    for node_id in node_ids.clone() {
        operator.call::<RegisterNode>(registration(node_id), &options).await.unwrap();
    }
    let start = api::StartRolloutRequest {
        node_ids,
        action: "reset-gpu".to_owned(),
        ignore_pool_windows: is_repair,
        ..Default::default()
    };
    until(&turn.host, "a rollout", LIMIT, || async {
        operator
            .call::<StartRollout>(start.clone(), &options)
            .await
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    let issue = async |node: &str, kind: api::NodeCommandType| {
        let (node_id, command_type) = (node.to_owned(), kind.into());
        let request = api::IssueCommandRequest { node_id, command_type, ..Default::default() };
        let answer = operator.call::<IssueCommand>(request, &options).await;
        answer.map(|answer| answer.message.left_rollout_id).map_err(|error| error.code())
    };
    let states = async || {
        let request = api::GetRolloutRequest { rollout_id: "ro-1".to_owned() };
        let rollout = operator.call::<GetRollout>(request, &options).await.unwrap().message.rollout;
        rollout.unwrap().nodes.into_iter().map(|node| node.state).collect::<Vec<_>>()
    };
    until(&turn.host, "the first node's turn", LIMIT, || async {
        let states = states().await;
        (states[0] != "pending").then_some(()).ok_or(format!("{states:?}"))
    })
    .await
    .unwrap();

    let uncordon = api::NodeCommandType::Uncordon;
    assert_eq!(issue("b", uncordon).await, Ok("ro-1".to_owned()));
    assert_eq!(issue("b", uncordon).await, Err(Code::FailedPrecondition));
    issue("c", api::NodeCommandType::Cordon).await.unwrap();
    assert_eq!(issue("c", uncordon).await.unwrap(), if is_repair { "ro-1" } else { "" });
    states().await.split_off(1)
}

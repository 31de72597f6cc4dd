use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, LogTime, MemberState, Rollout, RolloutId, SchedulingState, Step};
use navarch_proto::{
    api::{IssueCommandRequest, IssueCommandResponse, NodeCommandType},
    fleet::{
        AdvanceRollout, CordonNode, DrainNode, QueueCommand, UncordonNode, advance_rollout::Skip,
        proposal::Kind,
    },
};
use navarch_store::Author;
use tonic::{Code, Status};

use super::{drain_outcome::DrainOutcome, uncordon};
use crate::call::{Answer, Call, require_node_id, unknown_node};

/// Issues a command to a node. The state machine applies cordon, drain and uncordon immediately,
/// and queues other types for the agent. A drain waits for the workload system's response and fails
/// if that system refuses the drain.
pub(crate) async fn issue_command(
    call: Call,
    request: IssueCommandRequest,
) -> Result<Answer<IssueCommandResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = call.operator_once("IssueCommand", &request);
    let now_ms = call.api.store.log_time_ms();
    let node_id = request.node_id.clone();
    let outcome = DrainOutcome::of(&call, &node_id);
    let mut kind = proposal(request, call.api.new_id(), now_ms)?;
    if let Kind::DrainNode(drain) = &mut kind {
        keep_terms(&call.api.store.view().fleet, drain);
    }
    let is_drain = matches!(kind, Kind::DrainNode(_));
    let turn = waiting_turn(&call.api.store.view().fleet, &kind, &author.actor);
    let left_rollout_id = turn.as_ref().map(|turn| turn.rollout.to_string()).unwrap_or_default();
    let kind = match turn {
        Some(turn) if turn.is_in_service => turn.skip,
        Some(turn) => {
            call.propose(turn.skip, &Author::caller(&author.actor)).await.map(|_| kind)?
        }
        None => uncordon::prepare(&call.api.store.view().fleet, kind, &author, call.now())?,
    };
    let committed = call.propose(kind, &author).await.map_err(|status| match status.code() {
        Code::NotFound => unknown_node(&node_id),
        _ => status,
    })?;
    if is_drain {
        outcome.wait(&call, committed.index).await?;
    }
    let message = IssueCommandResponse {
        command_id: committed.accepted.command_id,
        issued_at: Some(LogTime::from_ms(committed.accepted.log_time_ms).to_timestamp()),
        left_rollout_id,
    };
    Ok(Answer { message, index: committed.index })
}

/// Makes a repeated drain keep the deadline and the reason that it does not set, so that watching a
/// drain changes nothing.
fn keep_terms(fleet: &FleetState, drain: &mut DrainNode) {
    let Some(node) = fleet.node(&drain.node_id) else { return };
    let Some(hold) = node.operator_hold().filter(|hold| hold.drain.is_some()) else { return };
    if !drain.parameters.contains_key("deadline") {
        drain.deadline_ms = node.operator_deadline().map_or(0, LogTime::as_ms);
    }
    if drain.reason.is_empty() {
        drain.reason = hold.reason.to_string();
    }
}

/// A node's turn in a rollout, which an uncordon cancels before the rollout has changed the node.
struct WaitingTurn {
    rollout: RolloutId,
    /// The proposal that cancels the turn.
    skip: Kind,
    /// Whether the uncordon has nothing else to do.
    is_in_service: bool,
}

/// Returns the turn that `kind` cancels, if it is an uncordon. A node that returns from maintenance
/// keeps its turn in planned work, but not in a repair, which waits for no maintenance window.
fn waiting_turn(fleet: &FleetState, kind: &Kind, actor: &str) -> Option<WaitingTurn> {
    let Kind::UncordonNode(UncordonNode { node_id, keep_verdict, .. }) = kind else { return None };
    // A fault that is kept also keeps its repair.
    let node = fleet.node(node_id).filter(|node| !(*keep_verdict && node.health.latched))?;
    let is_in_service = node.operator_hold().is_none()
        && !node.health.latched
        && (node.scheduling_state == SchedulingState::Active || node.spare_since.is_some());
    let is_canceled = |rollout: &&Arc<Rollout>| {
        let is_repair = rollout.spec.ignores_pool_windows
            && rollout.spec.windows.is_empty()
            && rollout.goal() != Step::Run;
        match rollout.member(node_id).map(|one| one.state) {
            Some(MemberState::Pending) => rollout.is_open() && (is_in_service || is_repair),
            Some(MemberState::InProgress) => {
                is_in_service && node.operation().is_some_and(|one| !one.has_acted())
            }
            _ => false,
        }
    };
    let rollout = fleet.rollouts().find(is_canceled)?.id;
    let skip =
        vec![Skip { node_id: node_id.clone(), reason: format!("{actor} uncordoned the node") }];
    let skip = AdvanceRollout { rollout_id: rollout.0, skip, ..AdvanceRollout::default() };
    Some(WaitingTurn { rollout, skip: Kind::AdvanceRollout(skip), is_in_service })
}

fn proposal(request: IssueCommandRequest, command_id: String, now_ms: u64) -> Result<Kind, Status> {
    let command_type = request.command_type;
    let known = NodeCommandType::try_from(command_type).unwrap_or_default();
    let IssueCommandRequest { node_id, parameters, .. } = request;
    let reason = parameters.get("reason").cloned().unwrap_or_default();
    Ok(match known {
        NodeCommandType::Unknown => {
            return Err(Status::invalid_argument(format!(
                "command_type {command_type} is unknown; send one of cordon (1), drain (2), \
                 run_diagnostic (3), terminate (4), uncordon (5)"
            )));
        }
        NodeCommandType::Cordon => {
            let until_ms = time_ms(&parameters, "for", now_ms)?.unwrap_or(0);
            Kind::CordonNode(CordonNode { node_id, reason, command_id, parameters, until_ms })
        }
        NodeCommandType::Uncordon => Kind::UncordonNode(UncordonNode {
            node_id,
            reason,
            command_id,
            keep_verdict: !uncordon::clears_faults(&parameters)?,
            parameters,
            keep_cordon: false,
            skips_test: false,
        }),
        NodeCommandType::Drain => {
            let deadline_ms = time_ms(&parameters, "deadline", now_ms)?.unwrap_or(0);
            Kind::DrainNode(DrainNode {
                node_id,
                reason,
                deadline_ms,
                command_id,
                parameters,
                for_verdict: false,
            })
        }
        NodeCommandType::RunDiagnostic | NodeCommandType::Terminate => {
            let deadline_ms = time_ms(&parameters, "deadline", now_ms)?.unwrap_or(0);
            let r#type = known.into();
            Kind::QueueCommand(QueueCommand {
                command_id,
                node_id,
                r#type,
                parameters,
                deadline_ms,
            })
        }
    })
}

/// Converts the parameter `name`, a duration such as `1h`, to a time on the replicated clock.
/// `0` means never.
fn time_ms(
    parameters: &BTreeMap<String, String>,
    name: &str,
    now_ms: u64,
) -> Result<Option<u64>, Status> {
    let Some(text) = parameters.get(name) else { return Ok(None) };
    let limit = navarch_config::parse_duration(text)
        .map_err(|error| Status::invalid_argument(format!("parameter `{name}`: {error}")))?;
    let limit_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
    Ok(Some(if limit_ms == 0 { 0 } else { now_ms.saturating_add(limit_ms) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(command_type: i32, deadline: Option<&str>) -> IssueCommandRequest {
        let parameters = deadline.map(|text| ("deadline".to_owned(), text.to_owned()));
        IssueCommandRequest {
            node_id: "n1".to_owned(),
            command_type,
            parameters: parameters.into_iter().collect(),
        }
    }

    #[test]
    fn drain_has_a_deadline_only_if_the_caller_sets_one() {
        let table = [(None, 0), (Some("2m"), 1_000 + 120_000), (Some("0"), 0)];
        for (deadline, expected) in table {
            let kind = proposal(request(2, deadline), String::new(), 1_000).unwrap();
            let Kind::DrainNode(drain) = kind else { panic!("{kind:?}") };
            assert_eq!(drain.deadline_ms, expected, "{deadline:?}");
        }
    }

    #[test]
    fn cordon_with_a_duration_expires() {
        let mut cordon = request(NodeCommandType::Cordon.into(), None);
        cordon.parameters.insert("for".to_owned(), "4h".to_owned());
        let kind = proposal(cordon, String::new(), 1_000).unwrap();
        let Kind::CordonNode(cordon) = kind else { panic!("{kind:?}") };
        assert_eq!(cordon.until_ms, 1_000 + 4 * 3_600_000);
    }

    #[test]
    fn uncordon_keeps_faults_unless_the_caller_asks_to_clear_them() {
        let keeps = |request| match proposal(request, String::new(), 0).unwrap() {
            Kind::UncordonNode(uncordon) => uncordon.keep_verdict,
            kind => panic!("{kind:?}"),
        };
        let mut uncordon = request(NodeCommandType::Uncordon.into(), None);
        assert!(keeps(uncordon.clone()));
        uncordon.parameters.insert("clear_faults".to_owned(), "true".to_owned());
        assert!(!keeps(uncordon.clone()));
        uncordon.parameters.insert("clear_faults".to_owned(), "yes".to_owned());
        assert!(proposal(uncordon, String::new(), 0).is_err());
    }

    #[test]
    fn unknown_command_type_or_invalid_deadline_is_rejected() {
        for command_type in [0, 6, -1] {
            let error = proposal(request(command_type, None), String::new(), 0).unwrap_err();
            assert_eq!(error.code(), tonic::Code::InvalidArgument);
        }
        assert!(proposal(request(3, Some("soon")), String::new(), 0).is_err());
    }
}

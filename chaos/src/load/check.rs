use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use navarch_client::{CallError, CallOptions, Client, rpc::ListCommands};
use navarch_proto::api;
use serde::Serialize;
use tonic::Code;

use super::{
    history::{CommandRequest, History},
    scan::{self, NodeVersion},
    writer::{NODES, ORDERS, REQUEST_PARAMETER},
};
use crate::{
    error::ChaosError,
    evidence::{self, Evidence, Watch},
    history::{OpenCall, Operation, PastCall, Recorder, Value},
    host::Host,
    invariants::{self, Invariant},
    members::Members,
    record::InvariantRecord,
};

/// Number of nodes whose commands are listed concurrently.
const CONCURRENT_LISTS: usize = 16;

/// The client ID under which the end-of-run reads of each replica are recorded in the history.
const SCANNER: u32 = u32::MAX;

/// The invariants to check after the workload has stopped.
const INVARIANTS: [&dyn Invariant; 9] = [
    &invariants::AcknowledgedKept,
    &invariants::AppliedOnce,
    &invariants::NoPhantom,
    &invariants::RegistersLinearizable,
    &invariants::SessionsForward,
    &invariants::StatesEqual,
    &invariants::JournalContiguous,
    &invariants::JournalEqual,
    &invariants::TimeForward,
];

/// A summary of the end-of-run consistency check. Violations are recorded in the `History`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Checked {
    /// The number of nodes on the replica that has the fewest.
    pub nodes: usize,
    /// The number of requests to issue a node command that were checked for creating duplicate
    /// commands.
    pub orders: usize,
    /// The log index that all replicas have applied.
    pub applied_index: u64,
    /// The hash of the replicas' state at `applied_index`.
    pub state_hash: String,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
}

impl Checked {
    /// Returns the violations in `history` that `self.invariants` does not already report. The
    /// caller must report both lists.
    pub fn beside(&self, history: &History) -> Vec<String> {
        let mut violations = history.violations();
        let is_covered = |violation: &String| {
            self.invariants.iter().any(|record| violation.starts_with(&record.invariant))
        };
        violations.retain(|violation| !is_covered(violation));
        violations
    }
}

/// Checks every replica and `watches` against `history` for lost, duplicate or unexpected writes,
/// stale reads and diverged replicas. Violations are recorded in `history`. All replicas must be
/// serving, and all clients must have stopped.
///
/// # Errors
///
/// Fails if the evidence cannot be collected.
pub async fn check(
    host: &Host,
    group: &impl Members,
    history: &History,
    watches: Vec<Watch>,
) -> Result<Checked, ChaosError> {
    let recorder = history.recorder();
    let mut nodes = usize::MAX;
    for index in 0..group.count() {
        nodes = nodes.min(scan_nodes(group.name(index), &group.client_of(index), recorder).await?);
    }
    let orders = scan_commands(&group.client()?, history).await?;
    let states = evidence::group::equal_states(host, group).await?;
    let (applied_index, state_hash) =
        states.first().map(|state| (state.index, state.hash.clone())).unwrap_or_default();
    let mut checks = INVARIANTS.to_vec();
    if !watches.is_empty() {
        checks.push(&invariants::WatchComplete);
    }
    let evidence = Evidence {
        history: recorder.events(),
        journals: evidence::group::journals(group).await?,
        watches,
        states,
        ..Evidence::default()
    };
    let records = invariants::judge(&checks, &evidence);
    invariants::unmet(&records).into_iter().for_each(|unmet| history.violated(unmet));
    Ok(Checked { nodes, orders, applied_index, state_hash, invariants: records })
}

/// Reads all test nodes from one replica at the end of the run. Adds their IDs and version labels
/// to the call history for the consistency checks, and returns the number of nodes.
async fn scan_nodes(
    replica: &str,
    client: &Client,
    recorder: &Recorder,
) -> Result<usize, ChaosError> {
    let (at_us, keys) = registers(recorder);
    let (set, replica) = (NODES.to_owned(), replica.to_owned());
    let scan = recorder.invoke(at_us, SCANNER, Operation::Scan { set, replica });
    let read = |key: &String| {
        let call = recorder.invoke(at_us, SCANNER, Operation::Read { key: key.clone() });
        (key.clone(), call)
    };
    let reads: BTreeMap<String, OpenCall> = keys.iter().map(read).collect();
    let mut found = scan::nodes(client).await?;
    let count = found.len();
    for (key, call) in reads {
        let version = found.remove(&key).map(|found| found.version);
        call.ok(at_us, Some(Value::Register(version)), None);
    }
    let times = |(node_id, found): (String, NodeVersion)| (node_id, found.incarnation);
    scan.ok(at_us, Some(Value::Elements(found.into_iter().map(times).collect())), None);
    Ok(count)
}

/// Returns the history's last timestamp and the IDs of the nodes whose version labels serve as
/// registers for the linearizability check.
fn registers(recorder: &Recorder) -> (u64, BTreeSet<String>) {
    let events = recorder.events();
    let calls = PastCall::all(&events);
    let node = |call: &PastCall<'_>| match call.operation {
        // Only writes to nodes are collected. A key that contains a space names a pool setting.
        Operation::Write { key, .. } if !key.contains(' ') => Some(key.clone()),
        _ => None,
    };
    (events.last().map_or(0, |event| event.at_us), calls.iter().filter_map(node).collect())
}

/// Records how many node commands each request ID created, so that duplicates can be detected.
/// Returns the number of request IDs.
async fn scan_commands(client: &Client, history: &History) -> Result<usize, ChaosError> {
    let (orders, recorder) = (history.orders(), history.recorder());
    let (at_us, _) = registers(recorder);
    let (set, replica) = (ORDERS.to_owned(), "the group".to_owned());
    let scan = recorder.invoke(at_us, SCANNER, Operation::Scan { set, replica });
    let counted = orders.iter().map(|order| async move {
        let request = api::ListCommandsRequest { node_id: order.node_id.clone() };
        let answer = client.call::<ListCommands>(request, &CallOptions::default()).await;
        let commands = match answer {
            Ok(answer) => answer.message.commands,
            // A missing node is treated as having no commands. The check for lost writes then
            // reports both the node and its commands.
            Err(CallError::Refused { code: Code::NotFound, .. }) => Vec::new(),
            Err(error) => return Err(ChaosError::call("list the commands of a node")(error)),
        };
        Ok::<_, ChaosError>(commands_of(order, &commands))
    });
    let mut counted = stream::iter(counted).buffer_unordered(CONCURRENT_LISTS);
    let mut elements = BTreeMap::new();
    while let Some(counted) = counted.next().await {
        let (elements_of, wrong) = counted?;
        elements.extend(elements_of);
        wrong.into_iter().for_each(|wrong| history.violated(wrong));
    }
    drop(counted);
    scan.ok(at_us, Some(Value::Elements(elements)), None);
    Ok(orders.len())
}

/// Counts a node's commands by request ID. Also returns a violation if a stored command's ID
/// differs from the ID that the API returned to the client.
fn commands_of(
    order: &CommandRequest,
    commands: &[api::CommandInfo],
) -> (BTreeMap<String, u64>, Option<String>) {
    let mut elements = BTreeMap::new();
    let mut wrong = None;
    for command in commands {
        let Some(request) = command.parameters.get(REQUEST_PARAMETER) else { continue };
        *elements.entry(request.clone()).or_default() += 1;
        let CommandRequest { request_id, command_ids, .. } = order;
        let acknowledged = command_ids.is_empty() || command_ids.contains(&command.command_id);
        if request == request_id && !acknowledged {
            let id = &command.command_id;
            let detail = format!(
                "request {request_id} created command {id}, but was acknowledged as \
                     {command_ids:?}"
            );
            wrong = Some(format!("wrong response: {detail}"));
        }
    }
    (elements, wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_checker_counts_how_many_node_commands_each_request_id_created() {
        let command = |command_id: &str, request: &str| api::CommandInfo {
            command_id: command_id.to_owned(),
            parameters: [(REQUEST_PARAMETER.to_owned(), request.to_owned())].into(),
            ..Default::default()
        };
        let order = |ids: &[&str]| CommandRequest {
            node_id: "n".to_owned(),
            request_id: "q".to_owned(),
            command_ids: ids.iter().map(|&id| id.to_owned()).collect(),
        };
        let (a, b, other) = (command("a", "q"), command("b", "q"), command("c", "z"));
        let twice = commands_of(&order(&[]), &[a.clone(), b.clone(), other.clone()]);
        assert_eq!(twice, ([("q".to_owned(), 2), ("z".to_owned(), 1)].into(), None));
        let once = ([("q".to_owned(), 1)].into(), None);
        assert_eq!(commands_of(&order(&["a"]), std::slice::from_ref(&a)), once);
        let (_, wrong) = commands_of(&order(&["a"]), &[b]);
        assert!(wrong.unwrap().starts_with("wrong response"));
    }
}

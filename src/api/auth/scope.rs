//! What a call is about, for callers who have some of the pools.

use bytes::Bytes;
use navarch_fleet::FleetState;
use navarch_proto::{
    api::{
        ForgetNodeRequest, ForgiveGpuRequest, IssueCommandRequest, OverrideBreakerRequest,
        PausePoolRequest, RepairNodeRequest, ReportPoolMetricsRequest, ResetBreakerRequest,
        ResetNodeSecretRequest, RetryPoolRequest, ScalePoolRequest, TerminateInstanceRequest,
    },
    frame,
};
use prost::Message;
use tonic::Status;

use super::{join_proof, principal::Principal};

/// What a method reaches in the hands of somebody who has some of the pools.
#[derive(Clone, Copy)]
pub(crate) enum Reach {
    /// It reads a state in which other pools are not there.
    View,
    /// It changes one thing, whose pool decides: as events name it, like `node/<id>`.
    Subject(fn(&Bytes) -> Result<String, Status>),
    /// It concerns the fleet: not for them.
    Fleet,
    /// It speaks for the node that the request names, which has to be the caller's.
    Node {
        /// It may be a node that nobody knows yet.
        registers: bool,
    },
}

/// The part that all requests of agents begin with.
#[derive(Clone, PartialEq, Message)]
struct OfNode {
    #[prost(string, tag = "1")]
    node_id: String,
}

/// That the caller may speak for the node that a request names. A node with a secret of its own is spoken for with nothing else;
/// whoever may do everything could have it replaced in any case.
pub(crate) fn check_node(
    principal: &Principal,
    fleet: &FleetState,
    frame: &Bytes,
    registers: bool,
) -> Result<(), Status> {
    if principal.role().is_some() {
        return Ok(());
    }
    let request = frame::decode::<OfNode>(frame.clone());
    let OfNode { node_id } =
        request.map_err(|problem| Status::invalid_argument(problem.to_string()))?;
    if let Some(order) = principal.order() {
        return join_proof::check((fleet, order), &node_id, registers);
    }
    let refused = match principal {
        Principal::Joiner(_) if !registers => {
            format!("{} registers new machines, and may do nothing else", principal.name())
        }
        Principal::Agent if fleet.settings().shared_agent_token_refused => {
            "this group takes the token that all agents share no more: make one for new machines with `navarch token create NAME \
             --role join`"
                .to_owned()
        }
        Principal::Agent if !registers && has_secret(fleet, &node_id) => {
            format!("node {node_id} has a secret of its own, and nobody speaks for it without that")
        }
        Principal::Agent if registers && join_proof::proves_itself(fleet, &node_id) => format!(
            "{node_id} is a machine that was bought with a proof of its own, and the token that all agents share does not admit it"
        ),
        Principal::Node(_) if principal.node_id() != Some(&node_id) => {
            format!("{} may not speak for node {node_id}", principal.name())
        }
        _ => return Ok(()),
    };
    Err(Status::permission_denied(refused))
}

fn has_secret(fleet: &FleetState, node_id: &str) -> bool {
    fleet.node(node_id).is_some_and(|node| node.secret.is_some())
}

/// A request that changes one thing.
pub(crate) trait Concerns: Message + Default {
    /// The thing as events name it.
    fn subject(&self) -> String;
}

/// What the request in a frame is about.
pub(crate) fn subject<Q: Concerns>(frame: &Bytes) -> Result<String, Status> {
    let request = frame::decode::<Q>(frame.clone());
    let request = request.map_err(|problem| Status::invalid_argument(problem.to_string()))?;
    Ok(request.subject())
}

macro_rules! concerns {
    ($($request:ident: $kind:literal $field:ident;)+) => {
        $(impl Concerns for $request {
            fn subject(&self) -> String {
                format!("{}/{}", $kind, self.$field)
            }
        })+
    };
}

concerns! {
    ForgetNodeRequest: "node" node_id;
    ForgiveGpuRequest: "gpu" uuid;
    ResetNodeSecretRequest: "node" node_id;
    IssueCommandRequest: "node" node_id;
    PausePoolRequest: "pool" name;
    RepairNodeRequest: "node" node_id;
    ReportPoolMetricsRequest: "pool" pool;
    RetryPoolRequest: "pool" name;
    ScalePoolRequest: "pool" name;
    TerminateInstanceRequest: "instance" instance_id;
}

impl Concerns for OverrideBreakerRequest {
    fn subject(&self) -> String {
        format!("{}/{}", self.scope, self.name)
    }
}

impl Concerns for ResetBreakerRequest {
    fn subject(&self) -> String {
        format!("{}/{}", self.scope, self.name)
    }
}

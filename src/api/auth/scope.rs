//! Determines which object a call acts on, in order to authorize tokens that are scoped to some
//! pools.

use bytes::Bytes;
use navarch_fleet::{FleetState, PoolName};
use navarch_proto::{
    api::{
        AnnotateIncidentRequest, CancelOperationRequest, ForgetNodeRequest, ForgiveGpuRequest,
        IssueCommandRequest, OverrideBreakerRequest, PausePoolRequest, RepairNodeRequest,
        ReportFaultRequest, ReportPoolMetricsRequest, ResetBreakerRequest, ResetNodeSecretRequest,
        RetryOperationRequest, RetryPoolRequest, ScalePoolRequest, TerminateInstanceRequest,
    },
    frame,
};
use prost::Message;
use tonic::Status;

use super::{join_proof, principal::Principal};

/// How a method is authorized for a caller whose token is scoped to some pools.
#[derive(Clone, Copy)]
pub(crate) enum ScopeRule {
    /// The method reads a view of the state that hides all other pools.
    View,
    /// The method changes one object, whose pool must be in scope. The function returns the
    /// object's event subject, such as `node/<id>`.
    Subject(fn(&Bytes) -> Result<String, Status>),
    /// The method affects the whole fleet, so scoped tokens are denied.
    Fleet,
    /// The method acts as the node named in the request, which must be the caller's node.
    Node {
        /// Whether the method accepts a node that is not registered yet.
        registers: bool,
    },
}

/// Decodes only the node id, which is the first field of every agent request.
#[derive(Clone, PartialEq, Message)]
struct NodeIdField {
    #[prost(string, tag = "1")]
    node_id: String,
}

/// Checks that the caller may act as the node named in the request. An agent must use the node's
/// secret if the node has one. Callers with an operator role are exempt, because they could have
/// the node replaced anyway.
pub(crate) fn check_node(
    principal: &Principal,
    fleet: &FleetState,
    frame: &Bytes,
    registers: bool,
) -> Result<(), Status> {
    if principal.role().is_some() {
        return Ok(());
    }
    let request = frame::decode::<NodeIdField>(frame.clone());
    let NodeIdField { node_id } =
        request.map_err(|problem| Status::invalid_argument(problem.to_string()))?;
    if let Some(instance_id) = principal.instance_id() {
        return join_proof::check(fleet, instance_id, &node_id, registers);
    }
    let refused = match principal {
        Principal::Joiner(_) if !registers => {
            format!("{} is only authorized to register new nodes", principal.name())
        }
        Principal::Agent if fleet.settings().shared_agent_token_refused => {
            "this replica group no longer accepts the shared agent token: create a join token for \
             new nodes with `navarch token create NAME --role join`"
                .to_owned()
        }
        Principal::Agent if !registers && has_secret(fleet, &node_id) => {
            format!("node {node_id} has its own secret and must authenticate with it")
        }
        Principal::Agent if registers && join_proof::has_launch_credential(fleet, &node_id) => {
            format!(
                "node {node_id} was launched with its own credential and cannot register with \
                 the shared agent token"
            )
        }
        Principal::Node(_) if principal.node_id() != Some(&node_id) => {
            format!("{} may not act as node {node_id}", principal.name())
        }
        _ => return Ok(()),
    };
    Err(Status::permission_denied(refused))
}

fn has_secret(fleet: &FleetState, node_id: &str) -> bool {
    fleet.node(node_id).is_some_and(|node| node.secret.is_some())
}

/// A request that changes a single object.
pub(crate) trait HasSubject: Message + Default {
    /// Returns the object's event subject, such as `node/<id>`.
    fn subject(&self) -> String;
}

/// Decodes the request in `frame` and returns its event subject.
pub(crate) fn subject<Q: HasSubject>(frame: &Bytes) -> Result<String, Status> {
    let request = frame::decode::<Q>(frame.clone());
    let request = request.map_err(|problem| Status::invalid_argument(problem.to_string()))?;
    Ok(request.subject())
}

/// Returns the pool of the object that a request changes. Returns `None` for a finished operation
/// whose node has since moved to another pool, because a retry would affect that other pool.
pub(crate) fn pool_of<'a>(fleet: &'a FleetState, subject: &'a str) -> Option<&'a str> {
    let Some(id) = subject.strip_prefix("operation/") else { return fleet.pool_of(subject) };
    let operation = fleet.operation(id.parse().ok()?)?;
    let node = fleet.node(operation.node_id.as_str());
    let pool = node.map_or(&operation.pool, |node| &node.pool);
    let is_own = operation.finished_at.is_none() || *pool == operation.pool;
    pool.as_ref().filter(|_| is_own).map(PoolName::as_str)
}

macro_rules! concerns {
    ($($request:ident: $kind:literal $field:ident;)+) => {
        $(impl HasSubject for $request {
            fn subject(&self) -> String {
                format!("{}/{}", $kind, self.$field)
            }
        })+
    };
}

concerns! {
    AnnotateIncidentRequest: "incident" incident_id;
    CancelOperationRequest: "operation" operation_id;
    RetryOperationRequest: "operation" operation_id;
    ForgetNodeRequest: "node" node_id;
    ForgiveGpuRequest: "gpu" uuid;
    ResetNodeSecretRequest: "node" node_id;
    IssueCommandRequest: "node" node_id;
    PausePoolRequest: "pool" name;
    RepairNodeRequest: "node" node_id;
    ReportFaultRequest: "node" node_id;
    ReportPoolMetricsRequest: "pool" pool;
    RetryPoolRequest: "pool" name;
    ScalePoolRequest: "pool" name;
    TerminateInstanceRequest: "instance" instance_id;
}

impl HasSubject for OverrideBreakerRequest {
    fn subject(&self) -> String {
        format!("{}/{}", self.scope, self.name)
    }
}

impl HasSubject for ResetBreakerRequest {
    fn subject(&self) -> String {
        format!("{}/{}", self.scope, self.name)
    }
}

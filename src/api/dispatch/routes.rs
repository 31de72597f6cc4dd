//! The method table, which defines how each RPC is authorized and where it runs.

use bytes::Bytes;
use navarch_proto::api::{
    AnnotateIncidentRequest, CancelOperationRequest, ForgetNodeRequest, ForgiveGpuRequest,
    IssueCommandRequest, OverrideBreakerRequest, PausePoolRequest, RepairNodeRequest,
    ReportFaultRequest, ReportPoolMetricsRequest, ResetBreakerRequest, ResetNodeSecretRequest,
    RetryOperationRequest, RetryPoolRequest, ScalePoolRequest, TerminateInstanceRequest, TokenRole,
};

use navarch_store::FleetStore;
use tonic::Status;

use super::handler::{Handler, frames, streaming, unary};
use crate::{
    agent,
    auth::{
        principal::Principal,
        scope::{HasSubject, ScopeRule, check_node, pool_of, subject},
    },
    group, operator,
};

use RouteTarget::{Here, Leader, LeaderIfAny};

/// The replica on which a method runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteTarget {
    /// Runs on the leader. Followers forward the call.
    Leader,
    /// Runs on the leader if there is one, and otherwise locally, because status calls must work
    /// without a quorum.
    LeaderIfAny,
    /// Runs on the replica that received the call.
    Here,
}

/// The routing and authorization rules of one RPC method.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub target: RouteTarget,
    /// Whether agent credentials may call the method.
    pub agents: bool,
    /// Whether the method needs no token.
    pub is_public: bool,
    /// The minimum role that a named token needs.
    pub role: TokenRole,
    /// How the method is authorized for a token that is scoped to some pools.
    pub scope_rule: ScopeRule,
    /// Whether the method scans the whole fleet and may therefore be slow.
    pub scans: bool,
    /// Whether a follower may delay the call briefly to forward it together with others.
    pub is_routine: bool,
    pub handler: Handler,
}

/// Returns a route that requires the operator role and fleet-wide scope.
const fn at(target: RouteTarget, handler: Handler) -> Route {
    let (role, scope_rule) = (TokenRole::Operator, ScopeRule::Fleet);
    Route {
        target,
        agents: false,
        is_public: false,
        role,
        scope_rule,
        scans: false,
        is_routine: false,
        handler,
    }
}

impl Route {
    /// Marks an agent method. Named tokens need the admin role, because acting as a node can get
    /// the node replaced.
    const fn for_agents(self) -> Self {
        Self {
            agents: true,
            role: TokenRole::Admin,
            scope_rule: ScopeRule::Node { registers: false },
            ..self
        }
    }

    /// Marks an agent method that also accepts unregistered nodes.
    const fn for_new_nodes(self) -> Self {
        Self { scope_rule: ScopeRule::Node { registers: true }, ..self.for_agents() }
    }

    /// Marks a read-only method. Its handler must read only through
    /// [`Call::view`](crate::call::Call::view), which applies the token's scope.
    const fn for_viewers(self) -> Self {
        Self { role: TokenRole::Viewer, scope_rule: ScopeRule::View, ..self }
    }

    /// Marks a method that changes only the object named in its request `Q`, so that pool-scoped
    /// tokens may call it.
    const fn for_pools<Q: HasSubject>(self) -> Self {
        Self { scope_rule: ScopeRule::Subject(subject::<Q>), ..self }
    }

    /// Marks a method that changes only what it finds in [`Call::view`](crate::call::Call::view), so
    /// that pool-scoped tokens may call it.
    const fn within_view(self) -> Self {
        Self { scope_rule: ScopeRule::View, ..self }
    }

    const fn for_agents_as_well(self) -> Self {
        Self { agents: true, ..self }
    }

    const fn public(self) -> Self {
        Self { is_public: true, ..self }
    }

    const fn for_admins(self) -> Self {
        Self { role: TokenRole::Admin, ..self }
    }

    const fn routine(self) -> Self {
        Self { is_routine: true, ..self }
    }

    const fn scanning(self) -> Self {
        Self { scans: true, ..self }
    }

    /// Checks that the request is within the caller's scope. An object in another pool gets the
    /// same error as a missing one.
    pub(crate) fn check_scope(
        self,
        principal: &Principal,
        store: &FleetStore,
        frame: &Bytes,
    ) -> Result<(), Status> {
        if principal.is_unlimited() {
            return Ok(());
        }
        let fleet = &store.view().fleet;
        if let ScopeRule::Node { registers } = self.scope_rule {
            return check_node(principal, fleet, frame, registers);
        }
        // An agent changes only its own node.
        if matches!(self.scope_rule, ScopeRule::Subject(_)) && principal.role().is_none() {
            return check_node(principal, fleet, frame, false);
        }
        let scope = principal.scope();
        let pools = || {
            let names: Vec<_> = scope.pools().iter().map(ToString::to_string).collect();
            names.join(", ")
        };
        match self.scope_rule {
            ScopeRule::View | ScopeRule::Node { .. } => Ok(()),
            // The scope check passes for callers without a pool restriction, such as an agent that
            // calls `WhoAmI`.
            _ if scope.is_all() => Ok(()),
            ScopeRule::Fleet => Err(Status::permission_denied(format!(
                "{} is limited to pool {}, and this call affects the whole fleet",
                principal.name(),
                pools()
            ))),
            ScopeRule::Subject(subject) => match subject(frame)? {
                subject if pool_of(fleet, &subject).is_some_and(|pool| scope.has(pool)) => Ok(()),
                subject => Err(Status::not_found(format!(
                    "there is no {subject} in pool {}, and {} has no access to other pools",
                    pools(),
                    principal.name()
                ))),
            },
        }
    }

    /// Returns whether the event log records the caller's address. Routine agent calls are
    /// excluded, because they are frequent and always come from the node.
    pub(crate) fn records_origin(self) -> bool {
        !matches!(self.scope_rule, ScopeRule::Node { registers: false })
    }

    /// Returns whether the method registers a node.
    pub(crate) fn registers(self) -> bool {
        matches!(self.scope_rule, ScopeRule::Node { registers: true })
    }

    /// Returns whether `principal` may call the method.
    pub(crate) fn admits(self, principal: &Principal) -> bool {
        match principal {
            Principal::Anonymous => self.is_public,
            Principal::Agent
            | Principal::Joiner(_)
            | Principal::Node(_)
            | Principal::Machine(_) => self.agents,
            Principal::Operator | Principal::Local(_) | Principal::Named(_) => {
                principal.role() >= Some(self.role)
            }
        }
    }
}

/// Returns the route for a gRPC path, or `None` if it is not a Navarch method (such as reflection
/// or health).
pub(crate) fn find(path: &str) -> Option<Route> {
    let (service, method) = path.strip_prefix("/navarch.")?.split_once('/')?;
    match service {
        "ControlPlaneService" => control_plane_route(method),
        "OperatorService" => operator_route(method).or_else(|| token_route(method)),
        "ReplicaService" => replica_route(method),
        _ => None,
    }
}

/// Returns the name of the method at `path`, or `None` if it is not a Navarch method.
pub(crate) fn method_name(path: &str) -> Option<&str> {
    path.rsplit('/').next().filter(|_| find(path).is_some())
}

fn control_plane_route(method: &str) -> Option<Route> {
    Some(match method {
        "RegisterNode" => at(Leader, unary!(agent::register_node)).for_new_nodes(),
        "ReportHealth" => at(Leader, unary!(agent::report_health)).for_agents(),
        "SendHeartbeat" | "Heartbeat" => {
            at(Leader, unary!(agent::heartbeat)).for_agents().routine()
        }
        "GetNodeCommands" => at(Leader, unary!(agent::get_node_commands)).for_agents().routine(),
        "RenewNode" => at(Leader, unary!(agent::renew_node)).for_agents(),
        "GetMachineChecks" => at(Leader, unary!(agent::get_machine_checks)).for_agents(),
        "ReportEvidence" => at(Leader, unary!(agent::report_evidence)).for_agents(),
        "AckCommand" => at(Leader, unary!(agent::ack_command)).for_agents(),
        "PollCommands" => at(Here, unary!(agent::poll_commands)).for_agents(),
        "IssueCommand" => {
            at(Leader, unary!(agent::issue_command)).for_pools::<IssueCommandRequest>()
        }
        "ListNodes" => at(Here, unary!(agent::list_nodes)).scanning().for_viewers(),
        "GetNode" => at(Here, unary!(agent::get_node)).for_viewers(),
        "ListInstances" => at(Here, unary!(agent::list_instances)).scanning().for_viewers(),
        "GetInstance" => at(Here, unary!(agent::get_instance)).for_viewers(),
        _ => return None,
    })
}

fn operator_route(method: &str) -> Option<Route> {
    Some(match method {
        "ListBreakers" => at(Here, unary!(operator::list_breakers)).for_viewers(),
        "OverrideBreaker" => {
            at(Leader, unary!(operator::override_breaker)).for_pools::<OverrideBreakerRequest>()
        }
        "ResetBreaker" => {
            at(Leader, unary!(operator::reset_breaker)).for_pools::<ResetBreakerRequest>()
        }
        "ClearRuleVerdicts" => at(Leader, unary!(operator::clear_rule_verdicts)),
        "PausePool" => at(Leader, unary!(operator::pause_pool)).for_pools::<PausePoolRequest>(),
        "PauseFleet" => at(Leader, unary!(operator::pause_fleet)),
        "ResolveNodes" => at(Here, unary!(operator::resolve_nodes)).scanning().for_viewers(),
        "RetryPool" => at(Leader, unary!(operator::retry_pool)).for_pools::<RetryPoolRequest>(),
        "Explain" => at(LeaderIfAny, unary!(operator::explain)).scanning().for_viewers(),
        "ScalePool" => at(Leader, unary!(operator::scale_pool)).for_pools::<ScalePoolRequest>(),
        "TerminateInstance" => {
            at(Leader, unary!(operator::terminate_instance)).for_pools::<TerminateInstanceRequest>()
        }
        "TerminateOrphans" => at(Leader, unary!(operator::terminate_orphans)),
        "AdoptInstance" => at(Leader, unary!(operator::adopt_instance)),
        "ListInstanceTypes" => at(LeaderIfAny, unary!(operator::list_instance_types)),
        "CheckProvider" => at(LeaderIfAny, unary!(operator::check_provider)),
        "ReportPoolMetrics" => at(Leader, unary!(operator::report_pool_metrics))
            .for_pools::<ReportPoolMetricsRequest>(),
        "RepairNode" => at(Leader, unary!(operator::repair_node)).for_pools::<RepairNodeRequest>(),
        "GetGpuHistory" => at(Here, unary!(operator::get_gpu_history)).scanning().for_viewers(),
        "ForgiveGpu" => at(Leader, unary!(operator::forgive_gpu)).for_pools::<ForgiveGpuRequest>(),
        "ListGivenUpGpus" => at(Here, unary!(operator::list_given_up_gpus)).for_viewers(),
        "ApplyFleet" => at(Leader, unary!(operator::apply_fleet)).within_view(),
        "GetConfig" => at(Here, unary!(operator::get_config)).scanning().within_view(),
        "EndAdoption" => at(Leader, unary!(operator::end_adoption)).for_admins(),
        "ResetNodeSecret" => {
            at(Leader, unary!(operator::reset_node_secret)).for_pools::<ResetNodeSecretRequest>()
        }
        "ForgetNode" => at(Leader, unary!(operator::forget_node)).for_pools::<ForgetNodeRequest>(),
        "GetFleetStatus" => {
            at(LeaderIfAny, unary!(operator::get_fleet_status)).scanning().for_viewers()
        }
        "ListPools" => at(Here, unary!(operator::list_pools)).for_viewers(),
        "GetNodeMetrics" => at(Leader, unary!(operator::get_node_metrics)).for_viewers(),
        "GetOccupancy" => at(Leader, unary!(operator::get_occupancy)).scanning().for_viewers(),
        "GetCosts" => at(Here, unary!(operator::get_costs)).scanning().for_viewers(),
        "GetPool" => at(Here, unary!(operator::get_pool)).for_viewers(),
        "GetCommand" => at(Here, unary!(operator::get_command)).for_viewers(),
        "ListCommands" => at(Here, unary!(operator::list_commands)).for_viewers(),
        "ListEvents" => at(Here, unary!(operator::list_events)).scanning().for_viewers(),
        "WatchEvents" => at(Here, frames!(operator::watch_event_frames)).for_viewers(),
        _ => return operation_route(method),
    })
}

fn token_route(method: &str) -> Option<Route> {
    Some(match method {
        "CreateToken" => at(Leader, unary!(operator::create_token)).for_admins(),
        // Any caller may rotate its own token. The handler requires the admin role for other
        // tokens.
        "RotateToken" => at(Leader, unary!(operator::rotate_token)).for_viewers(),
        "WhoAmI" => at(Here, unary!(operator::who_am_i)).for_viewers().for_agents_as_well(),
        "RevokeToken" => at(Leader, unary!(operator::revoke_token)).for_admins(),
        "ListTokens" => at(Here, unary!(operator::list_tokens)).for_admins(),
        _ => return None,
    })
}

fn operation_route(method: &str) -> Option<Route> {
    Some(match method {
        "ListConfigRevisions" => at(Here, unary!(operator::list_config_revisions)),
        "BeginSignIn" => at(Here, unary!(operator::begin_sign_in)).public(),
        "SignIn" => at(Leader, unary!(operator::sign_in)).public(),
        "SignOut" => at(Leader, unary!(operator::sign_out)).for_viewers(),
        "ListOperations" => at(Here, unary!(operator::list_operations)).scanning().for_viewers(),
        "GetOperation" => at(Here, unary!(operator::get_operation)).for_viewers(),
        "CancelOperation" => {
            at(Leader, unary!(operator::cancel_operation)).for_pools::<CancelOperationRequest>()
        }
        "RetryOperation" => {
            at(Leader, unary!(operator::retry_operation)).for_pools::<RetryOperationRequest>()
        }
        "ListRollouts" => at(Here, unary!(operator::list_rollouts)).scanning().for_viewers(),
        "GetRollout" => at(Here, unary!(operator::get_rollout)).scanning().for_viewers(),
        "StartRollout" => at(Leader, unary!(operator::start_rollout)).within_view(),
        "PauseRollout" => at(Leader, unary!(operator::pause_rollout)).within_view(),
        "ResumeRollout" => at(Leader, unary!(operator::resume_rollout)).within_view(),
        "CancelRollout" => at(Leader, unary!(operator::cancel_rollout)).within_view(),
        "StartSweep" => at(Leader, unary!(operator::start_sweep)).within_view(),
        "ListSweeps" => at(Here, unary!(operator::list_sweeps)).scanning().for_viewers(),
        "GetSweep" => at(Here, unary!(operator::get_sweep)).scanning().for_viewers(),
        "CancelSweep" => at(Leader, unary!(operator::cancel_sweep)).within_view(),
        "ListSuspects" => at(Here, unary!(operator::list_suspects)).scanning().for_viewers(),
        "ImportTopology" => at(Leader, unary!(operator::import_topology)).within_view(),
        _ => return incident_route(method),
    })
}

/// Open incidents count up to now, and only the leader's clock runs between log entries.
fn incident_route(method: &str) -> Option<Route> {
    use operator::incident;
    Some(match method {
        "ListIncidents" => {
            at(LeaderIfAny, unary!(incident::list_incidents)).scanning().for_viewers()
        }
        "GetIncident" => at(LeaderIfAny, unary!(incident::get_incident)).for_viewers(),
        "AnnotateIncident" => {
            at(Leader, unary!(incident::annotate_incident)).for_pools::<AnnotateIncidentRequest>()
        }
        "ReportFault" => at(Leader, unary!(operator::report_fault))
            .for_pools::<ReportFaultRequest>()
            .for_agents_as_well(),
        "GetReliability" => {
            at(LeaderIfAny, unary!(incident::get_reliability)).scanning().for_viewers()
        }
        "AcknowledgeProblem" => {
            at(Leader, unary!(operator::acknowledge_problem)).scanning().within_view()
        }
        _ => return None,
    })
}

fn replica_route(method: &str) -> Option<Route> {
    Some(match method {
        "AddReplica" => at(Leader, unary!(group::add_replica)).for_admins(),
        "PromoteReplica" => at(Leader, unary!(group::promote_replica)).for_admins(),
        "RemoveReplica" => at(Leader, unary!(group::remove_replica)).for_admins(),
        "TransferLeader" => at(Leader, unary!(group::transfer_leader)),
        "SaveSnapshot" => at(Here, streaming!(group::save_snapshot)).for_admins(),
        "GetSupportData" => at(Here, unary!(group::get_support_data)).scanning(),
        "GetLevel" => at(Here, unary!(group::get_level)).for_viewers(),
        "ChangeLevel" => at(Leader, unary!(group::change_level)).for_admins(),
        "ListReplicas" => at(LeaderIfAny, unary!(group::list_replicas)).for_viewers(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    #[test]
    fn every_rpc_method_has_a_route() {
        let pool = DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap();
        let methods: Vec<String> = pool
            .services()
            .filter(|service| service.package_name() == "navarch")
            .flat_map(|service| service.methods().collect::<Vec<_>>())
            .map(|method| format!("/{}/{}", method.parent_service().full_name(), method.name()))
            .collect();
        assert!(methods.len() > 20);
        for path in methods {
            assert!(find(&path).is_some(), "{path} has no route");
        }
        assert!(find("/grpc.health.v1.Health/Check").is_none());
    }

    #[test]
    fn method_name_is_resolved_only_for_navarch_rpc_paths() {
        assert_eq!(method_name("/navarch.ControlPlaneService/GetNode"), Some("GetNode"));
        assert_eq!((method_name("/a"), method_name("/b/GetNode")), (None, None));
    }
}

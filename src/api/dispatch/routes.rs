//! The table of methods.

use bytes::Bytes;
use navarch_proto::api::{
    ForgetNodeRequest, ForgiveGpuRequest, IssueCommandRequest, OverrideBreakerRequest,
    PausePoolRequest, RepairNodeRequest, ReportPoolMetricsRequest, ResetBreakerRequest,
    ResetNodeSecretRequest, RetryPoolRequest, ScalePoolRequest, TerminateInstanceRequest,
    TokenRole,
};

use navarch_store::FleetStore;
use tonic::Status;

use super::handler::{Handler, frames, streaming, unary};
use crate::{
    agent,
    auth::{
        principal::Principal,
        scope::{Concerns, Reach, check_node, subject},
    },
    cluster, operator,
};

use RouteTarget::{Here, Leader, LeaderIfAny};

/// Where a call is carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteTarget {
    /// By the leader; another replica relays it.
    Leader,
    /// By the leader if there is one, else by the replica that got it: status must not need a quorum.
    LeaderIfAny,
    /// By the replica that got it.
    Here,
}

/// One method.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub place: RouteTarget,
    /// Admits the token of agents.
    pub agents: bool,
    /// What a named token has to admit to at least.
    pub role: TokenRole,
    /// What that means for a token of some pools.
    pub reach: Reach,
    /// The level of the group that a request needs. A leader of an earlier release would drop what it does not know.
    pub level: fn(&Bytes) -> u32,
    /// May take long, since it goes through all of the fleet.
    pub scans: bool,
    pub handler: Handler,
}

/// A method for operators.
const fn at(place: RouteTarget, handler: Handler) -> Route {
    let (role, reach) = (TokenRole::Operator, Reach::Fleet);
    Route { place, agents: false, role, reach, level: |_| 0, scans: false, handler }
}

impl Route {
    /// A person who speaks for a machine can have it replaced.
    const fn for_agents(self) -> Self {
        Self {
            agents: true,
            role: TokenRole::Admin,
            reach: Reach::Node { registers: false },
            ..self
        }
    }

    /// It makes a node known.
    const fn for_new_nodes(self) -> Self {
        Self { reach: Reach::Node { registers: true }, ..self.for_agents() }
    }

    /// It reads, by [`Call::view`](crate::call::Call::view) alone.
    const fn for_viewers(self) -> Self {
        Self { role: TokenRole::Viewer, reach: Reach::View, ..self }
    }

    /// It changes what `Q` names, and nothing beside.
    const fn for_pools<Q: Concerns>(self) -> Self {
        Self { reach: Reach::Subject(subject::<Q>), ..self }
    }

    const fn for_agents_as_well(self) -> Self {
        Self { agents: true, ..self }
    }

    const fn for_admins(self) -> Self {
        Self { role: TokenRole::Admin, ..self }
    }

    const fn above_level(self, level: fn(&Bytes) -> u32) -> Self {
        Self { level, ..self }
    }

    const fn scanning(self) -> Self {
        Self { scans: true, ..self }
    }

    /// Refuses what belongs to another pool, in the same words as what is not there.
    pub(crate) fn check_reach(
        self,
        principal: &Principal,
        store: &FleetStore,
        frame: &Bytes,
    ) -> Result<(), Status> {
        if principal.is_unlimited() {
            return Ok(());
        }
        let fleet = &store.view().fleet;
        if let Reach::Node { registers } = self.reach {
            return check_node(principal, fleet, frame, registers);
        }
        let scope = principal.scope();
        let pools = || {
            let names: Vec<_> = scope.pools().iter().map(ToString::to_string).collect();
            names.join(", ")
        };
        match self.reach {
            Reach::View | Reach::Node { .. } => Ok(()),
            // An agent that asks who it is.
            _ if scope.is_all() => Ok(()),
            Reach::Fleet => Err(Status::permission_denied(format!(
                "{} may do that in pool {} only, and this concerns the whole fleet",
                principal.name(),
                pools()
            ))),
            Reach::Subject(subject) => match subject(frame)? {
                subject if fleet.pool_of(&subject).is_some_and(|pool| scope.has(pool)) => Ok(()),
                subject => Err(Status::not_found(format!(
                    "there is no {subject} in pool {}, which is all that {} has",
                    pools(),
                    principal.name()
                ))),
            },
        }
    }

    /// Whether the journal tells from where it was called; agents call too often for that, and always from their machines.
    pub(crate) fn tells_origin(self) -> bool {
        !matches!(self.reach, Reach::Node { registers: false })
    }

    /// Whether it makes a node known.
    pub(crate) fn registers(self) -> bool {
        matches!(self.reach, Reach::Node { registers: true })
    }

    /// Whether `principal` may call it.
    pub(crate) fn admits(self, principal: &Principal) -> bool {
        match principal {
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

/// The route of a gRPC path; none for what is not ours (reflection, health).
pub(crate) fn find(path: &str) -> Option<Route> {
    let (service, method) = path.strip_prefix("/navarch.")?.split_once('/')?;
    match service {
        "ControlPlaneService" => of_agents_and_machines(method),
        "OperatorService" => of_operators(method),
        "ReplicaService" => of_replicas(method),
        _ => None,
    }
}

fn of_agents_and_machines(method: &str) -> Option<Route> {
    Some(match method {
        "RegisterNode" => at(Leader, unary!(agent::register_node)).for_new_nodes(),
        "ReportHealth" => at(Leader, unary!(agent::report_health)).for_agents(),
        "SendHeartbeat" | "Heartbeat" => at(Leader, unary!(agent::heartbeat)).for_agents(),
        "GetNodeCommands" => at(Leader, unary!(agent::get_node_commands)).for_agents(),
        "RenewNode" => at(Leader, unary!(agent::renew_node)).for_agents().above_level(|_| 1),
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

fn of_operators(method: &str) -> Option<Route> {
    Some(match method {
        "ListBreakers" => at(Here, unary!(operator::list_breakers)).for_viewers(),
        "OverrideBreaker" => {
            at(Leader, unary!(operator::override_breaker)).for_pools::<OverrideBreakerRequest>()
        }
        "ResetBreaker" => {
            at(Leader, unary!(operator::reset_breaker)).for_pools::<ResetBreakerRequest>()
        }
        "ClearRuleVerdicts" => at(Leader, unary!(operator::clear_rule_verdicts)),
        "PausePool" => at(Leader, unary!(operator::pause_pool))
            .for_pools::<PausePoolRequest>()
            .above_level(operator::level_of_pause),
        "RetryPool" => at(Leader, unary!(operator::retry_pool)).for_pools::<RetryPoolRequest>(),
        "Explain" => at(Here, unary!(operator::explain)).scanning().for_viewers(),
        "ScalePool" => at(Leader, unary!(operator::scale_pool))
            .for_pools::<ScalePoolRequest>()
            .above_level(operator::level_of_scale),
        "TerminateInstance" => at(Leader, unary!(operator::terminate_instance))
            .for_pools::<TerminateInstanceRequest>()
            .above_level(operator::level_of_termination),
        "AdoptInstance" => at(Leader, unary!(operator::adopt_instance)).above_level(|_| 1),
        "ListInstanceTypes" => at(LeaderIfAny, unary!(operator::list_instance_types)),
        "CheckProvider" => at(LeaderIfAny, unary!(operator::check_provider)),
        "ReportPoolMetrics" => at(Leader, unary!(operator::report_pool_metrics))
            .for_pools::<ReportPoolMetricsRequest>(),
        "CreateToken" => at(Leader, unary!(operator::create_token)).for_admins().above_level(|_| 1),
        // Everybody may change the secret of their own token; the handler holds others to it.
        "RotateToken" => {
            at(Leader, unary!(operator::rotate_token)).for_viewers().above_level(|_| 1)
        }
        "WhoAmI" => at(Here, unary!(operator::who_am_i)).for_viewers().for_agents_as_well(),
        "RevokeToken" => at(Leader, unary!(operator::revoke_token)).for_admins().above_level(|_| 1),
        "ListTokens" => at(Here, unary!(operator::list_tokens)).for_admins(),
        "RepairNode" => at(Leader, unary!(operator::repair_node))
            .for_pools::<RepairNodeRequest>()
            .above_level(|_| 1),
        "GetGpuHistory" => at(Here, unary!(operator::get_gpu_history)).scanning().for_viewers(),
        "ForgiveGpu" => at(Leader, unary!(operator::forgive_gpu)).for_pools::<ForgiveGpuRequest>(),
        "ListGivenUpGpus" => at(Here, unary!(operator::list_given_up_gpus)).for_viewers(),
        "ApplyFleet" => at(Leader, unary!(operator::apply_fleet)),
        "EndAdoption" => at(Leader, unary!(operator::end_adoption)).for_admins(),
        "ResetNodeSecret" => at(Leader, unary!(operator::reset_node_secret))
            .for_pools::<ResetNodeSecretRequest>()
            .above_level(|_| 1),
        "ForgetNode" => at(Leader, unary!(operator::forget_node)).for_pools::<ForgetNodeRequest>(),
        "GetFleetStatus" => {
            at(LeaderIfAny, unary!(operator::get_fleet_status)).scanning().for_viewers()
        }
        "ListPools" => at(Here, unary!(operator::list_pools)).for_viewers(),
        "GetNodeMetrics" => at(Leader, unary!(operator::get_node_metrics)).for_viewers(),
        "GetCosts" => at(Here, unary!(operator::get_costs)).scanning().for_viewers(),
        "GetPool" => at(Here, unary!(operator::get_pool)).for_viewers(),
        "GetCommand" => at(Here, unary!(operator::get_command)).for_viewers(),
        "ListCommands" => at(Here, unary!(operator::list_commands)).for_viewers(),
        "ListEvents" => at(Here, unary!(operator::list_events)).scanning().for_viewers(),
        "WatchEvents" => at(Here, frames!(operator::watch_event_frames)).for_viewers(),
        _ => return None,
    })
}

fn of_replicas(method: &str) -> Option<Route> {
    Some(match method {
        "AddReplica" => at(Leader, unary!(cluster::add_replica)).for_admins(),
        "PromoteReplica" => at(Leader, unary!(cluster::promote_replica)).for_admins(),
        "RemoveReplica" => at(Leader, unary!(cluster::remove_replica)).for_admins(),
        "TransferLeader" => at(Leader, unary!(cluster::transfer_leader)),
        "SaveSnapshot" => at(Here, streaming!(cluster::save_snapshot)).for_admins(),
        "GetLevel" => at(Here, unary!(cluster::get_level)).for_viewers(),
        "ChangeLevel" => at(Leader, unary!(cluster::change_level)).for_admins(),
        "ListReplicas" => at(LeaderIfAny, unary!(cluster::list_replicas)).for_viewers(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    /// Without it a new method would be reachable past the gate's table, or not at all.
    #[test]
    fn every_method_has_a_route() {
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
}

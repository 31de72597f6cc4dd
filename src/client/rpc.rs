//! Defines a type for every unary method of the public services, so that one generic function can
//! call them all.

use navarch_proto::api;
use prost::Message;

/// Describes a unary RPC method: its message types and how the client must send it.
pub trait Rpc {
    /// The request message.
    type Request: Message + Default;
    /// The response message.
    type Response: Message + Default;
    /// The path of the method, like `/navarch.ControlPlaneService/GetNode`.
    const PATH: &'static str;
    /// Whether the method writes to the Raft log. A write goes to the leader first and carries a
    /// request ID.
    const WRITES: bool;
    /// Whether the method is long-running. Such a call may use its whole deadline, so a slow
    /// response does not mean that the replica has failed.
    const PATIENT: bool;
}

macro_rules! methods {
    ($($service:literal { $($name:ident($request:ident) -> $response:ident: $writes:literal, $long_running:literal;)+ })+) => {$($(
        #[doc = concat!("`/navarch.", $service, "/", stringify!($name), "`.")]
        #[derive(Clone, Copy, Debug)]
        pub struct $name;

        impl Rpc for $name {
            type Request = api::$request;
            type Response = api::$response;
            const PATH: &'static str = concat!("/navarch.", $service, "/", stringify!($name));
            const WRITES: bool = $writes;
            const PATIENT: bool = $long_running;
        }
    )+)+

        /// The paths of all methods, for comparison with the protobuf descriptors.
        #[cfg(test)]
        const PATHS: &[&str] = &[$($($name::PATH,)+)+];
    };
}

// The two booleans after each method are `WRITES` (the method writes to the Raft log) and `PATIENT`
// (the method is long-running).
methods! {
    "ControlPlaneService" {
        RegisterNode(RegisterNodeRequest) -> RegisterNodeResponse: true, false;
        ReportHealth(ReportHealthRequest) -> ReportHealthResponse: true, false;
        SendHeartbeat(HeartbeatRequest) -> HeartbeatResponse: false, false;
        Heartbeat(HeartbeatRequest) -> HeartbeatResponse: false, false;
        GetNodeCommands(GetNodeCommandsRequest) -> GetNodeCommandsResponse: true, false;
        PollCommands(PollCommandsRequest) -> PollCommandsResponse: false, true;
        AckCommand(AckCommandRequest) -> AckCommandResponse: true, false;
        RenewNode(RenewNodeRequest) -> RenewNodeResponse: true, false;
        GetMachineChecks(GetMachineChecksRequest) -> GetMachineChecksResponse: false, false;
        ReportEvidence(ReportEvidenceRequest) -> ReportEvidenceResponse: true, false;
        ListNodes(ListNodesRequest) -> ListNodesResponse: false, false;
        GetNode(GetNodeRequest) -> GetNodeResponse: false, false;
        IssueCommand(IssueCommandRequest) -> IssueCommandResponse: true, false;
        ListInstances(ListInstancesRequest) -> ListInstancesResponse: false, false;
        GetInstance(GetInstanceRequest) -> GetInstanceResponse: false, false;
    }
    "OperatorService" {
        ListPools(ListPoolsRequest) -> ListPoolsResponse: false, false;
        GetPool(GetPoolRequest) -> GetPoolResponse: false, false;
        PausePool(PausePoolRequest) -> PausePoolResponse: true, false;
        PauseFleet(PauseFleetRequest) -> PauseFleetResponse: true, false;
        AcknowledgeProblem(AcknowledgeProblemRequest) -> AcknowledgeProblemResponse: true, false;
        ResolveNodes(ResolveNodesRequest) -> ResolveNodesResponse: false, false;
        RetryPool(RetryPoolRequest) -> RetryPoolResponse: true, false;
        Explain(ExplainRequest) -> ExplainResponse: false, false;
        ScalePool(ScalePoolRequest) -> ScalePoolResponse: true, false;
        ReportPoolMetrics(ReportPoolMetricsRequest) -> ReportPoolMetricsResponse: true, false;
        ListGivenUpGpus(ListGivenUpGpusRequest) -> ListGivenUpGpusResponse: false, false;
        CreateToken(CreateTokenRequest) -> CreateTokenResponse: true, false;
        RotateToken(RotateTokenRequest) -> RotateTokenResponse: true, false;
        RevokeToken(RevokeTokenRequest) -> RevokeTokenResponse: true, false;
        WhoAmI(WhoAmIRequest) -> WhoAmIResponse: false, false;
        ListTokens(ListTokensRequest) -> ListTokensResponse: false, false;
        GetGpuHistory(GetGpuHistoryRequest) -> GetGpuHistoryResponse: false, false;
        RepairNode(RepairNodeRequest) -> RepairNodeResponse: true, false;
        ReportFault(ReportFaultRequest) -> ReportFaultResponse: true, false;
        ListIncidents(ListIncidentsRequest) -> ListIncidentsResponse: false, false;
        GetIncident(GetIncidentRequest) -> GetIncidentResponse: false, false;
        AnnotateIncident(AnnotateIncidentRequest) -> AnnotateIncidentResponse: true, false;
        GetReliability(GetReliabilityRequest) -> GetReliabilityResponse: false, false;
        ListOperations(ListOperationsRequest) -> ListOperationsResponse: false, false;
        GetOperation(GetOperationRequest) -> GetOperationResponse: false, false;
        CancelOperation(CancelOperationRequest) -> CancelOperationResponse: true, false;
        RetryOperation(RetryOperationRequest) -> RetryOperationResponse: true, false;
        StartRollout(StartRolloutRequest) -> StartRolloutResponse: true, false;
        ListRollouts(ListRolloutsRequest) -> ListRolloutsResponse: false, false;
        GetRollout(GetRolloutRequest) -> GetRolloutResponse: false, false;
        PauseRollout(PauseRolloutRequest) -> PauseRolloutResponse: true, false;
        ResumeRollout(ResumeRolloutRequest) -> ResumeRolloutResponse: true, false;
        CancelRollout(CancelRolloutRequest) -> CancelRolloutResponse: true, false;
        StartSweep(StartSweepRequest) -> StartSweepResponse: true, false;
        ListSweeps(ListSweepsRequest) -> ListSweepsResponse: false, false;
        GetSweep(GetSweepRequest) -> GetSweepResponse: false, false;
        CancelSweep(CancelSweepRequest) -> CancelSweepResponse: true, false;
        ListSuspects(ListSuspectsRequest) -> ListSuspectsResponse: false, false;
        ImportTopology(ImportTopologyRequest) -> ImportTopologyResponse: true, false;
        ForgiveGpu(ForgiveGpuRequest) -> ForgiveGpuResponse: true, false;
        ListBreakers(ListBreakersRequest) -> ListBreakersResponse: false, false;
        OverrideBreaker(OverrideBreakerRequest) -> OverrideBreakerResponse: true, false;
        ResetBreaker(ResetBreakerRequest) -> ResetBreakerResponse: true, false;
        ClearRuleVerdicts(ClearRuleVerdictsRequest) -> ClearRuleVerdictsResponse: true, false;
        ApplyFleet(ApplyFleetRequest) -> ApplyFleetResponse: true, false;
        GetConfig(GetConfigRequest) -> GetConfigResponse: false, false;
        ListConfigRevisions(ListConfigRevisionsRequest) -> ListConfigRevisionsResponse: false, false;
        BeginSignIn(BeginSignInRequest) -> BeginSignInResponse: false, false;
        SignIn(SignInRequest) -> SignInResponse: true, false;
        SignOut(SignOutRequest) -> SignOutResponse: true, false;
        GetCommand(GetCommandRequest) -> GetCommandResponse: false, false;
        ListCommands(ListCommandsRequest) -> ListCommandsResponse: false, false;
        EndAdoption(EndAdoptionRequest) -> EndAdoptionResponse: true, false;
        TerminateInstance(TerminateInstanceRequest) -> TerminateInstanceResponse: true, false;
        TerminateOrphans(TerminateOrphansRequest) -> TerminateOrphansResponse: true, false;
        GetOccupancy(GetOccupancyRequest) -> GetOccupancyResponse: false, false;
        AdoptInstance(AdoptInstanceRequest) -> AdoptInstanceResponse: true, false;
        ListInstanceTypes(ListInstanceTypesRequest) -> ListInstanceTypesResponse: false, true;
        CheckProvider(CheckProviderRequest) -> CheckProviderResponse: false, true;
        GetNodeMetrics(GetNodeMetricsRequest) -> GetNodeMetricsResponse: false, false;
        GetCosts(GetCostsRequest) -> GetCostsResponse: false, false;
        ResetNodeSecret(ResetNodeSecretRequest) -> ResetNodeSecretResponse: true, false;
        ForgetNode(ForgetNodeRequest) -> ForgetNodeResponse: true, false;
        ListEvents(ListEventsRequest) -> ListEventsResponse: false, false;
        GetFleetStatus(GetFleetStatusRequest) -> GetFleetStatusResponse: false, false;
    }
    "ReplicaService" {
        GetSupportData(GetSupportDataRequest) -> GetSupportDataResponse: false, true;
        GetLevel(GetLevelRequest) -> GetLevelResponse: false, false;
        ChangeLevel(ChangeLevelRequest) -> ChangeLevelResponse: true, true;
        ListReplicas(ListReplicasRequest) -> ListReplicasResponse: false, false;
        AddReplica(AddReplicaRequest) -> AddReplicaResponse: true, true;
        PromoteReplica(PromoteReplicaRequest) -> PromoteReplicaResponse: true, true;
        RemoveReplica(RemoveReplicaRequest) -> RemoveReplicaResponse: true, true;
        TransferLeader(TransferLeaderRequest) -> TransferLeaderResponse: true, true;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost_types::FileDescriptorSet;

    use super::*;

    #[test]
    fn rpc_types_cover_every_unary_method_in_the_protos() {
        let descriptors = FileDescriptorSet::decode(navarch_proto::DESCRIPTORS).unwrap();
        let mut declared = BTreeSet::new();
        for file in descriptors.file.iter().filter(|file| file.package() == "navarch") {
            for service in &file.service {
                for method in service.method.iter().filter(|method| !method.server_streaming()) {
                    declared.insert(format!("/navarch.{}/{}", service.name(), method.name()));
                }
            }
        }
        let known: BTreeSet<_> = PATHS.iter().map(|path| (*path).to_owned()).collect();
        assert_eq!(known, declared);
    }
}

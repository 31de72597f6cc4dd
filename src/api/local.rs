//! The API's handlers without a server, for simulations. Calls are neither authenticated nor
//! forwarded, and run on the caller's thread.

use std::{sync::Arc, time::Duration};

use navarch_fleet::NodeCommand;
use navarch_host::{SharedRng, Spawner};
use navarch_proto::api;
use navarch_store::{FleetStore, liveness::Liveness};
use tonic::Status;

use crate::{
    agent,
    auth::principal::Principal,
    call::{Api, Call, CallContext, Consistency},
    operator,
};

/// How long a call may take. `drain` waits this long for a webhook to accept it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The handlers of a leader whose state is in `store`.
pub struct LocalApi(Arc<Api>);

/// Defines a method for each handler, which calls it as the given principal.
macro_rules! handlers {
    ($principal:ident, $module:ident: $($name:ident($request:ident) -> $response:ident;)*) => {$(
        /// Runs the handler of the same name.
        ///
        /// # Errors
        ///
        /// Fails with the status that a client would receive.
        pub async fn $name(&self, request: api::$request) -> Result<api::$response, Status> {
            Ok($module::$name(self.call(Principal::$principal), request).await?.message)
        }
    )*};
}

impl LocalApi {
    /// Creates the handlers. `rng` determines the IDs of requests and commands.
    pub fn new(
        store: FleetStore,
        liveness: Arc<Liveness>,
        spawner: Arc<dyn Spawner>,
        rng: SharedRng,
    ) -> Self {
        Self(Arc::new(Api::without_replica(store, liveness, spawner, rng)))
    }

    handlers! { Agent, agent:
        register_node(RegisterNodeRequest) -> RegisterNodeResponse;
        heartbeat(HeartbeatRequest) -> HeartbeatResponse;
        report_health(ReportHealthRequest) -> ReportHealthResponse;
        ack_command(AckCommandRequest) -> AckCommandResponse;
    }

    handlers! { Operator, agent:
        issue_command(IssueCommandRequest) -> IssueCommandResponse;
    }

    handlers! { Operator, operator:
        cancel_operation(CancelOperationRequest) -> CancelOperationResponse;
        cancel_rollout(CancelRolloutRequest) -> CancelRolloutResponse;
        get_occupancy(GetOccupancyRequest) -> GetOccupancyResponse;
        override_breaker(OverrideBreakerRequest) -> OverrideBreakerResponse;
        pause_fleet(PauseFleetRequest) -> PauseFleetResponse;
        pause_pool(PausePoolRequest) -> PausePoolResponse;
        pause_rollout(PauseRolloutRequest) -> PauseRolloutResponse;
        repair_node(RepairNodeRequest) -> RepairNodeResponse;
        report_fault(ReportFaultRequest) -> ReportFaultResponse;
        resume_rollout(ResumeRolloutRequest) -> ResumeRolloutResponse;
        retry_operation(RetryOperationRequest) -> RetryOperationResponse;
        scale_pool(ScalePoolRequest) -> ScalePoolResponse;
        start_rollout(StartRolloutRequest) -> StartRolloutResponse;
        terminate_instance(TerminateInstanceRequest) -> TerminateInstanceResponse;
    }

    /// Returns a command as an agent's poll receives it.
    pub fn polled(&self, command: &NodeCommand) -> api::NodeCommand {
        agent::to_message(&self.0.store.view().fleet, command, self.0.store.log_time())
    }

    pub(crate) fn call(&self, principal: Principal) -> Call {
        let context = CallContext {
            principal,
            origin: None,
            request_id: self.0.new_id().into(),
            deadline: self.0.clock().now() + TIMEOUT,
            consistency: Consistency::Linearizable,
            may_be_retry: false,
            knows_one_replica: false,
            address_count: 0,
            forwarded_by: None,
        };
        Call { api: Arc::clone(&self.0), context }
    }
}

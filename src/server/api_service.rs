use std::sync::Arc;

use navarch_api::{Api, CertificateProblems, Dispatcher};
use navarch_connect::{Bridge, BridgeParts, Limits, MethodTable};
use tokio_util::sync::CancellationToken;

use super::{Host, Options, ServerError, auth};

/// Builds the API port's service: the RPC methods, probes, event stream, binary download and web
/// UI.
pub(super) fn build(
    api: &Arc<Api>,
    options: &Options,
    host: &Host,
    dispatcher: Dispatcher,
    certificate_problems: CertificateProblems,
    stopping: CancellationToken,
) -> Result<Bridge, ServerError> {
    let (environment, rules) =
        (auth::outbound_environment(), options.plugins.extra.secrets.clone());
    api.set_identity_providers(navarch_identity::IdentityProviders::new(
        host.timers.clone(),
        environment,
        rules,
    ));
    let gate = auth::gate(api, options, certificate_problems);
    let events = navarch_api::event_stream(Arc::clone(api), Arc::clone(&gate))?;
    let metrics = options.plugins.extra.access.metrics.unwrap_or_default();
    let probes = navarch_api::probes(Arc::clone(api), Arc::clone(&gate), metrics);
    let program = navarch_api::program(Arc::clone(&gate));
    let ui = navarch_api::ui(Arc::clone(api), Arc::clone(&gate), dispatcher.clone());
    let guarded = navarch_api::for_api_callers(events.merge(program).merge(ui), Arc::clone(&gate));
    // An agent may be newer than its replicas, and must still be able to report.
    let methods = MethodTable::new(&[navarch_proto::DESCRIPTORS], &SERVICES)?
        .skipping_unknown_fields(navarch_api::is_agent_method)
        .checking_json(ISSUE_COMMAND, navarch_api::check_command_parameters);
    Ok(Bridge::new(BridgeParts {
        methods,
        routes: dispatcher.into_routes(),
        plain: probes.merge(guarded).merge(navarch_api::openapi_route()),
        gate,
        limits: Limits::default(),
        clock: host.clock.clone(),
        spawner: Arc::clone(&host.spawner),
        stopping,
    }))
}

const ISSUE_COMMAND: &str = "/navarch.ControlPlaneService/IssueCommand";

/// The services that Connect clients can call.
const SERVICES: [&str; 3] =
    ["navarch.ControlPlaneService", "navarch.OperatorService", "navarch.ReplicaService"];

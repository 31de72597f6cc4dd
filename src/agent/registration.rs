use std::time::Duration;

use navarch_client::{Answer, CallError, CallOptions, rpc::RegisterNode};
use navarch_fleet::{REPAIR_WAIT_LABEL, limits::MAX_LABELS};
use navarch_host::Instant;
use navarch_proto::api::{GpuInfo, NodeMetadata, RegisterNodeRequest, RegisterNodeResponse};
use thiserror::Error;
use tonic::Code;

use super::{
    AgentError,
    pace::Pace,
    shared::{Settings, Shared, jittered},
    system::{self, System},
};

/// Pauses after failed registrations.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// Limit of one registration: a fleet whose calls all wait for a leader would meet it at once.
const LONGEST_CALL: Duration = Duration::from_secs(5);
/// Longest wait before a forgotten node registers that the group told no time, so that a fleet comes back spread out.
const LONGEST_SPREAD: Duration = Duration::from_secs(10);
/// Longest wait that the group may tell: a wrong figure must not keep a node away.
const LONGEST_TOLD: Duration = Duration::from_secs(900);
/// How often the last registration is compared with the state of the node.
const COMPARE_EVERY: Duration = Duration::from_secs(2);

/// Why a registration did not come about.
#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("refused: {0}")]
    Refused(String),
}

/// The parts of the last registration that can become outdated.
#[derive(Default)]
pub(super) struct Registered {
    gpus: Vec<GpuInfo>,
    repair_wait: Option<String>,
}

/// Registers the node for the first time; returns early when the agent stops.
pub(super) async fn first(shared: &Shared) -> Result<Registered, AgentError> {
    let mut pace = Pace::new(PAUSES.0, PAUSES.1);
    while let Some(result) = shared.until_stopped(register(shared, &[])).await {
        match result {
            Ok(registered) => return Ok(registered),
            Err(Failure::Call(source)) if is_final(&source) => {
                return Err(AgentError::Refused { node_id: shared.config.node_id.clone(), source });
            }
            Err(failure) => wait_after(shared, &failure, &mut pace).await,
        }
    }
    Ok(Registered::default())
}

/// Registers again when the registration is outdated, and when the group has forgotten the node.
pub(super) async fn keep(shared: &Shared, mut registered: Registered) {
    let mut last = shared.clock.now();
    loop {
        let is_forgotten = tokio::select! {
            biased;
            () = shared.stop.cancelled() => return,
            () = shared.until_forgotten() => true,
            () = until_outdated(shared, &registered) => false,
        };
        if is_forgotten && !wait_for_turn(shared, last).await {
            return;
        }
        // An update keeps the inventory: a GPU that has failed since must stay on record for its repair or quarantine.
        let gpus = if is_forgotten { Vec::new() } else { std::mem::take(&mut registered.gpus) };
        let mut pace = Pace::new(PAUSES.0, PAUSES.1);
        registered = loop {
            match shared.until_stopped(register(shared, &gpus)).await {
                Some(Ok(registered)) => break registered,
                Some(Err(failure)) => wait_after(shared, &failure, &mut pace).await,
                None => return,
            }
        };
        last = shared.clock.now();
    }
}

/// Waits until a driver that was late shows the GPUs, or until the reason for which a repair waits has changed.
async fn until_outdated(shared: &Shared, registered: &Registered) {
    loop {
        shared.clock.sleep(COMPARE_EVERY).await;
        if shared.repair_wait() != registered.repair_wait {
            return;
        }
        if registered.gpus.is_empty()
            && shared.probe.describe().await.is_ok_and(|gpus| !gpus.is_empty())
        {
            return;
        }
    }
}

/// Lets a forgotten node register at most once in a heartbeat interval. Returns `false` when the agent stops first.
async fn wait_for_turn(shared: &Shared, last: Instant) -> bool {
    tracing::warn!(node = shared.config.node_id, "the group does not know this node");
    let Settings { heartbeat: interval, register_after, .. } = shared.settings();
    let since = shared.clock.now().since(last);
    let spread = || jittered(interval.min(LONGEST_SPREAD), 0.0);
    let wait = register_after.map_or_else(spread, |told| told.min(LONGEST_TOLD));
    shared.pause(interval.saturating_sub(since).max(wait)).await
}

async fn wait_after(shared: &Shared, failure: &Failure, pace: &mut Pace) {
    let wait = pace.failed(rand::random());
    tracing::warn!(node = shared.config.node_id, error = %failure, ?wait, "not registered");
    shared.pause(wait).await;
}

/// Whether the same registration would be refused for ever.
fn is_final(error: &CallError) -> bool {
    matches!(error.code(), Code::InvalidArgument | Code::Unauthenticated | Code::PermissionDenied)
}

/// Registers with `known_gpus`, or with those that the driver describes if there are none.
async fn register(shared: &Shared, known_gpus: &[GpuInfo]) -> Result<Registered, Failure> {
    while shared.is_resetting_gpus() {
        // It would register without them.
        shared.clock.sleep(PAUSES.0).await;
    }
    let gpus = if known_gpus.is_empty() { describe(shared).await } else { known_gpus.to_vec() };
    let registered = Registered { gpus, repair_wait: shared.repair_wait() };
    let request = request(shared, &registered).await;
    let options = CallOptions::within(LONGEST_CALL);
    let credential = &shared.credential;
    let answer = match shared.client().call::<RegisterNode>(request.clone(), &options).await {
        Err(error) if credential.is_refused(&error) => {
            match with_earlier(shared, &request, &options).await? {
                Some(answer) => answer,
                // The group was restored from before it took any, or somebody has reset it.
                None => {
                    credential.set_own(false);
                    shared.client().call::<RegisterNode>(request, &options).await?
                }
            }
        }
        answer => answer?,
    };
    let response = answer.message;
    if !response.success {
        return Err(Failure::Refused(response.message));
    }
    credential.set_own(response.secret_accepted);
    shared.registered(&response.config.unwrap_or_default(), registered.gpus.len());
    tracing::info!(
        node = shared.config.node_id,
        replica = %answer.endpoint,
        message = response.message,
        "registered"
    );
    Ok(registered)
}

/// Registers with a secret of before: a group that was restored from a backup knows the one of that day.
/// None: the group refused each one. Any other failure says nothing about the secret.
async fn with_earlier(
    shared: &Shared,
    request: &RegisterNodeRequest,
    options: &CallOptions,
) -> Result<Option<Answer<RegisterNodeResponse>>, CallError> {
    for earlier in shared.credential.earlier() {
        let request = RegisterNodeRequest { secret_hash: earlier.hash.clone(), ..request.clone() };
        match earlier.client.call::<RegisterNode>(request, options).await {
            Ok(answer) => {
                shared.credential.return_to(earlier);
                return Ok(Some(answer));
            }
            Err(error) if error.code() == Code::Unauthenticated => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

async fn describe(shared: &Shared) -> Vec<GpuInfo> {
    let gpus = shared.probe.describe().await.unwrap_or_else(|error| {
        // The source has logged why its driver is not running.
        if shared.probe.source().driver_fault().is_none() {
            tracing::error!(%error, "registering without GPUs: the driver does not describe them");
        }
        Vec::new()
    });
    shared.gpus.learn(&gpus);
    gpus
}

async fn request(shared: &Shared, registered: &Registered) -> RegisterNodeRequest {
    let config = &shared.config;
    let mut labels = config.all_labels();
    if let Some(reason) = registered.repair_wait.as_ref().filter(|_| labels.len() < MAX_LABELS) {
        labels.insert(REPAIR_WAIT_LABEL.to_owned(), reason.chars().take(200).collect());
    }
    let facts = System::new(config.proc_dir.clone()).facts();
    let internal_ip = match shared.client().endpoints().first() {
        Some(endpoint) => system::address_towards(endpoint).await,
        None => String::new(),
    };
    RegisterNodeRequest {
        node_id: config.node_id.clone(),
        provider: config.provider.clone(),
        region: config.region.clone(),
        zone: config.zone.clone(),
        instance_type: config.instance_type.clone(),
        gpus: registered.gpus.clone(),
        metadata: Some(NodeMetadata {
            hostname: facts.hostname,
            internal_ip,
            external_ip: config.external_ip.clone().unwrap_or_default(),
            kernel_version: facts.kernel_version,
            labels,
            boot_id: system::boot_id(&config.proc_dir).unwrap_or_default(),
        }),
        secret_hash: shared.credential.hash(),
    }
}

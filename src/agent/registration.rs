use std::{sync::atomic::Ordering, time::Duration};

use navarch_client::{Answer, Backoff, CallError, CallOptions, rpc::RegisterNode};
use navarch_fleet::{
    GPU_ORDER_LABEL, REPAIR_WAIT_LABEL, SINGLE_RESET_LABEL, UNREAD_GPUS_LABEL, limits::MAX_LABELS,
};
use navarch_host::Instant;
use navarch_proto::api::{GpuInfo, NodeMetadata, RegisterNodeRequest, RegisterNodeResponse};
use navarch_util::truncated;
use thiserror::Error;
use tonic::Code;

use super::{
    AgentError, closed_driver,
    jitter::jittered,
    repair::RESET_ONE_GPU,
    shared::{Settings, Shared},
    system::{self, System},
};

/// Initial and maximum backoff after a failed registration.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// Timeout for one registration. It limits how many calls pile up while the control plane has no
/// leader.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum random delay before re-registering if the control plane did not specify one. It spreads
/// out the fleet's registrations.
const MAX_JITTER: Duration = Duration::from_secs(10);
/// Upper bound on the re-registration delay that the control plane specifies, so that a bad value
/// cannot keep a node unregistered.
const MAX_REGISTER_DELAY: Duration = Duration::from_secs(900);
/// Interval at which the agent checks whether its last registration is outdated.
const COMPARE_EVERY: Duration = Duration::from_secs(2);

/// The reason why a registration failed.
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
    unread_gpus: Option<usize>,
}

/// Registers the node for the first time; returns early when the agent stops.
pub(super) async fn first(shared: &Shared) -> Result<Registered, AgentError> {
    let mut backoff = Backoff::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1);
    while let Some(result) = shared.until_stopped(register(shared, &[])).await {
        match result {
            Ok(registered) => return Ok(registered),
            Err(Failure::Call(source)) if is_final(&source) => {
                return Err(AgentError::Refused { node_id: shared.config.node_id.clone(), source });
            }
            Err(failure) => wait_after(shared, &failure, &mut backoff).await,
        }
    }
    Ok(Registered::default())
}

/// Re-registers the node whenever its registration is outdated or the control plane no longer knows
/// the node.
pub(super) async fn keep(shared: &Shared, mut registered: Registered) {
    let mut last = shared.clock.now();
    loop {
        let is_forgotten = tokio::select! {
            biased;
            () = shared.stop.cancelled() => return,
            () = shared.until_forgotten() => true,
            () = until_outdated(shared, &mut registered) => false,
        };
        if is_forgotten && !delay_registration(shared, last).await {
            return;
        }
        // When an existing registration is updated, the earlier GPU list is resent, so that a GPU
        // that has since failed stays on record for its repair or quarantine.
        let gpus = if is_forgotten { Vec::new() } else { std::mem::take(&mut registered.gpus) };
        let mut backoff = Backoff::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1);
        registered = loop {
            match shared.until_stopped(register(shared, &gpus)).await {
                Some(Ok(registered)) => break registered,
                Some(Err(failure)) => wait_after(shared, &failure, &mut backoff).await,
                None => return,
            }
        };
        last = shared.clock.now();
    }
}

/// Waits until the last registration is outdated: a slow-starting or possibly upgraded driver now
/// lists more GPUs, or the number of unread GPUs or the error that blocks a repair has changed.
async fn until_outdated(shared: &Shared, registered: &mut Registered) {
    loop {
        shared.clock.sleep(COMPARE_EVERY.max(shared.least_local_interval)).await;
        if shared.repair_wait() != registered.repair_wait
            || shared.probe.usable_unread() != registered.unread_gpus
        {
            return;
        }
        if (1..shared.settings().expected_gpus).contains(&registered.gpus.len())
            && shared.probe.describe().await.is_ok_and(|all| all.len() > registered.gpus.len())
        {
            return registered.gpus.clear();
        }
        if (registered.gpus.is_empty() || shared.may_have_new_driver.load(Ordering::Acquire))
            && update_driver(shared, &mut registered.gpus).await
        {
            shared.may_have_new_driver.store(false, Ordering::Release);
            return;
        }
    }
}

/// Delays re-registration, so that a node registers at most once per heartbeat interval. Returns
/// `false` if the agent stops first.
async fn delay_registration(shared: &Shared, last: Instant) -> bool {
    tracing::warn!(
        node = shared.config.node_id,
        "the control plane requires this node to register again"
    );
    let Settings { heartbeat: interval, register_after, .. } = shared.settings();
    let since = shared.clock.now().since(last);
    let spread = || jittered(interval.min(MAX_JITTER), 0.0);
    let wait = register_after.map_or_else(spread, |delay| delay.min(MAX_REGISTER_DELAY));
    shared.pause(interval.saturating_sub(since).max(wait)).await
}

async fn wait_after(shared: &Shared, failure: &Failure, backoff: &mut Backoff) {
    let wait = retry_delay(failure, backoff);
    tracing::warn!(node = shared.config.node_id, error = %failure, ?wait, "registration failed");
    shared.pause(wait).await;
}

fn retry_delay(failure: &Failure, backoff: &mut Backoff) -> Duration {
    let delay = backoff.next_delay(rand::random());
    let Failure::Call(error) = failure else { return delay };
    match (error.code(), error.retry_after()) {
        // An agent that lost its secret cannot register until its node's heartbeat timeout expires.
        // It retries at that moment, before the control plane restarts the machine for being
        // unreachable.
        (Code::AlreadyExists, Some(admitted_after)) => delay.min(admitted_after),
        // The replica paces the agents itself, and expects this one before its node times out.
        (Code::ResourceExhausted, Some(turn)) => {
            backoff.reset();
            turn.clamp(BACKOFF_RANGE.0, MAX_REGISTER_DELAY)
        }
        _ => delay,
    }
}

/// Returns whether a registration error is permanent, so that a retry would fail too.
fn is_final(error: &CallError) -> bool {
    matches!(error.code(), Code::InvalidArgument | Code::Unauthenticated | Code::PermissionDenied)
}

/// Registers the node with `known_gpus` or, if that list is empty, with the GPUs that the driver
/// reports.
async fn register(shared: &Shared, known_gpus: &[GpuInfo]) -> Result<Registered, Failure> {
    while shared.is_resetting_gpus() {
        // Delay registration during a GPU reset, because the GPU inventory would be empty.
        shared.clock.sleep(BACKOFF_RANGE.0).await;
    }
    if shared.closed_driver.is_closed() && known_gpus.is_empty() {
        drop(closed_driver::keep_open(shared).await);
    }
    let mut gpus = known_gpus.to_vec();
    if gpus.is_empty() {
        gpus = describe(shared).await;
    } else if shared.may_have_new_driver.load(Ordering::Acquire) {
        update_driver(shared, &mut gpus).await;
    }
    let registered = Registered {
        gpus,
        repair_wait: shared.repair_wait(),
        unread_gpus: shared.probe.usable_unread(),
    };
    let request = request(shared, &registered).await;
    let options = CallOptions::within(CALL_TIMEOUT);
    let credential = &shared.credential;
    let answer = match shared.client().call::<RegisterNode>(request.clone(), &options).await {
        Err(error) if credential.is_refused(&error) => {
            match try_previous_secrets(shared, &request, &options).await? {
                Some(answer) => answer,
                // All node secrets were rejected, so use the startup token. The control plane was
                // restored from an older backup, or an operator reset the secret.
                None => {
                    credential.set_secret_accepted(false);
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
    credential.set_secret_accepted(response.secret_accepted);
    let is_unstored =
        !response.gpu_identity_accepted && registered.gpus.iter().any(GpuInfo::has_identity);
    shared.has_unstored_gpu_identity.store(is_unstored, Ordering::Release);
    shared.registered(&response.config.unwrap_or_default(), registered.gpus.len());
    tracing::info!(
        node = shared.config.node_id,
        replica = %answer.endpoint,
        message = response.message,
        "registered"
    );
    Ok(registered)
}

/// Tries to register with each previous secret, because a control plane that was restored from a
/// backup expects the secret from that time. Returns `None` if all are rejected. Other failures are
/// returned as errors, because they do not show that a secret is invalid.
async fn try_previous_secrets(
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
        // If the driver is not running, the GPU source has already logged the reason.
        if shared.probe.source().driver_fault().is_none() {
            tracing::error!(%error, "registering without GPUs: the driver failed to list them");
        }
        Vec::new()
    });
    shared.gpus.learn(&gpus);
    gpus
}

/// Gives `gpus` the versions of the running driver. Returns `false` if it lists no GPU.
async fn update_driver(shared: &Shared, gpus: &mut [GpuInfo]) -> bool {
    let listed = shared.probe.describe().await.unwrap_or_default();
    let Some(current) = listed.first() else { return false };
    for gpu in gpus {
        gpu.driver_version.clone_from(&current.driver_version);
        gpu.cuda_version.clone_from(&current.cuda_version);
    }
    true
}

async fn request(shared: &Shared, registered: &Registered) -> RegisterNodeRequest {
    let config = &shared.config;
    let mut labels = config.all_labels();
    if let Some(count) = registered.unread_gpus.filter(|_| labels.len() < MAX_LABELS) {
        labels.insert(UNREAD_GPUS_LABEL.to_owned(), count.to_string());
    }
    if let Some(reason) = registered.repair_wait.as_ref().filter(|_| labels.len() < MAX_LABELS) {
        labels.insert(REPAIR_WAIT_LABEL.to_owned(), truncated(reason, 200).to_owned());
    }
    let resets_singly = config.diagnostics.contains_key(RESET_ONE_GPU)
        && shared.probe.confirms(|gpus| gpus.resets_singly()).await;
    let is_in_order = shared.probe.confirms(|gpus| gpus.is_in_device_order()).await;
    for (key, applies) in [(SINGLE_RESET_LABEL, resets_singly), (GPU_ORDER_LABEL, is_in_order)] {
        if applies && labels.len() < MAX_LABELS {
            labels.insert(key.to_owned(), "true".to_owned());
        }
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

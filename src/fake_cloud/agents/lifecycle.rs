use std::time::Duration;

use navarch_client::{Answer, Backoff, CallError, CallOptions, MinDelay, Rpc, rpc};
use navarch_proto::api;
use navarch_provider::{Machine, labels};
use tokio::sync::Notify;
use tonic::Code;

use super::{DEAD_PORT, command_executor::CommandExecutor, readings, shared::Shared};

/// Timeout for calls other than command polls.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for a command poll. The control plane responds after at most 30 s.
const POLL_TIMEOUT: Duration = Duration::from_secs(25);

/// The shorter timeout for a command poll while the limit on concurrent polls is reached.
const CROWDED_POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum delay before an agent registers again.
const MAX_REGISTRATION_DELAY: Duration = Duration::from_secs(900);

/// Minimum and maximum backoff after a failed call.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// Signals that the control plane does not know the node. Holds the requested delay before
/// registering again, if any.
struct NotRegistered(Option<Duration>);

/// Runs one agent until the future is dropped.
pub(super) async fn live(shared: &Shared, machine: &Machine) {
    let Some((join_client, node_client, hash)) = shared.credentials.of(&machine.id, &shared.client)
    else {
        return run_agent(shared, shared, machine, &[]).await;
    };
    let joining = Shared { client: join_client, ..shared.clone() };
    let authenticated = Shared { client: node_client, ..shared.clone() };
    run_agent(&joining, &authenticated, machine, &hash).await;
}

/// Runs one simulated agent. It first registers with the client in `joining`, and makes all other
/// calls with the client in `shared`.
async fn run_agent(joining: &Shared, shared: &Shared, machine: &Machine, secret: &[u8]) {
    let mut executor = CommandExecutor::default();
    let (boot, repaired) = (rand::random(), Notify::new());
    loop {
        let config = register(joining, shared, machine, boot, secret).await;
        // The heartbeat, health report and command loops all stop as soon as one finds that the
        // node is not registered.
        let NotRegistered(after) = tokio::select! {
            not_registered = send_heartbeats(shared, machine, interval(config.heartbeat_interval_seconds)) => not_registered,
            not_registered = report(shared, machine, &config, &repaired) => not_registered,
            not_registered = process(shared, machine, &mut executor, &repaired) => not_registered,
        };
        tracing::debug!(
            node = machine.id,
            ?after,
            "node is no longer registered; registering again"
        );
        let after = match after {
            Some(after) => after,
            None => registration_delay(shared, machine).await,
        };
        shared.clock.sleep(after.min(MAX_REGISTRATION_DELAY)).await;
    }
}

/// Sends a heartbeat to get the delay that the control plane assigns to an unregistered node before
/// it may register.
async fn registration_delay(shared: &Shared, machine: &Machine) -> Duration {
    let request = readings::heartbeat(machine, 0, 0.0);
    let error = call::<rpc::Heartbeat>(shared, request).await.err();
    error.and_then(|error| error.retry_after()).unwrap_or_default()
}

async fn register(
    joining: &Shared,
    authenticated: &Shared,
    machine: &Machine,
    boot: u64,
    secret: &[u8],
) -> api::NodeConfig {
    let mut backoff = new_backoff();
    let mut shared = authenticated;
    loop {
        let request = readings::registration(machine, &shared.options.provider, boot);
        let request = api::RegisterNodeRequest { secret_hash: secret.to_vec(), ..request };
        match call::<rpc::RegisterNode>(shared, request).await {
            // The control plane rejected the node's secret, so the agent falls back to its join
            // token.
            Err(error)
                if error.code() == Code::Unauthenticated && !std::ptr::eq(shared, joining) =>
            {
                shared = joining;
                continue;
            }
            Ok(answer) if answer.message.success => {
                return answer.message.config.unwrap_or_default();
            }
            Ok(answer) => {
                tracing::debug!(
                    node = machine.id,
                    reason = answer.message.message,
                    "registration was rejected"
                );
            }
            Err(error) => {
                tracing::debug!(node = machine.id, %error, "simulated agent failed to register")
            }
        }
        shared.clock.sleep(backoff.next_delay(rand::random())).await;
    }
}

/// The agent of a machine with this label reports idle GPUs, whatever the load of its pool.
const IDLE_LABEL: &str = "fake-cloud.idle";

/// Sends heartbeats at the interval that the control plane last returned. A failed heartbeat is not
/// retried.
async fn send_heartbeats(
    shared: &Shared,
    machine: &Machine,
    mut interval: Duration,
) -> NotRegistered {
    let pool = machine.labels.get(labels::POOL).map_or("", String::as_str);
    for number in 0_u64.. {
        let sent_ms = shared.clock.wall_ms();
        let is_idle = machine.labels.contains_key(IDLE_LABEL);
        let fixed = readings::setting(machine, "utilization").map(f64::from);
        let busy = if is_idle {
            0.0
        } else {
            fixed.unwrap_or_else(|| shared.options.loads.of(pool, sent_ms))
        };
        let request = readings::heartbeat(machine, number, busy);
        match call::<rpc::Heartbeat>(shared, request).await {
            Ok(answer) => {
                let acked_ms = shared.clock.wall_ms();
                shared.options.beats.note(&machine.id, interval, sent_ms, acked_ms);
                let next_ms = answer.message.next_interval_ms;
                if next_ms > 0 {
                    interval = Duration::from_millis(u64::from(next_ms));
                }
            }
            Err(error) if error.code() == Code::NotFound => {
                return NotRegistered(error.retry_after());
            }
            Err(error) => tracing::debug!(node = machine.id, %error, "heartbeat failed"),
        }
        shared.clock.sleep(with_jitter(interval, number)).await;
    }
    NotRegistered(None)
}

/// Sends health reports at the configured interval, and immediately when the node's faults change or
/// a repair has run.
async fn report(
    shared: &Shared,
    machine: &Machine,
    config: &api::NodeConfig,
    repaired: &Notify,
) -> NotRegistered {
    let period = interval(config.health_check_interval_seconds);
    let ailments = &shared.options.ailments;
    let mut checks = config.enabled_health_checks.clone();
    for number in 0_u64.. {
        let mut fault = ailments.of(&machine.id);
        // A health check with an injected failure stays in all later reports, so that the control
        // plane sees it recover.
        if fault.failing_check.as_deref() == Some(DEAD_PORT)
            && !checks.iter().any(|name| name == DEAD_PORT)
        {
            checks.push(DEAD_PORT.to_owned());
        }
        let request = readings::health_report(&machine.id, &checks, &fault);
        match call::<rpc::ReportHealth>(shared, request).await {
            Ok(_) => {
                if let Some(xid) = fault.xid.take() {
                    ailments.mark_reported(&machine.id, xid);
                }
            }
            Err(error) if error.code() == Code::NotFound => {
                return NotRegistered(error.retry_after());
            }
            Err(error) => {
                tracing::debug!(node = machine.id, %error, "simulated agent failed to send a health report")
            }
        }
        tokio::select! {
            () = shared.clock.sleep(with_jitter(period, number)) => {}
            () = ailments.wait_for_change(&machine.id, &fault) => {}
            () = repaired.notified() => {}
        }
    }
    NotRegistered(None)
}

/// Adds jitter so that agents that booted together do not call together. The first delay is a
/// random fraction of the period, and later delays are within 5% of it.
fn with_jitter(period: Duration, number: u64) -> Duration {
    let share = if number == 0 { 0.0..=1.0 } else { 0.95..=1.05 };
    period.mul_f64(rand::random_range(share))
}

async fn process(
    shared: &Shared,
    machine: &Machine,
    executor: &mut CommandExecutor,
    repaired: &Notify,
) -> NotRegistered {
    let mut backoff = new_backoff();
    loop {
        match poll(shared, machine).await {
            Ok(commands) => {
                backoff = new_backoff();
                for command in commands {
                    if acknowledge(shared, machine, executor, &command).await.is_err() {
                        // An unacknowledged command stays queued and is redelivered.
                        shared.clock.sleep(backoff.next_delay(rand::random())).await;
                    } else if command.parameters.contains_key("boot_id") {
                        repaired.notify_one();
                    }
                }
            }
            Err(error) if error.code() == Code::NotFound => {
                return NotRegistered(error.retry_after());
            }
            Err(error) => {
                tracing::debug!(node = machine.id, %error, "simulated agent failed to poll for commands");
                shared.clock.sleep(backoff.next_delay(rand::random())).await;
            }
        }
    }
}

async fn poll(shared: &Shared, machine: &Machine) -> Result<Vec<api::NodeCommand>, CallError> {
    // The semaphore that limits concurrent polls is never closed, so its error is ignored. At
    // worst, the limit would not apply.
    let crowded = shared.polls.available_permits() == 0;
    let _turn = shared.polls.acquire().await.ok();
    let timeout = if crowded { CROWDED_POLL_TIMEOUT } else { POLL_TIMEOUT };
    let request = api::PollCommandsRequest { node_id: machine.id.clone() };
    let options = CallOptions::within(timeout);
    let began = shared.clock.now();
    match shared.client.call::<rpc::PollCommands>(request, &options).await {
        Ok(answer) => Ok(answer.message.commands),
        // A long poll that times out means that there are no commands.
        Err(error)
            if error.code() == Code::DeadlineExceeded
                && shared.clock.now().since(began) >= timeout / 2 =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

async fn acknowledge(
    shared: &Shared,
    machine: &Machine,
    executor: &mut CommandExecutor,
    command: &api::NodeCommand,
) -> Result<(), CallError> {
    let kind = command.r#type();
    let at_ms = shared.clock.wall_ms();
    let (request, executed) = executor.process(&machine.id, command);
    shared.receipts.note(&machine.id, &command.command_id, kind.as_str_name(), at_ms, |receipt| {
        receipt.deliveries += 1;
        receipt.executions += u32::from(executed);
    });
    if executed && command.parameters.contains_key("boot_id") {
        repair(shared, machine, command).await;
    }
    call::<rpc::AckCommand>(shared, request).await?;
    shared.receipts.note(&machine.id, &command.command_id, kind.as_str_name(), at_ms, |receipt| {
        receipt.acknowledgements += 1;
    });
    Ok(())
}

/// Simulates a repair: waits for the machine's configured repair time, then clears the failing
/// `port-down` check if the command is a reboot.
async fn repair(shared: &Shared, machine: &Machine, command: &api::NodeCommand) {
    if let Some(seconds) = readings::setting(machine, "repair-seconds") {
        shared.clock.sleep(Duration::from_secs(seconds.into())).await;
    }
    let faults = &shared.options.ailments;
    if command.parameters.values().any(|value| value == "reboot")
        && faults.of(&machine.id).failing_check.as_deref() == Some(DEAD_PORT)
    {
        faults.set(&machine.id, Default::default());
    }
}

async fn call<R: Rpc>(
    shared: &Shared,
    request: R::Request,
) -> Result<Answer<R::Response>, CallError> {
    let _permit = shared.calls.acquire().await.ok();
    shared.client.call::<R>(request, &CallOptions::within(CALL_TIMEOUT)).await
}

/// Converts an interval from the control plane to a duration of at least one second.
fn interval(seconds: i32) -> Duration {
    Duration::from_secs(u64::try_from(seconds.max(1)).unwrap_or(1))
}

fn new_backoff() -> Backoff {
    Backoff::new(SHORTEST_PAUSE, LONGEST_PAUSE).with_min_delay(MinDelay::Percent(50))
}

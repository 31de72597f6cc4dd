//! The heartbeat loop and its timing. The module is public so that load generators can use the same
//! timing as agents.

use std::{sync::atomic::Ordering, time::Duration};

use navarch_client::{CallOptions, Failure, rpc::Heartbeat};
use navarch_proto::{
    api::{HeartbeatRequest, HeartbeatResponse, NodeMetrics},
    timestamp::from_unix_ms,
};

use super::{
    closed_driver, evidence, gpu_processes, jitter::jittered, polls, shared::Shared, system::System,
};

/// Timeout for one heartbeat. Heartbeats that wait for a leader all arrive when one is elected, so
/// this timeout bounds the burst after an outage. A node is considered lost after three intervals
/// without a heartbeat.
pub const LONGEST_CALL: Duration = Duration::from_secs(1);
/// Timeout for connecting to one replica and checking its readiness.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of consecutive heartbeat failures before a warning is logged. A single failure is normal
/// during an election.
const WARN_AFTER_FAILURES: u32 = 3;
/// The agent sends a heartbeat within this time after another call fails because a replica does not
/// know the node. The heartbeat's response determines whether the node must re-register.
const REGISTRATION_CHECK_DELAY: Duration = Duration::from_secs(10);

/// Sends heartbeats until the agent stops.
pub(super) async fn run(shared: &Shared) {
    let mut system = System::new(shared.config.proc_dir.clone());
    let send_heartbeat =
        |failures| send_heartbeat(shared, system.cpu_percent(), system.memory_percent(), failures);
    run_schedule(shared, send_heartbeat).await;
}

/// Calls `send_heartbeat` on schedule until the agent stops. The callback receives the number of
/// consecutive failures and returns whether it succeeded. The first call is immediate. The second
/// follows after a random part of the interval, to spread out nodes that started together. Later
/// calls follow once per interval.
async fn run_schedule<F: Future<Output = bool>>(
    shared: &Shared,
    mut send_heartbeat: impl FnMut(u32) -> F,
) {
    let mut due = shared.clock.now();
    let mut first = true;
    let mut failures = 0;
    loop {
        let wait = async {
            tokio::select! {
                () = shared.clock.sleep_until(due) => {}
                () = shared.process_reports.wanted.notified() => {}
                () = shared.registration_suspect() => {
                    let soon = shared.clock.now() + jittered(REGISTRATION_CHECK_DELAY, 0.0);
                    shared.clock.sleep_until(due.min(soon)).await;
                }
            }
        };
        if shared.until_stopped(wait).await.is_none() {
            return;
        }
        let Some(succeeded) = shared.until_stopped(send_heartbeat(failures)).await else {
            return;
        };
        failures = if succeeded { 0 } else { failures.saturating_add(1) };
        shared.outage.record(failures);
        let interval = shared.settings().heartbeat;
        let step = match first {
            true => jittered(interval, 0.5),
            false => next_heartbeat_delay(interval, !succeeded, rand::random()),
        };
        // After a failure, the usual interval applies, so that an outage causes no burst.
        let step = shared
            .process_reports
            .interval()
            .filter(|_| succeeded)
            .map_or(step, |one| one.min(step));
        first = false;
        // If a heartbeat took longer than the interval, send the next one immediately but do not
        // catch up on missed ones.
        due = (due.min(shared.clock.now()) + step).max(shared.clock.now());
    }
}

/// Returns the delay before the next heartbeat. After a failure, the interval is shortened by up to
/// 15%, so that nodes that failed together spread out and all return within one interval. `random`
/// is uniformly distributed between 0 and 1.
pub fn next_heartbeat_delay(interval: Duration, failed: bool, random: f64) -> Duration {
    if failed { interval.mul_f64(0.85 + 0.15 * random) } else { interval }
}

/// Returns the heartbeat timeout per replica. A replica whose machine is down never responds, so
/// after a failure the next heartbeat tries up to three replicas. Normally one replica gets the
/// full timeout, in case the leader is slow. Every second retry also gets the full timeout, because
/// connecting over a high-latency link may take more than a third of it.
fn replica_timeout(failures: u32) -> Duration {
    if failures.is_multiple_of(2) { LONGEST_CALL } else { LONGEST_CALL / 3 }
}

/// Returns the call options for a heartbeat. After a failure, the agent first connects to a ready
/// replica, because handshakes are slow when a whole fleet reconnects and would use up the
/// heartbeat's timeout.
async fn call_options(shared: &Shared, failures: u32) -> CallOptions {
    let timeout = (shared.settings().heartbeat / 10).min(PROBE_TIMEOUT);
    // Connect before the heartbeat only if that allows more time for the handshake than the
    // heartbeat call itself would. With a short heartbeat interval, it does not.
    let is_ready =
        failures > 0 && timeout > LONGEST_CALL && shared.client().find_ready_replica(timeout).await;
    let attempt_timeout = if is_ready { LONGEST_CALL } else { replica_timeout(failures) };
    CallOptions { attempt_timeout, ..CallOptions::within(LONGEST_CALL) }
}

/// Sends one heartbeat and returns whether the control plane responded. `failures` is the number of
/// consecutive failures so far.
async fn send_heartbeat(shared: &Shared, cpu: f64, memory: f64, failures: u32) -> bool {
    let options = call_options(shared, failures).await;
    let settings = shared.settings();
    let has_no_driver = shared.probe.source().driver_fault().is_some();
    let sampled_at = shared.clock.now();
    let gpu_metrics = match shared.has_released_driver() || has_no_driver {
        true => Vec::new(),
        false => shared.probe.sample().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read GPU metrics");
            Vec::new()
        }),
    };
    let hangs = gpu_metrics.is_empty() && shared.clock.now().since(sampled_at) >= LONGEST_CALL;
    evidence::note_metrics(shared, &gpu_metrics);
    let request = HeartbeatRequest {
        gpu_processes: gpu_processes::report(shared, &gpu_metrics, hangs).await,
        node_id: shared.config.node_id.clone(),
        timestamp: Some(from_unix_ms(shared.clock.wall_ms())),
        metrics: Some(NodeMetrics {
            cpu_usage_percent: cpu,
            memory_usage_percent: memory,
            gpu_metrics,
        }),
        has_unstored_gpu_identity: shared.has_unstored_gpu_identity.load(Ordering::Acquire),
    };
    let version = shared.repeated_reports.version();
    let answer = shared.client().call::<Heartbeat>(request, &options).await;
    shared.poll_route.follow(answer.as_ref().ok().map(|answer| &answer.endpoint));
    match answer {
        Ok(answer) => {
            if failures >= WARN_AFTER_FAILURES {
                tracing::info!(node = shared.config.node_id, failures, "heartbeats recovered");
            }
            follow(shared, version, &answer.message);
            true
        }
        Err(error) if error.failure() == Failure::NotFound => {
            shared.mark_unregistered(settings.registrations, error.retry_after());
            true
        }
        Err(error) if shared.credential.is_refused(&error) => {
            shared.mark_unregistered(settings.registrations, None);
            false
        }
        Err(error) if failures + 1 == WARN_AFTER_FAILURES => {
            tracing::warn!(node = shared.config.node_id, %error, "heartbeats are failing");
            false
        }
        Err(error) => {
            tracing::debug!(node = shared.config.node_id, %error, "heartbeat failed");
            false
        }
    }
}

/// Applies the response to a heartbeat that was sent at health version `version`.
fn follow(shared: &Shared, version: Option<u64>, response: &HeartbeatResponse) {
    shared.next_interval(response.next_interval_ms);
    shared.process_reports.set_interval(response.report_interval_ms);
    shared.repeated_reports.observe(version, response.health_version);
    evidence::request(shared, response.wanted_evidence);
    closed_driver::request(shared, response.closes_driver);
    if shared.memo.note_wanted(response.wants_report) {
        shared.check_requests.request();
    }
    if response.has_commands {
        shared.poll_route.restart();
    }
    if response.reconnect {
        polls::reconnect(shared);
    }
}

#[cfg(test)]
#[path = "heartbeat_test.rs"]
pub(super) mod tests;

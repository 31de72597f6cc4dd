//! Polls DCGM's health watches through `dcgmi`.
//!
//! | File | Contents |
//! |---|---|
//! | `mod` | The polling loop and the parsers for `dcgmi` output |
//! | `monitor` | Tracks reported incidents and NVLink state between polls |

mod monitor;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Stdio,
    time::Duration,
};

use navarch_agent_protocol::{dcgm::Incident, driver_report::DRIVER_GRACE};
use navarch_host::run_program;
use navarch_proto::{api::HealthEvent, timestamp::from_unix_ms};
use serde::Deserialize;
use tokio::process::Command;

use self::monitor::Monitor;
use super::{
    outbox::{EventBatch, EventSource, GpuItem},
    shared::Shared,
    system::{boot_id, uptime},
};

/// Polling interval for DCGM, which itself samples the GPUs every 30 s by default.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout for one `dcgmi` invocation.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of `dcgmi` output in bytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Number of consecutive failed polls after which DCGM is a blind spot.
const WARN_AFTER_FAILURES: u32 = 3;

/// The output of `dcgmi health --check --json` (DCGM's `DcgmiOutputJson`). Only the fields that
/// `Health.cpp` writes are parsed.
#[derive(Deserialize)]
struct Report {
    #[serde(default)]
    body: BTreeMap<String, Part>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Part {
    value: String,
    overflow: Vec<String>,
    children: BTreeMap<String, Part>,
}

/// Polls DCGM until the agent stops, and reports each incident when it first appears. DCGM policy
/// violations are not monitored: `dcgmi policy --reg` does not name the GPU, and the health watches
/// and the driver cover the same errors.
pub(super) async fn run(shared: &Shared) {
    if let Some(program) = &shared.dcgm {
        shared.until_stopped(watch(shared, program)).await;
    }
}

async fn watch(shared: &Shared, program: &Path) {
    let boot = boot_id(&shared.config.proc_dir).unwrap_or_default();
    let mut monitor = Monitor::resume(shared.outbox.dcgm_state(), boot);
    let (mut failures, mut is_watching) = (0, false);
    // After a repair, health check results are withheld until DCGM has been polled again. Until
    // then, this variable holds the repair's sequence number.
    let mut repair = None;
    loop {
        // Skip the poll during a GPU reset, because DCGM is stopped then.
        if !shared.has_released_driver() {
            if !is_watching {
                // Enable all of DCGM's health watches (`-s a`) on all GPUs (`-g 0`).
                is_watching =
                    run_dcgmi(shared, program, &["health", "-g", "0", "-s", "a"]).await.is_ok();
            }
            match poll(shared, program, &mut monitor).await {
                Ok(()) => {
                    failures = 0;
                    *shared.dcgm_error.lock() = None;
                }
                Err(error) => {
                    (failures, is_watching) = (failures + 1, false);
                    if failures == WARN_AFTER_FAILURES {
                        let program = program.display();
                        tracing::warn!(%program, error, "DCGM's health report cannot be read");
                        *shared.dcgm_error.lock() = Some(format!("{program}: {error}"));
                    }
                }
            }
        }
        if let Some(repair) = repair.take() {
            shared.check_requests.polled_after(repair);
        }
        // A repair restarts the polling interval, so that the next poll sees fresh samples and
        // NVLinks that have finished initializing.
        loop {
            tokio::select! {
                biased;
                () = shared.repaired.notified() => {
                    monitor.repaired();
                    (is_watching, repair) = (false, Some(shared.check_requests.repair()));
                }
                () = shared.clock.sleep(POLL_INTERVAL) => break,
            }
        }
    }
}

async fn poll(shared: &Shared, program: &Path, monitor: &mut Monitor) -> Result<(), String> {
    let links =
        run_dcgmi(shared, program, &["nvlink", "-s"]).await.ok().and_then(|text| links_up(&text));
    let found = incidents(&run_dcgmi(shared, program, &["health", "-g", "0", "-c", "-j"]).await?)?;
    if shared.has_released_driver() {
        // A GPU reset began during this poll and takes the NVLinks down, so discard the results.
        return Ok(());
    }
    let mut next = monitor.clone();
    next.is_booting = uptime(&shared.config.proc_dir).is_some_and(|uptime| uptime < DRIVER_GRACE);
    let timestamp = Some(from_unix_ms(shared.clock.wall_ms()));
    let event = |incident: &Incident| {
        let gpu_uuid = shared.gpus.uuid_of(incident.gpu).unwrap_or_default();
        HealthEvent { timestamp, gpu_uuid, ..incident.event() }
    };
    let events = next.poll(links, found).iter().map(event).collect();
    let dcgm = (next.state != monitor.state).then(|| next.state.clone());
    // If the event queue is full, keep the DCGM monitor's old state, so that the next poll reports
    // the same incidents again.
    if shared
        .outbox
        .try_add(EventBatch { events, dcgm, ..EventBatch::by(EventSource::Dcgm) })
        .is_ok()
    {
        *monitor = next;
    }
    Ok(())
}

async fn run_dcgmi(shared: &Shared, program: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    match run_program(&shared.clock, command, CALL_TIMEOUT, MAX_RESPONSE_BYTES).await {
        Ok(Ok(ended)) if ended.status.success() => Ok(String::from_utf8_lossy_owned(ended.output)),
        Ok(Ok(ended)) => {
            let stdout_text = String::from_utf8_lossy(&ended.output).trim().to_owned();
            Err(format!("{}: {stdout_text}", ended.status))
        }
        Ok(Err(_)) => Err(format!("no response within {CALL_TIMEOUT:?}")),
        Err(error) => Err(error.to_string()),
    }
}

/// Parses the GPU incidents in a health report. Other entities are skipped, such as `None`, under
/// which DCGM reports an idle IMEX daemon.
fn incidents(text: &str) -> Result<Vec<Incident>, String> {
    // Older `dcgmi` builds print text before the JSON object.
    let json = text.find('{').map_or("", |start| &text[start..]);
    let report: Report = serde_json::from_str(json).map_err(|error| format!("{error}: {text}"))?;
    let gpus = report.body.get("GPU").map(|gpus| &gpus.children);
    let mut found = Vec::new();
    for (index, gpu) in gpus.into_iter().flatten() {
        let errors = gpu.children.get("Errors").map(|errors| &errors.children);
        for (system, error) in errors.into_iter().flatten() {
            let (result, text) = (error.value.to_lowercase(), error.overflow.join(" "));
            if result != "healthy" {
                found.extend(Incident::parse(index.parse().unwrap_or(-1), system, &result, &text));
            }
        }
    }
    Ok(found)
}

/// Returns the NVLinks that are up, or `None` if the output lists no GPU. The output of
/// `dcgmi nvlink -s` (`dcgmi/Nvlink.cpp`) has `gpuId 0:`, followed by a line with one letter per
/// link, where `U` means up.
fn links_up(text: &str) -> Option<BTreeSet<GpuItem>> {
    let mut up: Option<BTreeSet<GpuItem>> = None;
    for (heading, states) in text.lines().zip(text.lines().skip(1)) {
        let id = heading.trim().strip_circumfix("gpuId ", ':');
        let Some(gpu) = id.and_then(|id| id.parse().ok()) else { continue };
        let links = (0..).zip(states.split_whitespace()).filter(|(_, state)| *state == "U");
        up.get_or_insert_default().extend(links.map(|(number, _)| GpuItem { gpu, number }));
    }
    up
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::HealthEventType::{Memory, Pcie};

    use super::*;

    #[test]
    fn gpu_incidents_are_extracted_from_dcgm_health_report() {
        let text = r#"{
            "body": {
                "GPU": {"children": {"3": {"value": "Failure", "children": {"Errors": {"children": {
                    "Memory system": {"value": "Failure", "overflow": ["Detected 1 volatile double-bit", "ECC error(s)"]},
                    "PCIe system": {"value": "Warning", "overflow": ["9 replays in a minute"]}}}}}}},
                "None": {"children": {"0": {"value": "Failure", "children": {"Errors": {"children": {
                    "NVLINK system": {"value": "Failure", "overflow": ["IMEX daemon status is -3"]}}}}}}},
                "Overall Health": {"value": "Failure"}
            },
            "header": ["Health Monitor Report"]
        }"#;
        let events: Vec<_> = incidents(text).unwrap().iter().map(Incident::event).collect();
        let found: Vec<_> = events
            .iter()
            .map(|event| (event.gpu_index, event.event_type(), &*event.metrics["dcgm_health"]))
            .collect();
        assert_eq!(found, [(3, Memory, "failure"), (3, Pcie, "warning")]);
        let message = "DCGM: Memory system: Detected 1 volatile double-bit ECC error(s)";
        assert_eq!(events[0].message, message);
        let healthy = r#"{"body": {"Overall Health": {"value": "Healthy"}}}"#;
        assert_eq!(incidents(healthy), Ok(Vec::new()));
        assert!(incidents("Error: Health watches not enabled. Please enable watches.").is_err());
    }

    #[test]
    fn active_nvlinks_are_extracted_from_dcgm_link_status() {
        let text = "GPUs:\n    gpuId 0:\n        D U X _\n    gpuId 1:\n        U D _ _\n\
                    NvSwitches:\n    physicalId 8:\n        U U U U\n";
        let expected = [(0, 1), (1, 0)].map(|(gpu, number)| GpuItem { gpu, number });
        assert_eq!(links_up(text), Some(expected.into()));
        assert_eq!(links_up("GPUs:\n    gpuId 0:\n        D D\n"), Some(BTreeSet::new()));
        assert_eq!(links_up("GPUs:\n    No GPUs found.\n"), None);
    }
}

use std::{
    future::Future,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use navarch_client::{CallError, Client, Failure};
use navarch_host::{Clock, Mutex, MutexGuard};
use navarch_proto::api::{NodeConfig, NoticeSet};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    AgentConfig, AgentError, NoticeSource,
    check_requests::CheckRequests,
    closed_driver::ClosedDriver,
    credential::Credential,
    evidence::Recorder,
    gpu::{GpuMap, GpuProbe},
    kernel_log::KernelLog,
    machine::Monitor,
    memo::Memo,
    outage::Outage,
    outbox::Outbox,
    poll_route::PollRoute,
    process_reports::ProcessReports,
    repeated_reports::RepeatedReports,
};

/// Lower bound on the heartbeat interval that the control plane can set.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Upper bound on the intervals that the control plane can set, so that a bad value cannot silence
/// a node for days.
const MAX_INTERVAL: Duration = Duration::from_secs(3_600);

/// State shared by all of the agent's loops.
pub(super) struct Shared {
    pub(super) config: AgentConfig,
    pub(super) credential: Credential,
    pub(super) clock: Clock,
    pub(super) probe: GpuProbe,
    /// Maps PCI addresses and indexes to GPUs.
    pub(super) gpus: Arc<GpuMap>,
    pub(super) outbox: Arc<Outbox>,
    pub(super) kernel_log: KernelLog,
    /// The metadata service to poll for cloud notices. `None` disables polling.
    pub(super) notices: Option<NoticeSource>,
    /// Path of `dcgmi`. `None` disables DCGM polling.
    pub(super) dcgm: Option<PathBuf>,
    /// Why DCGM cannot be read, if several polls in a row have failed.
    pub(super) dcgm_error: Mutex<Option<String>>,
    /// Runs the checks of network ports, PCIe links, memory and disks. `None` disables all machine
    /// checks.
    pub(super) machine: Option<Monitor>,
    /// Cancels all of the agent's loops.
    pub(super) stop: CancellationToken,
    /// Notified when the control plane confirms that the node is not registered.
    forgotten: Notify,
    /// Notified when one replica does not know the node, which may only mean that the replica is
    /// lagging.
    registration_suspect: Notify,
    settings: Mutex<Settings>,
    /// Set while the GPUs are being reset. The driver must not be queried during that time.
    pub(super) resets_gpus: AtomicBool,
    /// Set if the control plane could not store the GPU serial numbers of the last registration.
    pub(super) has_unstored_gpu_identity: AtomicBool,
    /// Set after a rollout's program, until the driver's version has been read for a registration.
    pub(super) may_have_new_driver: AtomicBool,
    /// Notified when a repair has been acknowledged, whether or not it succeeded.
    pub(super) repaired: Notify,
    pub(super) check_requests: CheckRequests,
    pub(super) closed_driver: ClosedDriver,
    pub(super) repeated_reports: RepeatedReports,
    pub(super) poll_route: PollRoute,
    pub(super) process_reports: ProcessReports,
    pub(super) outage: Outage,
    pub(super) memo: Memo,
    /// `None` if the agent collects no evidence.
    pub(super) evidence: Option<Recorder>,
    /// The minimum interval for polling local state, such as GPU events.
    pub(super) least_local_interval: Duration,
    /// The cloud's current interruption and maintenance notices. `None` until they have been read.
    notice_set: Mutex<Option<NoticeSet>>,
    repair_wait: Mutex<Option<String>>,
    /// The fatal error that stopped the agent, if any.
    failure: Mutex<Option<AgentError>>,
}

/// The components from which the agent's shared state is built.
pub(super) struct Parts {
    pub(super) config: AgentConfig,
    pub(super) credential: Credential,
    pub(super) clock: Clock,
    pub(super) probe: GpuProbe,
    pub(super) gpus: Arc<GpuMap>,
    pub(super) outbox: Arc<Outbox>,
    pub(super) kernel_log: KernelLog,
    pub(super) notices: Option<NoticeSource>,
    pub(super) dcgm: Option<PathBuf>,
    pub(super) machine: Option<Monitor>,
    pub(super) stop: CancellationToken,
}

/// The settings that the control plane sent to this node, and the node's registration state.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) heartbeat: Duration,
    pub(super) health_check: Duration,
    pub(super) checks: Arc<[String]>,
    /// Number of successful registrations. The count is used to recognize `not_found` responses
    /// that refer to an earlier registration.
    pub(super) registrations: u64,
    /// The sequence number of the latest registration that the control plane no longer recognized,
    /// or 0 if none.
    forgotten: u64,
    /// Delay before re-registering, if the control plane specified one.
    pub(super) register_after: Option<Duration>,
    /// Number of GPUs in the node's last registration.
    pub(super) gpus: usize,
    /// Number of GPUs that the control plane expects the node to have, or 0 if unknown.
    pub(super) expected_gpus: usize,
}

impl Shared {
    pub(super) fn new(parts: Parts) -> Self {
        let Parts {
            config,
            credential,
            clock,
            probe,
            gpus,
            outbox,
            kernel_log,
            notices,
            dcgm,
            machine,
            stop,
        } = parts;
        let settings = Settings {
            heartbeat: Duration::from_secs(30),
            health_check: Duration::from_secs(60),
            checks: Arc::from([]),
            registrations: 0,
            forgotten: 0,
            register_after: None,
            gpus: 0,
            expected_gpus: 0,
        };
        Self {
            config,
            credential,
            clock,
            probe,
            gpus,
            outbox,
            kernel_log,
            notices,
            dcgm,
            dcgm_error: Mutex::default(),
            machine,
            stop,
            forgotten: Notify::new(),
            registration_suspect: Notify::new(),
            settings: Mutex::new(settings),
            resets_gpus: AtomicBool::new(false),
            has_unstored_gpu_identity: AtomicBool::new(false),
            may_have_new_driver: AtomicBool::new(false),
            repaired: Notify::new(),
            check_requests: CheckRequests::default(),
            closed_driver: ClosedDriver::default(),
            repeated_reports: RepeatedReports::default(),
            outage: Outage::default(),
            memo: Memo::default(),
            evidence: None,
            poll_route: PollRoute::default(),
            process_reports: ProcessReports::default(),
            least_local_interval: Duration::ZERO,
            notice_set: Mutex::new(None),
            repair_wait: Mutex::new(None),
            failure: Mutex::new(None),
        }
    }

    /// Returns an authenticated client for calling the control plane.
    pub(super) fn client(&self) -> Client {
        self.credential.client()
    }

    pub(super) fn settings(&self) -> Settings {
        self.lock().clone()
    }

    /// Applies the settings from a registration response, and requests a health check report.
    pub(super) fn registered(&self, config: &NodeConfig, gpus: usize) {
        let mut settings = self.lock();
        settings.heartbeat = seconds(config.heartbeat_interval_seconds);
        settings.health_check = seconds(config.health_check_interval_seconds);
        settings.checks = config.enabled_health_checks.clone().into();
        settings.registrations += 1;
        settings.gpus = gpus;
        settings.expected_gpus = config.expected_gpus as usize;
        if let Some(machine) = &self.machine {
            machine.set_digest(config.machine_checks_digest);
        }
        self.check_requests.request();
    }

    pub(super) fn notice_set(&self) -> Option<NoticeSet> {
        self.notice_set.lock().clone()
    }

    /// Stores the cloud's current interruption and maintenance notices, and requests a health
    /// report that contains them.
    pub(super) fn set_notice_set(&self, notices: NoticeSet) {
        *self.notice_set.lock() = Some(notices);
        self.check_requests.request_notices();
    }

    /// Returns the error that prevents listing GPU processes, if that error is blocking a repair.
    pub(super) fn repair_wait(&self) -> Option<String> {
        self.repair_wait.lock().clone()
    }

    pub(super) fn set_repair_wait(&self, reason: Option<String>) {
        *self.repair_wait.lock() = reason;
    }

    /// Applies the interval from a heartbeat response. A value of 0 keeps the current interval.
    pub(super) fn next_interval(&self, interval_ms: u32) {
        if interval_ms > 0 {
            let interval = Duration::from_millis(u64::from(interval_ms));
            self.lock().heartbeat = interval.clamp(MIN_INTERVAL, MAX_INTERVAL);
        }
    }

    /// Applies the health check interval from the response to a health report. A value of 0 keeps
    /// the current interval.
    pub(super) fn set_health_check_interval(&self, interval_seconds: i32) {
        if interval_seconds > 0 {
            self.lock().health_check = seconds(interval_seconds);
        }
    }

    /// Records that the control plane no longer knows this node. `registrations` is the sequence
    /// number of the affected registration, and `after` is the requested delay before
    /// re-registering.
    pub(super) fn mark_unregistered(&self, registrations: u64, after: Option<Duration>) {
        let mut settings = self.lock();
        if settings.registrations == registrations && settings.forgotten != registrations {
            settings.forgotten = registrations;
            settings.register_after = after;
            self.forgotten.notify_one();
        }
    }

    /// Returns whether a call failed because a replica does not know the node or its secret.
    pub(super) fn is_unknown(&self, error: &CallError) -> bool {
        self.credential.is_refused(error) || error.failure() == Failure::NotFound
    }

    /// Handles a `not_found` response to a call other than a heartbeat. If the response has a retry
    /// delay, the node re-registers. Otherwise the agent sends its next heartbeat early to verify
    /// the registration.
    pub(super) fn may_be_forgotten(&self, registrations: u64, after: Option<Duration>) {
        match after {
            Some(_) => self.mark_unregistered(registrations, after),
            None => self.registration_suspect.notify_one(),
        }
    }

    /// Waits until a call suggests that the node may no longer be registered.
    pub(super) async fn registration_suspect(&self) {
        self.registration_suspect.notified().await;
    }

    /// Waits until the control plane responds that it does not know this node. Late responses to
    /// calls made before the latest registration are ignored.
    pub(super) async fn until_forgotten(&self) {
        loop {
            self.forgotten.notified().await;
            let Settings { registrations, forgotten, .. } = self.settings();
            if forgotten == registrations {
                return;
            }
        }
    }

    /// Returns whether the GPUs are being reset, in which case the driver must not be queried.
    pub(super) fn is_resetting_gpus(&self) -> bool {
        self.resets_gpus.load(Ordering::Acquire)
    }

    /// Returns whether the driver must not be queried, because of a reset or an operator's drain.
    pub(super) fn has_released_driver(&self) -> bool {
        self.is_resetting_gpus() || self.closed_driver.is_closed()
    }

    /// Runs `future` unless the agent stops first.
    pub(super) async fn until_stopped<F: Future>(&self, future: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => None,
            output = future => Some(output),
        }
    }

    /// Records a fatal error and stops all loops.
    pub(super) fn fail(&self, error: AgentError) {
        tracing::error!(node = self.config.node_id, %error, "stopping the agent after a fatal error");
        *self.failure.lock() = Some(error);
        self.stop.cancel();
    }

    /// Takes the fatal error that stopped the agent, if any.
    pub(super) fn take_failure(&self) -> Option<AgentError> {
        self.failure.lock().take()
    }

    /// Sleeps for `duration`. Returns `false` if the agent stops first.
    pub(super) async fn pause(&self, duration: Duration) -> bool {
        self.until_stopped(self.clock.sleep(duration)).await.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Settings> {
        self.settings.lock()
    }
}

/// Converts a `NodeConfig` interval to a duration between 1 second (the API's minimum) and 1 hour.
fn seconds(seconds: i32) -> Duration {
    let seconds = u64::try_from(seconds).unwrap_or(0).max(1);
    Duration::from_secs(seconds).min(MAX_INTERVAL)
}

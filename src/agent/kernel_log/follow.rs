use std::{
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    time::Duration,
};

use navarch_agent_protocol::{EARLIER, PCI_ADDRESS, REPEAT_OF};
use navarch_host::{Clock, FileLimit, Mutex, Spawner};
use navarch_proto::{
    api::{HealthEvent, HealthEventType, HealthWatchSystem},
    timestamp::from_unix_ms,
};

use super::{
    burst::Novelty,
    earlier::first_lines,
    fault::{Fault, Faults},
    line::Line,
    reader::{NewRecords, Reader},
};
use crate::{
    AgentError,
    gpu::GpuMap,
    outbox::{NotAdded, Outbox, Position},
};

/// Polling interval when the kernel log has no new lines.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Polling interval while lines keep arriving, because a storm soon overwrites the kernel's buffer.
const BUSY_INTERVAL: Duration = Duration::from_millis(10);
/// Delay before reopening the kernel log after an error.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

/// The status of kernel log monitoring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogWatch {
    /// Monitoring is disabled.
    Off,
    /// The log is being read. `lost` counts the lines that were overwritten before they could be
    /// read.
    Watching { lost: u64 },
    /// The log cannot be read, for the given reason.
    Blind(String),
}

/// Handle to the thread that follows the kernel log. Dropping the handle stops the thread.
pub(crate) struct KernelLog {
    watch: Arc<Mutex<LogWatch>>,
    /// Dropping this sender stops the thread.
    _stop: Option<SyncSender<()>>,
}

/// State of the thread that follows the kernel log.
struct Follower {
    path: PathBuf,
    proc_dir: PathBuf,
    clock: Clock,
    gpus: Arc<GpuMap>,
    outbox: Arc<Outbox>,
    watch: Arc<Mutex<LogWatch>>,
    position: Option<Position>,
    /// When the reader last reached the end of the log, in milliseconds since the Unix epoch.
    caught_up_ms: Option<u64>,
    faults: Faults,
}

/// The kernel log to follow, and the outbox that receives its events.
pub(crate) struct LogOptions {
    pub(crate) path: PathBuf,
    pub(crate) proc_dir: PathBuf,
    pub(crate) gpus: Arc<GpuMap>,
    pub(crate) outbox: Arc<Outbox>,
}

impl KernelLog {
    /// Returns a handle for disabled kernel log monitoring.
    pub(crate) fn off() -> Self {
        Self { watch: Arc::new(Mutex::new(LogWatch::Off)), _stop: None }
    }

    /// Starts the thread that follows the kernel log.
    pub(crate) fn follow(
        LogOptions { path, proc_dir, gpus, outbox }: LogOptions,
        clock: &Clock,
        spawner: &dyn Spawner,
    ) -> Result<Self, AgentError> {
        let watch = Arc::new(Mutex::new(LogWatch::Blind(
            "the log file has not been opened yet".to_owned(),
        )));
        let (stop, stopped) = sync_channel(0);
        let follower = Follower {
            path,
            proc_dir,
            clock: clock.clone(),
            gpus,
            position: outbox.position(),
            outbox,
            watch: Arc::clone(&watch),
            caught_up_ms: None,
            faults: Faults::default(),
        };
        let body = move || follower.run(&stopped);
        spawner.thread("kernel log", Box::new(body)).map_err(AgentError::Thread)?;
        Ok(Self { watch, _stop: Some(stop) })
    }

    pub(crate) fn watch(&self) -> LogWatch {
        self.watch.lock().clone()
    }
}

impl Follower {
    fn run(mut self, stopped: &Receiver<()>) {
        if self.follow(stopped).is_err() {
            // Following the kernel log stops here. No lines are lost, because the next agent
            // process resumes from the saved log position.
            self.set_status(LogWatch::Blind(
                "the thread that writes health events has exited".to_owned(),
            ));
        }
    }

    /// Follows the log until the handle is dropped or the outbox stops accepting events.
    fn follow(&mut self, stopped: &Receiver<()>) -> Result<(), NotAdded> {
        let waits = |duration| stopped.recv_timeout(duration) == Err(RecvTimeoutError::Timeout);
        let mut lost = 0;
        loop {
            match Reader::open(&self.path, &self.proc_dir, self.position.as_ref()) {
                Ok(mut reader) => {
                    self.opened(&reader)?;
                    self.set_status(LogWatch::Watching { lost });
                    let mut pause = POLL_INTERVAL;
                    let failed = loop {
                        let now_ms = self.clock.wall_ms();
                        match reader.poll() {
                            Ok(poll) => {
                                lost += poll.lost;
                                let more = poll.more;
                                if !poll.lines.is_empty() {
                                    pause = BUSY_INTERVAL;
                                }
                                self.take(poll, reader.position(), lost)?;
                                if !more {
                                    self.caught_up_ms = Some(now_ms);
                                    if !waits(pause) {
                                        return Ok(());
                                    }
                                    pause = POLL_INTERVAL.min(pause * 2);
                                }
                            }
                            Err(error) => break error,
                        }
                    };
                    self.position = Some(reader.position().clone());
                    self.set_status(LogWatch::Blind(failed.to_string()));
                }
                Err(error) => self.set_status(LogWatch::Blind(error.to_string())),
            }
            if !waits(REOPEN_AFTER) {
                return Ok(());
            }
        }
    }

    fn opened(&mut self, reader: &Reader) -> Result<(), NotAdded> {
        if self.position.is_some() {
            return Ok(());
        }
        let earlier =
            first_lines(&self.path, &self.proc_dir, reader.position()).unwrap_or_default();
        let events = earlier.into_iter().map(|(position, line, fault)| {
            // A line without a time may be as old as the boot.
            let (id, at_us) = (id_of(&position, &line), line.at_us.or(Some(0)));
            let mut event = self.event(fault, id, &Line { at_us, ..line });
            event.metrics.insert(EARLIER.to_owned(), true.to_string());
            event
        });
        let events = events.collect();
        // The reader starts at the end of the log, so every line that it returns is new.
        self.caught_up_ms = Some(self.clock.wall_ms());
        // Save the initial position immediately, so that lines logged while the agent is down are
        // read after a restart.
        self.outbox.add_from_log(events, reader.position().clone())
    }

    fn take(&mut self, poll: NewRecords, end: &Position, lost: u64) -> Result<(), NotAdded> {
        if poll.lost > 0 {
            tracing::warn!(lines = poll.lost, "the kernel log was overwritten before it was read");
            self.set_status(LogWatch::Watching { lost });
        }
        let mut events = Vec::new();
        let mut last = None;
        let was_emptied =
            self.position.as_ref().is_some_and(|one| one.truncations < end.truncations);
        if was_emptied {
            self.faults = Faults::default();
        }
        for (position, line) in poll.lines {
            let (id, now_ms) = (id_of(&position, &line), self.clock.wall_ms());
            let Some((fault, novelty)) = self.faults.read(&line, &id, now_ms) else { continue };
            // Advance the saved log position past duplicate lines too, or a restarted agent would
            // report them as a new fault.
            last = Some(position);
            if novelty != Novelty::Duplicate {
                let mut event = self.event(fault, id, &line);
                if let Novelty::Update(first) = novelty {
                    event.metrics.insert(REPEAT_OF.to_owned(), first);
                }
                events.push(event);
            }
        }
        let Some(position) = last.or_else(|| was_emptied.then(|| end.clone())) else {
            return Ok(());
        };
        self.position = Some(position.clone());
        self.outbox.add_from_log(events, position)
    }

    fn event(&self, fault: Fault, event_id: String, line: &Line) -> HealthEvent {
        let base = event_of(fault, &self.gpus);
        tracing::warn!(gpu = base.gpu_index, base.message, "fault found in the kernel log");
        let timestamp = Some(from_unix_ms(self.wall_ms(line)));
        HealthEvent { timestamp, event_id, ..base }
    }

    /// Returns the wall-clock time at which a line was written. Kernel timestamps count from boot
    /// and drift by seconds over weeks, so the result is clamped to the period since the reader
    /// last reached the end of the log.
    fn wall_ms(&self, line: &Line) -> u64 {
        let now_ms = self.clock.wall_ms();
        let earliest_ms = self.caught_up_ms.unwrap_or(0).min(now_ms);
        let uptime = FileLimit::DEFAULT.read_text(self.proc_dir.join("uptime")).unwrap_or_default();
        let uptime_s: Option<f64> =
            uptime.split_whitespace().next().and_then(|text| text.parse().ok());
        let (Some(at_us), Some(uptime_s)) = (line.at_us, uptime_s) else {
            return now_ms;
        };
        let up = Duration::try_from_secs_f64(uptime_s.max(0.0)).unwrap_or_default();
        let up_ms = u64::try_from(up.as_millis()).unwrap_or(0);
        let own_ms = now_ms.saturating_sub(up_ms.saturating_sub(at_us / 1_000));
        own_ms.clamp(earliest_ms, now_ms)
    }

    fn set_status(&self, watch: LogWatch) {
        let mut status = self.watch.lock();
        if let (LogWatch::Blind(reason), true) = (&watch, *status != watch) {
            tracing::warn!(path = %self.path.display(), reason, "cannot read the kernel log");
        }
        *status = watch;
    }
}

/// Converts a fault to an event without a time or an ID.
pub(super) fn event_of(fault: Fault, gpus: &GpuMap) -> HealthEvent {
    let at = |address| gpus.at(address).unwrap_or((-1, String::new()));
    let unknown = match &fault {
        Fault::Xid(super::Xid { address, .. }) | Fault::NotStarted { address, .. } => {
            Some(*address).filter(|address| gpus.at(*address).is_none())
        }
        Fault::Switch { .. } => None,
    };
    let mut base = match fault {
        Fault::Xid(xid) => {
            let (gpu_index, gpu_uuid) = at(xid.address);
            HealthEvent {
                gpu_index,
                gpu_uuid,
                event_type: HealthEventType::Xid.into(),
                metrics: [("xid_code".to_owned(), xid.code.to_string())].into(),
                message: format!("XID {}: {}", xid.code, xid.detail),
                ..HealthEvent::default()
            }
        }
        Fault::NotStarted { address, detail } => {
            let (gpu_index, gpu_uuid) = at(address);
            HealthEvent {
                gpu_index,
                gpu_uuid,
                event_type: HealthEventType::DriverError.into(),
                metrics: [(crate::gpu::GPU_LOST.to_owned(), true.to_string())].into(),
                message: detail,
                ..HealthEvent::default()
            }
        }
        Fault::Switch { code, fatal, detail, .. } => HealthEvent {
            gpu_index: -1,
            system: HealthWatchSystem::Nvswitch.into(),
            event_type: HealthEventType::Nvlink.into(),
            metrics: [
                ("sxid_code".to_owned(), code.to_string()),
                ("fatal".to_owned(), fatal.to_string()),
            ]
            .into(),
            message: format!("SXid {code}: {detail}"),
            ..HealthEvent::default()
        },
    };
    base.metrics.extend(unknown.map(|address| (PCI_ADDRESS.to_owned(), address.to_string())));
    let system = match base.system() {
        HealthWatchSystem::Unknown => HealthWatchSystem::Driver,
        known => known,
    };
    HealthEvent { system: system.into(), ..base }
}

/// Derives an event ID from a log position, so that rereading a line yields the same ID. A file can
/// be emptied while no agent reads it, so the ID of a file's line also depends on its content.
fn id_of(position: &Position, line: &Line) -> String {
    let content = match position.log.starts_with("file ") {
        true => format!("\n{}\n{}\n{}", position.truncations, line.at_us.unwrap_or(0), line.text),
        false => String::new(),
    };
    let digest = blake3::hash(format!("{}\n{}{content}", position.log, position.next).as_bytes());
    format!("kmsg-{}-{}", &digest.to_hex()[..16], position.next)
}

#[cfg(test)]
mod tests {
    use std::{
        fs::{self, OpenOptions},
        io::Write as _,
        path::Path,
    };

    use navarch_host::SystemSpawner;
    use navarch_proto::api::GpuInfo;

    use super::*;
    use crate::{outbox::OutboxBounds, state_dir::StateDir};

    struct Node {
        directory: tempfile::TempDir,
    }

    impl Node {
        async fn start(&self, state: &str) -> (Arc<Outbox>, KernelLog) {
            let (clock, spawner) = (Clock::system(), SystemSpawner::current());
            let state = self.directory.path().join(state);
            let claim = StateDir::claim(&state, &clock).await.unwrap();
            let outbox = Outbox::open(Some(claim), OutboxBounds::default(), &clock, &*spawner);
            let outbox = Arc::new(outbox.unwrap());
            let gpus = Arc::new(GpuMap::default());
            gpus.learn(&[GpuInfo {
                index: 3,
                uuid: "GPU-3".to_owned(),
                pci_bus_id: "00000000:65:00.0".to_owned(),
                ..GpuInfo::default()
            }]);
            let (path, proc_dir) = (self.log(), PathBuf::from("/proc"));
            let options = LogOptions { path, proc_dir, gpus, outbox: Arc::clone(&outbox) };
            let log = KernelLog::follow(options, &clock, &*spawner).unwrap();
            (outbox, log)
        }

        fn log(&self) -> PathBuf {
            self.directory.path().join("kmsg")
        }

        fn write(&self, text: &str) {
            let log: &Path = &self.log();
            let mut file = OpenOptions::new().append(true).create(true).open(log).unwrap();
            file.write_all(text.as_bytes()).unwrap();
        }
    }

    async fn until(what: &str, mut ready: impl FnMut() -> bool) {
        for _ in 0..2_000 {
            if ready() {
                return;
            }
            Clock::system().sleep(Duration::from_millis(5)).await;
        }
        panic!("timed out after 10 s waiting for {what}");
    }

    fn seconds_now() -> i64 {
        i64::try_from(Clock::system().wall_ms() / 1_000).unwrap()
    }

    fn uptime_s() -> i64 {
        let text = fs::read_to_string("/proc/uptime").unwrap();
        text.split('.').next().unwrap().parse().unwrap()
    }

    fn fallen(gpu: &str) -> String {
        format!("3,77,12,-;NVRM: Xid (PCI:0000:{gpu}:00): 79, pid=1, GPU has fallen off the bus.\n")
    }

    #[tokio::test]
    async fn kernel_log_xids_are_reported_exactly_once_across_restarts() {
        let node = Node { directory: tempfile::tempdir().unwrap() };
        node.write("");
        let (outbox, log) = node.start("state").await;
        until("the watch", || log.watch() == LogWatch::Watching { lost: 0 }).await;
        // A line written from user space must be ignored, even if it imitates the driver.
        node.write("11,78,12,-;NVRM: Xid (PCI:0000:65:00): 79, pretended\n");
        // Log one fault twice. The duplicate must not become an event, even after an agent restart.
        node.write(&fallen("65").repeat(2));
        until("the XID", || outbox.counts().0 == 1).await;
        let event = outbox.batch(10).unwrap().events.remove(0);
        let seconds = |event: &HealthEvent| event.timestamp.as_ref().unwrap().seconds;
        let ago_s = |event: &HealthEvent| seconds_now() - seconds(event);
        assert!(
            ago_s(&event) < 30,
            "the timestamp should be clamped to the time since the last poll"
        );
        assert_eq!((event.gpu_index, &*event.gpu_uuid), (3, "GPU-3"));
        assert_eq!(event.metrics["xid_code"], "79");
        assert!(event.message.contains("fallen off"), "{}", event.message);
        drop((outbox, log));
        node.write(&fallen("99"));
        let (outbox, log) = node.start("state").await;
        until("the XID logged while the agent was down", || outbox.counts().0 == 2).await;
        let batch = outbox.batch(10).unwrap();
        assert_eq!(batch.events[0].event_id, event.event_id);
        outbox.acknowledged(&batch);
        let rest = outbox.batch(10).map_or(batch.events[1..].to_vec(), |batch| batch.events);
        assert_eq!(rest[0].gpu_index, -1, "an unknown GPU should have index -1");
        assert!(
            ago_s(&rest[0]) + 60 > uptime_s(),
            "the line's kernel timestamp, just after boot, should be used"
        );
        drop((outbox, log));
        let (fresh, _log) = node.start("another state").await;
        until("the earlier XIDs", || fresh.counts().0 > 0).await;
        let earlier = fresh.batch(10).unwrap().events;
        assert!(earlier.iter().all(|one| one.metrics.contains_key(EARLIER)), "{earlier:?}");
        assert_eq!((earlier.len(), &earlier[0].event_id), (2, &event.event_id));
        assert_eq!(earlier[1].metrics[PCI_ADDRESS], "0000:99:00");
    }

    #[test]
    fn event_id_depends_on_the_text_only_in_a_file() {
        for (log, differs) in [("file 1:2", true), ("boot-1", false)] {
            let position = Position::new(log.to_owned(), 80);
            let ids = ["65", "99"].map(|gpu| id_of(&position, &Line::read(&fallen(gpu))));
            assert_eq!(ids[0] != ids[1], differs, "{log}");
        }
    }

    #[rstest::rstest]
    #[tokio::test]
    async fn same_line_in_an_emptied_file_is_a_new_fault(#[values(false, true)] restarts: bool) {
        let node = Node { directory: tempfile::tempdir().unwrap() };
        node.write("");
        let (outbox, log) = node.start("state").await;
        until("the watch", || log.watch() == LogWatch::Watching { lost: 0 }).await;
        node.write(&fallen("65"));
        until("the XID", || outbox.counts().0 == 1).await;
        fs::write(node.log(), "").unwrap();
        until("the saved position", || outbox.position().is_some_and(|one| one.next == 0)).await;
        let (outbox, _log) = match restarts {
            true => {
                drop((outbox, log));
                node.write(&fallen("65"));
                node.start("state").await
            }
            false => {
                node.write(&fallen("65"));
                (outbox, log)
            }
        };
        until("the second XID", || outbox.counts().0 == 2).await;
        let batch = outbox.batch(10).unwrap();
        outbox.acknowledged(&batch);
        let rest = outbox.batch(10).map_or(batch.events[1..].to_vec(), |batch| batch.events);
        assert_ne!(batch.events[0].event_id, rest[0].event_id);
    }

    #[tokio::test]
    async fn agent_reports_that_it_cannot_watch_a_missing_kernel_log() {
        let node = Node { directory: tempfile::tempdir().unwrap() };
        let (_outbox, log) = node.start("state").await;
        until("the failure", || match log.watch() {
            LogWatch::Blind(reason) => reason.contains("No such file"),
            LogWatch::Off | LogWatch::Watching { .. } => false,
        })
        .await;
        assert_eq!(KernelLog::off().watch(), LogWatch::Off);
    }
}

//! Runs the scans of a machine and persists their state. Every function in this module may block.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use navarch_host::Spawner;
use navarch_proto::api::{GetMachineChecksResponse, HealthCheckResult};
use prost::Message as _;

use super::{
    auxiliary_cards,
    cards::{self, Card},
    coverage::{Coverage, KERNEL_LOG, SYSFS},
    files::Files,
    gpus, log_messages,
    memory::{Memory, Period},
    mount_table::Mount,
    mounts, nvme, pci, port_addresses, port_counters, port_moves, ports, ram, results,
    scan::{Finding, Scan, State},
    sensors::{self, Readout},
    versions::{self, Facts},
};
use crate::{
    gpu::{GpuError, GpuLinks},
    kernel_log::{LogTail, earlier_lines},
    system::boot_id,
};

/// The interval for reading port, drive and mount states. Counters and GPUs use `SLOW_SCAN_MS`.
pub(super) const SCAN_MS: u64 = 5_000;
pub(super) const SLOW_SCAN_MS: u64 = 30_000;
/// The names of the checks that read device states from sysfs.
const SYSFS_CHECKS: [&str; 8] = [
    "port-down",
    "port-gid",
    "port-missing",
    "port-rate",
    "nvme-down",
    "nvme-missing",
    "pcie-width",
    "pcie-speed",
];

pub(super) struct Paths {
    pub(super) sys_dir: Option<PathBuf>,
    pub(super) proc_dir: PathBuf,
    pub(super) kernel_log: Option<PathBuf>,
    pub(super) state_file: Option<PathBuf>,
}

/// The inputs of one inspection.
pub(super) struct Round {
    pub(super) now_ms: u64,
    /// The GPU states from the driver, for a full inspection. With `None`, the inspection skips the
    /// GPUs and all error counters.
    pub(super) gpus: Option<Result<Vec<GpuLinks>, GpuError>>,
    pub(super) custom: Vec<Finding>,
    /// Whether a problem must last for its check's configured delays before it takes effect. This
    /// is false for a one-time inspection.
    pub(super) waits: bool,
}

pub(super) struct Inspector {
    paths: Paths,
    files: Files,
    memory: Memory,
    pub(super) settings: GetMachineChecksResponse,
    /// The latest sensors of the BMC, which the caller reads.
    pub(super) bmc: Readout,
    log: Option<LogTail>,
    cards: Vec<Card>,
    ignored_cards: BTreeSet<String>,
    pci: pci::Devices,
    drives: nvme::Drives,
    /// The files that the last scan of each kind (`SCAN_MS`, `SLOW_SCAN_MS`) read. The next scan of
    /// that kind prefetches them.
    last_read: [Vec<PathBuf>; 2],
    slow_findings: Vec<Finding>,
    facts: Facts,
    /// The coverage of the last full inspection.
    pub(super) coverage: Coverage,
}

/// Loads the saved state. Returns `None` if it is missing or invalid, and scans then rebuild it.
fn load(path: &Path) -> Option<Memory> {
    let bytes = fs::read(path).ok()?;
    let unusable = |error: &serde_json::Error| {
        tracing::warn!(path = %path.display(), %error, "ignoring the invalid state file of the machine checks");
    };
    serde_json::from_slice(&bytes).inspect_err(unusable).ok()
}

/// Returns `sys`, unless it is empty. Otherwise every device would appear to be
/// missing in a container that lost its sysfs mount.
fn usable_sysfs<'a>(scan: &mut Scan<'_>, sys: Option<&'a Path>) -> Option<&'a Path> {
    let Some(sys) = sys else {
        scan.turned_off(SYSFS, "--sys-dir is none");
        return None;
    };
    let why = match scan.files.names(sys) {
        Ok(names) if names.is_empty() => "--sys-dir is empty or missing".to_owned(),
        Ok(_) => {
            scan.watched(SYSFS);
            return Some(sys);
        }
        Err(why) => {
            scan.unreadable(SYSFS, &format!("cannot list {}: {why}", sys.display()));
            return Some(sys);
        }
    };
    scan.unreadable(SYSFS, &why);
    let has_parts = !scan.memory.ports.is_empty() || !scan.memory.drives.is_empty();
    if has_parts || scan.configured().is_some() || scan.settings.majority.is_some() {
        scan.note_unknown(&SYSFS_CHECKS, &why);
    }
    None
}

/// Applies what operators have done, and returns the period that the counters are in now. The increases
/// that the first reading of a period finds may belong to the last one.
fn begin_period(scan: &mut Scan<'_>) -> Period {
    let settings = scan.settings;
    settings.cleared_checks.iter().for_each(|check| scan.memory.accept(check));
    let is_excused = scan.absent() == State::Starting || settings.in_maintenance;
    let period = Period { is_excused, released_ms: settings.released_ms };
    scan.is_excused = is_excused || scan.memory.period != period;
    period
}

fn check_ports(
    scan: &mut Scan<'_>,
    sys: &Path,
    cards: &mut Vec<Card>,
    ignored: &mut BTreeSet<String>,
    round: &Round,
) {
    match cards::list(scan, sys, (cards, round.gpus.is_some()), ignored) {
        Ok(found) => {
            *cards = found;
            if round.gpus.is_some() && !cards.is_empty() {
                auxiliary_cards::classify(scan, sys, cards);
            }
            port_moves::follow(scan, sys, cards);
            ports::check(scan, sys, cards, round.waits);
        }
        Err(why) => {
            let message = format!("cannot list the fabric cards: {why}");
            scan.unreadable(ports::SOURCE, &message);
            scan.note_unknown(&ports::CHECKS, &message);
        }
    }
}

fn read_log(scan: &mut Scan<'_>, log: Option<&mut LogTail>, paths: &Paths, mounts: &[Mount]) {
    let Some(log) = log else { return scan.turned_off(KERNEL_LOG, "--kmsg is none") };
    let sys = paths.sys_dir.as_deref().unwrap_or(Path::new("/sys"));
    let is_first = log.position().is_none();
    let mut read = log.read(|line| log_messages::read(scan, sys, mounts, line));
    if let Some(path) = paths.kernel_log.as_ref().filter(|_| is_first && read.is_ok()) {
        scan.is_earlier = true;
        let take = |line: &str| log_messages::read(scan, sys, mounts, line);
        read = earlier_lines(path, &paths.proc_dir, take).map_err(|error| error.to_string());
        scan.is_earlier = false;
    }
    match read {
        Ok(()) => scan.watched(KERNEL_LOG),
        Err(why) => scan.unreadable(KERNEL_LOG, &why),
    }
    scan.memory.log_position = log.position();
}

impl Inspector {
    /// Creates an inspector from the saved state. If `reads_old_log` is set and no log position was
    /// saved, the kernel log is read from its beginning.
    pub(super) fn open(paths: Paths, spawner: Arc<dyn Spawner>, reads_old_log: bool) -> Self {
        let memory = paths.state_file.as_deref().and_then(load).unwrap_or_default();
        let memory = memory.in_boot(boot_id(&paths.proc_dir).unwrap_or_default());
        let position = memory.log_position.clone().or(reads_old_log.then(Default::default));
        let log =
            paths.kernel_log.clone().map(|path| LogTail::new(path, &paths.proc_dir, position));
        Self {
            settings: GetMachineChecksResponse::decode(&*memory.settings).unwrap_or_default(),
            paths,
            files: Files::new(spawner),
            memory,
            log,
            bmc: Readout::default(),
            cards: Vec::new(),
            ignored_cards: BTreeSet::new(),
            pci: pci::Devices::default(),
            drives: nvme::Drives::new(),
            last_read: Default::default(),
            slow_findings: Vec::new(),
            facts: Facts::new(),
            coverage: Coverage::default(),
        }
    }

    /// Returns the names of the checks that have an unresolved problem.
    pub(super) fn open_checks(&self) -> BTreeSet<String> {
        let open = self.memory.open.iter();
        let open = open.filter(|(_, parts)| parts.values().any(|one| one.cleared_ms.is_none()));
        open.map(|(check, _)| check.clone()).collect()
    }

    pub(super) fn inspect(&mut self, round: &Round) -> (Vec<HealthCheckResult>, Facts) {
        let mut must_save = round.gpus.is_some();
        let before =
            (self.memory.open.clone(), self.memory.lasting.clone(), self.memory.ports.len());
        let attachments = self.memory.attachments.clone();
        let kind = usize::from(round.gpus.is_some());
        self.files.begin_scan(std::mem::take(&mut self.last_read[kind]));
        let findings = self.scan(round);
        self.last_read[kind] = self.files.end_scan();
        let findings = findings.iter().chain(&self.slow_findings);
        let results = results::conclude(
            &mut self.memory,
            &self.settings,
            findings,
            &round.custom,
            (round.now_ms, round.waits),
        );
        for name in ["ports", "gbps", "nvme", "nvlinks"] {
            self.facts.extend(
                self.memory.best.get(name).map(|count| (name.to_owned(), count.to_string())),
            );
        }
        must_save |= (&before.0, &before.1, before.2)
            != (&self.memory.open, &self.memory.lasting, self.memory.ports.len());
        if must_save || attachments != self.memory.attachments {
            self.save();
        }
        (results, self.facts.clone())
    }

    fn scan(&mut self, round: &Round) -> Vec<Finding> {
        let Self { paths, files, memory, settings, cards, .. } = self;
        let (sys, proc_dir) = (paths.sys_dir.as_deref(), &*paths.proc_dir);
        let mut scan = Scan {
            files,
            memory,
            settings,
            proc_dir,
            now_ms: round.now_ms,
            findings: Vec::new(),
            coverage: Default::default(),
            is_once: !round.waits,
            is_excused: false,
            is_earlier: false,
        };
        let period = begin_period(&mut scan);
        let (mut drives, mounts) = (Vec::new(), mounts::check(&mut scan, sys));
        let watches_root = sys.is_some();
        let sys = usable_sysfs(&mut scan, sys);
        if let Some(sys) = sys {
            check_ports(&mut scan, sys, cards, &mut self.ignored_cards, round);
            drives = nvme::check(&mut scan, sys, (&mut self.drives, round.gpus.is_some()));
        }
        read_log(&mut scan, self.log.as_mut(), paths, &mounts);
        let findings = std::mem::take(&mut scan.findings);
        let Some(links) = &round.gpus else { return findings };
        match links {
            Ok(links) => gpus::check(&mut scan, links),
            // Ignore a driver failure if there is no unresolved NVLink or throttling problem,
            // because the GPU health checks already report the failure.
            Err(_) if !gpus::CHECKS.iter().any(|one| scan.memory.open.contains_key(*one)) => {}
            Err(error) => scan.note_unknown(&gpus::CHECKS, &error.to_string()),
        }
        let links = links.as_deref().unwrap_or_default();
        if let Some(sys) = sys {
            port_addresses::check(&mut scan, sys, cards);
            port_counters::check(&mut scan, sys, cards);
            pci::check(&mut scan, sys, &mut self.pci, (cards, links));
            ram::check(&mut scan, sys);
        }
        mounts::check_space(&mut scan, &mounts, watches_root);
        sensors::check(&mut scan, sys, &self.bmc);
        versions::check(&mut scan, sys, (cards, &drives, links), &mut self.facts);
        if std::mem::replace(&mut scan.memory.period, period) != period {
            scan.memory.count_anew();
        }
        (self.slow_findings, self.coverage) = (scan.findings, scan.coverage);
        findings
    }

    /// Saves the state. A failure is only logged, because the disk may be the fault being reported.
    fn save(&mut self) {
        let Some(path) = &self.paths.state_file else { return };
        self.memory.settings = self.settings.encode_to_vec();
        let bytes = serde_json::to_vec(&self.memory).map_err(io::Error::other);
        let saved = self.files.access(path, move |path| {
            let draft = path.with_extension("new");
            fs::write(&draft, bytes?)?;
            fs::rename(draft, path)
        });
        if let Err(why) = saved {
            tracing::warn!(path = %path.display(), %why, "cannot save the state of the machine checks");
        }
    }
}

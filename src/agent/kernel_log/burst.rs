use super::stamp::Stamp;
use crate::{
    gpu::PciAddress,
    outbox::{BURST_GAP_MS, REPEAT_AFTER_MS, severity_detail},
};

/// Maximum number of bursts (runs of log lines about one fault) that are tracked concurrently.
const MAX_BURSTS: usize = 1_024;
/// Maximum number of distinct severity details, such as different recovery actions, that are
/// reported from the log lines of one fault.
const MAX_DETAILS: usize = 16;
/// XIDs that the driver logs once for each process killed by a single fault: 45 is the cleanup
/// after an earlier error, and 95 is an uncontained error. Source: NVIDIA's XID catalog.
const XIDS_OF_ALL_PROCESSES: [u32; 2] = [45, 95];

/// A kernel log line that reports an XID or an SXid.
#[derive(Clone, Debug)]
pub(super) struct ErrorLine<'a> {
    /// PCI address of the GPU or NVSwitch.
    pub(super) address: PciAddress,
    pub(super) code: u32,
    pub(super) detail: &'a str,
    pub(super) stamp: Option<Stamp>,
    pub(super) read_ms: u64,
    /// The event ID to use if this line is reported.
    pub(super) event_id: &'a str,
}

/// How an error line relates to earlier lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Novelty {
    /// The line starts a new fault.
    New,
    /// The line adds to the fault that was reported with this event ID. The line is reported too,
    /// so that the health policy evaluates it.
    Update(String),
    /// The line repeats an earlier line and is not reported.
    Duplicate,
}

/// Groups the kernel log lines that the driver writes for a single fault. Such a group is called a
/// burst.
#[derive(Debug, Default)]
pub(super) struct Bursts {
    /// Tracked bursts, ordered from least to most recently active.
    open: Vec<Burst>,
}

#[derive(Debug)]
struct Burst {
    address: PciAddress,
    code: u32,
    /// The faulting process ID, or `None` until a line names it.
    pid: Option<u32>,
    event_id: String,
    details: Vec<String>,
    last_stamp: Option<Stamp>,
    last_read_ms: u64,
    reported_ms: u64,
}

impl Bursts {
    pub(super) fn add(&mut self, line: ErrorLine<'_>) -> Novelty {
        let pid = pid_of(line.detail).filter(|_| !XIDS_OF_ALL_PROCESSES.contains(&line.code));
        let detail = severity_detail(line.detail).map(str::to_owned);
        let Some(index) = self.open.iter().rposition(|burst| burst.includes(&line, pid)) else {
            if self.open.len() == MAX_BURSTS {
                self.open.remove(0);
            }
            self.open.push(Burst {
                address: line.address,
                code: line.code,
                pid,
                event_id: line.event_id.to_owned(),
                details: detail.into_iter().collect(),
                last_stamp: line.stamp,
                last_read_ms: line.read_ms,
                reported_ms: line.read_ms,
            });
            return Novelty::New;
        };
        let mut burst = self.open.remove(index);
        burst.pid = burst.pid.or(pid);
        (burst.last_stamp, burst.last_read_ms) = (line.stamp, line.read_ms);
        let has_room = burst.details.len() < MAX_DETAILS;
        let detail = detail.filter(|detail| has_room && !burst.details.contains(detail));
        let is_due = line.read_ms.abs_diff(burst.reported_ms) >= REPEAT_AFTER_MS;
        let mut novelty = Novelty::Duplicate;
        if detail.is_some() || is_due {
            burst.details.extend(detail);
            burst.reported_ms = line.read_ms;
            novelty = Novelty::Update(burst.event_id.clone());
        }
        self.open.push(burst);
        novelty
    }
}

impl Burst {
    fn includes(&self, line: &ErrorLine<'_>, pid: Option<u32>) -> bool {
        let other_process = self.pid.zip(pid).is_some_and(|(one, other)| one != other);
        if (self.address, self.code) != (line.address, line.code) || other_process {
            return false;
        }
        let read_gap_ms = line.read_ms.abs_diff(self.last_read_ms);
        match (&self.last_stamp, &line.stamp) {
            // Compare the times at which the lines were logged, if known. Read times can mislead,
            // because a backlog is read all at once and the lines of one fault may span several
            // reads.
            (Some(last), Some(now)) => {
                now.is_within(last, BURST_GAP_MS) && read_gap_ms < REPEAT_AFTER_MS
            }
            _ => read_gap_ms < BURST_GAP_MS,
        }
    }
}

/// Parses the process ID from `pid=1234, ...`. For an unknown process, the driver writes
/// `pid='<unknown>'`, `pid=0` or nothing.
fn pid_of(detail: &str) -> Option<u32> {
    let pid = detail.strip_prefix("pid=")?.split(',').next()?;
    pid.trim_matches('\'').parse().ok().filter(|pid| *pid != 0)
}

use std::time::Duration;

use super::{
    burst::{Bursts, ErrorLine, Novelty},
    line::Line,
    stamp::Stamp,
    xid::Xid,
};
use crate::gpu::PciAddress;

/// Window in which repeated messages about a lost GPU count as one fault. The driver logs the loss
/// in several forms, and again for each process that opens the GPU.
const LOSS_DEDUP_WINDOW: Duration = Duration::from_secs(3_600);
/// Maximum number of GPU losses that are tracked for deduplication.
const MAX_LOSSES: usize = 64;
/// The XID for a GPU that has fallen off the bus.
const XID_FELL_OFF_BUS: u32 = 79;

/// A fault that the driver reported in the kernel log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Xid(Xid),
    /// The driver failed to initialize a GPU.
    NotStarted {
        address: PciAddress,
        detail: String,
    },
    /// An error (SXid) of an NVSwitch, which connects the GPUs.
    Switch {
        address: PciAddress,
        code: u32,
        fatal: bool,
        detail: String,
    },
}

/// Extracts faults from kernel log lines and deduplicates them.
#[derive(Debug, Default)]
pub(super) struct Faults {
    bursts: Bursts,
    losses: Vec<GpuLoss>,
    /// The GPU named by a multi-line message that is still being read.
    begun: Option<PciAddress>,
}

/// A record of a GPU that fell off the bus or failed to initialize.
#[derive(Clone, Copy, Debug)]
struct GpuLoss {
    address: PciAddress,
    fell_off: bool,
    read_ms: u64,
}

impl Faults {
    /// Returns the fault that a line describes, and whether it is new. `event_id` is the ID of the
    /// line's event.
    pub(super) fn read(
        &mut self,
        line: &Line,
        event_id: &str,
        now_ms: u64,
    ) -> Option<(Fault, Novelty)> {
        if !line.from_kernel {
            return None;
        }
        let numbered = switch_error(&line.text).or_else(|| Xid::read(&line.text).map(Fault::Xid));
        let is_numbered = numbered.is_some();
        let fault = numbered.or_else(|| self.loss_of(&line.text))?;
        let is_known_loss = match &fault {
            Fault::Xid(xid) if xid.code == XID_FELL_OFF_BUS => {
                self.record_loss(xid.address, true, now_ms)
            }
            Fault::NotStarted { address, .. } => self.record_loss(*address, false, now_ms),
            Fault::Xid(_) | Fault::Switch { .. } => false,
        };
        let novelty = match &fault {
            _ if is_known_loss && !is_numbered => Novelty::Duplicate,
            Fault::NotStarted { .. } => Novelty::New,
            Fault::Xid(Xid { address, code, detail })
            | Fault::Switch { address, code, detail, .. } => {
                let (address, code, stamp) = (*address, *code, Stamp::of(line));
                self.bursts.add(ErrorLine {
                    address,
                    code,
                    detail,
                    stamp,
                    read_ms: now_ms,
                    event_id,
                })
            }
        };
        Some((fault, novelty))
    }

    /// Parses driver messages that report a lost or uninitializable GPU without an XID.
    fn loss_of(&mut self, text: &str) -> Option<Fault> {
        let (address, detail) = self.gpu_of(text.split_once(DRIVER)?.1)?;
        if detail.contains("fallen off the bus") {
            let detail = "GPU has fallen off the bus.".to_owned();
            return Some(Fault::Xid(Xid { address, code: XID_FELL_OFF_BUS, detail }));
        }
        let failed = detail.contains("RmInitAdapter failed");
        failed.then(|| Fault::NotStarted { address, detail: detail.to_owned() })
    }

    /// Returns the GPU address and text of a driver message that has no XID. A message may span
    /// several lines: `The NVIDIA GPU 0000:08:00.0`,
    /// `(PCI ID: 10de:26b5) installed in this system has`, `fallen off the bus and ...`.
    fn gpu_of<'a>(&mut self, text: &'a str) -> Option<(PciAddress, &'a str)> {
        let begun = self.begun.take();
        if let Some(rest) = text.strip_prefix("GPU ") {
            let (address, detail) = rest.split_once(": ")?;
            return Some((address.parse().ok()?, detail));
        }
        if let Some(rest) = text.strip_prefix("The NVIDIA GPU ") {
            let address = rest.split_whitespace().next()?.parse().ok()?;
            self.begun = Some(address);
            return Some((address, rest));
        }
        if text.starts_with("(PCI ID") {
            self.begun = begun;
        }
        Some((begun?, text))
    }

    /// Records a GPU loss and returns whether it was already known.
    fn record_loss(&mut self, address: PciAddress, fell_off: bool, read_ms: u64) -> bool {
        let known = self.losses.iter().any(|loss| {
            let age = Duration::from_millis(read_ms.saturating_sub(loss.read_ms));
            (loss.address, loss.fell_off) == (address, fell_off) && age <= LOSS_DEDUP_WINDOW
        });
        if !known {
            if self.losses.len() == MAX_LOSSES {
                self.losses.remove(0);
            }
            self.losses.push(GpuLoss { address, fell_off, read_ms });
        }
        known
    }
}

/// Prefix of the NVIDIA driver's kernel log messages.
const DRIVER: &str = "NVRM: ";

/// Parses `nvidia-nvswitch1: SXid (PCI:0000:06:00.0): 20034, Fatal, Link 48
/// ...`. Continuation lines lack `Fatal` or `Non-fatal` after the code and are ignored. Source:
/// NVIDIA's Fabric Manager guide, "NVSwitch SXid errors".
fn switch_error(text: &str) -> Option<Fault> {
    let (_, rest) = text.split_once("nvidia-nvswitch")?.1.split_once(": SXid (")?;
    let (address, rest) = rest.split_once("): ")?;
    let (code, detail) = rest.split_once(", ")?;
    let fatal = match detail.split(',').next()? {
        "Fatal" => true,
        "Non-fatal" => false,
        _ => return None,
    };
    let (address, code) = (address.parse().ok()?, code.parse().ok()?);
    Some(Fault::Switch { address, code, fatal, detail: detail.trim_end().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a summary of each line's fault, or an empty string for duplicates and lines without
    /// a fault.
    fn summarize(lines: &[&str]) -> Vec<String> {
        let mut faults = Faults::default();
        let summary = |line: &&str| match faults.read(&Line::read(line), "id", 1_000) {
            None | Some((_, Novelty::Duplicate)) => String::new(),
            Some((Fault::Xid(xid), _)) => format!("XID {}", xid.code),
            Some((Fault::NotStarted { .. }, _)) => "not started".to_owned(),
            Some((Fault::Switch { code, fatal, .. }, _)) => format!("SXid {code} {fatal}"),
        };
        lines.iter().map(summary).collect()
    }

    #[test]
    fn gpu_that_falls_off_the_bus_without_logging_an_xid_is_reported_once() {
        let lines = [
            "[ 12.5] NVRM: The NVIDIA GPU 0000:18:00.0",
            "        NVRM: (PCI ID: 10de:2330) installed in this system has",
            "        NVRM: fallen off the bus and is not responding to commands.",
            "NVRM: GPU 0000:18:00.0: GPU has fallen off the bus.",
            "NVRM: GPU 0000:19:00.0: GPU has fallen off the bus.",
            "NVRM: Xid (PCI:0000:2a:00): 79, pid=77, GPU has fallen off the bus.",
            "NVRM: GPU 0000:2a:00.0: GPU has fallen off the bus.",
            "NVRM: GPU 0000:3b:00.0: RmInitAdapter failed! (0x24:0x72:1568)",
            "NVRM: GPU 0000:3b:00.0: RmInitAdapter failed! (0x24:0x72:1568)",
            "NVRM: The NVIDIA GPU 0000:4c:00.0",
            "NVRM: (PCI ID: 10de:0dd8) installed in this system is not supported by",
            "NVRM: the NVIDIA 550.54.15 driver release.",
            "NVRM: GPU 0000:5d:00.0: starts",
        ];
        let expected =
            ["", "", "XID 79", "", "XID 79", "XID 79", "", "not started", "", "", "", "", ""];
        assert_eq!(summarize(&lines), expected);
    }

    #[test]
    fn gpu_loss_of_three_lines_is_found_in_a_single_record() {
        let lines = [
            "NVRM: The NVIDIA GPU 0000:18:00.0",
            "NVRM: (PCI ID: 10de:2330) installed in this system has",
            "NVRM: fallen off the bus and is not responding to commands.",
        ];
        for (head, escape) in [("4,9,12,-;", r"\x0a"), ("Jan  5 08:00:01 host kernel: ", "#012")] {
            assert_eq!(summarize(&[&format!("{head}{}", lines.join(escape))]), ["XID 79"]);
        }
    }

    #[test]
    fn nvswitch_errors_are_reported_with_their_severity() {
        let lines = [
            "nvidia-nvswitch3: SXid (PCI:0000:0a:00.0): 12033, Fatal, Link 07 something",
            "nvidia-nvswitch3: SXid (PCI:0000:0a:00.0): 12033, Severity 1 Engine instance 07",
            "nvidia-nvswitch0: SXid (PCI:0000:0a:00.0): 19084, Non-fatal, Link 31 something",
            "nvidia-nvswitch0: SXid (PCI:0000:0a:00.0): many",
        ];
        assert_eq!(summarize(&lines), ["SXid 12033 true", "", "SXid 19084 false", ""]);
    }

    #[test]
    fn fuzz_grouping_kernel_log_lines_into_faults_never_panics() {
        const WORDS: [&str; 6] =
            [r"\x", r"\x0a", "NVRM: ", "23:59:59,", "[18446744073709.551615] ", "\u{e4}"];
        let seed = "[ 12.5] NVRM: Xid (PCI:0000:2a:00): 13, a\n\
            Jan 1 08:00:01.25 host kernel: NVRM: Xid (PCI:0000:2a:00): 13, b\n\
            3,7,12500000,-;nvidia-nvswitch3: SXid (PCI:0000:0a:00.0): 12033, Fatal, c";
        navarch_fuzz::Target::text("kernel-log-burst", &WORDS).seed(seed).check(|input| {
            summarize(&String::from_utf8_lossy(input).lines().collect::<Vec<_>>());
        });
    }
}

//! Reads the kernel's latest lines about the hardware.

use std::{io, path::Path};

use navarch_util::truncated;

use super::{line::Line, reader::Reader};
use crate::{category::Category, fair_queue::FairQueue, outbox::Position};

/// Texts in the lines of the GPU and NVSwitch drivers, PCIe, network adapters and memory.
const MARKERS: [&str; 8] = [
    "NVRM:",
    "nvidia-nvswitch",
    "AER:",
    "PCIe Bus Error",
    "pcieport ",
    "mlx5_core ",
    "EDAC ",
    "[Hardware Error]",
];
/// How much of the end of a log file is read.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// The maximum number of reads, in case the log grows faster than it is read.
const MAX_POLLS: usize = 2_000;
const MAX_LINES: usize = 4_000;
const MAX_LINE_BYTES: usize = 1_024;

/// Calls `take` with each of the latest lines of this boot, oldest first.
pub(super) fn read_recent(
    path: &Path,
    proc_dir: &Path,
    mut take: impl FnMut(Position, Line),
) -> io::Result<()> {
    let mut reader = Reader::open_recent(path, proc_dir, MAX_FILE_BYTES)?;
    for _ in 0..MAX_POLLS {
        let records = reader.poll()?;
        records.lines.into_iter().for_each(|(position, line)| take(position, line));
        if !records.more {
            break;
        }
    }
    Ok(())
}

/// Calls `take` with the text of each of the kernel's latest lines of this boot. This function blocks.
pub(crate) fn earlier_lines(
    path: &Path,
    proc_dir: &Path,
    mut take: impl FnMut(&str),
) -> io::Result<()> {
    read_recent(path, proc_dir, |_, line| {
        if line.from_kernel {
            take(&line.text);
        }
    })
}

/// Returns the latest hardware lines of this boot, oldest first. This function blocks.
pub(crate) fn hardware_lines(path: &Path, proc_dir: &Path) -> io::Result<Vec<String>> {
    let mut lines = FairQueue::default();
    read_recent(path, proc_dir, |_, line| {
        let text = truncated(&line.text, MAX_LINE_BYTES);
        if !line.from_kernel || !MARKERS.iter().any(|marker| text.contains(marker)) {
            return;
        }
        let time = line.at_us.map(|us| format!("[{}.{:06}] ", us / 1_000_000, us % 1_000_000));
        lines.push_within(MAX_LINES, Category::of_line(text), time.unwrap_or_default() + text);
    })?;
    Ok(lines.into_vec())
}

//! Reads XIDs from the kernel log. The NVIDIA driver logs every XID there, even when no process
//! subscribes to its events.
//!
//! | File | Contents |
//! |---|---|
//! | [`KernelLog`] (`follow`) | The thread that follows the log and adds XIDs to the outbox |
//! | `reader` | Reads `/dev/kmsg` or a log file from a saved position |
//! | [`LogTail`] (`tail`) | Hands new lines to the checks of the machine |
//! | `recent` | Reads the latest lines about the hardware, as evidence |
//! | `earlier` | Reads the GPU faults of this boot, for a first start or a one-time check |
//! | `line` | Parses one log record |
//! | `fault` | Recognizes and deduplicates fault messages |
//! | `burst`, `stamp` | Groups the lines of one fault by their timestamps |
//! | `xid` | Parses the driver's XID messages |

mod burst;
#[cfg(test)]
mod burst_test;
mod earlier;
mod fault;
mod follow;
mod line;
mod reader;
mod recent;
mod stamp;
mod tail;
mod xid;

pub(super) use earlier::earlier_events;
pub(super) use follow::{KernelLog, LogOptions, LogWatch};
pub(super) use recent::{earlier_lines, hardware_lines};
pub(super) use tail::LogTail;
pub(super) use xid::Xid;
